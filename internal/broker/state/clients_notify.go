package state

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// The state has no record of an ordinary sender link, but the link's connection must hear when its address is deleted
// or gets another hold window. This file finds the connections to tell. It may find too many, which is harmless,
// because each connection knows its own links.

// senderIndex lists the connections by the addresses to which they have attached senders. It is not stored, so it
// may differ between nodes, and only the recipients of EffectAddressDeleted and EffectPolicies may depend on it.
type senderIndex struct {
	byTarget compact.Groups[command.Incarnation, *conn]
	// relays have attached a sender without an address. It can send anywhere, but remembers only addresses that it has
	// looked up with a sender link.
	relays compact.Sorted[*conn]
	// untracked hear of every change. They were loaded from disk, or have exceeded maxTargets.
	untracked compact.Sorted[*conn]
}

// maxTargets limits the addresses under which one connection is listed, and so the memory of the index.
const maxTargets = 32

// noteSender records that c has attached a sender to a, which is nil for a sender without an address.
func (ct *clientTable) noteSender(c *conn, a *address) {
	switch {
	case a == nil:
		ct.relays.Add(c)
	case slices.Contains(c.targets, a.inc):
	case len(c.targets) == maxTargets:
		ct.untrack(c)
	default:
		c.targets = append(c.targets, a.inc)
		ct.byTarget.Add(a.inc, c)
	}
}

// untrack makes c hear of every change.
func (ct *clientTable) untrack(c *conn) { ct.untracked.Add(c) }

// forgetSenders removes a connection that ends from the index.
func (ct *clientTable) forgetSenders(c *conn) {
	for _, inc := range c.targets {
		ct.byTarget.Remove(inc, c)
	}
	ct.relays.Remove(c)
	ct.untracked.Remove(c)
}

// appendSenders appends the connections that may have a sender at one of the addresses. It may repeat them.
func (ct *clientTable) appendSenders(dst []*conn, addresses ...*address) []*conn {
	for _, a := range addresses {
		dst = ct.byTarget.AppendTo(dst, a.inc)
	}
	return slices.AppendSeq(dst, ct.untracked.From(0))
}

// notifyDeleted tells the senders of a that it was deleted on request.
func (ct *clientTable) notifyDeleted(a *address) {
	why := fmt.Sprintf("the %s %q was deleted", a.routing(), a.name)
	for _, c := range sortedOnce(ct.appendSenders(nil, a)) {
		e := ct.entry.emit(c, command.EffectAddressDeleted)
		e.Incarnation, e.Reason = a.inc, why
	}
}

// notifyWindows tells the senders of some addresses, and those without an address, about their hold windows.
func (ct *clientTable) notifyWindows(now *command.Policies, addresses []*address) {
	conns := ct.appendSenders(slices.Collect(ct.relays.From(0)), addresses...)
	for _, c := range sortedOnce(conns) {
		ct.entry.emit(c, command.EffectPolicies).Detail = now
	}
}
