package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// goClient opens the connection and session of a client that can resume, and a consumer of q with a credit of
// 10 on link 1.
func goClient(b *testBroker, n command.NodeID, nonce byte) (*peer, command.SessionID) {
	b.Helper()
	p := b.connectGo(n, "app", nonce, 1)
	id := p.session(command.SessionOpen{Nonce: [16]byte{nonce, 1}})
	p.attach(&command.LinkOpen{Link: 1, Session: id, Name: "in", Address: "q", Create: true}, 10)
	return p, id
}

// reconnect opens the client's next connection, and resumes its session and its consumer with an unsettled map.
func reconnect(b *testBroker, n command.NodeID, nonce byte, attempt uint32, id command.SessionID,
	unsettled ...command.DeliveryRef,
) (*peer, *command.LinkOpened) {
	b.Helper()
	p := b.connectGo(n, "app", nonce, attempt)
	p.session(command.SessionOpen{Session: id})
	c := &command.LinkOpen{Link: 1, Session: id, Name: "in", Address: "q", Resume: true}
	q, _ := b.m.Queue("q")
	for _, ref := range unsettled {
		c.Unsettled = append(c.Unsettled, command.Unsettled{Incarnation: q.Incarnation, Ref: ref})
	}
	return p, p.attach(c, 0)
}

func states(o *command.LinkOpened) (all []command.UnsettledState) {
	for _, r := range o.Resumed {
		all = append(all, r.State)
	}
	return all
}

// A session's ID comes from the log, and opening it again with the same nonce returns the same session (C1).
func TestSessionOpenIsIdempotent(t *testing.T) {
	b := newBroker(t)
	p := b.connectGo(1, "app", 9, 1)
	id := p.session(command.SessionOpen{Nonce: [16]byte{1, 2, 3, 4, 5}})
	if id.Timeline() != 5 || id.Group() != testGroup || id[15] != 4 {
		t.Fatalf("id %s", id)
	}
	p = b.connectGo(2, "app", 9, 2) // the reply was lost
	if again := p.session(command.SessionOpen{Nonce: [16]byte{1, 2, 3, 4, 5}}); again != id {
		t.Fatalf("another session: %s, %s", id, again)
	}
	if !b.one(command.EffectSessionOpened).Detail.(*command.SessionOpened).Resumed {
		t.Fatal("not resumed")
	}
	// Neither another process nor another user can resume it.
	for _, c := range []*command.ConnOpen{
		{Principal: "alice", ContainerID: "app", Nonce: [16]byte{8}},
		{Principal: "bob", ContainerID: "app", Nonce: [16]byte{9}},
	} {
		o := b.connectAs(1, c)
		o.do(1, &command.SessionOpen{Conn: o.id, Session: id})
		wantCondition(t, b.one(command.EffectSessionOpened), command.CondNotFound)
	}
}

// After its gateway node is lost, a client keeps the deliveries that it has seen. The others are sent again as
// first deliveries (C6, C8).
func TestResumeAfterLostGatewayNode(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a", "b", "c")
	refs := b.refs()
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	b.wantDepth("q", 3, 3)
	p, o := reconnect(b, 2, 1, 2, id, refs[1])
	if s := states(o); len(s) != 1 || s[0] != command.StillHeld {
		t.Fatalf("%v", s)
	}
	b.wantDelivered("a/0", "c/0")
	if got := b.refs(); got[0] != refs[0] {
		t.Fatalf("%v", got)
	}
	p.settle(1, command.Accepted, refs...)
	b.tick(100_000)
	b.wantDepth("q", 0, 0)
}

