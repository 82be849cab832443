package state

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// history is a queue with the records of the messages that have left one address, its origin, in the order in which
// they left. It is not listed by name, so no send, consumer, route or bridge can reach it. It exists for as long as it
// has records, even if its origin is deleted.
type history struct {
	address    *address
	origin     string
	succession succession

	// The historian derives the other fields.
	first                uint64 // position of the oldest record
	oldest, oldestSteady int64  // when its message left, in wall-clock and in steady time
	due                  int64  // steady time at which it must go
	bytes                uint64 // estimated disk space of all records
	heapIndex            [2]int
	changed              bool // it is in historian.changed
}

// historyIndex finds the histories that have not been deleted.
type historyIndex struct {
	byOrigin map[string]*history
	order    compact.Sorted[*history]
	// count includes deleted histories until their records are gone.
	count int
	gap   sharedGap
}

// Compare orders histories by origin.
func (h *history) Compare(other *history) int { return strings.Compare(h.origin, other.origin) }

func (h *history) addressName() string { return h.origin }

// historyOf returns the history of the address with that name, which it creates if necessary.
func (ad *addressTable) historyOf(origin string) *history {
	if h := ad.histories.byOrigin[origin]; h != nil {
		return h
	}
	a := newAddress(ad.autoIncarnation(), command.HistoryName(origin), command.Anycast)
	a.gapEnd = ad.gapEnd(origin)
	ad.registerAddress(a)
	ad.markAddress(a)
	ad.markAddressPosition(a)
	return a.history
}

// registerHistory makes a new or loaded address a history, if it has the name of one. That prefix is reserved.
func (ad *addressTable) registerHistory(a *address) {
	origin, ok := command.CutHistory(a.name)
	if !ok {
		return
	}
	a.history = &history{address: a, origin: origin}
	ad.histories.count++
	if !a.deleting {
		ad.histories.byOrigin[origin] = a.history
		ad.histories.order.Add(a.history)
	}
}

// unlistHistory makes a deleted history unreachable.
func (ad *addressTable) unlistHistory(h *history) {
	delete(ad.histories.byOrigin, h.origin)
	ad.histories.order.Remove(h)
	heir := ad.gapHolder(h.origin)
	ad.extendGap(heir, h.address.gapEnd)
	if h.address.depth > 0 {
		ad.extendGapToNow(heir)
	}
	ad.markAddress(h.address)
}

// countRecord uses up the next position of h. All records are in the default priority level.
func (ad *addressTable) countRecord(h *history) {
	h.address.nextSeq[0]++
	ad.markAddressPosition(h.address)
}

// readable returns the address or the history with that name, or nil.
func (ad *addressTable) readable(name string) *address {
	origin, ok := command.CutHistory(name)
	if h := ad.histories.byOrigin[origin]; ok && h != nil {
		return h.address
	}
	return ad.byName[name]
}

// isEmptyHistory reports whether a name is that of the history of an address that keeps one, but has no records now.
func (ad *addressTable) isEmptyHistory(name string) bool {
	origin, ok := command.CutHistory(name)
	a := ad.byName[origin]
	return ok && a != nil && ad.histories.byOrigin[origin] == nil && ad.policies.rulesOf(a).history != 0
}

// internal reports whether a is a schedule or a history, which clients cannot name.
func (a *address) internal() bool { return a.isSchedule || a.history != nil }

// isRecord reports whether a message is in a history.
func (ad *addressTable) isRecord(msg *message) bool {
	return ad.histories.count > 0 && ad.bySlot[msg.address].history != nil
}
