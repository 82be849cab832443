package sim

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Two queues that keep their order although they have several consumers (C11): the first within each message
// group, the second overall.
const (
	grouped   = "grouped"
	exclusive = "exclusive"
)

// startOrdered starts the clients of one of these two queues, or of a queue with serial groups.
func (w *workload) startOrdered() {
	if w.cfg.Seed%6 == 1 && w.knobs.firstLevel == 0 {
		w.startHolding()
		return
	}
	if w.cfg.Seed%3 == 0 && w.knobs.firstLevel == 0 {
		w.startSerial()
		return
	}
	if w.chance(50) {
		w.private = append(w.private, grouped)
		w.startRivals(grouped)
		return
	}
	put := func() command.Command {
		return &command.PolicyPut{Pattern: exclusive, Values: []command.PolicyValue{{Setting: command.Exclusive, Number: 1}}}
	}
	(&operator{w: w.cluster}).ask(put, func(e command.Effect) {
		if e.Refusal != nil {
			w.fail("K6", "a policy is refused: %s", e.Refusal.Description)
		}
		if !w.windingDown {
			w.private = append(w.private, exclusive)
			w.startRivals(exclusive)
		}
	})
}

// startRivals starts a producer and three consumers. Two of the consumers close or crash in the middle of their
// work. Each accepts its messages one at a time.
func (w *workload) startRivals(queue string) {
	p := w.newProducer(queue+"-sender", queue, 80)
	p.pace = 8 * w.knobs.think
	w.jobs = append(w.jobs, p)
	var outage func(*message) bool
	if queue != serial && w.knobs.firstLevel == 0 {
		outage = w.planOutage(queue)
	}
	for i := range 3 {
		c := w.newConsumer(fmt.Sprint(queue, i), queue, 1_000)
		c.bad, c.mustFail = queue == serial, outage
		c.handlers = int(w.cfg.Seed>>(2*i+3)) % 3 // workers and other consumers read one queue
		w.jobs = append(w.jobs, c)
		if i == 2 {
			break
		}
		c.a.soon(200*time.Millisecond, w.knobs.length/2, func() {
			if w.chance(60) {
				c.leave()
			} else {
				c.a.die(false)
			}
		})
	}
}

// planOutage returns a function that fails some messages of a queue without retry settings until they have backed off
// once or twice. None of them may become a dead letter, or be overtaken (C33).
func (w *workload) planOutage(queue string) func(*message) bool {
	const atOnce = 10
	w.checker.outlasts = queue
	failures, limits := map[*message]int{}, map[*message]int{}
	return func(m *message) bool {
		if _, known := limits[m]; !known {
			limits[m] = 0
			if w.chance(15) {
				limits[m] = atOnce + w.rng.IntN(2)
			}
		}
		if failures[m] == atOnce {
			w.count("retry after a default back-off")
		}
		failures[m]++
		return failures[m] <= limits[m]
	}
}

// checkOrdered checks the order across consumers (K4). No message may be consumed before an earlier one of its
// group or its exclusive queue, whichever consumer held the earlier one. Dead letters are exempt.
func (w *checker) checkOrdered() {
	last, left := map[string]*consumeAttempt{}, map[string]*message{}
	for _, m := range w.history.list {
		if m.dead && m.queue == w.outlasts {
			w.fail("K2", "%s is a dead letter after a short outage", m.about())
		}
		if m.queue != grouped && m.queue != exclusive || m.dead {
			continue
		}
		if m.drained > 0 {
			left[m.group] = m
		}
		for _, h := range m.settles {
			if h.result != done {
				continue
			}
			switch before := last[m.group]; {
			case left[m.group] != nil:
				w.fail("K4", "%s consumed %s, and the earlier %s is left", h.by, m.about(), left[m.group].about())
			case before == nil:
			case before.call > h.call:
				w.fail("K4", "%s consumed %s before %s consumed the earlier %s", h.by, m.about(), before.by, before.m.about())
			case before.by != h.by && m.queue == grouped:
				w.count("group moved")
			case before.by != h.by:
				w.count("exclusive consumer followed")
			}
			last[m.group] = h
		}
	}
}