// The length of the grace period, and how the deliveries are counted after it, depend on how the connection
// ended (C6, C8, C13).
func TestGracePeriodDependsOnTheCause(t *testing.T) {
	for _, c := range []struct {
		name  string
		grace int64
		want  []string
		lose  func(b *testBroker, p *peer)
	}{
		{"node lost", 60_000, []string{"a/1+", "b/1+"}, func(b *testBroker, p *peer) {
			b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
		}},
		{"silent", 60_000, []string{"a/1+", "b/0+"}, func(b *testBroker, p *peer) {
			p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent, Links: []command.LinkUnwritten{{Link: 1, Unwritten: b.refs()[1:]}}})
		}},
		{"forced", 60_000, []string{"a/1+", "b/1+"}, func(b *testBroker, p *peer) {
			p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndForced})
		}},
		{"reset", 5_000, []string{"a/1+", "b/1+"}, func(b *testBroker, p *peer) {
			p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndReset})
		}},
		{"close", 0, []string{"a/0+", "b/0+"}, func(b *testBroker, p *peer) {
			p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndClosed})
		}},
		{"another process", 0, []string{"a/1+", "b/1+"}, func(b *testBroker, p *peer) {
			p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
			b.connectGo(2, "app", 2, 1)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBroker(t)
			p, _ := goClient(b, 1, 1)
			p.send("q", "a", "b")
			b.effects = append(b.effects[:0], b.kind(command.EffectDeliver)...)
			c.lose(b, p)
			other := b.connect(3, "other")
			if c.grace > 0 {
				other.receiver(1, "q", 1)
				got := len(b.refs())
				if c.name == "silent" { // b was never written, so it returns at once
					b.wantDelivered("b/0")
					other.settle(1, command.Released, b.refs()...)
				} else if got != 0 {
					t.Fatal("reserved deliveries went elsewhere")
				}
				b.tick(c.grace - 1)
				if n := b.m.Next().Uptime; n != b.uptime+1 {
					t.Fatalf("next %d, now %d", n, b.uptime)
				}
				b.all = nil
				b.tick(1)
				other.do(3, &command.Withdraw{Conn: other.id, Link: 1})
			}
			second := b.connect(2, "second")
			if c.grace > 0 {
				other.do(3, &command.ConnEnd{
					Conn: other.id, Cause: command.EndClosed,
					Links: []command.LinkUnwritten{{Link: 1, Unwritten: allRefs(b)}},
				})
			}
			second.receiver(1, "q", 5)
			b.wantDelivered(c.want...)
		})
	}
}

// allRefs returns every delivery that was ever announced.
func allRefs(b *testBroker) (refs []command.DeliveryRef) {
	for _, e := range b.all {
		if e.Kind == command.EffectDeliver {
			refs = append(refs, e.Ref)
		}
	}
	return refs
}

// A client that resumes its session but not its link loses the link's deliveries after the grace period.
func TestResumedWithoutItsLink(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a")
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	b.tick(graceLost - 1)
	p = b.connectGo(2, "app", 1, 2)
	p.session(command.SessionOpen{Session: id})
	b.tick(graceLost - 1)
	b.wantDepth("q", 1, 1)
	b.tick(1)
	b.wantDepth("q", 1, 0)
	p.attach(&command.LinkOpen{Link: 1, Session: id, Name: "in", Address: "q", Resume: true}, 1)
	b.wantDelivered("a/1+")
	b.tick(2 * graceLost)
	b.wantDepth("q", 1, 1)
}

// After the grace period, the unsettled map is still answered truthfully. A delivery without a record is lost,
// not accepted.
func TestResumeAfterGrace(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a", "b", "c")
	refs := b.refs()
	keep := func(outcome command.DeliveryOutcome, ref command.DeliveryRef) {
		p.do(1, &command.Settle{Conn: p.id, Link: 1, Keep: true, Disposition: command.Disposition{Outcome: outcome}, Refs: []command.DeliveryRef{ref}})
	}
	keep(command.Accepted, refs[0])
	p.do(1, &command.Withdraw{Conn: p.id, Link: 1})
	keep(command.Released, refs[1])
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	b.tick(graceLost)
	b.wantDepth("q", 2, 0)
	p, o := reconnect(b, 2, 1, 2, id, refs...)
	if s := states(o); s[0] != command.WasAccepted || s[1] != command.WasReturned || s[2] != command.WasLost {
		t.Fatalf("%v", s)
	}
	// Repeating a settlement that was applied does not count as lost.
	p.settle(1, command.Accepted, refs[0])
	p.do(2, &command.Settle{Conn: p.id, Link: 1, Request: 9, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: refs[1:]})
	if e := b.one(command.EffectSettled); len(e.Refs) != 2 {
		t.Fatalf("%+v", e)
	}
	p.do(2, &command.Forget{Conn: p.id, Link: 1, Refs: refs[:2]})
	b.wantNoKeys(keys.Result)
	// The session is removed a day after its connection was lost.
	p.do(2, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	b.tick(retention)
	if b.m.Sessions() != 0 || len(b.m.clients.byKey) != 0 {
		t.Fatal("the session is left")
	}
}

// Forgetting a result and ending its link in the same entry leaves no key of the link's results.
func TestForgetAndEndInOneEntry(t *testing.T) {
	b := newBroker(t)
	p, _ := goClient(b, 1, 1)
	p.send("q", "a", "b")
	refs := b.refs()
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Keep: true, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: refs})
	p.do(1, &command.Forget{Conn: p.id, Link: 1, Refs: refs[:1]}, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	b.wantNoKeys(keys.Result, keys.Results)
	b.tick(0)
}

