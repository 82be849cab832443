package state

import (
	"github.com/cespare/xxhash/v2"

	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// callerOf returns the hash of the reply address of the message with the slab index mi. ok is false if it has none.
func (bl *backlog) callerOf(mi uint32) (hash uint64, ok bool) {
	bl.entry.headBuf = bl.store.head(bl.entry.headBuf[:0], mi)
	head := msgcodec.SplitHead(bl.entry.headBuf)
	address := head.ReplyTo()
	return xxhash.Sum64(address), len(address) > 0
}

// bypasses reports whether l must leave a waiting message out.
func (bl *backlog) bypasses(l *link, mi uint32) bool {
	b := l.bypass
	if b == nil {
		return false
	}
	group := bl.store.groupCode(mi) >> 1
	if caller, ok := bl.callerOf(mi); !ok || !b.callers.has(caller) {
		return group != 0 && b.hasGroup(group)
	}
	if group != 0 && !b.hasGroup(group) {
		b.addGroup(group)
		bl.links.markBypass(l)
	}
	return true
}
