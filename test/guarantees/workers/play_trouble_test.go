package workers

import (
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// In these scenarios, a worker with two handlers meets one customer's trouble, in a queue without a policy.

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

// passesWaitingMessages has more failing messages than handlers, with a group and without.
func passesWaitingMessages(r *run) {
	const failing, healthy, mostTries = 6, 10, 20
	for customer := range failing / 2 {
		r.orderFor(customer, 1)
		r.order(1)
	}
	r.orderFor(0, 1)
	follower := r.sent
	r.orderFor(failing, healthy)
	w := r.startPair()
	tries := map[int]int{}
	for done := 0; done < healthy; {
		switch a := w.take(); {
		case a.order == follower:
			r.Fatal("an order has passed the waiting one of its group")
		case a.order > follower:
			a.succeed()
			done++
		case tries[a.order] == mostTries || a.failures > 0:
			r.Fatalf("order %d has %d failures in %d tries; %d others are done", a.order, a.failures, tries[a.order], done)
		default:
			tries[a.order]++
			a.fail("retry", "no-such-column")
		}
	}
	if why := cluster.CLI(r, r.site.Nodes[0].Admin, "", "queue", "why", r.in); !strings.Contains(why, "no-such-column") {
		r.Errorf("why does not name the error:\n%s", why)
	}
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