// Late frames of an ended connection change nothing, and an older connection attempt is refused (C12).
func TestConnectionsAreFenced(t *testing.T) {
	b := newBroker(t)
	p1, id := goClient(b, 1, 1)
	p1.send("q", "a", "b")
	refs := b.refs()
	p2, _ := reconnect(b, 2, 1, 5, id, refs...)
	for _, e := range b.all {
		if e.Kind == command.EffectConnEnded && (e.Node != 1 || e.Local != p1.local) {
			t.Fatalf("%+v", e)
		}
	}
	p1.do(1, &command.Settle{Conn: p1.id, Link: 1, Request: 4, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: refs},
		&command.Send{Conn: p1.id, Request: 5, Address: "q", Message: []byte("late")},
		&command.Commit{Conn: p1.id, Request: 6, Operations: -1})
	if len(b.effects) != 0 {
		t.Fatalf("%+v", b.effects)
	}
	b.wantDepth("q", 2, 2)
	b.do(3, &command.ConnOpen{Local: 77, Principal: "alice", ContainerID: "app", Nonce: [16]byte{1}, Attempt: 4})
	if e := b.one(command.EffectConnOpened); e.Refusal == nil || e.Local != 77 || e.Node != 3 {
		t.Fatalf("%+v", e)
	}
	p2.settle(1, command.Accepted, refs...)
	// This also applies within one entry: after the takeover, the old connection is ignored.
	b.entry(b.record(3, &command.ConnOpen{Local: 78, Principal: "alice", ContainerID: "app", Nonce: [16]byte{1}, Attempt: 6}),
		b.record(2, &command.Send{Conn: p2.id, Request: 5, Address: "q", Message: []byte("late")}))
	b.wantDepth("q", 0, 0)
}

// A connection's commands count only if they come from its own node and epoch.
func TestForeignNodesChangeNothing(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 5)
	p.send("q", "a")
	ref := b.refs()[0]
	b.do(2, &command.Settle{Conn: p.id, Link: 1, Request: 1, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: []command.DeliveryRef{ref}},
		&command.Send{Conn: p.id, Request: 2, Address: "q", Message: []byte("b")}, &command.ConnEnd{Conn: p.id, Cause: command.EndClosed})
	if len(b.effects) != 0 {
		t.Fatalf("%+v", b.effects)
	}
	b.wantDepth("q", 1, 1)
	p.settle(1, command.Accepted, ref)
}

// A session belongs to one client process of one user (C6).
func TestSessionsOfOthers(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a")
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	for _, c := range []*command.ConnOpen{
		{Principal: "bob", ContainerID: "app", Nonce: [16]byte{1}, Attempt: 2},
		{Principal: "alice", ContainerID: "another", Nonce: [16]byte{1}, Attempt: 2},
		{Principal: "alice", ContainerID: "app"},
		{Principal: "alice", ContainerID: "app", Nonce: [16]byte{2}, Attempt: 2},
	} {
		x := b.connectAs(2, c)
		x.do(2, &command.SessionOpen{Conn: x.id, Request: 1, Session: id, Nonce: [16]byte{9}})
		if e := b.one(command.EffectSessionOpened); e.Refusal == nil {
			t.Fatalf("%+v resumed it", c)
		}
		x.do(2, &command.LinkOpen{Conn: x.id, Request: 2, Link: 5, Session: id, Name: "in", Address: "q", Resume: true},
			&command.SenderOpen{Conn: x.id, Request: 3, Link: 6, Session: id, Name: "out", Address: "q", Numbered: true},
			&command.SessionEnd{Conn: x.id, Session: id})
		if b.one(command.EffectLinkOpened).Refusal == nil || b.one(command.EffectSenderOpened).Refusal == nil {
			t.Fatalf("%+v attached to it", c)
		}
	}
	p = b.connectGo(3, "app", 1, 2)
	if got := p.session(command.SessionOpen{Session: id}); got != id {
		t.Fatal("its owner lost it")
	}
}

