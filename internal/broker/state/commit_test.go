package state

import (
	"fmt"
	"math"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func accept(link uint32, refs ...command.DeliveryRef) (s []command.TxSettle) {
	for _, ref := range refs {
		s = append(s, command.TxSettle{Link: link, Ref: ref, Settled: true, Disposition: command.Disposition{Outcome: command.Accepted}})
	}
	return s
}

func send(queue, body string) command.TxSend {
	return command.TxSend{Address: queue, Message: []byte(body)}
}

// A commit applies all its operations, and a repeat gets the first result and changes nothing (C1, C2).
func TestRepeatedCommitIsAppliedOnce(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.do(1, &command.QueueCreate{Name: "out"})
	p.send("q", "a")
	tx := command.NewTxID(id, 1)
	c := command.Commit{Tx: tx, Operations: 2, Sends: []command.TxSend{send("out", "b")}, Settles: accept(1, b.refs()...)}
	wantOutcome(t, p.commit(c), command.TxCommitted, "")
	b.wantDepth("q", 0, 0)
	b.wantDepth("out", 1, 0)
	// Repeat it through another node, which has not collected the operations.
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	p, _ = reconnect(b, 2, 1, 2, id)
	wantOutcome(t, p.commit(command.Commit{Tx: tx, Operations: 2}), command.TxCommitted, "")
	wantOutcome(t, p.commit(c), command.TxCommitted, "")
	wantOutcome(t, p.rollback(command.Rollback{Tx: tx}), command.TxCommitted, "") // a rollback cannot undo it (C10)
	wantOutcome(t, p.outcome(tx, true), command.TxCommitted, "")
	b.wantDepth("out", 1, 0)
}

// A commit that lacks some of its operations is recorded as incomplete, and can never commit later (C2).
func TestIncompleteCommitIsRolledBack(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.do(1, &command.QueueCreate{Name: "out"})
	tx := command.NewTxID(id, 1)
	wantOutcome(t, p.commit(command.Commit{Tx: tx, Operations: 5, Counted: 3, Sends: []command.TxSend{send("out", "b")}}),
		command.TxRolledBack, command.ReasonIncomplete)
	b.wantDepth("out", 0, 0)
	wantOutcome(t, p.commit(command.Commit{Tx: tx, Operations: 1, Sends: []command.TxSend{send("out", "b")}}),
		command.TxRolledBack, command.ReasonIncomplete)
	b.wantDepth("out", 0, 0)
}

func TestImpossibleCommitIsRolledBack(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	p.send("q", "a")
	ref := b.refs()[0]
	old := command.DeliveryRef{Message: ref.Message, Attempt: ref.Attempt + 1}
	many := make([]command.TxSend, command.MaxTxOperations+1)
	for i := range many {
		many[i] = send("q", "x")
	}
	for _, c := range []struct {
		c    command.Commit
		want string
	}{
		{command.Commit{Sends: []command.TxSend{send("q", "b")}, Settles: accept(1, old)}, command.ReasonDeliveryLost},
		{command.Commit{Settles: accept(2, ref)}, command.ReasonDeliveryLost},
		{command.Commit{Settles: accept(1, ref, ref)}, command.ReasonDeliveryLost},
		{command.Commit{Sends: []command.TxSend{send("q", "b"), send("nowhere", "b")}}, command.ReasonRefused},
		{command.Commit{Sends: many}, command.ReasonTooLarge},
	} {
		wantOutcome(t, p.commit(c.c), command.TxRolledBack, c.want)
	}
	b.wantDepth("q", 1, 0) // the commit that settled it twice has returned it
	p.allow(1, 1)
	b.wantDelivered("a/1+")
}

// A rollback returns a delivery that the receiver has settled. An unsettled one stays with its link.
func TestRollback(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.receiver(1, "q", 2)
	p.send("q", "a", "b", "c")
	s := accept(1, b.refs()...)
	s[1].Settled = false
	wantOutcome(t, p.rollback(command.Rollback{Settles: s}), command.TxRolledBack, command.ReasonClient)
	b.wantDepth("q", 3, 1)
	p.settle(1, command.Released, s[1].Ref)
	p.allow(1, 5)
	b.wantDelivered("a/1+", "b/1+", "c/0") // the rollback counts for b too
}

// If a receiver closes between accept and commit, its enlisted delivery waits for the transaction, and the
// others return at once.
func TestReceiverClosedBetweenAcceptAndCommit(t *testing.T) {
	for _, end := range []string{"commit", "rollback", "connection"} {
		t.Run(end, func(t *testing.T) {
			b := newBroker(t)
			p := b.connect(1, "p")
			p.receiver(1, "q", 3)
			p.send("q", "a", "b", "c")
			refs := b.refs()
			p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Unwritten: refs[2:], Enlisted: refs[:1]})
			b.wantDepth("q", 3, 1)
			p.receiver(2, "q", 5)
			b.wantDelivered("b/0+", "c/0")
			switch end {
			case "commit":
				wantOutcome(t, p.commit(command.Commit{Settles: accept(1, refs[0])}), command.TxCommitted, "")
				b.wantDepth("q", 2, 2)
			case "rollback":
				s := accept(1, refs[0])
				s[0].Settled = false
				wantOutcome(t, p.rollback(command.Rollback{Settles: s}), command.TxRolledBack, command.ReasonClient)
				b.wantDelivered("a/1+")
			case "connection":
				p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndReset})
				b.wantDepth("q", 3, 0)
			}
			if len(b.m.links.byID) > 1 {
				t.Fatal("the closed link is left")
			}
		})
	}
}

