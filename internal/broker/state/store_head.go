package state

import (
	"bytes"
	"encoding/binary"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// A message's head consists of the sections before its body (AMQP 1.0 section 3.2). Every decision about a
// message depends only on its head, so the state keeps heads in memory and never reads a body. A body is read
// from disk only by the node that sends the message to a client.
//
// mi is the slab index of a message, and 0 means none. A group code is a hash of a message's group-id (see
// groupCodeOf).

// cell is a fixed-size piece of a head. Heads are stored as chains of cells, which need no pointers and do not
// fragment memory.
type cell struct {
	next uint32 // 0 in the last cell
	data [cellBytes]byte
}

const cellBytes = 28

// keepHead stores a message's head and its note (see forward.Record). The cells hold its group code and the length of
// its note, if it has them, then the length of its head, and then the bytes of the head and the note.
func (st *messageStore) keepHead(mi uint32, head, note []byte, group uint32) {
	if len(head)+len(note) == 0 {
		return
	}
	first := st.cells.Alloc()
	c := st.cells.At(first)
	n := 0
	if group != 0 {
		first |= headGrouped
		binary.BigEndian.PutUint32(c.data[:], group)
		n = groupBytes
	}
	if len(note) > 0 {
		first |= headNoted
		n += binary.PutUvarint(c.data[n:], uint64(len(note)))
	}
	st.messages.At(mi).head = first
	n += binary.PutUvarint(c.data[n:], uint64(len(head)))
	for _, rest := range [...][]byte{head, note} {
		for len(rest) > 0 {
			if n == cellBytes {
				c.next = st.cells.Alloc()
				c, n = st.cells.At(c.next), 0
			}
			copied := copy(c.data[n:], rest)
			rest, n = rest[copied:], n+copied
		}
	}
}

// keepNewHead is keepHead for a message that is being admitted. The copies of a message are admitted one after another,
// and share their cells. Each still counts with all of them, because it gets its own when it is paged in.
func (st *messageStore) keepNewHead(mi uint32, head, note []byte, group uint32) {
	msg, previous := st.messages.At(mi), st.lastCreated
	st.lastCreated = mi
	if msg.size&flagMoved == 0 || previous == 0 || len(head) == 0 || !st.hasHead(previous, head, note, group) {
		st.keepHead(mi, head, note, group)
		return
	}
	msg.head = st.messages.At(previous).head
	st.sharedHeads[msg.head]++
	st.sharedCells += st.countCells(msg)
}

func (st *messageStore) hasHead(mi uint32, head, note []byte, group uint32) bool {
	ownHead, ownNote := st.headAndNote(mi)
	return bytes.Equal(head, ownHead) && bytes.Equal(note, ownNote) && group == st.groupCode(mi)
}

func (st *messageStore) countCells(msg *message) (n int) {
	for i := msg.head &^ headFlags; i != 0; i = st.cells.At(i).next {
		n++
	}
	return n
}

const (
	headGrouped = 1 << 31 // set in message.head if the first cell starts with a group code
	headNoted   = 1 << 30 // likewise set if the message has a note
	headFlags   = headGrouped | headNoted
	groupBytes  = 4 // size of a group code
)

// head appends a message's head to dst.
func (st *messageStore) head(dst []byte, mi uint32) []byte {
	dst, note := st.appendCells(dst, mi)
	return dst[:len(dst)-note]
}

// headAndNote returns a message's head and its note, which are valid until the next call.
func (st *messageStore) headAndNote(mi uint32) (head, note []byte) {
	both, n := st.appendCells(st.cellBuf[:0], mi)
	st.cellBuf = both
	return both[:len(both)-n], both[len(both)-n:]
}

// appendCells appends a message's head and its note to dst, and returns the length of the note.
func (st *messageStore) appendCells(dst []byte, mi uint32) (_ []byte, note int) {
	msg := st.messages.At(mi)
	if msg.head == 0 {
		return dst, 0
	}
	c := st.cells.At(msg.head &^ headFlags)
	from := 0
	if msg.head&headGrouped != 0 {
		from = groupBytes
	}
	if msg.head&headNoted != 0 {
		size, n := binary.Uvarint(c.data[from:])
		note, from = int(size), from+n
	}
	left, n := binary.Uvarint(c.data[from:])
	left += uint64(note)
	for piece := c.data[from+n:]; ; piece = c.data[:] {
		if left <= uint64(len(piece)) {
			return append(dst, piece[:left]...), note
		}
		dst = append(dst, piece...)
		left -= uint64(len(piece))
		c = st.cells.At(c.next)
	}
}

// forgetHead frees the cells of a message's head, unless another message shares them.
func (st *messageStore) forgetHead(msg *message) {
	if others := st.sharedHeads[msg.head]; others > 0 {
		st.sharedHeads[msg.head]--
		if others == 1 {
			delete(st.sharedHeads, msg.head)
		}
		st.sharedCells -= st.countCells(msg)
		msg.head = 0
		return
	}
	for i := msg.head &^ headFlags; i != 0; {
		next := st.cells.At(i).next
		st.cells.Release(i)
		i = next
	}
	msg.head = 0
}

// matches reports whether a message matches a selector. count is its delivery-count. It leaves the message's
// head in entry.headBuf, from whose length callers compute the cost.
func (st *messageStore) matches(f *selector.Selector, mi, count uint32) bool {
	st.entry.headBuf = st.head(st.entry.headBuf[:0], mi)
	s := msgcodec.SplitHead(st.entry.headBuf)
	overlay := st.overlays[mi]
	if st.addresses.isRecord(st.messages.At(mi)) {
		record := st.recordOf(mi)
		overlay = record.Overlay(overlay)
	}
	return f.Match(&selector.Message{
		Header: s.Header, MessageAnnotations: s.MessageAnnotations,
		Properties: s.Properties, ApplicationProperties: s.ApplicationProperties,
		DeliveryCount: count, Overlay: overlay,
	})
}

// groupCode returns a message's group code, or 0 if it has no group.
func (st *messageStore) groupCode(mi uint32) uint32 {
	msg := st.messages.At(mi)
	if msg.head&headGrouped == 0 {
		return 0
	}
	return binary.BigEndian.Uint32(st.cells.At(msg.head &^ headFlags).data[:])
}

// selects reports whether a subscription has no selector, or one that matches a message.
func (st *messageStore) selects(s *subscription, mi uint32) bool {
	return s.filter == nil || st.matches(s.filter.selector, mi, 0)
}
