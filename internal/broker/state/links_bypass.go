package state

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// A service whose caller has a full reply queue can ask to bypass that caller. For a few seconds, its link then gets no
// message with that reply address. Those messages keep their places, so the link must scan, as with a selector.

const (
	annotationBypass = "x-opt-oncemq-bypass-caller"
	// A bypass lasts bypassTime ms, and long enough beyond that to scan the backlog at scannedPerMs.
	bypassTime   = 5_000
	scannedPerMs = 20
	maxBypassed  = 1024 // callers
	groupBits    = 1 << 16
	bypassCost   = 128 + 8*maxBypassed + groupBits/8
)

// bypass is what one live link leaves out.
type bypass struct {
	link    *link
	end     int64  // cluster uptime in ms
	callers hashes // of the reply addresses
	// groups is empty, or has a bit for each group with a message that was left out. Later ones must not pass that.
	groups []byte
	salt   uint64 // lets groups that share a bit have different ones next time
	timer  int
}

// HeapKey implements timers.Item.
func (b *bypass) HeapKey(int) int64 { return b.end }

// Before implements timers.Item.
func (b *bypass) Before(other *bypass) bool { return b.link.id < other.link.id }

// HeapIndex implements timers.Item.
func (b *bypass) HeapIndex(int) *int { return &b.timer }

// bitOf returns the place of a group in b.groups.
func (b *bypass) bitOf(group uint32) (at int, mask byte) {
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], b.salt<<32|uint64(group))
	bit := xxhash.Sum64(key[:]) % groupBits
	return int(bit / 8), 1 << (bit % 8)
}

func (b *bypass) hasGroup(group uint32) bool {
	at, mask := b.bitOf(group)
	return at < len(b.groups) && b.groups[at]&mask != 0
}

func (b *bypass) addGroup(group uint32) {
	if len(b.groups) == 0 {
		b.groups = make([]byte, groupBits/8)
	}
	at, mask := b.bitOf(group)
	b.groups[at] |= mask
}

// hashes is a sorted set with at most maxBypassed members.
type hashes []uint64

func (h *hashes) has(hash uint64) bool {
	_, found := slices.BinarySearch(*h, hash)
	return found
}

// add reports whether it has changed the set.
func (h *hashes) add(hash uint64) bool {
	at, found := slices.BinarySearch(*h, hash)
	if found || len(*h) == maxBypassed {
		return false
	}
	*h = slices.Insert(*h, at, hash)
	return true
}

func (lt *linkTable) startBypass(l *link) {
	l.bypass = &bypass{link: l, salt: uint64(lt.cluster.uptime)}
	lt.totals.filterBytes += bypassCost
	if l.filter == nil {
		l.filter = new(filter)
		lt.startScan(l)
		lt.markLink(l)
		lt.markCredit(l)
	}
}

// dropBypass removes the bypass of l, if it has one, and a filter that served only for that.
func (lt *linkTable) dropBypass(l *link) {
	if l.bypass == nil {
		return
	}
	lt.bypasses.Update(l.bypass, true)
	l.bypass = nil
	lt.totals.filterBytes -= bypassCost
	lt.markBypass(l)
	lt.markCredit(l)
	if l.filter.selector == nil {
		l.filter = nil
		removeLink(&l.sub.filtered, l)
		lt.markLink(l)
	}
}

func (lt *linkTable) markBypass(l *link) { markDirty(&lt.dirty.bypasses, l, &l.bypassRecord) }

func (lt *linkTable) flushBypasses() {
	for _, l := range lt.dirty.bypasses {
		l.bypassRecord.gone = l.bypass == nil
		lt.writer.write(&l.bypassRecord, lt.writer.idKey(keys.Bypass, l.id), l.bypass.encode)
	}
	lt.dirty.bypasses = resetList(lt.dirty.bypasses)
}

func (b *bypass) encode(dst []byte) []byte {
	dst = putInt(dst, b.end)
	dst = putUint(dst, b.salt)
	dst = putUint(dst, uint64(len(b.callers)))
	for _, hash := range b.callers {
		dst = putUint(dst, hash)
	}
	return append(dst, b.groups...)
}

func (m *loader) bypass(k, v *varint.Reader) error {
	l := m.links.byID[k.BigEndian64()]
	if l == nil || l.filter == nil {
		return missing("the link")
	}
	m.links.startBypass(l)
	l.bypassRecord.stored = true
	l.bypass.end = v.Int()
	l.bypass.salt = v.Uint()
	for range min(v.Uint(), maxBypassed) {
		l.bypass.callers.add(v.Uint())
	}
	if v.Len() != 0 && v.Len() != groupBits/8 {
		return missing("a part of the groups")
	}
	l.bypass.groups = append(l.bypass.groups, v.Rest()...)
	m.links.bypasses.Update(l.bypass, false)
	return nil
}