// Connections may share a container ID, unless two of them ask to be the sole one.
func TestSoleConnection(t *testing.T) {
	b := newBroker(t)
	b.connect(1, "app")
	sole := b.connectAs(2, &command.ConnOpen{Principal: "alice", ContainerID: "app", SoleConnection: true})
	b.connectAs(1, &command.ConnOpen{Principal: "bob", ContainerID: "app", SoleConnection: true})
	b.do(3, &command.ConnOpen{Local: 9, Principal: "alice", ContainerID: "app", SoleConnection: true})
	wantCondition(t, b.one(command.EffectConnOpened), command.CondInvalid)
	if e := b.one(command.EffectProbe); e.Node != 2 || e.Local != sole.local {
		t.Fatalf("%+v", e)
	}
	b.do(2, &command.ConnEnd{Conn: sole.id, Cause: command.EndSilent})
	b.connectAs(3, &command.ConnOpen{Principal: "alice", ContainerID: "app", SoleConnection: true})
}

// A lost connection counts a failure only for its oldest delivery, and a lost gateway node for none (C13).
func TestLostConnectionChargesOnlyItsOldestDelivery(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.policy("q", tenFailures)
	p.createAndSend("q", "poison", "x", "y")
	for range 9 {
		c := b.connect(2, "c")
		c.receiver(1, "q", 10)
		c.do(2, &command.ConnEnd{Conn: c.id, Cause: command.EndReset})
	}
	for range 20 {
		c := b.connect(3, "c")
		c.receiver(1, "q", 10)
		b.up(3)
	}
	b.wantDepth("q", 3, 0)
	c := b.connect(2, "c")
	c.receiver(1, "q", 10)
	b.wantDelivered("poison/29+", "x/29+", "y/29+")
	c.do(2, &command.ConnEnd{Conn: c.id, Cause: command.EndReset})
	b.wantDepth("q", 2, 0)
	b.wantDepth("DLQ.q", 1, 0)
}

// createAndSend creates the queue, and then sends to it.
func (p *peer) createAndSend(queue string, bodies ...string) {
	p.Helper()
	p.do(p.node, &command.QueueCreate{Conn: p.id, Name: queue})
	p.send(queue, bodies...)
}

// A pre-settled link's written messages are consumed, and its unwritten ones return. Those of a lost gateway
// node are counted as lost (C13).
func TestPresettledMessagesAreConsumedOnceWritten(t *testing.T) {
	open := func(b *testBroker, n command.NodeID) *peer {
		p := b.connect(n, "c")
		p.attach(&command.LinkOpen{Link: 1, Name: "r", Address: "q", Create: true, Presettled: true}, 10)
		return p
	}
	b := newBroker(t)
	p := open(b, 1)
	p.send("q", "a", "b", "c")
	refs := b.refs()
	p.settle(1, command.Accepted, refs[0])
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndReset, Links: []command.LinkUnwritten{{Link: 1, Unwritten: refs[2:]}}})
	b.wantDepth("q", 1, 0)
	if n := b.m.Counters().LostPresettled; n != 0 {
		t.Fatalf("%d lost", n)
	}
	open(b, 2)
	b.wantDelivered("c/0")
	b.system(&command.NodeDown{Node: 2, Epoch: b.epochs[2]})
	b.wantDepth("q", 0, 0)
	if n := b.m.Counters().LostPresettled; n != 1 {
		t.Fatalf("%d lost", n)
	}
}

