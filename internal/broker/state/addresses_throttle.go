package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// An address with the policy when-full=hold does not refuse messages when it is full. It is throttled instead: its
// senders get no more credit. Throttling starts at a limit, and ends below four fifths of it.

// shouldThrottle reports whether a has when-full=hold and is filled to at least fifths/5 of its limit on
// messages or on bytes.
func (ad *addressTable) shouldThrottle(a *address, fifths uint64) bool {
	r := ad.policies.rulesOf(a)
	if a.deleting || a.wildcard || a.isSchedule || r.whenFull != command.FullHold {
		return false
	}
	messages, bytes := ad.usage(a)
	tooMany := r.maxMessages != 0 && messages >= (r.maxMessages*fifths+4)/5
	tooLarge := r.maxBytes != 0 && bytes >= (r.maxBytes*fifths+4)/5
	return tooMany || tooLarge
}

// throttleIfFull starts to throttle a if it has when-full=hold and has reached a limit. Throttling is not
// stored, so a node that restarts while a is between four fifths and full stops throttling early. That is
// harmless, because no replicated state depends on it.
func (ad *addressTable) throttleIfFull(a *address) {
	if !a.throttled && ad.shouldThrottle(a, 5) {
		a.throttled = true
		ad.throttled = append(ad.throttled, a)
		a.throttledAt = int32(len(ad.throttled) - 1)
		ad.throttleGen++
	}
}

// noteRelief makes the end of the entry check whether a is still full. Call it whenever a's usage falls, or its limits
// may have changed. a may be nil.
func (ad *addressTable) noteRelief(a *address) {
	if a != nil && a.throttled && !a.relieved {
		a.relieved = true
		ad.relieved = append(ad.relieved, a)
	}
}

// unthrottle stops throttling the addresses that have fallen below four fifths of their limits.
func (ad *addressTable) unthrottle() {
	for _, name := range ad.branches.takeReleased() {
		ad.noteRelief(ad.byName[name])
	}
	for _, a := range ad.relieved {
		a.relieved = false
		if a.throttled = ad.shouldThrottle(a, 4); !a.throttled {
			last := len(ad.throttled) - 1
			ad.throttled[last].throttledAt = a.throttledAt
			ad.throttled[a.throttledAt] = ad.throttled[last]
			ad.throttled = slices.Delete(ad.throttled, last, last+1)
			ad.throttleGen++
		}
	}
	ad.relieved = resetList(ad.relieved)
}

// ThrottleGeneration returns a number that rises whenever the result of Throttled changes.
func (v *View) ThrottleGeneration() uint64 { return v.addresses.throttleGen }

// Throttled returns the addresses whose senders currently get no credit, in ascending order.
func (v *View) Throttled() (all []command.Incarnation) {
	for _, a := range v.addresses.feeding(v.addresses.throttled) {
		if v.addresses.holdsSenders(a) {
			all = append(all, a.inc)
		}
	}
	slices.Sort(all)
	return all
}

// ThrottledNames returns the set of the names of the addresses in Throttled.
func (v *View) ThrottledNames() map[string]bool {
	names := make(map[string]bool)
	for _, inc := range v.Throttled() {
		if a := v.addresses.byInc[inc]; a != nil {
			names[a.name] = true
		}
	}
	return names
}

// targetOf returns the address of a transaction's send, or nil if it does not exist.
func (ad *addressTable) targetOf(s *command.TxSend) *address {
	if s.Target != 0 {
		return ad.byInc[s.Target]
	}
	return ad.sentTo(s.Address)
}

// usage returns the messages and bytes that count against a's limits, including the sends of prepared
// transactions. The bytes of purged messages count until the purge job has dropped them.
func (ad *addressTable) usage(a *address) (messages, bytes uint64) {
	later := a.scheduled()
	messages, bytes = a.depth+later.Messages, a.bytes+later.Bytes
	if s := a.queue; !a.topic {
		messages = s.depth()
	}
	r := ad.branches.reservedAt(a)
	return messages + r.messages, bytes + r.bytes
}

// preparedBytes returns the size of the messages that prepared transactions will send to a.
func (ad *addressTable) preparedBytes(a *address) uint64 { return ad.branches.reservedAt(a).bytes }

// listed yields the addresses that have not been deleted, in an order that may differ between nodes.
func (ad *addressTable) listed(yield func(*address) bool) {
	for _, a := range ad.bySlot {
		if a != nil && !a.deleting && !a.internal() && !yield(a) {
			return
		}
	}
}
