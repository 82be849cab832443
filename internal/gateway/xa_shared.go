package gateway

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
)

// A transaction manager may join one branch from several connections, and decide it on any of them. Each connection
// collects its own work, and publishes it here when its last association ends. The connection that decides takes all
// published work into its one command. The others find out in XA.review, and let go of their part.

var connectionLost = refuse(command.CondForced, "a connection that had work in it was closed or lost")

type branchKey struct{ principal, name string }

// branchPhase is the stage of a shared branch's lifecycle.
type branchPhase uint8

const (
	branchOver     branchPhase = iota // not in the table
	branchOpen                        // it takes work
	branchAborted                     // rolled back by the gateway, and kept so that its decision can report why
	branchDeciding                    // one connection is proposing its decision
)

// branchTable holds the XA branches of a node that are not prepared yet. Its mutex guards all sharedBranch and share
// values. A method that takes a Branch must be called on that Branch's goroutine.
type branchTable struct {
	node *Node

	mu    sync.Mutex
	byKey map[branchKey]*sharedBranch
	// byOrigin indexes the same branches for guests: see xa_guest.go.
	byOrigin map[branchOrigin][]*sharedBranch
	// orphans are branches that a connection has left, so there may be no connection that checks their
	// time-outs.
	orphans map[*sharedBranch]bool
	// left is the sum of sharedBranch.held, and memory charges it to the node's budget.
	left   int64
	memory *budget.Hold
	// sweepAt is when to look at them next, or nil if there are none.
	sweepAt atomic.Pointer[time.Time]
}

type sharedBranch struct {
	key       branchKey
	origin    branchOrigin
	phase     branchPhase
	shares    []*share
	suspended int // associations
	// cause explains why the branch cannot commit. Its Reason is empty as long as it can.
	cause Cause
	// decided is set if the log has applied a decision that covered all published work.
	decided  bool
	failures failureSet

	started time.Time
	timeout time.Duration // the client's, or 0
	// began is the time of the first operation, or zero. used is that of the latest operation or XA request.
	began, used time.Time
	// held is the memory, in bytes, of the work of connections which have ended.
	held int64
}

// share is the work that one connection has published.
type share struct {
	conn    command.ConnID
	user    string
	roles   []string     // the connection's own
	stale   *atomic.Bool // see XA.stale; nil once the connection has left
	active  int          // associations
	sends   []command.TxSend
	settles []command.TxSettle
	bytes   int
}

// joinedWork is the work of the other connections in a branch.
type joinedWork struct {
	sends   []command.TxSend
	senders []command.JoinedSends
	settles []command.TxSettle
	bytes   int
	cause   Cause
}

// branchView is what a connection needs to know of a shared branch.
type branchView struct {
	phase branchPhase
	cause Cause
	// covered means that a decision has dealt with all of this connection's work.
	covered bool
	next    time.Time
}

func (bt *branchTable) init(n *Node) {
	bt.node = n
	bt.memory = n.cfg.Budget.Hold(budget.Input, nil)
	bt.byKey = make(map[branchKey]*sharedBranch)
	bt.orphans = make(map[*sharedBranch]bool)
	bt.byOrigin = make(map[branchOrigin][]*sharedBranch)
}

func (bt *branchTable) start(b *Branch, timeout time.Duration) *XAError {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	key := b.x.key(b.name)
	if bt.byKey[key] != nil || b.shared != nil {
		return xaError(XADuplicate, b.name, "has already been started")
	}
	s := &sharedBranch{key: key, phase: branchOpen, started: b.x.c.now, used: b.x.c.now, timeout: timeout}
	bt.byKey[key], s.origin = s, b.origin()
	bt.byOrigin[s.origin] = append(bt.byOrigin[s.origin], s)
	s.enter(b).active++
	return nil
}

// find returns the branch that b belongs to or would join, or nil. Another user's counts only if b's user has joined it
// before, or if joins is set.
func (bt *branchTable) find(b *Branch, joins bool) *sharedBranch {
	s := b.shared
	if s == nil {
		s = bt.byKey[b.x.key(b.name)]
	}
	if s == nil {
		s = bt.findAsGuest(b, joins)
	}
	if s == nil || s.phase == branchOver {
		return nil
	}
	bt.expire(s, b.x.c.now)
	return s
}

