package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// holdsBack says whether a has so much, in fifths of what it takes, that its senders are to be held back.
func (m *Machine) holdsBack(a *address, fifths uint64) bool {
	r := m.rulesOf(a)
	if a.dying || a.wildcard || r.whenFull != command.FullHold {
		return false
	}
	messages, bytes := m.taken(a)
	return r.maxMessages != 0 && messages >= (r.maxMessages*fifths+4)/5 || r.maxBytes != 0 && bytes >= (r.maxBytes*fifths+4)/5
}

// holdSenders notes that an address has become full whose senders are held back then. Nothing that is replicated hangs on it: a machine that was loaded may let them go a little
// earlier.
func (m *Machine) holdSenders(a *address) {
	if !a.holding && m.holdsBack(a, 5) {
		a.holding = true
		m.holding = append(m.holding, a)
		m.holdTurn++
	}
}

// freeSenders lets senders go on where there is room again.
func (m *Machine) freeSenders() {
	m.holding = slices.DeleteFunc(m.holding, func(a *address) bool {
		if a.holding = m.holdsBack(a, 4); !a.holding {
			m.holdTurn++
		}
		return !a.holding
	})
}

// HoldTurn rises with each change of Holding.
func (m *Machine) HoldTurn() uint64 { return m.holdTurn }

// Holding are the addresses whose senders get no credit now, ascending.
func (m *Machine) Holding() (all []command.Incarnation) {
	for _, a := range m.holding {
		all = append(all, a.inc)
	}
	slices.Sort(all)
	return all
}
