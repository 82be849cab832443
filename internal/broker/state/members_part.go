package state

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// Piece locates a part of a large command in the log. The part is Length bytes long, and starts at byte At of
// the command. In the log, it starts at byte Offset of the entry with that Index and Term.
type Piece = struct {
	At, Length  int
	Index, Term uint64
	Offset      int
}

// Joiner is a [Changes] that can refer to a value in the log instead of copying it, even if the value arrived
// in several entries. Calls of its methods have no effect on keys, values or the digest.
type Joiner interface {
	// Origin returns the location in the log of a subslice of the current entry, if that is known.
	Origin(part []byte) (piece Piece, ok bool)
	// Joined announces that values written by the current entry may be subslices of whole, a large command that
	// was joined from its parts. pieces locates those parts in the log. Neither argument is modified
	// until the entry's changes are stored.
	Joined(whole []byte, pieces []Piece)
}

// parts collects a command that is too large for one entry and arrives in parts. A node has at most one such
// command in flight. Until the last part arrives, the earlier ones are stored under keys of their own. Only the latest
// stay in memory, or every node would need memory for the commands of all nodes at once.
type parts struct {
	command uint64 // the node's number for the command
	// data has the command's bytes from the offset pagedOut on.
	data     []byte
	pagedOut uint64
	// flushed is how many bytes of the command have been written to disk. They are spread over several keys, and
	// stored lists the offset at which each key's value starts.
	flushed uint64
	stored  []uint64
	dirty   bool // the node is in dirtyMembers.parts
	// origins locates in the log the pieces of data that have arrived since the last restart.
	// earlier does so for the bytes that are paged out.
	origins, earlier []Piece
	// previous is the length of the node's previous large command, as an estimate for the next.
	previous int
}

// maxResidentParts is the size in bytes from which an incomplete command is paged out.
const maxResidentParts = 2 << 20

// size returns how many bytes of the command have arrived.
func (p *parts) size() uint64 { return p.pagedOut + uint64(len(p.data)) }

// trim pages data out if it is large. The store must have all of it.
func (p *parts) trim() {
	if len(p.data) >= maxResidentParts {
		p.retireOrigins()
		p.pagedOut = p.size()
		p.data = p.data[:0]
	}
}

func (p *parts) retireOrigins() {
	for _, piece := range p.origins {
		piece.At += int(p.pagedOut)
		p.earlier = append(p.earlier, piece)
	}
	p.origins = nil
}

// trimParts calls trim for every node.
func (mb *membership) trimParts() {
	if mb.totals.partBytes >= maxResidentParts {
		for _, id := range mb.nodeIDs {
			mb.nodes[id].parts.trim()
		}
	}
}

// pageInParts makes a node's whole command resident. It panics with a pageFault if that fails.
func (mb *membership) pageInParts(n *node, from Source) {
	p := &n.parts
	whole := make([]byte, 0, p.size())
	count, _ := slices.BinarySearch(p.stored, p.pagedOut)
	for _, offset := range p.stored[:count] {
		var err error
		whole, _, err = from.Get(keys.AppendPart(nil, mb.writer.group, uint64(n.id), p.command, offset), whole)
		if err != nil {
			panic(pageFault{fmt.Errorf("%w: a large command of node %d: %w", ErrPageIn, n.id, err)})
		}
	}
	if uint64(len(whole)) != p.pagedOut {
		panic(pageFault{fmt.Errorf("%w: a piece of a large command of node %d is missing", ErrPageIn, n.id)})
	}
	p.retireOrigins()
	p.origins, p.earlier = p.earlier, nil
	p.data, p.pagedOut = append(whole, p.data...), 0
}

// add appends a part to the command.
func (p *parts) add(data []byte, out Changes) {
	if joiner, ok := out.(Joiner); ok {
		if piece, ok := joiner.Origin(data); ok {
			piece.At = len(p.data)
			p.origins = append(p.origins, piece)
		}
	}
	if len(data) > cap(p.data)-len(p.data) {
		// grow generously, or append would copy the command again for nearly every part
		p.data = slices.Grow(p.data, max(len(data), len(p.data)/2, min(p.previous, maxResidentParts)-len(p.data)))
	}
	p.data = append(p.data, data...)
}

// announce tells out, if it is a Joiner, where the command's bytes are in the log. It must be called before any
// of those bytes are written.
func (p *parts) announce(out Changes) {
	if joiner, ok := out.(Joiner); ok {
		joiner.Joined(p.data, p.origins)
	}
}

// dropParts discards a node's incomplete large command and deletes its keys.
func (mb *membership) dropParts(n *node) {
	for _, offset := range n.parts.stored {
		mb.writer.deletions.keys = keys.AppendPart(mb.writer.deletions.keys, mb.writer.group, uint64(n.id),
			n.parts.command, offset)
		mb.writer.finishDeletion()
	}
	mb.totals.partBytes -= n.parts.size()
	n.parts = parts{dirty: n.parts.dirty, previous: n.parts.previous}
}

// joinPart appends a part to its node's large command, and returns the whole command after the last part. It
// discards the command if a part is out of order or the command exceeds command.MaxCommandBytes.
func (mb *membership) joinPart(c *command.Part, stored Source) (body []byte, complete bool) {
	n := mb.nodes[mb.entry.record.Node]
	if n == nil {
		return nil, false // the leader's own records have no parts
	}
	mb.entry.steps++
	if c.Offset == 0 || c.Command != n.parts.command {
		mb.dropParts(n)
		n.parts.command = c.Command
	}
	if c.Offset != n.parts.size() || n.parts.size()+uint64(len(c.Data)) > command.MaxCommandBytes {
		mb.dropParts(n)
		return nil, false
	}
	n.parts.add(c.Data, mb.writer.out)
	mb.totals.partBytes += uint64(len(c.Data))
	if !c.Last {
		if !n.parts.dirty {
			n.parts.dirty = true
			mb.dirty.parts = append(mb.dirty.parts, n)
		}
		return nil, false
	}
	if n.parts.pagedOut > 0 {
		mb.pageInParts(n, stored)
	}
	n.parts.announce(mb.writer.out)
	body, n.parts.previous = n.parts.data, len(n.parts.data)
	mb.dropParts(n)
	return body, true
}
