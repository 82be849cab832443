package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// A message that has left and has no record is a gap in the history of that name. The state remembers only where the
// last gap ends, in steady time; 0 means that there is none. The history stores that time, or else the address. All
// names that have neither share one time, which may therefore be too late for some, but is never too early.

// sharedGap is the end of the last gap of all names without a history and an address.
type sharedGap struct {
	persistence
	end int64
}

// gapHolder returns the history or address that stores the last gap of a name, or nil.
func (ad *addressTable) gapHolder(name string) *address {
	if h := ad.histories.byOrigin[name]; h != nil {
		return h.address
	}
	return ad.byName[name]
}

// gapEnd returns the time since which the history of a name is complete, provided that it is on.
func (ad *addressTable) gapEnd(name string) int64 {
	if a := ad.gapHolder(name); a != nil {
		return a.gapEnd
	}
	return ad.histories.gap.end
}

// extendGap notes that a message which left before end has no record. holder is nil for the shared time.
func (ad *addressTable) extendGap(holder *address, end int64) {
	switch shared := &ad.histories.gap; {
	case holder == nil && end > shared.end:
		shared.end, shared.marked = end, true
	case holder != nil && end > holder.gapEnd:
		holder.gapEnd = end
		ad.markAddress(holder)
	}
}

// extendGapToNow is extendGap for a message that may have left in the current millisecond.
func (ad *addressTable) extendGapToNow(holder *address) {
	ad.extendGap(holder, ad.cluster.wall.steady()+1)
}

// beginRecording must be called when history is turned on for a, or a is created with it.
func (ad *addressTable) beginRecording(a *address) {
	if ad.histories.byOrigin[a.name] == nil {
		ad.extendGap(a, ad.histories.gap.end)
	}
	if a.mayHaveLostMessages() {
		ad.extendGapToNow(a)
	}
}

// noteDeletion keeps what histories need to know of an address that is being deleted.
func (ad *addressTable) noteDeletion(a *address) {
	if !ad.cluster.has(command.KeepsHistory) || command.IsTemporary(a.name) {
		return
	}
	if ad.policies.rulesOf(a).history != 0 {
		a.deletedIn = ad.entry.index
	} else if a.everStored() > 0 {
		ad.extendGapToNow(nil)
	}
	if ad.histories.byOrigin[a.name] == nil {
		ad.extendGap(nil, a.gapEnd)
	}
}

// mayHaveLostMessages is false if no message has ever left a, its subscriptions or its schedule.
func (a *address) mayHaveLostMessages() bool {
	if a.topic {
		return a.everStored() > 0 || a.schedule != nil
	}
	return a.everStored() > a.depth
}

// everStored returns how many sequence numbers a has used.
func (a *address) everStored() (n uint64) {
	for _, next := range a.nextSeq {
		n += next - seqnum.FirstOf(next)
	}
	return n
}

func (ad *addressTable) flushSharedGap() {
	if g := &ad.histories.gap; g.marked {
		ad.writer.write(&g.persistence, ad.writer.key(keys.HistoryGap), g.encode)
	}
}

func (g *sharedGap) encode(dst []byte) []byte { return putInt(dst, g.end) }

func (m *loader) sharedGap(v *varint.Reader) {
	m.addresses.histories.gap = sharedGap{persistence{stored: true}, v.Int()}
}
