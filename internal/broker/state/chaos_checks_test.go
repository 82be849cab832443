package state

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// This file has the checks of TestChaos. The paging twin follows every entry, and restarts at random. Some entries
// also get the checks of testBroker.run, which compare the whole state with a loaded one and verify the invariants.

// planChecks decides how closely the next step is checked.
func (c *chaos) planChecks() {
	if c.checkEvery == 0 {
		return
	}
	rarer := 1
	if c.deep {
		rarer = 3
	}
	if c.paging == nil || c.checks.IntN(25*rarer) == 0 {
		c.checkBodies()
		c.restartPagingTwin()
	}
	c.noTwin = c.checks.IntN(c.checkEvery*rarer) != 0 && !*chaosTrace
	if c.checks.IntN(8*rarer) == 0 {
		if err := c.m.verify(); err != nil {
			c.Fatal(err)
		}
	}
}

func (c *chaos) checkBodies() {
	if r, err := CheckBodies(testGroup, c.disk); err != nil || r.Faults+r.Orphans > 0 {
		c.Fatalf("the bodies: %+v, %v", r, err)
	}
}

// checkDelivery checks that the gateway node can read the body of a delivery.
func (c *chaos) checkDelivery(e command.Effect) {
	holds := func(p *peer) bool {
		return p.local == e.Local && c.m.deliveries.held(c.conn(p).links[e.Link], e.Ref) != 0
	}
	if !slices.ContainsFunc(c.conns, holds) {
		// A link that ended in the same entry may have consumed the message, as a pre-settled link does
		// when its gateway node is lost (C13). That node would not read the body either.
		return
	}
	if body := c.body(e); !strings.Contains(body, "message") || len(body) != int(e.Size) {
		c.Fatalf("delivery %+v: on disk %q", e, body)
	}
}

// refusedChangesNothing applies a single command. If it is refused, only the clock record and its node's record
// may change. The exception is a numbered send, whose refusal is stored.
func (c *chaos) refusedChangesNothing() {
	hasWork := c.m.Next().Now(c.wall, c.uptime) || c.m.DispatchPending()
	// Any entry sheds history on a tight disk, and stores whether its time is confirmed.
	idle := !hasWork && c.m.history.nextCut() == Never && !c.m.cluster.wall.unconfirmed
	node, x := c.command(c.peer())
	c.logsPuts = true
	c.propose(c.recordOf(node, x))
	c.logsPuts = false
	s, isSend := x.(*command.Send)
	refused := slices.ContainsFunc(c.effects, func(e command.Effect) bool {
		return e.Refusal != nil && e.Kind == x.Header().Answer
	})
	if !idle || !refused || isSend && s.Number != 0 || c.m.cluster.wall.unconfirmed {
		return
	}
	for _, op := range c.disk.log {
		if !strings.HasPrefix(op, "put 000301") && !strings.HasPrefix(op, "put 000303") {
			c.Fatalf("%T%+v was refused (%+v) and did %s", x, x, c.effects, op)
		}
	}
}

// browses browses a topic's subscription by name, and checks that it shows all waiting and held messages.
func (c *chaos) browses() {
	a := c.m.addresses.byName["t"]
	if a == nil || len(a.subs) == 0 || len(c.m.clients.conns) == 0 || !c.chance(20) {
		return
	}
	s := a.subs[c.n(len(a.subs))]
	ids := sortedKeys(c.m.clients.conns)
	x, err := NewBrowser(command.Browse{
		Conn: ids[c.n(len(ids))], Queue: "t", Limit: command.MaxBrowsed,
		Reads: command.Subscription{Existing: true, Name: s.options.Name, Durable: s.options.Durable},
	})
	if err != nil {
		c.Fatal(err)
	}
	slice, _ := c.m.Slice(x)
	if slice.Refusal != nil || slice.SubscriptionID != s.id || slice.More {
		return
	}
	got, want := uint64(len(slice.Messages)), s.waiting()+s.inFlight
	for at := range s.priorities {
		want -= min(want, c.m.unreadDelays(c.m.delaysOf(a), s, at))
	}
	mayHaveExpired := c.m.store.nextExpiry() <= c.m.cluster.wall.now ||
		c.m.totals.forwardsWait() && c.m.admission.forwardsExpired(a)
	if got > want || got < want && s.filter == nil && !mayHaveExpired {
		c.Fatalf("subscription %x shows %d messages, %d wait and %d are held", s.id, got, s.waiting(), s.inFlight)
	}
}