func (bt *branchTable) join(b *Branch, resume bool) *XAError {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s := bt.find(b, !resume)
	switch {
	case s == nil || s.phase == branchOver:
		return unknownBranch(b.name)
	case b.isGuestOf(s) && !b.x.c.has(command.JoinsAcrossUsers):
		return xaError(XAFailed, b.name, "belongs to another user, and joining it needs feature level 4: "+
			"upgrade every node, then run oncemq cluster finalize")
	case s.phase == branchDeciding:
		return xaError(XAOutOfOrder, b.name, "is being decided")
	case resume && s.suspended == 0:
		return xaError(XAOutOfOrder, b.name, "is not suspended")
	case resume:
		s.suspended--
	}
	if s.phase == branchAborted {
		return rolledBackBy(b.name, s.cause)
	}
	s.used = b.x.c.now
	s.enter(b).active++
	return nil
}

// enter returns b's share, which it creates if necessary.
func (s *sharedBranch) enter(b *Branch) *share {
	if b.shared == nil {
		b.shared = s
		b.share = &share{conn: b.x.c.id, user: b.x.c.opts.Principal, roles: b.x.c.access.roles, stale: &b.x.stale}
		s.shares = append(s.shares, b.share)
	}
	return b.share
}

func (bt *branchTable) dissociate(b *Branch, suspend bool) {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s := b.shared
	own := b.share
	t := b.tx
	if own.active == 0 || s.phase == branchDeciding || s.phase == branchOver {
		return // the share stays active, because the decision may lack some of its work
	}
	own.active--
	if suspend {
		s.suspended++
	}
	bt.observe(b)
	s.used = t.c.now
	if own.active == 0 && s.phase == branchOpen {
		// The transaction only appends to its sends, but may change its settlements.
		own.sends = slices.Clip(t.sends)
		own.settles = slices.Clone(t.settles)
		own.bytes = t.bytes
	}
}

// observe takes note of the times and the failure of b's transaction.
func (bt *branchTable) observe(b *Branch) {
	s, t := b.shared, b.tx
	if !t.empty() {
		s.began = earliest(s.began, t.began)
		if t.used.After(s.used) {
			s.used = t.used
		}
	}
	if t.phase == txDead {
		bt.abort(s, t.cause)
	} else if s.cause.Reason == "" {
		s.cause = t.cause
	}
}

// claim reserves the decision for b, if the phase that it returns is branchOpen or branchAborted.
func (bt *branchTable) claim(b *Branch, rollback bool) (others joinedWork, was branchPhase, err *XAError) {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s := bt.find(b, false)
	if s == nil {
		return others, branchOver, nil
	}
	if was = s.phase; was == branchDeciding || was == branchOver {
		return others, was, nil
	}
	if !rollback && b.isGuestOf(s) {
		return others, was, xaError(XAOutOfOrder, b.name, "can be prepared or committed only by the user who started it")
	}
	if !rollback && s.cause.Reason == "" && (s.suspended > 0 || s.active()) {
		return others, was, xaError(XAOutOfOrder, b.name, "is still active or suspended: end it first")
	}
	s.phase, others.cause = branchDeciding, s.cause
	own := s.enter(b)
	for _, other := range s.shares {
		if other == own {
			continue
		}
		others.sends, others.bytes = append(others.sends, other.sends...), others.bytes+other.bytes
		if n := len(other.sends); n > 0 {
			others.senders = append(others.senders, command.JoinedSends{User: other.user, Count: uint32(n), Roles: other.roles})
		}
		for _, settle := range other.settles {
			settle.Conn = other.conn
			others.settles = append(others.settles, settle)
		}
	}
	return others, was, nil
}

// joined reports whether another connection takes part in b's branch.
func (bt *branchTable) joined(b *Branch) bool {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	return b.shared != nil && len(b.shared.shares) > 1
}

func (s *sharedBranch) active() bool {
	return slices.ContainsFunc(s.shares, func(p *share) bool { return p.active > 0 })
}

// decided removes a branch whose decision is answered. applied is false if the log may not have acted on it.
func (bt *branchTable) decided(s *sharedBranch, applied bool) {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s.decided = applied && s.cause.Reason == ""
	bt.remove(s)
}

func (bt *branchTable) isOpen(key branchKey) bool {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s := bt.byKey[key]
	return s != nil && s.phase != branchDeciding
}

// abortOpen aborts a branch, and returns false if the node has none that is still undecided.
func (bt *branchTable) abortOpen(key branchKey, cause Cause) bool {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s := bt.byKey[key]
	if s != nil {
		bt.abort(s, cause)
	}
	return s != nil && s.phase == branchAborted
}