// In a resumable session, such a delivery also survives the loss of the gateway node (C6).
func TestEnlistedDeliverySurvivesLostGatewayNode(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a", "b")
	refs := b.refs()
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Enlisted: refs[:1]})
	b.wantDepth("q", 2, 1)
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	b.wantDepth("q", 2, 1)
	p, o := reconnect(b, 2, 1, 2, id, refs[0])
	if s := states(o); s[0] != command.StillHeld {
		t.Fatalf("%v", s)
	}
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, 1), Operations: 1, Settles: accept(1, refs[0])}), command.TxCommitted, "")
	b.wantDepth("q", 1, 0)
}

// A query with Decide rolls an undecided transaction back, so that a late commit cannot apply. Without Decide
// it changes nothing (C3).
func TestOutcomeDecides(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a")
	refs := b.refs()
	other := b.connect(3, "elsewhere")
	tx := command.NewTxID(id, 4)
	wantOutcome(t, other.outcome(tx, false), command.TxOpen, "")
	wantOutcome(t, other.outcome(tx, true), command.TxRolledBack, command.ReasonResolved)
	if e := b.one(command.EffectOutcome); e.Wall != b.wall {
		t.Fatalf("%+v", e)
	}
	wantOutcome(t, other.outcome(tx, false), command.TxRolledBack, command.ReasonResolved)
	wantOutcome(t, p.commit(command.Commit{Tx: tx, Settles: accept(1, refs...)}), command.TxRolledBack, command.ReasonResolved)
	b.wantDelivered("a/1+") // the delivery that it settled has returned
	// Another user may not ask or commit. The node itself may ask, on behalf of an operator.
	bob := b.connectAs(2, &command.ConnOpen{Principal: "bob", ContainerID: "x"})
	for _, n := range []uint64{4, 5} {
		wantCondition(t, bob.outcome(command.NewTxID(id, n), true), command.CondUnauthorized)
		wantCondition(t, bob.commit(command.Commit{Tx: command.NewTxID(id, n)}), command.CondUnauthorized)
	}
	b.do(1, &command.Outcome{Request: 3, Tx: command.NewTxID(id, 5), Decide: true})
	if e := b.one(command.EffectOutcome); e.Local != 0 || e.Node != 1 || e.Outcome != command.TxRolledBack {
		t.Fatalf("%+v", e)
	}
	// Only the connection on which the session is open may commit, even for the same user.
	wantCondition(t, other.commit(command.Commit{Tx: command.NewTxID(id, 6)}), command.CondNotAllowed)
}