// Deliveries that are dispatched while the end of their link or connection is in flight return unchanged, even
// on a pre-settled link. Those that were written are counted (C8, C13).
func TestDeliveryDuringALinksEndReturnsUnchanged(t *testing.T) {
	for _, c := range []struct {
		name       string
		presettled bool
		received   uint64
		end        func(p *peer, received uint64) command.Command
		want       []string
	}{
		{"link closed", false, 2, endLinkWith(true), []string{"a/0+", "b/0+", "c/0", "d/0"}},
		{"link detached", false, 2, endLinkWith(false), []string{"c/0", "d/0"}},
		{"connection reset", false, 2, endConnWith(command.EndReset), []string{"a/1+", "b/1+", "c/0", "d/0"}},
		{"connection closed", false, 3, endConnWith(command.EndClosed), []string{"a/0+", "b/0+", "c/0+", "d/0"}},
		{"nothing received", false, noneReceived, endConnWith(command.EndForced), []string{"a/0", "b/0", "c/0", "d/0"}},
		{"pre-settled link closed", true, 2, endLinkWith(true), []string{"c/0", "d/0"}},
		{"pre-settled link detached", true, 2, endLinkWith(false), []string{"c/0", "d/0"}},
		{"pre-settled connection reset", true, 1, endConnWith(command.EndReset), []string{"b/0", "c/0", "d/0"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBroker(t)
			p := b.connect(1, "p")
			p.attach(&command.LinkOpen{Link: 1, Name: "in", Address: "q", Create: true, Presettled: c.presettled}, 3)
			p.send("q", "a", "b", "c")
			p.send("q", "d")
			p.do(1, &command.Allow{Conn: p.id, Link: 1, Messages: 1, Bytes: 100}, c.end(p, c.received))
			b.connect(2, "other").receiver(1, "q", 9)
			b.wantDelivered(c.want...)
		})
	}
}

func endLinkWith(closed bool) func(*peer, uint64) command.Command {
	return func(p *peer, n uint64) command.Command {
		return &command.LinkEnd{Conn: p.id, Link: 1, Closed: closed, Received: n}
	}
}

func endConnWith(cause command.EndCause) func(*peer, uint64) command.Command {
	return func(p *peer, n uint64) command.Command {
		return &command.ConnEnd{Conn: p.id, Cause: cause, Links: []command.LinkUnwritten{{Link: 1, Received: n}}}
	}
}

// A queue that was deleted and created again is a different queue. The client's deliveries from the old one are
// lost, even if the new one uses the same numbers (C5).
func TestResumeOnARecreatedQueue(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a")
	old := command.Unsettled{Incarnation: b.m.addresses.byName["q"].inc, Ref: b.refs()[0]}
	p.do(1, &command.QueueDelete{Conn: p.id, Name: "q"})
	p.attach(&command.LinkOpen{Link: 2, Session: id, Name: "in", Address: "q", Create: true}, 5)
	p.send("q", "b")
	if ref := b.refs()[0]; ref != old.Ref {
		t.Fatalf("%+v", ref)
	}
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	p = b.connectGo(2, "app", 1, 2)
	p.session(command.SessionOpen{Session: id})
	o := p.attach(&command.LinkOpen{Link: 1, Session: id, Name: "in", Address: "q", Resume: true, Unsettled: []command.Unsettled{old}}, 0)
	if s := states(o); s[0] != command.WasLost {
		t.Fatalf("%v", s)
	}
	b.wantDelivered("b/0") // the client has not seen this message
}

// The count of announced deliveries restarts with each attach. Deliveries that the client reported as seen are
// not announced again and stay with it, and the others are announced again.
func TestReceivedAfterResume(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a", "b", "c", "d")
	refs := b.refs()
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	p, _ = reconnect(b, 2, 1, 2, id, refs[1], refs[3])
	b.wantDelivered("a/0", "c/0")
	p.send("q", "e", "f")
	p.allow(1, 5)
	b.wantDelivered("e/0", "f/0")
	p.do(2, &command.ConnEnd{Conn: p.id, Cause: command.EndReset, Links: []command.LinkUnwritten{{Link: 1, Received: 1}}})
	b.wantDepth("q", 6, 3)
	other := b.connect(3, "other")
	other.receiver(1, "q", 9)
	b.wantDelivered("c/0", "e/0", "f/0")
	b.tick(graceReset)
	b.wantDelivered("a/1+", "b/1+", "d/1+")
}

