package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
)

// manager is a transaction manager (W4): another process than the movers that prepare for it, under the names of their transactions. It learns of them from the
// movers or, where those have died, from the broker's list, which it checks (K13). Nothing of a transaction may be seen before it has asked for the commit (K2),
// and all answers about one agree (K5).
type manager struct {
	w        *workload
	k        *core
	branches map[string]*branch
	open     int // questions without an answer
}

// branch is a transaction whose prepare was asked for. Moments are stamps, 0: not yet.
type branch struct {
	t                        *txn
	prepared, asked, decided int64 // its mover was told; a decision was first asked for; and first answered
	forced                   bool  // an operator decides as well
	elections                int   // until it was prepared
}

// startManager starts one, and two movers that prepare.
func (w *workload) startManager(any func() string) {
	_, k := w.newCore("manager")
	w.manager = &manager{w: w, k: k, branches: map[string]*branch{}}
	for _, name := range []string{"xa0", "xa1"} {
		x := w.newMover(name, any(), []string{any(), any()}, 12)
		x.prepares = true
		w.jobs = append(w.jobs, x)
	}
	for range 3 {
		k.a.soon(0, w.knobs.length, w.manager.recover)
	}
}

// prepare ends a mover's transaction by the first phase.
func (x *mover) prepare() {
	w, tx, b := x.w, x.tx, &branch{t: x.t}
	w.manager.branches[b.t.name] = b
	x.open = true
	w.ops++
	tx.Prepare(b.t.name)
	x.k.then(&tx.Op, func() {
		switch outcome, _ := tx.Result(); outcome {
		case client.TxPrepared:
			w.count("prepared")
			b.prepared, b.elections = w.stamp(), w.coverage["election"]
			w.manager.k.a.soon(0, 2*time.Second, func() { w.manager.decide(b) })
		case client.TxCommitted:
			b.t.decide(w.checker, done, x.a.name)
		case client.TxRolledBack:
			b.t.decide(w.checker, undone, x.a.name)
		case client.TxUnknown:
		}
		x.tx, x.t, x.open = nil, nil, false
		x.think()
	})
}

// ask puts a question again and again, until it has an answer.
func (x *manager) ask(question client.Query, then func(q *client.Query)) {
	q := question
	x.open++
	x.w.ops++
	x.k.c.Ask(&q)
	x.k.then(&q.Op, func() {
		x.w.say("manager: %s %s: %s %v, %v", q.Action, q.XID, q.State, q.Prepared, q.Err())
		if q.Err() == nil {
			x.open--
			then(&q)
			return
		}
		x.k.a.soon(100*time.Millisecond, time.Second, func() { x.open--; x.ask(question, then) })
	})
}

// draw says what is asked for next of a branch, whatever was before: the first decision that arrives has to stand.
func (x *manager) draw(b *branch) (action string) {
	if b.asked == 0 {
		b.asked = x.w.stamp()
	}
	if x.w.chance(25) {
		return "rollback"
	}
	b.t.asked = true
	for _, m := range b.t.sends {
		m.begun = true
	}
	return "commit"
}

// decide decides a branch that is known to be prepared, now and then twice, or against an operator (C7).
func (x *manager) decide(b *branch) {
	w := x.w
	if !w.calm && w.chance(10) {
		b.forced = true
		action := command.BranchActions[x.draw(b)]
		(&operator{w: w.cluster}).ask(func() command.Command {
			return &command.Branch{Action: action, Principal: command.Anonymous, XID: b.t.name}
		}, func(e command.Effect) { x.told(b, e.Outcome.String(), e.Reason) })
	}
	x.ask(client.Query{Action: x.draw(b), XID: b.t.name}, func(q *client.Query) {
		x.told(b, q.State, q.Reason)
		if !w.calm && w.chance(20) {
			w.count("prepared: decided again")
			x.decide(b)
		}
	})
}

func (x *manager) told(b *branch, state, reason string) {
	w := x.w
	switch {
	case state == "committed" && b.t.asked:
		b.t.decide(w.checker, done, "the manager")
	case state == "rolled-back":
		b.t.decide(w.checker, undone, "the manager")
	default:
		w.fail("K13", "%s was prepared, and is %s", b.t.name, state)
	}
	if reason == command.ReasonHeuristic {
		if w.count("prepared: heuristic outcome"); !b.forced {
			w.fail("K13", "%s has a heuristic outcome, and no operator gave one", b.t.name)
		}
	}
	if b.decided == 0 {
		b.decided = w.stamp()
		if b.prepared != 0 && w.coverage["election"] > b.elections {
			w.count("prepared across a failover")
		}
	}
}

// recover holds the broker's list against what is known, and decides what is in it.
func (x *manager) recover() {
	call := x.w.stamp()
	x.ask(client.Query{Action: "list"}, func(q *client.Query) {
		for _, xid := range sortedKeys(x.branches) {
			if b := x.branches[xid]; b.prepared != 0 && b.prepared < call && b.asked == 0 && !slices.Contains(q.Prepared, xid) {
				x.w.fail("K13", "%s is prepared, and not in the list", xid)
			}
		}
		for _, xid := range q.Prepared {
			if b := x.branches[xid]; b == nil || b.decided != 0 && b.decided < call || b.asked == 0 && b.t.decided != pending {
				x.w.fail("K13", "%s is in the list, and not prepared", xid)
			} else {
				x.w.count("prepared: recovered")
				x.decide(b)
			}
		}
	})
}

// finish leaves nothing prepared. A dead mover's prepare may still be on its way: asking for its outcome ends that (C3), and decides nothing that is prepared [2.5].
func (x *manager) finish() {
	w := x.w
	wait := func() {
		x.k.a.pump()
		if w.cluster.runUntil(w.now+askBound, func() bool { return x.open == 0 }); x.open > 0 {
			w.fail("K10", "the manager has no answer %v after everything was healed", askBound)
		}
	}
	for _, xid := range sortedKeys(x.branches) {
		if b := x.branches[xid]; b.t.decided == pending {
			x.ask(client.Query{ID: b.t.id, Decide: true}, func(q *client.Query) {
				if b.prepared != 0 && b.asked == 0 && q.State != "prepared" {
					w.fail("K13", "%s is prepared, and its outcome is %s", xid, q.State)
				}
			})
		}
	}
	wait()
	x.recover()
	wait()
}
