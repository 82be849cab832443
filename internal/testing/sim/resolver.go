package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
)

// resolver is a client that queries the outcomes of other clients' transactions (C3).
type resolver struct {
	a    *agent
	k    *goMachine
	open int
}

// sharedResolver returns the simulation's one resolver, and starts it on first use.
func (w *workload) sharedResolver() *resolver {
	if w.resolver == nil {
		a, k := w.newGoMachine("asker")
		w.resolver = &resolver{a: a, k: k}
	}
	return w.resolver
}

// resolveSoon makes the resolver query a transaction that is about to be decided. The resolver and the
// transaction's own client must get the same outcome.
func (w *workload) resolveSoon(t *txn) {
	x := w.sharedResolver()
	x.a.soon(0, 200*time.Millisecond, func() { w.ask(x.k, t, true, nil) })
}

// maybeWatch queries one in ten new transactions several times, before and after they end. A query comes from
// the resolver or from the transaction's own client, and either only reads the outcome or forces a decision.
func (w *workload) maybeWatch(own *goClient, t *txn) {
	if !w.chance(10) {
		return
	}
	w.count("transaction watched")
	for range 1 + w.rng.IntN(4) {
		k := w.sharedResolver().k
		if w.chance(30) {
			k = own.k
		}
		decide := w.chance(25)
		k.a.soon(0, 10*w.knobs.think, func() {
			if !w.windingDown && (k != own.k || !own.left && !own.ended()) {
				w.ask(k, t, decide, nil)
			}
		})
	}
}

// ask queries the outcome of t, records the answer, and then calls then if it is not nil.
func (w *workload) ask(k *goMachine, t *txn, decide bool, then func()) {
	q := &client.Query{ID: t.id, Decide: decide}
	kind := Peek
	if decide {
		kind = Decide
	}
	others := w.resolver != nil && w.resolver.k == k
	if others {
		w.resolver.open++
	}
	op := w.checker.invoke(&t.object, k.a.name, kind)
	w.count("outcome asked")
	k.c.StartQuery(q)
	k.then(&q.Op, func() {
		if others {
			w.resolver.open--
		}
		w.logf("%s is %q by the log, as %s is told, %v", t.name, q.State, k.a.name, q.Err())
		if q.Err() != nil {
			op.void = !decide
		} else {
			op.Answer = q.State
			w.checker.told(op)
			w.checker.answered(t, q)
		}
		if then != nil {
			then()
		}
	})
}

// answered checks and records the answer to an outcome query.
func (w *checker) answered(t *txn, q *client.Query) {
	if !q.Decide {
		w.count("peek")
	}
	switch {
	case q.State == "committed":
		t.decide(w, done, "the log")
	case q.State == "rolled-back":
		t.decide(w, undone, "the log")
		if q.Reason == command.ReasonResolved {
			w.count("outcome decided by an asker")
		}
	case q.State == "open":
		w.count("peek at an open transaction")
	case q.State == "expired" && t.decided == pending && t.asked:
		w.fail("K5", "%s expired, though nobody was told how it ended", t.name)
	}
}

// ended records the outcome that a transaction's own client was given.
func (w *checker) ended(t *txn, op *Operation, outcome client.TxOutcome, who string) {
	switch outcome {
	case client.TxCommitted:
		op.Answer = "committed"
		w.told(op)
		t.decide(w, done, who)
	case client.TxRolledBack:
		op.Answer = "rolled-back"
		w.told(op)
		t.decide(w, undone, who)
	case client.TxUnknown, client.TxPrepared:
		w.count("outcome unknown")
	}
}
