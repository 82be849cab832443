package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// Where a policy names an application property (command.LastValueKey), a queue keeps of the waiting messages with one
// value of it only the newest, which stands at the place of its coming. What a link holds stays with it, and goes where
// it is given back while a newer one was sent.

// valueSum stands for a value of such a property: the first bytes of the SHA-256 of the property's name and its encoded
// value.
type valueSum [16]byte

type valueKey struct {
	address uint32 // slot
	sum     valueSum
}

// valueAt is a value whose newest message may have changed in this entry.
type valueAt struct {
	address *address
	sum     valueSum
}

// valueHolder returns the message of a that has a value, or 0 if there is none or it was purged.
func (bl *backlog) valueHolder(a *address, sum valueSum) uint32 {
	mi := bl.store.newest[valueKey{a.slot, sum}]
	if mi != 0 && bl.cluster.coversAllStates() && bl.store.purged(a.queue, bl.store.messages.at(mi).seq, mi) {
		return 0
	}
	return mi
}

// admitValue applies the last-value rule to a message that a has just admitted.
func (bl *backlog) admitValue(a *address, mi uint32, head *msgcodec.Head) {
	if sum, ok := bl.policies.valueOf(a, head); ok {
		bl.contestValue(a, mi, sum, true)
	}
}

// reviewValue applies the last-value rule to a stored message after a policy change. A sweep goes from new to old, so
// a message that already has the value is nearly always the later one.
func (bl *backlog) reviewValue(a *address, mi uint32) {
	p := bl.store.messages.at(mi)
	switch sum, ok := bl.store.storedValue(a, mi); {
	case bl.store.scheduled(a.queue, mi):
	case !ok:
		if bl.store.forgetValue(mi); p.size&flagOutdated != 0 {
			p.size &^= flagOutdated
			bl.store.markMessage(a, mi)
		}
	case p.size&flagOutdated == 0:
		later := false
		if old := bl.valueHolder(a, sum); old != 0 {
			seq := bl.store.messages.at(old).seq
			later = compareLanes(seq, p.seq) == 0 && seq < p.seq
		}
		bl.contestValue(a, mi, sum, later)
	}
}

// contestValue keeps the newer of a message and the one that has its value. later says that it entered a after that
// one, which decides unless one of them has been in a before.
func (bl *backlog) contestValue(a *address, mi uint32, sum valueSum, later bool) {
	if old := bl.valueHolder(a, sum); old != 0 && old != mi && bl.cluster.uniformAdmission() {
		seq, back := formerPosition(bl.store.overlays[mi], a.name)
		oldSeq, oldBack := formerPosition(bl.store.overlays[old], a.name)
		if back != oldBack {
			later = oldBack
		} else if seq != 0 && oldSeq != 0 && seq != oldSeq && compareLanes(seq, oldSeq) == 0 {
			later = seq > oldSeq
		}
		if !later {
			bl.outdate(a, mi)
			return
		}
	}
	bl.takeValue(a, mi, sum)
}

// takeValue makes a message the newest of its value.
func (bl *backlog) takeValue(a *address, mi uint32, sum valueSum) {
	old := bl.store.newest[valueKey{a.slot, sum}]
	if old == mi {
		return
	}
	bl.store.forgetValue(mi) // it has another one if the policy has named another property meanwhile
	if old != 0 && bl.valueHolder(a, sum) == 0 {
		bl.store.forgetValue(old)
	} else if old != 0 {
		bl.outdate(a, old)
	}
	bl.store.setNewest(a, mi, sum)
}

// outdate drops a message for which there is a newer one. A held message is marked, and is dropped if it returns.
func (bl *backlog) outdate(a *address, mi uint32) {
	bl.store.forgetValue(mi)
	if bl.store.inHand(mi) {
		bl.store.messages.at(mi).size |= flagOutdated
		bl.store.markMessage(a, mi)
		return
	}
	bl.totals.counters.Displaced++
	bl.leave(a.queue, mi)
}

func (m *loader) value(k, v *fields) error {
	a := m.addresses.byInc[command.Incarnation(k.be64())]
	if a == nil {
		return missing("the queue")
	}
	sum := valueSum(k.id16())
	mi := m.store.find(a, v.be64())
	if mi == 0 {
		return missing("the message")
	}
	m.store.newest[valueKey{a.slot, sum}], m.store.valueSums[mi] = mi, sum
	m.store.cache.pin(&m.store.chunks, m.store.messages.at(mi).chunk)
	return nil
}
