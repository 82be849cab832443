package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
)

// These runs check that one customer's trouble holds up no other (C30). Each stores a backlog first, and then counts
// calls, because faults make times meaningless.

// customers is their queue.
const customers = "customers"

// callSlack is how many calls a bound allows for the deliveries that faults repeat or lose.
const callSlack = 20

// startCustomers starts one of the situations.
func (w *workload) startCustomers() {
	if !w.cfg.Customers || w.knobs.firstLevel != 0 {
		return
	}
	switch w.cfg.Seed % 7 {
	case 0:
		w.startBusyCustomer()
	case 1:
		w.startFailingCustomer()
	case 2:
		w.startHangingCustomer()
	case 3:
		w.startRivalWorkers()
	case 4:
		w.startQuietFailure()
	case 5:
		w.startLimitAlone()
	default:
		w.startTunedRetries()
	}
}

// storeBacklog sends one message for each of the groups, and calls then if all of them are stored.
func (w *workload) storeBacklog(groups []string, then func()) {
	w.private = append(w.private, customers)
	p := w.newProducer("customers-sender", customers, len(groups))
	p.pace, p.groups = time.Millisecond, groups
	stored := 0
	p.stored = func() {
		if stored++; stored == len(groups) && !w.windingDown {
			then()
		}
	}
	w.jobs = append(w.jobs, p)
}

// newWorker starts one handler of a worker that has several.
func (w *workload) newWorker(name string) *consumer {
	c := w.newConsumer(name, customers, 1_000)
	c.bad, c.handlers, c.prefetch, c.pace = false, 4, 1, 10*time.Millisecond
	return c
}

// startBusyCustomer puts many quiet customers behind a busy one. Each side must get about every second call.
func (w *workload) startBusyCustomer() {
	const backlog, quiet = 170, 50
	groups := slices.Repeat([]string{"busy"}, backlog)
	for i := range quiet {
		groups = append(groups, fmt.Sprint("quiet", i))
	}
	w.storeBacklog(groups, func() {
		c := w.newWorker("worker")
		var ofBusy, ofQuiet int
		c.handle = func(_ *client.Delivery, m *message) {
			if m.group == "busy" {
				ofBusy++
			} else if ofQuiet++; ofQuiet == quiet {
				w.count("quiet customers pass a busy one")
			}
			if ofQuiet > ofBusy+callSlack || ofQuiet < quiet && ofBusy > ofQuiet+callSlack {
				w.fail("K4", "a busy customer has had %d calls, and the quiet ones %d", ofBusy, ofQuiet)
			}
		}
		w.jobs = append(w.jobs, c)
	})
}

// startRivalWorkers lets two workers read two busy groups. A group's turn must wait while the other worker has it.
func (w *workload) startRivalWorkers() {
	w.storeBacklog(slices.Repeat([]string{"busy", "rival"}, 120), func() {
		for _, name := range []string{"first", "second"} {
			c := w.newWorker(name)
			c.handle = func(_ *client.Delivery, m *message) {
				if c.k.breaks == 0 { // or the message may have been taken away
					w.checker.checkSerial(name, m)
				}
			}
			w.jobs = append(w.jobs, c)
		}
	})
}

// startQuietFailure fails a quiet customer's first attempt behind a backlog. Its retry must not wait for all of that.
func (w *workload) startQuietFailure() {
	const backlog, briefly = 220, 50 * time.Millisecond
	w.storeBacklog(append(slices.Repeat([]string{"busy"}, backlog), "quiet"), func() {
		c := w.newWorker("worker")
		var ofBusy, ofQuiet int
		var lastCall time.Duration
		wasBrief := false // the retries owe the others three times as long as the failure took
		c.failed = func(*message, time.Duration) { wasBrief = w.checker.logTime-lastCall < briefly }
		c.mustFail = func(m *message) bool {
			if m.group == "busy" {
				ofBusy++
				lastCall = w.checker.logTime
				return false
			}
			if ofQuiet++; ofQuiet == 2 && wasBrief && c.k.breaks == 0 {
				w.count("quiet retry behind a backlog")
				if ofBusy == backlog {
					w.fail("K4", "the retry of %s has waited for a whole backlog", m.about())
				}
			}
			return ofQuiet == 1
		}
		w.jobs = append(w.jobs, c)
	})
}