// A missing record proves nothing: an unknown session or an acknowledged number is answered with TxExpired
// (C5).
func TestMissingRecordIsAnsweredExpired(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	foreign := id
	foreign[1]++ // another timeline
	unknown := id
	unknown[10]++
	for _, s := range []command.SessionID{foreign, unknown} {
		wantOutcome(t, p.outcome(command.NewTxID(s, 1), true), command.TxExpired, "")
		wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(s, 1)}), command.TxExpired, "")
	}
	for n := uint64(1); n <= 5; n++ {
		p.commit(command.Commit{Tx: command.NewTxID(id, n)})
	}
	p.commit(command.Commit{Tx: command.NewTxID(id, 9), Known: command.Known{Through: 8, Unknown: []uint64{2, 7}}})
	for n, want := range map[uint64]command.TxOutcome{
		1: command.TxExpired, 2: command.TxCommitted, 3: command.TxExpired, 6: command.TxExpired,
		7: command.TxOpen, 8: command.TxExpired, 9: command.TxCommitted, 10: command.TxOpen,
	} {
		if e := p.outcome(command.NewTxID(id, n), false); e.Outcome != want {
			t.Errorf("%d: %v, want %v", n, e.Outcome, want)
		}
	}
	// An acknowledged number cannot become unknown again, and Through cannot fall.
	p.commit(command.Commit{Tx: command.NewTxID(id, 11), Known: command.Known{Through: 9, Unknown: []uint64{1, 2}}})
	p.commit(command.Commit{Tx: command.NewTxID(id, 12), Known: command.Known{Through: 3}})
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxExpired, "")
	wantOutcome(t, p.outcome(command.NewTxID(id, 2), true), command.TxCommitted, "")
	wantOutcome(t, p.outcome(command.NewTxID(id, 7), true), command.TxExpired, "")
}

// One unknown outcome keeps its record through 2,000 later commits, and no other record is kept (C2).
func TestUnknownOutcomeOutlastsLaterCommits(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	for n := uint64(1); n <= 2001; n++ {
		k := command.Known{Through: n - 1}
		if n > 1 {
			k.Unknown = []uint64{1}
		}
		wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, n), Known: k}), command.TxCommitted, "")
		if n == 5 { // the twin is too slow for the rest
			b.noTwin = true
		}
	}
	b.noTwin = false
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxCommitted, "")
	wantOutcome(t, p.outcome(command.NewTxID(id, 2), true), command.TxExpired, "")
	if n := len(b.m.sessions.byID[id].outcomes); n != 2 {
		t.Fatalf("%d records", n)
	}
	// After the session ends, the record is kept for 24 hours.
	p.do(1, &command.SessionEnd{Conn: p.id, Session: id, Known: command.Known{Through: 2001, Unknown: []uint64{1}}})
	b.tick(retention - 1)
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxCommitted, "")
	b.tick(1)
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxExpired, "")
}

// The outcomes of a client that never acknowledges are bounded, and its further commits are refused.
func TestUnacknowledgedOutcomesAreBounded(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	p, id := goClient(b, 1, 1)
	for n := uint64(1); n <= maxOutcomes; n++ {
		wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, n)}), command.TxCommitted, "")
	}
	wantCondition(t, p.commit(command.Commit{Tx: command.NewTxID(id, 5000)}), command.CondLimit)
	wantCondition(t, p.outcome(command.NewTxID(id, 5000), true), command.CondLimit)
}

// An ended session commits nothing, so its transactions without a record are rolled back.
func TestEndedSession(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.commit(command.Commit{Tx: command.NewTxID(id, 1)})
	p.do(1, &command.SessionEnd{Conn: p.id, Session: id})
	wantOutcome(t, p.outcome(command.NewTxID(id, 2), true), command.TxRolledBack, command.ReasonSessionEnded)
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, 2)}), command.TxRolledBack, command.ReasonSessionEnded)
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, 1)}), command.TxCommitted, "")
	p.do(1, &command.SessionOpen{Conn: p.id, Session: id})
	wantCondition(t, b.one(command.EffectSessionOpened), command.CondNotFound)
	// An end that acknowledges everything leaves no record.
	id = p.session(command.SessionOpen{Nonce: [16]byte{44}})
	p.commit(command.Commit{Tx: command.NewTxID(id, 1)})
	p.do(1, &command.SessionEnd{Conn: p.id, Session: id, Known: command.Known{Through: math.MaxUint64}})
	if b.m.sessions.byID[id] != nil {
		t.Fatal("the session is left")
	}
	// Any other end keeps the session for a day, even if none of its transactions reached the log.
	id = p.session(command.SessionOpen{Nonce: [16]byte{45}})
	p.do(1, &command.SessionEnd{Conn: p.id, Session: id})
	b.tick(retention - 1)
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxRolledBack, command.ReasonSessionEnded)
	b.tick(1)
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxExpired, "")
}

