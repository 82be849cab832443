package state

import (
	"encoding/binary"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// What decides about a message stands in its head: the sections before its body (AMQP 1.0 3.2). The head is paged in
// and out with its record, and only what follows it is read from the disk by those who hand it on [4.1].

// cell is a piece of a head in memory: heads are chains of them, so that they have no pointers and leave no gaps [5.1].
type cell struct {
	next uint32 // 0: the last
	data [cellBytes]byte
}

const cellBytes = 28

// keepHead stores a message's head. Before it goes its length, and before that the message's groupCode, if it has one.
func (st *messageStore) keepHead(mi uint32, head []byte, group uint32) {
	if len(head) == 0 {
		return
	}
	first := st.cells.alloc()
	c := st.cells.at(first)
	n := 0
	if group != 0 {
		first |= headGrouped
		binary.BigEndian.PutUint32(c.data[:], group)
		n = groupBytes
	}
	st.messages.at(mi).head = first
	n += binary.PutUvarint(c.data[n:], uint64(len(head)))
	head = head[copy(c.data[n:], head):]
	for len(head) > 0 {
		c.next = st.cells.alloc()
		c = st.cells.at(c.next)
		head = head[copy(c.data[:], head):]
	}
}

const (
	headGrouped = 1 << 31 // of message.head: a groupCode stands before the head
	groupBytes  = 4       // that it takes
)

// head appends a message's head to dst.
func (st *messageStore) head(dst []byte, mi uint32) []byte {
	p := st.messages.at(mi)
	if p.head == 0 {
		return dst
	}
	c := st.cells.at(p.head &^ headGrouped)
	from := 0
	if p.head&headGrouped != 0 {
		from = groupBytes
	}
	left, n := binary.Uvarint(c.data[from:])
	for piece := c.data[from+n:]; ; piece = c.data[:] {
		if left <= uint64(len(piece)) {
			return append(dst, piece[:left]...)
		}
		dst = append(dst, piece...)
		left -= uint64(len(piece))
		c = st.cells.at(c.next)
	}
}

// forgetHead lets a message's head go.
func (st *messageStore) forgetHead(p *message) {
	for i := p.head &^ headGrouped; i != 0; {
		next := st.cells.at(i).next
		st.cells.release(i)
		i = next
	}
	p.head = 0
}

// matches says whether a message fits a selector; count is its delivery-count.
func (st *messageStore) matches(f *selector.Selector, mi, count uint32) bool {
	st.entry.headBuf = st.head(st.entry.headBuf[:0], mi)
	s := msgcodec.SplitHead(st.entry.headBuf)
	return mutant.On(mutant.AnythingFits) || f.Match(&selector.Message{
		Header: s.Header, MessageAnnotations: s.MessageAnnotations,
		Properties: s.Properties, ApplicationProperties: s.ApplicationProperties,
		DeliveryCount: count, Overlay: st.overlays[mi],
	})
}

// groupCode is a message's.
func (st *messageStore) groupCode(mi uint32) uint32 {
	p := st.messages.at(mi)
	if p.head&headGrouped == 0 {
		return 0
	}
	return binary.BigEndian.Uint32(st.cells.at(p.head &^ headGrouped).data[:])
}
