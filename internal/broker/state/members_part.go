package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Piece says that the Length bytes at offset At of a large command are those at Offset in the log entry Index, Term.
type Piece = struct {
	At, Length  int
	Index, Term uint64
	Offset      int
}

// Joiner is a [Changes] that can leave values in the log although they came in several entries. What it is told has no
// effect on the keys, the values or the digest.
type Joiner interface {
	// Origin returns the place of a subslice of the current entry, if that is known.
	Origin(part []byte) (piece Piece, ok bool)
	// Joined says that values of the current entry may be subslices of whole, which contains copies of the pieces.
	// Neither argument is changed afterwards.
	Joined(whole []byte, pieces []Piece)
}

// parts is a node's large command under way [5.2]: one at a time. The pieces stand in
// memory and, for a restart, under keys of their own until the last one came.
type parts struct {
	command uint64
	data    []byte
	// flushed is how much of data has keys, whose offsets are stored.
	flushed uint64
	stored  []uint64
	dirty   bool
	// origins are the places in the log of the pieces of data that came since the last restart.
	origins []Piece
	// previous is the length of the node's last large command. The next one is often as long.
	previous int
}

// maxPartsGuess is the most memory that is reserved for a large command before its parts have come.
const maxPartsGuess = 4 << 20

// add appends a part to the command.
func (p *parts) add(data []byte, out Changes) {
	if joiner, ok := out.(Joiner); ok {
		if piece, ok := joiner.Origin(data); ok {
			piece.At = len(p.data)
			p.origins = append(p.origins, piece)
		}
	}
	if len(data) > cap(p.data)-len(p.data) { // append alone would copy the command again for nearly every part
		p.data = slices.Grow(p.data, max(len(data), len(p.data)/2, min(p.previous, maxPartsGuess)-len(p.data)))
	}
	p.data = append(p.data, data...)
}

// announce tells out where the command's bytes came from, before any of them are stored.
func (p *parts) announce(out Changes) {
	if joiner, ok := out.(Joiner); ok {
		joiner.Joined(p.data, p.origins)
	}
}

// maxParts bounds a large command: a transaction's 64 MiB, and what else it says.
const maxParts = command.MaxTxBytes + 8<<20

// dropParts forgets a node's large command under way, and its keys.
func (mb *membership) dropParts(n *node) {
	for _, offset := range n.parts.stored {
		mb.writer.deletions.gone = appendPartKey(mb.writer.deletions.gone, mb.writer.group, n.id, n.parts.command, offset)
		mb.writer.deleteKey()
	}
	mb.totals.partBytes -= uint64(len(n.parts.data))
	n.parts = parts{dirty: n.parts.dirty, previous: n.parts.previous}
}

// joinPart appends a part to its node's large command, and returns the whole after the last part.
func (mb *membership) joinPart(c *command.Part) (body []byte, complete bool) {
	n := mb.nodes[mb.entry.record.Node]
	if n == nil {
		return nil, false // a leader's own record has no parts
	}
	mb.entry.steps++
	if c.Offset == 0 || c.Command != n.parts.command {
		mb.dropParts(n)
		n.parts.command = c.Command
	}
	if c.Offset != uint64(len(n.parts.data)) || len(n.parts.data)+len(c.Data) > maxParts {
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
	n.parts.announce(mb.writer.out)
	body, n.parts.previous = n.parts.data, len(n.parts.data)
	mb.dropParts(n)
	return body, true
}