// A transaction token gives outcomes to clients that cannot resume (C4).
func TestToken(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "jms")
	p.do(1, &command.QueueCreate{Name: "q"})
	p.do(1, &command.TokenOpen{Conn: p.id, Request: 4, Nonce: [4]byte{1, 2, 3, 4}})
	token := b.one(command.EffectTokenOpened).Tx.Session()
	commit := func(n uint64) command.Effect {
		return p.commit(command.Commit{Tx: command.NewTxID(token, n), Named: true, Sends: []command.TxSend{send("q", fmt.Sprint(n))}})
	}
	wantOutcome(t, commit(1), command.TxCommitted, "")
	// A second commit under the same number carries different work. It is rolled back, and the first record
	// stays.
	wantOutcome(t, commit(1), command.TxRolledBack, command.ReasonReused)
	wantOutcome(t, p.rollback(command.Rollback{Tx: command.NewTxID(token, 1), Named: true}), command.TxRolledBack, command.ReasonReused)
	b.wantDepth("q", 1, 0)
	wantOutcome(t, b.connect(2, "x").outcome(command.NewTxID(token, 1), true), command.TxCommitted, "")
	// Using number n acknowledges all numbers up to n-1,000.
	wantOutcome(t, commit(1500), command.TxCommitted, "")
	wantOutcome(t, commit(500), command.TxRolledBack, command.ReasonReused)
	wantOutcome(t, p.outcome(command.NewTxID(token, 1), true), command.TxExpired, "")
	wantOutcome(t, commit(501), command.TxCommitted, "")
	// A token's transaction must be marked as named.
	wantCondition(t, p.commit(command.Commit{Tx: command.NewTxID(token, 7000)}), command.CondNotAllowed)
	// A token ends 24 hours after its last use, and its outcomes are kept for another 24.
	b.tick(retention / 2)
	wantOutcome(t, commit(1501), command.TxCommitted, "")
	b.tick(retention)
	wantOutcome(t, commit(1502), command.TxRolledBack, command.ReasonSessionEnded)
	wantOutcome(t, p.outcome(command.NewTxID(token, 1501), true), command.TxCommitted, "")
	b.tick(retention)
	wantOutcome(t, p.outcome(command.NewTxID(token, 1501), true), command.TxExpired, "")
	if b.m.Sessions() != 0 {
		t.Fatal("the token is left")
	}
}

// In a session that rolls back on failover, deliveries return at once, while the session and its outcomes stay
// (S1).
func TestOnFailoverRollback(t *testing.T) {
	b := newBroker(t)
	p := b.connectGo(1, "app", 1, 1)
	id := p.session(command.SessionOpen{Nonce: [16]byte{1}, Rollback: true})
	p.attach(&command.LinkOpen{Link: 1, Session: id, Name: "in", Address: "q", Create: true}, 10)
	p.send("q", "a")
	refs := b.refs()
	p.commit(command.Commit{Tx: command.NewTxID(id, 1)})
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	b.wantDepth("q", 1, 0)
	p = b.connectGo(2, "app", 1, 2)
	p.session(command.SessionOpen{Session: id, Rollback: true})
	if d := b.one(command.EffectSessionOpened).Detail.(*command.SessionOpened); d.LastNumber != 1 || !d.Resumed {
		t.Fatalf("%+v", d)
	}
	p.attach(&command.LinkOpen{Link: 1, Session: id, Name: "in", Address: "q"}, 10)
	b.wantDelivered("a/1+")
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, 2), Settles: accept(1, refs...)}), command.TxRolledBack, command.ReasonDeliveryLost)
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxCommitted, "")
}

