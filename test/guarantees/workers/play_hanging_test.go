package workers

import (
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq"
)

const stillHandled = "earlier delivery of this message is still running"

// hang lets the first order's handler hang beside a second worker, and then gives the queue a policy with a
// settle-timeout, as an operator would. It returns that handler once it has learnt of its loss.
func (r *run) hang(policy settings) *attempt {
	r.Helper()
	r.shuffled = true
	r.policy(r.in, settings{"groups": "serial"})
	w := r.start("workers=2")
	r.awaitConsumers(2)
	r.orderLike(1, oncemq.Message{GroupID: "silent"}, 0)
	a := w.next(1).send().sync()
	policy["groups"] = "serial"
	policy["settle-timeout"] = 1000
	r.policy(r.in, policy)
	a.do("await-loss").sync()
	delete(policy, "settle-timeout") // on a busy machine, no other handler could keep to it
	r.policy(r.in, policy)
	return a
}

func passesHangingMessage(r *run) {
	a := r.hang(settings{"max-failures": 3})
	r.awaitDeadLetter("max-failures", stillHandled)
	a.w.awaitError(stillHandled)
	r.maxFailures(1)
	r.order(1)
	a.w.next(2).succeed() // a second call for the first order would have come before it
	a.fail("return")
}

func outlastsAllAttempts(r *run) {
	const speed, attempts = 200, 66
	a := r.hang(settings{
		"retry-for": 3_600_000 / speed, "redelivery-delay": 1000 / speed, "max-redelivery-delay": 60_000 / speed,
	})
	for customer := range 20 {
		r.orderLike(1, oncemq.Message{GroupID: fmt.Sprint("customer-", customer)}, 0)
		a.w.next(r.sent).succeed()
	}
	r.awaitDeadLetter("max-failures", stillHandled)
	deaths, _ := r.browse("DLQ." + r.in)[0].Message.Annotations["x-opt-oncemq-death"].([]any)
	if death, _ := deaths[0].(map[string]any); fmt.Sprint(death["failures"]) != fmt.Sprint(attempts) {
		r.Errorf("the dead letter has %v, want %d failures", death, attempts)
	}
	r.maxFailures(1)
	r.order(1)
	a.w.next(r.sent).succeed()
	a.fail("return")
}

func reportsThatAllHang(r *run) {
	a := r.loseMessage()
	a.w.awaitError("all handlers hang")
	a.fail("return")
}

// outliveConnection closes the connections of two workers while one handles the first order, and returns its handler.
// It returns nil if the client has resumed that delivery, and finished it.
func (r *run) outliveConnection(group string) *attempt {
	r.Helper()
	r.orderLike(1, oncemq.Message{GroupID: group}, 0)
	w := r.start("workers=2", "name="+r.in)
	a := w.next(1).send().sync()
	r.awaitConsumers(2)
	for _, c := range r.connections() {
		if c.Name == r.in {
			r.call(http.MethodDelete, fmt.Sprint("connections/", c.ID), nil)
		}
	}
	if r.client.resumes {
		a.succeed()
		return nil
	}
	return a.do("await-loss").sync()
}

// wantNoSecondHandler lets more time pass than a handler may go on after a settle-timeout. Then it ends a.
func (r *run) wantNoSecondHandler(a *attempt) {
	r.Helper()
	r.pass(4000)
	a.sync()
	if len(a.w.waiting) > 0 {
		r.Fatal("a second handler was called while the first one ran")
	}
	a.fail("return")
	a.w.next(1).succeed()
}

func waitsForEarlierHandler(r *run) {
	r.shuffled = true
	if a := r.outliveConnection(""); a != nil {
		r.order(1)
		a.w.next(2).succeed()
		r.wantNoSecondHandler(a)
	}
}

func keepsOrderBehindEarlierHandler(r *run) {
	r.policy(r.in, settings{"exclusive": true})
	if a := r.outliveConnection(""); a != nil {
		r.order(1)
		r.wantNoSecondHandler(a)
		a.w.next(2).succeed()
	}
}

func keepsGroupBehindEarlierHandler(r *run) {
	r.withoutPolicy()
	if a := r.outliveConnection("customer"); a != nil {
		r.orderLike(1, oncemq.Message{GroupID: "customer"}, 0)
		r.wantNoSecondHandler(a)
		a.w.next(2).succeed()
		a.w.drain() // the final order has no group, so the other handler could commit it first
	}
}