// startLimitAlone fails a message under max-failures alone. The failures from the tenth on must pause.
func (w *workload) startLimitAlone() {
	const atOnce, shortestPause = 10, 800 * time.Millisecond
	start := func() {
		c := w.newWorker("worker")
		var failures int
		var failedAt time.Duration
		c.failed = func(_ *message, at time.Duration) { failures, failedAt = failures+1, at }
		c.mustFail = func(m *message) bool {
			if failures < atOnce {
				return true
			}
			w.count("pause under max-failures alone")
			if pause := w.checker.logTime - failedAt; pause < shortestPause-time.Millisecond {
				w.fail("K2", "%s came again %v after its tenth failure", m.about(), pause)
			}
			return false
		}
		w.jobs = append(w.jobs, c)
	}
	limit := []command.PolicyValue{{Setting: command.MaxFailures, Number: 50}}
	w.order(&command.PolicyPut{Pattern: customers, Values: limit}, func() {
		if !w.windingDown {
			w.storeBacklog([]string{"failing"}, start)
		}
	})
}

// startFailingCustomer fails the oldest message nine times. The others must not wait for all of those attempts.
func (w *workload) startFailingCustomer() {
	const failures = 9
	w.storeBacklog(append([]string{"failing"}, slices.Repeat(colors, 10)...), func() {
		c := w.newWorker("worker")
		var failed, others int
		c.mustFail = func(m *message) bool {
			if m.group != "failing" {
				others++
				return false
			}
			if failed++; failed == failures && others == 0 {
				w.fail("K4", "all other customers have waited for %d attempts of %s", failed, m.about())
			} else if failed == failures {
				w.count("customers pass the first retries")
			}
			return failed <= failures
		}
		w.jobs = append(w.jobs, c)
	})
}

// hangingCall is a handler that hangs, until another has got the next message of a customer that it had served.
type hangingCall struct {
	*consumer
	other *consumer // nil until it hangs
	next  *message
}

// startHangingCustomer lets a handler hang. If it kept its earlier customer, the run could not end.
func (w *workload) startHangingCustomer() {
	w.storeBacklog([]string{"served", "hanging", "hanging", "served"}, func() {
		h := &hangingCall{consumer: w.newWorker("hanging")}
		for _, m := range w.checker.history.list {
			if m.queue == customers {
				h.next = m
			}
		}
		h.hangs = func(m *message) bool {
			if m.group != "hanging" {
				return false
			}
			h.other = w.newWorker("healthy")
			h.other.stays = true
			w.jobs = append(w.jobs, h.other)
			h.watch()
			return true
		}
		w.jobs = append(w.jobs, h)
	})
}

// watch ends the call once it has shown the rule, or cannot. After a lost connection it may have prefetched anything.
func (h *hangingCall) watch() {
	if h.next.seen == 0 && h.k.breaks == 0 && !h.other.ended() {
		h.a.soon(100*time.Millisecond, 200*time.Millisecond, h.watch)
		return
	}
	if h.k.breaks == 0 && h.next.seen > 0 {
		h.w.count("customer served beside a hanging call")
	}
	h.open--
	h.leave()
}

func (h *hangingCall) about() string { return "a customer waits behind another's hanging call" }

// startTunedRetries gives a queue with groups one retry setting. Its groups must still wait, and outlast an outage.
func (w *workload) startTunedRetries() {
	if w.knobs.ordered {
		return // the run may have that queue already
	}
	setting := command.PolicyValue{Setting: command.RedeliveryDelay, Number: 20}
	if w.chance(30) {
		setting = command.PolicyValue{Setting: command.MaxFailures, Number: 50}
	}
	w.withPolicy(grouped, queueRules{}, func() { w.startRivals(grouped) }, setting)
}
