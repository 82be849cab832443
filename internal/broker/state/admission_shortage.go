package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file decides which sends pass although the cluster is full, or their user is at its quota. A backlog often
// shrinks only through workers that send a result for each message, so refusing every send would keep it for ever
// (C19). All of it applies from feature level 5 on.

// The allowance is what an address may hold while room is short. Its messages are a share of the memory budget.
const (
	allowanceBytes       = 1 << 20
	minAllowanceMessages = 8
	maxAllowanceMessages = 1000
	budgetPerAllowed     = 64 << 10
)

func (am *admission) allowance() command.Volume {
	messages := uint64(maxAllowanceMessages)
	if budget := am.totals.capacity.budget; budget != 0 {
		messages = min(messages, max(minAllowanceMessages, budget/budgetPerAllowed))
	}
	return command.Volume{Messages: messages, Bytes: allowanceBytes}
}

// sendAllowance is the allowance for sends that consume nothing. Enough addresses could exceed any budget with their
// allowances, so an eighth above it only an empty address takes a message.
func (am *admission) sendAllowance() command.Volume {
	if budget := am.totals.capacity.budget; budget != 0 && am.totals.meter.memoryUsed() > budget+budget/8 {
		return command.Volume{Messages: 1, Bytes: 1}
	}
	return am.allowance()
}

// holdsLess reports whether all destinations of a hold less than limit.
func (am *admission) holdsLess(a *address, limit command.Volume) bool {
	for to := range am.addresses.destinations(a) {
		if messages, bytes := am.addresses.usage(to); messages >= limit.Messages || bytes >= limit.Bytes {
			return false
		}
	}
	return true
}

// flows reports whether a has a consumer that keeps it below limit. a may be nil.
func (am *admission) flows(a *address, limit command.Volume) bool {
	if a == nil || !am.cluster.has(command.WorkersPassLimits) {
		return false
	}
	for to := range am.addresses.destinations(a) {
		if slices.ContainsFunc(to.allLinks, func(l *link) bool { return l.conn != nil && !l.ended }) {
			return am.holdsLess(a, limit)
		}
	}
	return false
}

// allFlow reports whether flows is true for every address in which a transaction stores a message.
func (am *admission) allFlow(c *command.Commit, p *plan, limit command.Volume) bool {
	for i := range c.Sends {
		if !p.ids[i].known && !am.flows(am.addresses.targetOf(&c.Sends[i]), limit) {
			return false
		}
	}
	return true
}

// checkSendRoom refuses a send outside a transaction if the cluster is too full for it. a is nil if the send will
// create its address.
func (am *admission) checkSendRoom(a *address) *command.Refusal {
	refused := am.totals.checkCapacity()
	if refused != nil && am.flows(a, am.sendAllowance()) {
		return nil
	}
	return refused
}

// checkCommitRoom does the same for a transaction. One that consumes may send to addresses within their allowance, and
// to others as much as it consumes.
func (am *admission) checkCommitRoom(c *command.Commit, p *plan) *command.Refusal {
	refused := am.totals.checkCapacity()
	if refused == nil || !am.cluster.has(command.WorkersPassLimits) {
		return refused
	}
	consumed, _ := am.consumedBy(c, p)
	if consumed.Messages == 0 && !am.allFlow(c, p, am.sendAllowance()) {
		return refused
	}
	var beyond command.Volume
	for i := range c.Sends {
		a := am.addresses.targetOf(&c.Sends[i])
		if p.ids[i].known || a == nil || am.holdsLess(a, am.allowance()) {
			continue
		}
		// A prepared transaction keeps its messages in memory, and frees nothing until it commits.
		if am.addresses.preparedBytes(a) >= allowanceBytes {
			return refused
		}
		beyond.Add(len(c.Sends[i].Message))
	}
	if !beyond.Replaces(consumed) {
		return refused
	}
	return nil
}

// consumedBy returns the messages that a transaction accepts, and whether any counts against its user's quota.
func (am *admission) consumedBy(c *command.Commit, p *plan) (all command.Volume, own bool) {
	for i := range c.Settles {
		if s := &c.Settles[i]; s.Outcome == command.Accepted {
			mi := am.deliveries.records.At(am.deliveries.held(am.clients.linkOf(p.conn, s), s.Ref)).message
			all.Add(int(am.store.messages.At(mi).size & sizeMask))
			own = own || am.access.accounts.payerOf(mi) == p.conn.account
		}
	}
	return all, own
}

// A user that works off its own messages may overdraw its quota of stored bytes, for results that are being consumed.

// canOverdraw reports whether the user stays within twice its quota with more bytes.
func (x *account) canOverdraw(more int64) bool {
	return (x.bytes+x.preparedBytes+uint64(more))/2 < x.quotas.StoredBytes
}

// commitMayOverdraw reports whether a transaction is such work.
func (am *admission) commitMayOverdraw(c *command.Commit, p *plan) bool {
	_, own := am.consumedBy(c, p)
	return own && am.allFlow(c, p, am.allowance())
}

// sendMayOverdraw does the same for a worker that sends to a, and acknowledges afterwards. from may be nil.
func (am *admission) sendMayOverdraw(from *conn, a *address) bool {
	if from == nil || !am.flows(a, am.allowance()) {
		return false
	}
	for _, number := range sortedKeys(from.links) {
		l := from.links[number]
		if l.first == 0 || l.sub.address == a {
			continue
		}
		if am.access.accounts.payerOf(am.deliveries.records.At(l.first).message) == from.account {
			return true
		}
	}
	return false
}