// Messages keep the queue's order whatever returns them: a rollback, a release, a lost gateway node or the end
// of a grace period (C11).
func TestOrderSurvivesEveryKindOfReturn(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.do(1, &command.Withdraw{Conn: p.id, Link: 1})
	p.send("q", "a", "b", "c", "d", "e", "f")
	p.allow(1, 4)
	b.wantDelivered("a/0", "b/0", "c/0", "d/0")
	refs := b.refs()
	p.do(1, &command.Rollback{Conn: p.id, Request: 1, Tx: command.NewTxID(id, 1), Settles: accept(1, refs[3], refs[0])},
		&command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Rejected}, Refs: refs[1:2]})
	b.wantDepth("DLQ.q", 1, 0)
	p.allow(1, 3)
	b.wantDelivered("a/1+", "d/1+", "e/0")
	p.settle(1, command.Released, b.refs()[1:]...) // the link now holds c and a
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	p, _ = reconnect(b, 2, 1, 2, id)
	b.wantDelivered("c/0", "a/1+") // in the order in which this link got them
	p.allow(1, 1)
	b.wantDelivered("d/1+")
	p.do(2, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	other := b.connect(3, "other")
	other.receiver(1, "q", 1)
	b.wantDelivered("e/0+")
	other.settle(1, command.Released, b.refs()...)
	b.tick(graceLost)
	other.receiver(2, "q", 9)
	b.wantDelivered("a/2+", "c/1+", "d/2+", "e/0+", "f/0")
}

// Withdraw returns the unwritten deliveries and removes the link's credit.
func TestWithdraw(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 5)
	p.send("q", "a", "b")
	refs := b.refs()
	p.do(1, &command.Withdraw{Conn: p.id, Link: 1, Request: 3, Unwritten: refs[1:]})
	if e := b.one(command.EffectWithdrawn); e.Request != 3 || e.Link != 1 {
		t.Fatalf("%+v", e)
	}
	b.wantDelivered()
	p.allow(1, 1)
	b.wantDelivered("b/0")
}

// Deliveries that are dispatched before a Withdraw is applied return with the withdrawn ones. The gateway node
// discards them, because they would overtake those.
func TestWithdrawReturnsUnreceivedDeliveries(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 5)
	p.send("q", "a", "b", "c", "d")
	refs := b.refs()
	p.do(1, &command.Withdraw{Conn: p.id, Link: 1, Received: 2, Unwritten: refs[1:2]})
	b.wantDepth("q", 4, 1)
	p.allow(1, 5)
	b.wantDelivered("b/0", "c/0", "d/0")
	// The count continues after the deliveries that were returned.
	p.do(1, &command.Withdraw{Conn: p.id, Link: 1, Received: 6})
	b.wantDepth("q", 4, 3)
}

// A detach without closed leaves the deliveries with the link, and closing it returns them.
//
// Rows 69.
func TestDetachNotClosed(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 5)
	p.send("q", "a", "b", "c")
	refs := b.refs()
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Unwritten: refs[2:]})
	b.wantDepth("q", 3, 2)
	p.settle(1, command.Accepted, refs[0])
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	p.receiver(2, "q", 5)
	b.wantDelivered("b/0+", "c/0")
}

// Two links on the same queue and connection can each settle only their own deliveries.
func TestTwoLinksInterleaving(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 2)
	p.receiver(2, "q", 2)
	p.send("q", "a", "b", "c", "d")
	refs := b.refs()
	p.do(1, &command.Settle{Conn: p.id, Link: 2, Request: 1, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: refs[:2]})
	if e := b.one(command.EffectSettled); len(e.Refs) != 1 || e.Refs[0] != refs[0] {
		t.Fatalf("%+v", e)
	}
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: command.Disposition{Outcome: command.Released}, Refs: []command.DeliveryRef{refs[0], refs[2]}})
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
	p.allow(1, 5)
	b.wantDelivered("a/0+", "c/0+", "d/0+")
	// A reference to an earlier attempt settles nothing.
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Request: 1, Disposition: command.Disposition{Outcome: command.Accepted}, Refs: refs[:1]})
	if e := b.one(command.EffectSettled); len(e.Refs) != 1 {
		t.Fatalf("%+v", e)
	}
}

