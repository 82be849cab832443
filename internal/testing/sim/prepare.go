package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
)

// manager is a transaction manager (W4). It is a separate process from the movers, which prepare their
// transactions with the transaction's name as the XID. It learns of a branch from its mover or, if that has
// died, from the broker's list, which it also checks (K13).
//
// No message of a transaction may be visible before the manager requests the commit (K2), and all answers about
// one transaction must agree (K5).
type manager struct {
	w        *workload
	k        *goMachine
	branches map[string]*branch
	open     int // queries that have no answer yet
}

// branch is a transaction whose prepare was requested.
type branch struct {
	t *txn
	// These are the moments at which the prepare was confirmed, a decision was first requested, and a decision
	// was first confirmed. Each is 0 until then.
	prepared, asked, decided int64
	forced                   bool // an operator also decides it
	elections                int  // the number of elections before it was prepared
}

// startManager starts the manager, and two movers that prepare their transactions.
func (w *workload) startManager(any func() string) {
	_, k := w.newGoMachine("manager")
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

// prepare runs the first phase of the mover's commit, and passes the branch to the manager.
func (x *mover) prepare() {
	w := x.w
	tx := x.tx
	b := &branch{t: x.t}
	w.manager.branches[b.t.name] = b
	x.open = true
	w.ops++
	tx.Prepare(b.t.name)
	x.k.then(&tx.Op, func() {
		switch outcome, _ := tx.Result(); outcome {
		case client.TxPrepared:
			w.count("prepared")
			b.prepared, b.elections = w.nextMoment(), w.coverage["election"]
			w.manager.k.a.soon(0, 2*time.Second, func() { w.manager.decide(b) })
		case client.TxCommitted:
			b.t.decide(w.checker, done, x.a.name)
		case client.TxRolledBack:
			b.t.decide(w.checker, undone, x.a.name)
		case client.TxUnknown:
		}
		x.tx = nil
		x.t = nil
		x.open = false
		x.think()
	})
}

// ask repeats a query until it gets an answer.
func (x *manager) ask(question client.Query, then func(q *client.Query)) {
	q := question
	x.open++
	x.w.ops++
	x.k.c.StartQuery(&q)
	x.k.then(&q.Op, func() {
		x.w.logf("manager: %s %s: %s %v, %v", q.Action, q.XID, q.State, q.Prepared, q.Err())
		if q.Err() == nil {
			x.open--
			then(&q)
			return
		}
		x.k.a.soon(100*time.Millisecond, time.Second, func() { x.open--; x.ask(question, then) })
	})
}

// randomDecision chooses commit or rollback for a branch, regardless of earlier choices. The first decision
// that reaches the log must win.
func (x *manager) randomDecision(b *branch) (action string) {
	if b.asked == 0 {
		b.asked = x.w.nextMoment()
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

// decide commits or rolls back a prepared branch. Sometimes it decides twice, or races an operator's heuristic
// decision (C7).
func (x *manager) decide(b *branch) {
	w := x.w
	if !w.healed && w.chance(10) {
		b.forced = true
		action := command.BranchActions[x.randomDecision(b)]
		(&operator{w: w.cluster}).ask(func() command.Command {
			return &command.Branch{Action: action, Principal: command.Anonymous, XID: b.t.name}
		}, func(e command.Effect) { x.told(b, e.Outcome.String(), e.Reason) })
	}
	x.ask(client.Query{Action: x.randomDecision(b), XID: b.t.name}, func(q *client.Query) {
		x.told(b, q.State, q.Reason)
		if !w.healed && w.chance(20) {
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
		w.count("prepared: heuristic outcome")
		if !b.forced {
			w.fail("K13", "%s has a heuristic outcome, and no operator gave one", b.t.name)
		}
	}
	if b.decided == 0 {
		b.decided = w.nextMoment()
		if b.prepared != 0 && w.coverage["election"] > b.elections {
			w.count("prepared across a failover")
		}
	}
}

// recover checks the broker's list of prepared branches against the known ones, and decides those in the list.
func (x *manager) recover() {
	call := x.w.nextMoment()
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

// finish decides all remaining branches. A dead mover's prepare may still be in flight, so it first queries
// each undecided transaction. That rolls back one that is not prepared yet (C3), and leaves a prepared one
// alone [2.5].
func (x *manager) finish() {
	w := x.w
	wait := func() {
		x.k.a.pump()
		w.cluster.runUntil(w.now+askBound, func() bool { return x.open == 0 })
		if x.open > 0 {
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