// abort rolls an open branch back. Each connection returns its own deliveries.
func (bt *branchTable) abort(s *sharedBranch, cause Cause) {
	if s.phase != branchOpen {
		return
	}
	s.phase = branchAborted
	if s.cause.Reason == "" {
		s.cause = cause
	}
	s.clear()
}

// clear drops the published work, and tells all connections to review the branch.
func (s *sharedBranch) clear() {
	for _, p := range s.shares {
		p.sends = nil
		p.settles = nil
		p.bytes = 0
		if p.stale != nil {
			p.stale.Store(true)
		}
	}
}

func (bt *branchTable) remove(s *sharedBranch) {
	s.phase = branchOver
	s.clear()
	delete(bt.byKey, s.key)
	bt.forgetOrigin(s)
	delete(bt.orphans, s)
	bt.charge(s, -s.held)
}

func (bt *branchTable) charge(s *sharedBranch, bytes int64) {
	s.held += bytes
	bt.left += bytes
	bt.memory.Set(bt.left)
}

func (bt *branchTable) review(b *Branch) branchView {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s := b.shared
	bt.observe(b)
	next := bt.expire(s, b.x.c.now)
	return branchView{phase: s.phase, cause: s.cause, covered: s.decided && b.share.active == 0, next: next}
}

// expire applies the time-outs, and returns when the next one is due or the zero time.
func (bt *branchTable) expire(s *sharedBranch, now time.Time) (next time.Time) {
	cfg := &bt.node.cfg
	limit := func(from time.Time, d time.Duration) (passed bool) {
		if passed = !from.Add(d).After(now); !passed {
			next = earliest(next, from.Add(d))
		}
		return passed
	}
	var why *Refusal
	switch working := !s.began.IsZero(); {
	case s.phase != branchOpen:
	case s.timeout > 0 && limit(s.started, s.timeout):
		why = refuse(command.CondTxTimeout, fmt.Sprintf("it was not prepared within the client's time-out of %v", s.timeout))
	case working && limit(s.began, cfg.TxTotal):
		why = openTooLong(cfg.TxTotal)
	case working && s.timeout == 0 && limit(s.used, bt.node.xaIdle):
		why = idleTooLong(bt.node.xaIdle)
	}
	if why != nil {
		bt.abort(s, Cause{Reason: command.ReasonTimeout, Refusal: why})
		s.used = now
	}
	// A client may never decide a branch that has ended, for example because it knows of the failure.
	if (s.phase == branchOpen && !s.active() && limit(s.used, cfg.TxTotal)) ||
		(s.phase == branchAborted && !s.active() && limit(s.used, cfg.TxIdle)) {
		bt.remove(s)
	}
	return next
}

// leave takes an ending connection out of a branch. Its deliveries return to their queues, so the branch can commit
// without it only if it has nothing but published sends.
func (bt *branchTable) leave(b *Branch, keep bool) {
	bt.mu.Lock()
	defer bt.mu.Unlock()
	s := b.shared
	own := b.share
	bt.observe(b)
	// A client that comes and goes must not fill the memory of those that stay.
	keep = keep && own.active == 0 && len(own.settles) == 0 && bt.left+b.tx.held <= bt.node.cfg.Budget.Limits().Input/2
	own.stale, own.active = nil, 0
	if !keep {
		bt.abort(s, Cause{Reason: command.ReasonSessionEnded, Refusal: connectionLost})
	}
	attended := slices.ContainsFunc(s.shares, func(p *share) bool { return p.stale != nil })
	switch {
	case s.phase == branchOver:
	case b.done != nil, s.phase == branchAborted && !attended:
		bt.remove(s)
	case s.phase == branchOpen:
		bt.charge(s, b.tx.held+operationCost)
		fallthrough
	case !attended:
		bt.orphans[s] = true
		bt.sweepAt.CompareAndSwap(nil, new(b.x.c.now.Add(watchTick)))
	}
}

// sweep applies the time-outs of branches that connections have left. Any connection calls it from time to time.
func (bt *branchTable) sweep(now time.Time) {
	if at := bt.sweepAt.Load(); at == nil || now.Before(*at) {
		return
	}
	bt.mu.Lock()
	defer bt.mu.Unlock()
	for s := range bt.orphans {
		bt.expire(s, now)
	}
	bt.sweepAt.Store(nil)
	if len(bt.orphans) > 0 {
		bt.sweepAt.Store(new(now.Add(watchTick)))
	}
}