// The reply to an empty Settle comes after the deliveries that earlier credit allows.
func TestEmptySettleIsAnsweredAfterDeliveries(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 0)
	p.send("q", "a")
	p.do(1, &command.Allow{Conn: p.id, Link: 1, Messages: 5, Bytes: 100}, &command.Settle{
		Conn: p.id, Link: 1, Request: 5,
		Disposition: command.Disposition{Outcome: command.Accepted},
	})
	if len(b.effects) != 2 || b.effects[0].Kind != command.EffectDeliver || b.effects[1].Kind != command.EffectSettled {
		t.Fatalf("%+v", b.effects)
	}
}

// When a gateway node closes its connections itself, as for an orderly stop, delivery-counts rise but no
// failure is counted, however often it happens (C13).
func TestForcedCloseCountsNoFailure(t *testing.T) {
	b := newBroker(t)
	b.connect(2, "p").receiver(1, "q", 0)
	b.connect(2, "p").send("q", "a")
	for i := range 2 * redeliveryLimit {
		p := b.connect(1, "p")
		p.receiver(1, "q", 5)
		b.wantDelivered(fmt.Sprintf("a/%d%s", i, []string{"+", ""}[max(0, 1-i)]))
		p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndForced})
	}
	b.wantDepth("q", 1, 0)
	p := b.connect(1, "p")
	p.attach(&command.LinkOpen{Link: 1, Name: "in", Address: "q", Presettled: true}, 5)
	// The node is alive, and reports the message as written.
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndForced})
	b.wantDepth("q", 0, 0)
	if n := b.m.Counters().LostPresettled; n != 0 {
		t.Fatalf("%d counted as lost", n)
	}
}

// A delivery that a closed link keeps for an open transaction returns when its session ends, even if a new link
// has taken the name.
func TestSessionEndReturnsWhatItsLinksHeld(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a", "b")
	refs := b.refs()
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Enlisted: refs[:1], Unwritten: refs[1:]})
	p.attach(&command.LinkOpen{Link: 2, Session: id, Name: "in", Address: "q"}, 0)
	b.wantDepth("q", 2, 1)
	p.do(1, &command.SessionEnd{Conn: p.id, Session: id})
	p.receiver(3, "q", 5)
	b.wantDelivered("a/0+", "b/0")
}

// A link that is attached again on the same connection replaces the old one, which is told so.
func TestResumeStealsOnTheSameConnection(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a")
	ref := b.refs()[0]
	p.attach(&command.LinkOpen{
		Link: 7, Session: id, Name: "in", Address: "q", Resume: true,
		Unsettled: []command.Unsettled{{Incarnation: b.m.addresses.byName["q"].inc, Ref: ref}},
	}, 0)
	if e := b.one(command.EffectLinkEnded); e.Link != 1 || e.Refusal.Condition != command.CondStolen {
		t.Fatalf("%+v", e)
	}
	p.settle(7, command.Accepted, ref)
}

// A pre-settled link cannot be resumed as a normal one, nor the reverse, because held messages could be
// mistaken for consumed ones. Its written messages are consumed when it ends (C13).
func TestPresettledIsNotResumed(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.attach(&command.LinkOpen{Link: 2, Session: id, Name: "fast", Address: "r", Create: true, Presettled: true}, 5)
	p.send("r", "a")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2})
	b.wantDepth("r", 0, 0)
	p.attach(&command.LinkOpen{Link: 3, Session: id, Name: "fast", Address: "r", Presettled: true}, 1)
	p.send("r", "lost")
	p.attach(&command.LinkOpen{Link: 4, Session: id, Name: "fast", Address: "r", Resume: true}, 5)
	if e := b.one(command.EffectLinkEnded); e.Link != 3 || b.m.Counters().LostPresettled != 1 {
		t.Fatalf("%+v", e)
	}
	p.send("r", "b")
	b.wantDelivered("b/0")
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	b.tick(graceLost)
	p = b.connect(2, "other")
	p.receiver(1, "r", 5)
	b.wantDelivered("b/1+")
}
