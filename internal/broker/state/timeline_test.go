package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// newTimeline starts the next timeline, with nodes 1 to 3 up.
func (b *testBroker) newTimeline() {
	b.Helper()
	_, timeline, _ := b.m.Cluster()
	b.system(&command.ClusterInit{Cluster: [16]byte{77}, Timeline: timeline + 1, Voters: []command.NodeID{1, 2, 3}})
	if len(b.m.clients.conns) != 0 || len(b.m.Nodes()) != 0 {
		b.Fatal("a connection or a node's epoch has lived on")
	}
	for n := command.NodeID(1); n <= 3; n++ {
		b.up(n)
	}
}

// A new timeline keeps messages and users, and forgets all sessions of the old one.
func TestNewTimelineForgetsSessions(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.UserPut{Request: 1, Rule: command.UserNew, Name: "alice", Seed: [32]byte{5}})
	p, id := goClient(b, 1, 1)
	p.do(1, &command.TokenOpen{Conn: p.id, Request: p.next(), Nonce: [4]byte{9}})
	token := b.one(command.EffectTokenOpened).Tx.Session()
	p.send("q", "a", "b", "c")
	p.settle(1, command.Accepted, b.refs()[0])
	again := command.Commit{Tx: command.NewTxID(id, 1), Sends: []command.TxSend{send("q", "d")}}
	wantOutcome(t, p.commit(again), command.TxCommitted, "")
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(token, 1), Named: true}), command.TxCommitted, "")
	b.wantDepth("q", 3, 3)

	b.system(&command.ClusterInit{Cluster: [16]byte{99}, Timeline: 5}) // a late or repeated command is ignored
	b.wantDepth("q", 3, 3)

	b.newTimeline()
	if cluster, timeline, ok := b.m.Cluster(); cluster != [16]byte{77} || timeline != 6 || !ok {
		t.Fatalf("cluster %x, timeline %d, %v", cluster, timeline, ok)
	}
	b.tick(0)
	b.wantDepth("q", 3, 0)
	if n := b.m.Sessions(); n != 0 {
		t.Errorf("%d sessions are left", n)
	}
	p = b.connectGo(2, "app", 1, 2) // the same process
	for _, tx := range []command.TxID{command.NewTxID(id, 1), command.NewTxID(id, 2), command.NewTxID(token, 1)} {
		wantOutcome(t, p.outcome(tx, true), command.TxExpired, "")
		wantOutcome(t, p.outcome(tx, false), command.TxExpired, "")
		wantOutcome(t, p.commit(command.Commit{Tx: tx, Sends: []command.TxSend{send("q", "twice")}}), command.TxExpired, "")
	}
	p.do(2, &command.SessionOpen{Conn: p.id, Session: id})
	wantCondition(t, b.one(command.EffectSessionOpened), command.CondNotFound)
	next := p.session(command.SessionOpen{Nonce: [16]byte{1, 1}}) // the same nonces as the old session
	if next.Timeline() != 6 || next == id {
		t.Fatalf("the new session is %s", next)
	}
	// The client may have seen all its deliveries, because the gateway node that knew better is lost (C8).
	o := p.attach(&command.LinkOpen{Link: 1, Session: next, Name: "in", Address: "q"}, 10)
	if len(o.Resumed) != 0 {
		t.Errorf("resumed %+v", o.Resumed)
	}
	got := ""
	for _, e := range b.kind(command.EffectDeliver) {
		got += b.body(e)
		if body := b.body(e); e.FirstAcquirer || e.Count != 1 {
			t.Errorf("%s: first acquirer %v, delivery-count %d; want false, 1", body, e.FirstAcquirer, e.Count)
		}
	}
	if got != "bcd" {
		t.Errorf("delivered: %q; want b, c, d, in their order", got)
	}
	if _, ok := b.m.User("alice"); !ok {
		t.Error("the user is gone")
	}
}

// Old sessions are removed a few in each entry, but are invisible at once. Another timeline may start before
// they are all removed.
func TestNewTimelineForgetsSessionsInSteps(t *testing.T) {
	b := newBroker(t)
	b.m.entry.maxSteps, b.m.entry.minSteps = 40, 10
	p := b.connectGo(1, "app", 1, 1)
	var ids []command.SessionID
	for n := range 100 {
		ids = append(ids, p.session(command.SessionOpen{Nonce: [16]byte{byte(n), 1}}))
		wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(ids[n], 1)}), command.TxCommitted, "")
	}
	b.newTimeline()
	if left := len(b.m.sessions.retired); left < 20 {
		t.Fatalf("%d of 100 sessions are left after four entries of 40 steps", left)
	}
	p = b.connectGo(1, "app", 1, 2)
	for _, id := range ids {
		wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxExpired, "")
	}
	last := p.session(command.SessionOpen{Nonce: [16]byte{byte(99), 1}})
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(last, 1)}), command.TxCommitted, "")
	b.system(&command.ClusterInit{Cluster: [16]byte{78}, Timeline: 7, Voters: []command.NodeID{1, 2, 3}})
	for n := command.NodeID(1); n <= 3; n++ {
		b.up(n)
	}
	p = b.connectGo(1, "app", 1, 3)
	wantOutcome(t, p.outcome(command.NewTxID(last, 1), true), command.TxExpired, "")
	for i := 0; len(b.m.sessions.retired) > 0; i++ {
		if i > 100 {
			t.Fatal("the work never ends")
		}
		before := len(b.m.sessions.retired)
		b.system(&command.Tick{})
		if n := before - len(b.m.sessions.retired); n > 40 {
			t.Fatalf("%d sessions were forgotten in one entry", n)
		}
	}
	left := 0
	for k := range b.disk.kv {
		if kind := k[2]; kind == keys.Session || kind == keys.Progress || kind == keys.Outcome {
			left++
		}
	}
	if left != 0 || len(b.m.sessions.countByUser) != 0 {
		t.Errorf("%d keys of sessions are left; users with sessions: %v", left, fmt.Sprint(b.m.sessions.countByUser))
	}
}
