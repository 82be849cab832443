package state

import "github.com/oncemq/oncemq/internal/broker/command"

// parts is a node's large command under way [5.2]: one at a time. The pieces stand in
// memory and, for a restart, under keys of their own until the last one came.
type parts struct {
	command uint64
	data    []byte
	// flushed is how much of data has keys, whose offsets are stored.
	flushed uint64
	stored  []uint64
	dirty   bool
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
	dirty := n.parts.dirty
	n.parts = parts{dirty: dirty}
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
	n.parts.data = append(n.parts.data, c.Data...)
	mb.totals.partBytes += uint64(len(c.Data))
	if !c.Last {
		if !n.parts.dirty {
			n.parts.dirty = true
			mb.dirty.parts = append(mb.dirty.parts, n)
		}
		return nil, false
	}
	body = n.parts.data
	mb.dropParts(n)
	return body, true
}
