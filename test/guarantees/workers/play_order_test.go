package workers

import (
	"net/http"

	"github.com/oncemq/oncemq"
)

// immediateAttempts is how often a message may fail before the default schedule pauses.
const immediateAttempts = 10

// withoutPolicy gives the input the defaults.
func (r *run) withoutPolicy() { r.call(http.MethodDelete, "policies/"+r.in, nil) }

// alone is next for an order with that many failures, beside which no other handler may run.
func (w *worker) alone(order, failures int) *attempt {
	w.r.Helper()
	a := w.next(order).sync()
	if len(w.waiting) > 0 {
		w.r.Fatalf("order %d is handled beside order %d", w.waiting[0].order, order)
	}
	if a.failures != failures {
		w.r.Errorf("order %d has %d failures, want %d", order, a.failures, failures)
	}
	return a
}

// backOff lets the second of six orders fail until it must pause, and sends another order at each failure. The first
// one succeeds, because some workers prefetch only after that.
func (r *run) backOff(like oncemq.Message) *worker {
	r.orderLike(6, like, 0)
	w := r.start("workers=3", "prefetch=10")
	w.alone(1, 0).succeed()
	for failures := range immediateAttempts {
		w.alone(2, failures).fail("fail", "bank-is-down")
		r.orderLike(1, like, 0)
	}
	w.alone(2, immediateAttempts).succeed()
	return w
}

func holdsGroupForEachRetry(r *run) {
	r.withoutPolicy()
	w := r.backOff(oncemq.Message{GroupID: "customer"})
	w.alone(3, 0).succeed()
	w.alone(4, 0).fail("retry-after", 200)
	w.next(4).succeed() // JMS counts each delivery that the program has seen
	w.alone(5, 0).fail("retry", "bank-is-busy")
	w.next(5).succeed()
	for order := 6; order <= r.sent; order++ {
		w.alone(order, 0).succeed()
	}
	w.drain()
}

func holdsExclusiveQueueForBackOff(r *run) {
	r.policy(r.in, settings{"exclusive": true})
	w := r.backOff(oncemq.Message{})
	for order := 3; order <= r.sent; order++ {
		w.alone(order, 0).succeed()
	}
	w.drain()
}
