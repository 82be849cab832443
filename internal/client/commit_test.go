package client

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// txRig sets up the scenario of most tests here: receive one message, send one, and commit.
type txRig struct {
	*rig
	s   *Session
	in  *Receiver
	out *Sender
	d   *Delivery
	tx  *Tx
}

func newTxRig(t testing.TB, rollback bool) *txRig {
	r := newRig(t)
	r.c.put("in", "m1", "m2")
	s := r.session(rollback)
	x := &txRig{rig: r, s: s, in: r.receiver(s, "in"), out: r.sender(s, "out")}
	warm := r.begin(s) // attaches the coordinator link
	warm.Commit()
	r.run()
	if o, _ := warm.Result(); o != TxCommitted {
		t.Fatalf("an empty transaction: %v", o)
	}
	x.d = r.take(x.in, 1)[0]
	return x
}

// work begins a transaction and adds its operations, but does not let the client write them.
func (x *txRig) work() {
	x.t.Helper()
	x.tx = x.begin(x.s)
	x.must(x.tx.Settle(x.d, &amqp.Accepted{}))
	_, err := x.tx.Send(x.out, data("r1"))
	x.must(err)
}

func TestCommit(t *testing.T) {
	x := newTxRig(t, false)
	got := x.got
	x.work()
	x.tx.Commit()
	x.run()
	if o, err := x.tx.Result(); o != TxCommitted || err != nil {
		t.Fatalf("outcome %v, %v", o, err)
	}
	x.stored("out", "r1")
	if x.got == got {
		t.Error("nothing came back")
	}
	if len(x.c.sessions[x.s.id].held[x.in.name]) != 1 { // m2 is prefetched
		t.Errorf("held: %v", x.c.sessions[x.s.id].held)
	}
}

// The declare, the operations and the discharge all go out in one write.
func TestCommitIsOneRoundTrip(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.tx.Commit()
	x.toC = append(x.toC, x.conn.input(x.client.TakeOutput(x.serial, nil, x.now), x.now)...)
	if len(x.c.decided) != 2 {
		t.Fatalf("decided %d transactions with one write, want 2", len(x.c.decided))
	}
	x.run()
	if o, _ := x.tx.Result(); o != TxCommitted {
		t.Fatal(o)
	}
}

// The connection is cut after each byte in either direction, from before the first operation to after the
// reply. The outcome that the client reports must match the broker's state, whether the session resumes or
// rolls back (C2, C4, C6).
func TestCommitOutcomeIsTrueWhereverTheConnectionIsCut(t *testing.T) {
	for _, rollback := range []bool{false, true} {
		t.Run(fmt.Sprintf("rollback=%v", rollback), func(t *testing.T) {
			probe := newTxRig(t, rollback)
			sent, got := probe.sent, probe.got
			probe.work()
			probe.tx.Commit()
			probe.run()
			count := map[TxOutcome]int{}
			for n := sent; n <= probe.sent; n++ {
				count[cutOnce(t, rollback, n, -1)]++
			}
			for n := got; n <= probe.got; n++ {
				count[cutOnce(t, rollback, -1, n)]++
			}
			if count[TxUnknown] > 0 || count[TxCommitted] == 0 || rollback && count[TxRolledBack] == 0 || !rollback && count[TxRolledBack] > 0 {
				t.Errorf("outcomes %v", count)
			}
		})
	}
}

func cutOnce(t *testing.T, rollback bool, cutSent, cutGot int) TxOutcome {
	t.Helper()
	x := newTxRig(t, rollback)
	x.cutSent, x.cutGot = cutSent, cutGot
	x.work()
	x.tx.Commit()
	x.advance(5 * time.Second)
	where := fmt.Sprintf("cut after %d sent, %d received", cutSent, cutGot)
	if !x.tx.Done() {
		t.Fatalf("%s: no outcome", where)
	}
	outcome, reason := x.tx.Result()
	if x.cutSent >= 0 || x.cutGot >= 0 {
		t.Fatalf("%s: never cut", where)
	}
	committed := slices.Contains(x.c.queue("out").all, "r1")
	if committed != (outcome == TxCommitted) {
		t.Fatalf("%s: the client reports %v (%v), the broker stored %q", where, outcome, reason, x.c.queue("out").all)
	}
	if committed {
		x.stored("out", "r1")
	} else {
		d := x.take(x.in, 1)[0]
		if b := x.body(d); b != "m1" {
			t.Fatalf("%s: got %q after the rollback", where, b)
		}
		if h := header(t, d); h.DeliveryCount == 0 || h.FirstAcquirer {
			t.Fatalf("%s: redelivered as %+v", where, h)
		}
	}
	// The session is usable again at once (S3, C10).
	tx := x.begin(x.s)
	_, err := tx.Send(x.out, data("next"))
	x.must(err)
	tx.Commit()
	x.run()
	if o, err := tx.Result(); o != TxCommitted {
		t.Fatalf("%s: the next transaction: %v, %v", where, o, err)
	}
	return outcome
}

