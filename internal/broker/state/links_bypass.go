package state

import (
	"slices"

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
	maxBypassed  = 1024 // callers, and groups
	bypassCost   = 128 + 2*8*maxBypassed
)

// bypass is what one live link leaves out.
type bypass struct {
	link    *link
	end     int64  // cluster uptime in ms
	callers hashes // of the reply addresses
	// groups have a message that was left out, which their later ones must not pass. If it is full, it stands for all.
	groups hashes
	timer  int
}

// HeapKey implements timers.Item.
func (b *bypass) HeapKey(int) int64 { return b.end }

// Before implements timers.Item.
func (b *bypass) Before(other *bypass) bool { return b.link.id < other.link.id }

// HeapIndex implements timers.Item.
func (b *bypass) HeapIndex(int) *int { return &b.timer }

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
	l.bypass = &bypass{link: l}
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
	for _, set := range [...]hashes{b.callers, b.groups} {
		dst = putUint(dst, uint64(len(set)))
		for _, hash := range set {
			dst = putUint(dst, hash)
		}
	}
	return dst
}

func (m *loader) bypass(k, v *varint.Reader) error {
	l := m.links.byID[k.BigEndian64()]
	if l == nil || l.filter == nil {
		return missing("the link")
	}
	m.links.startBypass(l)
	l.bypassRecord.stored = true
	l.bypass.end = v.Int()
	for _, set := range [...]*hashes{&l.bypass.callers, &l.bypass.groups} {
		for range min(v.Uint(), maxBypassed) {
			set.add(v.Uint())
		}
	}
	m.links.bypasses.Update(l.bypass, false)
	return nil
}