// A number that the client listed as unknown still gets an answer after its session has ended, even if it was
// never decided (C2).
func TestUnknownOutlivesItsSession(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, 2)}), command.TxCommitted, "")
	p.do(1, &command.SessionEnd{Conn: p.id, Session: id, Known: command.Known{Through: 2, Unknown: []uint64{1}}})
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxRolledBack, command.ReasonSessionEnded)
	wantOutcome(t, p.outcome(command.NewTxID(id, 2), true), command.TxExpired, "")
	b.tick(retention)
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxExpired, "")
}

// Repeating a rollback or a rolled-back commit changes nothing, so a delivery that stays with its link is
// charged only one failure (C2).
func TestRepeatedRollbackCountsOnce(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.send("q", "a")
	ref := b.refs()[0]
	tx := command.NewTxID(id, 1)
	settles := accept(1, ref)
	settles[0].Settled = false
	for range 3 {
		wantOutcome(t, p.rollback(command.Rollback{Tx: tx, Settles: settles}), command.TxRolledBack, command.ReasonClient)
		wantOutcome(t, p.commit(command.Commit{Tx: tx, Settles: settles}), command.TxRolledBack, command.ReasonClient)
	}
	p.settle(1, command.Released, ref)
	b.wantDelivered("a/1+")
}

// A session at its limit of outcomes can commit again as soon as it acknowledges some, even in that same commit
// (C2).
func TestAcknowledgingOutcomesAllowsMoreCommits(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	p, id := goClient(b, 1, 1)
	for n := range uint64(maxOutcomes) {
		wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, n+1)}), command.TxCommitted, "")
	}
	wantCondition(t, p.commit(command.Commit{Tx: command.NewTxID(id, maxOutcomes+1)}), command.CondLimit)
	unknown := command.Known{Through: 2, Unknown: []uint64{1, 2}}
	wantCondition(t, p.commit(command.Commit{Tx: command.NewTxID(id, maxOutcomes+1), Known: unknown}), command.CondLimit)
	e := p.commit(command.Commit{Tx: command.NewTxID(id, maxOutcomes+1), Known: command.Known{Through: 2, Unknown: []uint64{1}}})
	wantOutcome(t, e, command.TxCommitted, "")
	wantOutcome(t, p.outcome(command.NewTxID(id, 1), true), command.TxCommitted, "")
	wantOutcome(t, p.outcome(command.NewTxID(id, 2), true), command.TxExpired, "")
	// Repeated or unsorted acknowledgements free nothing.
	for _, k := range []command.Known{{}, {Through: 1}, {Through: 2, Unknown: []uint64{1}}, {Through: 3, Unknown: []uint64{3, 1, 2}}} {
		for n := range uint64(3) {
			p.commit(command.Commit{Tx: command.NewTxID(id, 2*maxOutcomes+n), Known: k})
		}
		if n := len(b.m.sessions.byID[id].outcomes); n > maxOutcomes {
			t.Fatalf("%d outcomes", n)
		}
	}
	wantOutcome(t, p.rollback(command.Rollback{Tx: command.NewTxID(id, maxOutcomes+2), Known: command.Known{Through: 100}}),
		command.TxRolledBack, command.ReasonClient)
}

// A token keeps only its newest 1,000 outcomes, even if all of them come from queries, and stays usable (C2,
// C4).
func TestTokenKeepsItsNewestOutcomes(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	p.do(1, &command.TokenOpen{Conn: p.id, Request: 1})
	id := b.one(command.EffectTokenOpened).Tx.Session()
	for n := uint64(1); n <= 3*command.MaxUnknown; n++ {
		wantOutcome(t, p.outcome(command.NewTxID(id, n), true), command.TxRolledBack, command.ReasonResolved)
	}
	if n := len(b.m.sessions.byID[id].outcomes); n != command.MaxUnknown {
		t.Fatalf("%d outcomes are kept", n)
	}
	wantOutcome(t, p.outcome(command.NewTxID(id, 2*command.MaxUnknown), true), command.TxExpired, "")
	wantOutcome(t, p.outcome(command.NewTxID(id, 2*command.MaxUnknown+1), true), command.TxRolledBack, command.ReasonResolved)
	wantOutcome(t, p.commit(command.Commit{Tx: command.NewTxID(id, 3*command.MaxUnknown+1), Named: true}), command.TxCommitted, "")
}
