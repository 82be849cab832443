package workers

import (
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// In these scenarios, a worker with two handlers meets one customer's trouble, and no setting helps it.

// orderFor sends n orders of a customer.
func (r *run) orderFor(customer, n int) {
	r.orderLike(n, oncemq.Message{GroupID: fmt.Sprint("customer-", customer)}, 0)
}

func (r *run) startPair() *worker {
	r.shuffled = true
	r.withoutPolicy()
	return r.start("workers=2")
}

// sharesGroups lets both handlers serve customers before one hangs.
func sharesGroups(r *run) {
	const customers = 8
	w := r.startPair()
	for customer := 0; customer < customers; customer += 2 {
		r.orderFor(customer, 1)
		r.orderFor(customer+1, 1)
		one, other := w.take(), w.take()
		one.succeed()
		other.succeed()
		w.drain()
	}
	r.orderFor(0, 2)
	hanging := w.next(r.sent - 1)
	for customer := 1; customer < customers; customer++ {
		r.orderFor(customer, 1)
		w.next(r.sent).succeed()
	}
	hanging.succeed()
	w.next(hanging.order + 1).succeed()
}

func passesWaitingMessages(r *run) { r.passMessages("no-such-column", "retry", "no-such-column") }

// passesRefusedCommits has errors that come so late that the broker has already returned the message.
func passesRefusedCommits(r *run) {
	full := r.out + "_full"
	r.policy(full, settings{"max-messages": 1, "when-full": "refuse"})
	sender, err := r.session.Sender(r.Context(), full)
	r.check(err)
	r.check(sender.Send(r.Context(), oncemq.NewText("first")))
	r.passMessages(full, "post", full, "second")
}

// passMessages fails more messages than there are handlers, with a group and without. Their error contains text.
func (r *run) passMessages(text string, step ...any) {
	const failing, healthy, mostTries = 6, 10, 20
	for customer := range failing / 2 {
		r.orderFor(customer, 1)
		r.order(1)
	}
	r.orderFor(0, 1)
	follower := r.sent
	r.orderFor(failing, healthy)
	r.shuffled = true
	w := r.start("workers=2") // with max-failures=1, so that a counted failure shows
	tries := map[int]int{}
	for done := 0; done < healthy; {
		switch a := w.take(); {
		case a.order == follower:
			r.Fatal("an order has passed the waiting one of its group")
		case a.order > follower:
			a.succeed()
			done++
		case tries[a.order] == mostTries:
			r.Fatalf("after %d tries of order %d, only %d others are done", mostTries, a.order, done)
		default:
			tries[a.order]++
			a.fail(step...)
			a.do("return")
		}
	}
	w.await("why names the error", func() bool {
		for len(w.waiting) > 0 {
			a := w.take()
			a.fail(step...)
			a.do("return")
		}
		return strings.Contains(cluster.CLI(r, r.site.Nodes[0].Admin, "", "queue", "why", r.in), text)
	})
}

// slowsDownInAnOutage has no upper limits of time, which a busy machine could exceed.
func slowsDownInAnOutage(r *run) {
	const orders, least = 100, 2 * time.Second
	r.order(orders)
	w := r.startPair()
	w.take().fail("retry", "bank-is-down")
	began := time.Now()
	for range orders {
		w.take().fail("retry", "bank-is-down")
	}
	if took := time.Since(began); took < least {
		r.Errorf("the worker has raced through %d orders in %v", orders, took)
	}
}

// takesTurnsWithFirstRetries would see 10 calls for each failing order, if those went before all else.
func takesTurnsWithFirstRetries(r *run) {
	const failing, healthy = 6, 30
	for customer := range failing + healthy {
		r.orderFor(customer, 1)
	}
	w := r.startPair()
	failures := 0
	for done := 0; done < healthy-4; { // while the last ones are out, retries may get spare time
		if a := w.take(); a.order <= failing {
			a.fail("fail", "bank-is-down")
			failures++
		} else {
			a.succeed()
			done++
		}
	}
	if failures > healthy {
		r.Errorf("%d orders have waited for %d failing calls", healthy, failures)
	}
}

func takesTurnsWithBusyGroups(r *run) {
	const busy, backlog = 3, 120
	for customer := range busy {
		r.orderFor(customer, backlog)
	}
	r.orderFor(busy, 1)
	w := r.startPair()
	for calls := 0; ; calls++ {
		a := w.take()
		a.succeed()
		if a.order == r.sent {
			return
		}
		if calls > backlog/2 {
			r.Fatalf("the quiet customer has waited for %d calls", calls)
		}
	}
}
