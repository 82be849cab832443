package sim

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Queues that several consumers read, and whose order holds all the same (C11): within each group of the one, and in all of the other.
const (
	grouped   = "grouped"
	exclusive = "exclusive"
)

// startOrdered starts the clients of one of the two.
func (w *workload) startOrdered() {
	if w.chance(50) {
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
		if !w.winding {
			w.startRivals(exclusive)
		}
	})
}

// startRivals starts a producer and three consumers, of which two go in the middle of their work: in order, or they die. Each accepts one message
// after the other, and gives none back: that would put it behind what the consumer has got in advance.
func (w *workload) startRivals(queue string) {
	w.private = append(w.private, queue)
	p := w.newProducer(queue+"-sender", queue, 80)
	p.pace = 8 * w.knobs.think
	w.jobs = append(w.jobs, p)
	for i := range 3 {
		c := w.newConsumer(fmt.Sprint(queue, i), queue, 1_000)
		c.bad = false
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

// checkOrdered is K4 across consumers: no message is consumed before an earlier one of its group, or of its exclusive queue, whoever had that, and
// whatever became of that one. A dead letter has left its place.
func (w *checker) checkOrdered() {
	last, left := map[string]*holding{}, map[string]*message{}
	for _, m := range w.history.list {
		if m.queue != grouped && m.queue != exclusive || m.dead {
			continue
		}
		if m.drained > 0 {
			left[m.group] = m
		}
		for _, h := range m.settles {
			if h.took != done {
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
