package state

import (
	"fmt"
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The state does not track ordinary sender links, so news for senders goes to every connection, which knows its own.
// These effects change no state and count no steps, so they are the same at every feature level.

// notifyDeleted tells all connections that an operator deleted a.
func (m *Machine) notifyDeleted(a *address) {
	why := fmt.Sprintf("the %s %q was deleted", a.routing(), a.name)
	for _, id := range sortedKeys(m.conns) {
		e := m.tell(m.conns[id], command.EffectAddressDeleted)
		e.Incarnation, e.Reason = a.inc, why
	}
}

// notifyPolicies tells all connections that a policy changed, and which addresses now hold their senders.
func (m *Machine) notifyPolicies() {
	if len(m.conns) == 0 {
		return
	}
	now := &command.Policies{Holds: m.anyHold(), Windows: map[command.Incarnation]command.HoldWindow{}}
	for _, a := range m.addresses {
		if !now.Holds || a == nil || a.dying {
			continue
		}
		if w := m.rulesOf(a).holdWindow(); w != (command.HoldWindow{}) {
			now.Windows[a.inc] = w
		}
	}
	for _, id := range sortedKeys(m.conns) {
		m.tell(m.conns[id], command.EffectPolicies).Detail = now
	}
}

// anyHold reports whether some policy says when-full=hold.
func (m *Machine) anyHold() bool {
	for _, p := range m.policies {
		for i := range p.values {
			if v := &p.values[i]; v.Setting == command.WhenFull && v.Number == command.FullHold {
				return true
			}
		}
	}
	return false
}

// holdWindow is a fifth of the limits, the share that is free when held senders are let go.
func (r *rules) holdWindow() command.HoldWindow {
	if r.whenFull != command.FullHold {
		return command.HoldWindow{}
	}
	fifth := func(limit uint64) uint32 { return uint32(min(limit, max(1, limit/5), math.MaxUint32)) }
	return command.HoldWindow{Messages: fifth(r.maxMessages), Bytes: fifth(r.maxBytes)}
}

// describeTarget adds to the answer to a relayed send where the message went, if that address holds its senders.
func (m *Machine) describeTarget(e *command.Effect, c *command.Send, a *address) {
	if len(m.policies) == 0 || c.Target != 0 || a == nil {
		return
	}
	if w := m.rulesOf(a).holdWindow(); w != (command.HoldWindow{}) {
		e.Detail = &command.SenderOpened{Incarnation: a.inc, Window: w}
	}
}

// missingAddress is the detail of a refused SenderOpen: nil unless the address is absent and was not to be created.
func (m *Machine) missingAddress(c *command.SenderOpen) any {
	if c.Create || c.Address == "" || m.byName[c.Address] != nil || command.IsWildcard(c.Address) {
		return nil
	}
	return &command.AddressMissing{Uncreatable: m.usable(c.Address, c.Routing, true)}
}

// remainingTTL is the time in ms until a message expires, at least 1; it is 0 if the message never expires.
func (m *Machine) remainingTTL(mi uint32) uint64 {
	at := m.expiresAt(mi)
	if at == 0 {
		return 0
	}
	return uint64(max(1, m.civil.when(at)-m.civil.now))
}