func (c *chaos) checkFinalState() {
	c.checkBodies()
	if c.paging != nil {
		c.same("the paging twin", c.m.dump(), c.paging.m.dump())
		if err := c.paging.m.verify(); err != nil {
			c.Fatal(err)
		}
		c.restartPagingTwin()
	}
	c.noTwin = c.checkEvery != 1 && !*chaosTrace
}

// comeToRest checks that no work or message goes round for ever.
func (c *chaos) comeToRest() {
	c.liftCopyLimits()
	for i := 0; c.m.Next().Job || c.m.store.nextExpiry() != Never; i++ {
		c.tick(100 * hour)
		if i > 2*maxHops {
			c.Fatalf("the broker does not come to rest:\n%s", c.m.dump())
		}
	}
}

// liftCopyLimits lets stalled timers fire, and prepared branches commit.
func (c *chaos) liftCopyLimits() {
	for _, node := range c.m.Nodes() {
		room, _ := c.m.NodeCapacity(node)
		room.CopyLimit = 0
		c.system(&room)
	}
}

// finishUp ends and deletes everything, and checks that no key and no memory is left.
func (c *chaos) finishUp() {
	c.checkFinalState()
	c.raiseLevel()
	if c.factor("rest") > 0 {
		c.comeToRest()
	}
	c.up(1)
	for _, name := range sortedKeys(c.m.bridges.byName) {
		c.do(1, &command.BridgeChange{Name: name, Action: command.BridgeDelete})
	}
	for _, claim := range c.m.BridgeClaims() {
		c.do(1, &command.BridgeChange{Name: claim.Name, Action: command.BridgeRelease})
	}
	c.liftCopyLimits()
	for i, x := range c.m.Branches() {
		decision := command.BranchCommit + command.BranchAction(i%2)
		for _, action := range []command.BranchAction{decision, command.BranchForget} {
			c.do(1, &command.Branch{Action: action, Principal: x.Principal, XID: x.XID})
		}
	}
	for n := command.NodeID(1); n <= 3; n++ {
		c.system(&command.NodeDown{Node: n, Epoch: c.epochs[n]})
	}
	c.tick(0)
	c.tick(2*retention + 1)
	c.tick(2*retention + 1)
	if c.m.Sessions() != 0 || len(c.m.clients.byKey) != 0 || len(c.m.sessions.countByUser) != 0 ||
		len(c.m.links.byID) != 0 || len(c.m.senders.streams) != 0 || len(c.m.dispatcher.results) != 0 ||
		len(c.m.senders.windows) != 0 || len(c.m.senders.lostOf) != 0 {
		c.Fatalf("something is left:\n%s", c.m.dump())
	}
	c.up(1)
	for _, name := range sortedKeys(c.m.crontab.byName) {
		c.do(1, &command.ScheduleChange{Name: name, Action: command.ScheduleDelete})
	}
	for _, r := range c.m.routes.definitions() {
		c.do(1, &command.RouteDelete{Name: r.Name})
	}
	for _, q := range c.m.Queues() {
		if q.InFlight != 0 {
			c.Fatalf("%+v", q)
		}
		c.do(1, &command.QueueDelete{Name: q.Name})
	}
	c.tick(0)
	for _, h := range c.m.Histories("", 100) {
		c.do(1, &command.QueuePurge{Name: command.HistoryName(h.Name)})
	}
	for _, x := range c.m.Policies() {
		c.do(1, &command.PolicyDelete{Pattern: x.Pattern})
	}
	for _, u := range c.m.Users() {
		c.do(1, &command.UserDelete{Name: u.Name})
	}
	role := command.Subject{Role: true, Name: "alice"}
	c.do(1, &command.AccessPut{Subject: role, Revision: command.AnyRevision, Delete: true})
	c.tick(0)
	c.checkNothingIsLeft()
}