func header(t testing.TB, d *Delivery) message.Header {
	s, err := message.ParseSections(d.Payload, message.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	h, err := message.DecodeHeader(s.Header)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// If the caller gives up after the commit was written and no node answers, the outcome is unknown, never rolled
// back. A later Rollback learns the real outcome (C10).
func TestRollbackResolvesAnUnknownCommit(t *testing.T) {
	for _, applied := range []bool{true, false} {
		t.Run(fmt.Sprintf("applied=%v", applied), func(t *testing.T) {
			x := newTxRig(t, false)
			x.work()
			x.tx.Commit()
			if applied {
				x.conn.input(x.client.TakeOutput(x.serial, nil, x.now), x.now)
			} else {
				x.client.TakeOutput(x.serial, nil, x.now) // written, but never arrives
			}
			x.refuse = 1000
			x.cut()
			x.run()
			if o, _ := x.tx.Abandon(); o != TxUnknown {
				t.Fatalf("outcome %v with no node to ask", o)
			}
			x.refuse = 0
			x.tx.Rollback()
			x.advance(10 * time.Second)
			want := TxRolledBack
			if applied {
				want = TxCommitted
			}
			if o, _ := x.tx.Result(); !x.tx.Done() || o != want {
				t.Fatalf("rollback resolves to %v, want %v", o, want)
			}
			if stored := len(x.c.queue("out").all) == 1; stored != applied {
				t.Errorf("stored: %v", x.c.queue("out").all)
			}
		})
	}
}

// If the first commit was lost and ended as unknown, a second Commit replays the operations and commits them.
func TestCommitAgainAfterUnknown(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.tx.Commit()
	x.client.TakeOutput(x.serial, nil, x.now)
	x.refuse = 1000
	x.cut()
	x.run()
	if o, _ := x.tx.Abandon(); o != TxUnknown {
		t.Fatal(o)
	}
	x.tx.Commit()
	x.refuse = 0
	x.advance(10 * time.Second)
	if o, err := x.tx.Result(); o != TxCommitted {
		t.Fatal(o, err)
	}
	x.stored("out", "r1")
}

// A commit that is abandoned before it is written is certain to be rolled back.
func TestCommitAbandonedBeforeItIsWrittenRollsBack(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.run()
	x.tx.Commit() // queued, but not written
	if o, _ := x.tx.Abandon(); o != TxRolledBack {
		t.Fatalf("outcome %v", o)
	}
	x.run()
	x.stored("out")
	if d := x.take(x.in, 2); x.body(d[0]) != "m2" || x.body(d[1]) != "m1" {
		t.Errorf("next received %q, %q", x.body(d[0]), x.body(d[1]))
	}
	if err := x.tx.CheckOpen(); !errors.Is(err, ErrTxDone) {
		t.Error(err)
	}
}

// After one unknown outcome and 2,000 more commits, the broker still has that outcome and has forgotten the
// others (C2, [2.3]).
func TestUnknownFollowedBy2000Commits(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.tx.Commit()
	x.conn.input(x.client.TakeOutput(x.serial, nil, x.now), x.now)
	x.refuse = 1000
	x.cut()
	x.run()
	if o, _ := x.tx.Abandon(); o != TxUnknown {
		t.Fatal(o)
	}
	x.refuse = 0
	x.advance(10 * time.Second)
	for range 2000 {
		tx := x.begin(x.s)
		tx.Commit()
		x.run()
		if o, err := tx.Result(); o != TxCommitted {
			t.Fatal(o, err)
		}
	}
	s := x.c.sessions[x.s.id]
	if x.c.outcomes[x.tx.id] != "committed" || !slices.Equal(s.unknown, []uint64{x.tx.number}) || len(x.c.outcomes) > 3 {
		t.Fatalf("kept %d outcomes, unknown %v", len(x.c.outcomes), s.unknown)
	}
	q := &Query{ID: x.tx.id, Decide: true}
	x.client.StartQuery(q)
	x.run()
	if !q.Done() || q.Err() != nil || q.State != "committed" || q.DecidedAt != time.UnixMilli(1000) {
		t.Fatalf("query: %+v", q)
	}
	if x.s.acks.count() != 0 {
		t.Error("the outcome is still unreported after a query returned it")
	}
	x.tx.Commit()
	if o, _ := x.tx.Result(); o != TxCommitted {
		t.Fatal("Commit does not return the resolved outcome")
	}
	tx := x.begin(x.s)
	tx.Commit()
	x.run()
	if len(x.c.sessions[x.s.id].unknown) != 0 {
		t.Error("the outcome is still listed as unknown after it was reported")
	}
}

// A session with 1,000 unknown outcomes refuses to begin another transaction (C2).
func TestBeginRefusedWith1000Unknown(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	r.begin(s).Commit()
	r.run()
	r.conn.mute = true
	for range maxUnknown {
		tx := r.begin(s)
		tx.Commit()
		r.run()
		if o, _ := tx.Abandon(); o != TxUnknown {
			t.Fatal(o)
		}
	}
	if _, err := s.Begin(); !errors.Is(err, ErrTooManyUnknown) {
		t.Fatalf("Begin: %v (unknown %d)", err, s.countUnknown())
	}
}

// A refused send makes the commit roll back, and nothing is stored.
func TestCommitAfterRefusedSend(t *testing.T) {
	x := newTxRig(t, false)
	x.c.sendRefusal = func(string) *amqp.Error {
		return &amqp.Error{Condition: amqp.ErrCondResourceLimitExceeded, Description: "full"}
	}
	for _, pipelined := range []bool{true, false} {
		x.tx = x.begin(x.s)
		_, err := x.tx.Send(x.out, data("r1"))
		x.must(err)
		if !pipelined {
			x.run()
		}
		x.tx.Commit()
		x.run()
		if o, _ := x.tx.Result(); o != TxRolledBack {
			t.Fatal(o)
		}
	}
	x.stored("out")
}

// If the session has expired when the client reconnects, the client queries the outcome of its commit. The
// session continues with a new ID (C3, C5).
func TestCommitOfExpiredSession(t *testing.T) {
	for _, applied := range []bool{true, false} {
		x := newTxRig(t, false)
		old := x.s.ID()
		x.work()
		x.tx.Commit()
		out := x.client.TakeOutput(x.serial, nil, x.now)
		if applied {
			x.conn.input(out, x.now)
		}
		x.c.refuseResume = true
		x.cut()
		x.advance(5 * time.Second)
		want := TxRolledBack
		if applied {
			want = TxCommitted
		}
		if o, err := x.tx.Result(); !x.tx.Done() || o != want {
			t.Fatalf("applied %v: %v, %v", applied, o, err)
		}
		if x.s.ID() == old {
			t.Fatal("the session kept its identity")
		}
		tx := x.begin(x.s)
		_, err := tx.Send(x.out, data("next"))
		x.must(err)
		tx.Commit()
		x.run()
		if o, err := tx.Result(); o != TxCommitted {
			t.Fatal(o, err)
		}
	}
}

// When a session expires, a transaction whose commit was not sent is certain to be rolled back.
func TestOpenTransactionOfExpiredSession(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.run()
	x.c.refuseResume = true
	x.cut()
	x.run()
	if err := x.tx.CheckOpen(); !errors.Is(err, ErrTxDone) {
		t.Fatal(err)
	}
	if reason, ok := x.tx.RolledBack(); !ok || !errors.Is(reason, ErrExpired) {
		t.Fatal(reason)
	}
}

// committedButUnknown returns a rig whose transaction has committed but ended as unknown: the broker answers
// both the discharge and every query with an error. The session is still usable.
func committedButUnknown(t *testing.T) *txRig {
	x := newTxRig(t, false)
	x.c.outcomeError = &amqp.Error{Condition: amqp.ErrCondInternalError, Description: "not now"}
	x.work()
	x.conn.refuseDischarge = &amqp.Error{Condition: amqp.ErrCondInternalError, Description: "who knows"}
	x.tx.Commit()
	x.run()
	if o, err := x.tx.Result(); !x.tx.Done() || o != TxUnknown || err == nil {
		t.Fatalf("outcome %v, %v", o, err)
	}
	return x
}

// Later transactions of the session do not acknowledge an unknown outcome, so it can still be queried (C2,
// [2.3]).
func TestUnknownIsNotAcknowledged(t *testing.T) {
	x := committedButUnknown(t)
	for range 3 {
		tx := x.begin(x.s)
		tx.Commit()
		x.run()
		if o, err := tx.Result(); o != TxCommitted {
			t.Fatal(o, err)
		}
	}
	if s := x.c.sessions[x.s.id]; !slices.Equal(s.unknown, []uint64{x.tx.number}) {
		t.Fatalf("known through %d but for %v, want %d excepted", s.known, s.unknown, x.tx.number)
	}
	x.s.Close()
	x.run()
	if x.c.sessions[x.s.id].clean {
		t.Error("the session ended cleanly, which acknowledges the unknown outcome")
	}
}

// A Commit or Rollback after an unknown outcome queries it again (C10). The answer may then be acknowledged.
func TestCallAfterUnknownQueriesTheOutcomeAgain(t *testing.T) {
	for _, rollback := range []bool{false, true} {
		x := committedButUnknown(t)
		x.c.outcomeError = nil
		if rollback {
			x.tx.Rollback()
		} else {
			x.tx.Commit()
		}
		if x.tx.Done() {
			t.Fatal("the call did not query the outcome again")
		}
		x.run()
		if o, err := x.tx.Result(); !x.tx.Done() || o != TxCommitted || err != nil {
			t.Fatalf("rollback %v: %v, %v", rollback, o, err)
		}
		if x.s.acks.count() != 0 {
			t.Error("the outcome is still unreported")
		}
	}
}

// If a resume is refused for a reason other than expiry, the client queries the outcome over another session
// (C4, S6).
func TestCommitOfFailedSession(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.tx.Commit()
	x.conn.input(x.client.TakeOutput(x.serial, nil, x.now), x.now)
	x.c.resumeError = &amqp.Error{Condition: amqp.ErrCondNotAllowed, Description: "no more"}
	x.cut()
	x.run()
	if o, err := x.tx.Result(); !x.tx.Done() || o != TxCommitted {
		t.Fatalf("outcome %v, %v", o, err)
	}
}
