package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// This file forgets leftovers (totals_leftovers.go) before their retention ends. That is safe because an ID is never
// reused: a commit in an unknown session does not apply, and a question about it is answered with TxExpired (rule C5 in
// internal/rules.md).

// These are the times in ms for which a leftover is safe from dropExcess after each use. Its client can then still ask
// for an outcome after a failover and, unless memory is short, after an outage.
const (
	minIdleToDrop      = 60_000
	minIdleToDropEarly = 3_600_000
)

// recount updates what a session adds to its user's leftovers. It must follow each change to the session's retention,
// outcomes or streams while it has no connection.
func (ss *sessionTable) recount(s *session) {
	var bytes uint64
	if s.retainUntil != 0 && !s.gone {
		bytes = sessionCost + uint64(len(s.outcomes))*outcomeCost + uint64(len(s.streams))*streamCost
	}
	if l := ss.totals.leftovers.count(s.principal, &s.leftoverBytes, bytes); l != nil {
		l.heapOf(s).Update(s, bytes == 0)
	}
}

// idleKey returns the largest heap key of a leftover that has not been used for that many ms. Such keys are one
// retention period after the last use.
func (ss *sessionTable) idleKey(idle int64) int64 { return ss.cluster.wall.steady() + retention - idle }

func (ss *sessionTable) checkTokenClose(c *command.TokenClose, p *plan) *command.Refusal {
	p.session = ss.byID[c.Token]
	switch s := p.session; {
	case s == nil:
	case s.principal != p.conn.client.key.principal:
		return refusal(command.CondUnauthorized, "token %s belongs to another user", c.Token)
	case !s.token:
		return refusal(command.CondNotAllowed, "%s is a session and not a transaction token; end it instead", c.Token)
	}
	return nil
}

func (ss *sessionTable) changeTokenClose(_ *command.TokenClose, p *plan) command.Effect {
	if p.session != nil {
		ss.entry.steps++
		ss.forgetSession(p.session)
	}
	return command.Effect{Existed: p.session != nil}
}

// changeLeftoversRemove removes at least one leftover if any is idle for long enough, so that repeating it ends.
func (ss *sessionTable) changeLeftoversRemove(c *command.LeftoversRemove, _ *plan) (e command.Effect) {
	l := ss.totals.leftovers.byUser[c.User]
	if l == nil {
		return e
	}
	windows := ss.senders.lostOf[c.User]
	if windows == nil {
		windows = new(timers.Heap[*window])
	}
	key := ss.idleKey(int64(min(c.IdleMillis, 3*retention))) // none is kept for that long
	var removed command.Removed
	for ; min(l.tokens.Next(), l.sessions.Next(), l.unasked.Next(), windows.Next()) <= key; removed++ {
		switch {
		case removed > 0 && ss.entry.steps >= ss.entry.maxSteps:
			return command.Effect{Detail: removed, Pending: true}
		case l.tokens.Next() <= key:
			ss.expireEarly(l.tokens.Items[0])
		case l.sessions.Next() <= key:
			ss.expireEarly(l.sessions.Items[0])
		case l.unasked.Next() <= key:
			ss.expireEarly(l.unasked.Items[0])
		default:
			ss.senders.dropWindow(windows.Items[0])
		}
	}
	return command.Effect{Detail: removed}
}

func (ss *sessionTable) expireEarly(s *session) {
	ss.entry.steps += 1 + len(s.streams) + len(s.results)
	ss.totals.counters.Expired++
	ss.forgetSession(s)
}

// excessOf returns the leftover that a user over its allowance loses next, or nil. A session goes only if no token can
// and memory is full, because its client could have resumed it.
func (ss *sessionTable) excessOf(user string) *session {
	if !ss.cluster.has(command.LeftoverAllowance) || !ss.totals.overAllowance(user) {
		return nil
	}
	l, key := ss.totals.leftovers.byUser[user], ss.idleKey(minIdleToDrop)
	if ss.totals.memoryStatus() == command.CapacityOK {
		key = ss.idleKey(minIdleToDropEarly)
	}
	switch {
	case l.tokens.Next() <= key:
		return l.tokens.Items[0]
	case l.sessions.Next() <= key && ss.totals.memoryStatus() == command.CapacityFull:
		return l.sessions.Items[0]
	}
	return nil
}

// dropExcess makes room for a user's new session or token. That is never refused for a lack of memory, because a worker
// that restarts must be able to drain the backlog (C19).
func (ss *sessionTable) dropExcess(user string) {
	limit := min(ss.entry.steps+ss.entry.minSteps, ss.entry.maxSteps)
	for s := ss.excessOf(user); s != nil; s = ss.excessOf(user) {
		ss.expireEarly(s)
		if ss.entry.steps >= limit {
			return
		}
	}
}