func (c *chaos) checkNothingIsLeft() {
	// Only a later replay removes the record of a replay.
	lasting := []byte{keys.TimeSet, keys.Skip, keys.HistoryGap, keys.Shedding, keys.Backup, keys.Replay}
	for k := range c.disk.kv {
		if k[2] > keys.Seed && !slices.Contains(lasting, k[2]) || k[2] == keys.Part {
			c.Fatalf("key %x is left", k)
		}
	}
	if c.m.store.messages.Len()+c.m.deliveries.records.Len()+c.m.store.chunks.Len()+
		len(c.m.store.overlays)+len(c.m.deliveries.overlays)+c.m.store.moved.Len()+len(c.m.deliveries.excluded) != 0 {
		c.Fatal("memory is left")
	}
	if n := c.m.store.timers.Len() + len(c.m.store.lifetimes) + len(c.m.deliveries.backoffs) +
		len(c.m.branches.reserved); n != 0 {
		c.Fatalf("%d timers or reservations are left", n)
	}
	if d := c.m.duplicates; d.ids.Len()+d.newest.count+len(d.byName)+len(d.due.Items)+len(d.idle.Items)+len(d.spare.Items)+
		len(d.windows)-1-len(d.free) != 0 {
		c.Fatalf("duplicate ids are left: %+v", *d)
	}
}

// knownFault is the value of the panic that ends a run at a fault which its feature level must keep.
type knownFault struct{}

// stopAtKnownFault recognizes each such fault by its cause, so that it hides no other.
func (c *chaos) stopAtKnownFault() {
	m := c.m
	if !m.cluster.has(command.EmptiedPurgesEnd) && slices.ContainsFunc(m.subscriptions.cleanups, m.hasEmptiedPurge) ||
		!m.cluster.has(command.SortedGroupWrites) && slices.ContainsFunc(c.disk.log, c.reopensGroup) ||
		!m.cluster.has(command.NoStaleReturns) && slices.ContainsFunc(m.links.bySlot, mayRescanFromStaleReturn) ||
		!m.cluster.has(command.PurgedGapsCountOnce) && slices.ContainsFunc(m.subscriptions.bySlot, discardsGaps) ||
		!m.cluster.has(command.SharingCountsHeldGroups) && slices.ContainsFunc(m.links.bySlot, m.holdsUncountedGroup) {
		panic(knownFault{})
	}
}

func (m *Machine) hasEmptiedPurge(s *subscription) bool {
	return slices.ContainsFunc(m.purgedNumbers(s), func(genAndNumbers []uint64) bool { return len(genAndNumbers) == 1 })
}

// mayRescanFromStaleReturn reports whether l's scan position can depend on entries that a restarted node lacks.
func mayRescanFromStaleReturn(l *link) bool {
	return l != nil && l.filter != nil && l.sub.groups != nil && len(l.sub.staleReturns) > 0
}

// reopensGroup reports whether a change has deleted a group that the same entry has written again.
func (c *chaos) reopensGroup(change string) bool {
	key, err := hex.DecodeString(strings.TrimPrefix(change, "delete "))
	return err == nil && key[2] == keys.Group && c.disk.kv[string(key)] != ""
}

func discardsGaps(s *subscription) bool {
	return s != nil && !s.unreachable() &&
		slices.ContainsFunc(s.priorities, func(pr priorityState) bool { return pr.cursor < pr.purgeTo && pr.taken > 0 })
}

// holdsUncountedGroup reports whether l has a grouped message from before other links began to share its subscription.
func (m *Machine) holdsUncountedGroup(l *link) bool {
	if l == nil || l.sub.isQueue() || l.sub.options.Shared ||
		!slices.ContainsFunc(l.sub.links, func(other *link) bool { return other.shares }) {
		return false
	}
	for di := l.first; di != 0; di = m.deliveries.records.At(di).next {
		if d := m.deliveries.records.At(di); d.flags&deliveryGrouped == 0 && m.store.groupCode(d.message) != 0 {
			return true
		}
	}
	return false
}
