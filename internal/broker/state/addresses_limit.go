package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// holdsBack says whether a has so much, in fifths of what it takes, that its senders are to be held back.
func (ad *addressTable) holdsBack(a *address, fifths uint64) bool {
	r := ad.policies.rulesOf(a)
	if a.dying || a.wildcard || r.whenFull != command.FullHold {
		return false
	}
	messages, bytes := ad.taken(a)
	return r.maxMessages != 0 && messages >= (r.maxMessages*fifths+4)/5 ||
		r.maxBytes != 0 && bytes >= (r.maxBytes*fifths+4)/5
}

// holdSenders notes that an address has become full whose senders are held back then. Nothing that is replicated hangs
// on it: a machine that was loaded may let them go a little earlier.
func (ad *addressTable) holdSenders(a *address) {
	if !a.holding && ad.holdsBack(a, 5) {
		a.holding = true
		ad.holding = append(ad.holding, a)
		ad.holdTurn++
	}
}

// freeSenders lets senders go on where there is room again.
func (ad *addressTable) freeSenders() {
	ad.holding = slices.DeleteFunc(ad.holding, func(a *address) bool {
		if a.holding = ad.holdsBack(a, 4); !a.holding {
			ad.holdTurn++
		}
		return !a.holding
	})
}

// HoldTurn rises with each change of Holding.
func (m *Machine) HoldTurn() uint64 { return m.addresses.holdTurn }

// Holding are the addresses whose senders get no credit now, ascending.
func (m *Machine) Holding() (all []command.Incarnation) {
	for _, a := range m.addresses.holding {
		all = append(all, a.inc)
	}
	slices.Sort(all)
	return all
}

// targetOf returns where a transaction's send goes, or nil if it creates its address.
func (ad *addressTable) targetOf(s *command.TxSend) *address {
	if s.Target != 0 {
		return ad.byInc[s.Target]
	}
	return ad.byName[s.Address]
}

// taken returns the messages and bytes that count against a's limit, prepared sends included. The bytes of a purge
// count until its job has dropped them.
func (ad *addressTable) taken(a *address) (messages, bytes uint64) {
	messages, bytes = a.depth, a.bytes
	if s := a.queue; !a.topic {
		messages = s.waiting() + s.inFlight + s.delayed
	}
	r := ad.branches.reservedAt(a)
	return messages + r.messages, bytes + r.bytes
}
