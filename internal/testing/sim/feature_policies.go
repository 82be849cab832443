package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// The queues that have a policy, or are paused.
const (
	limited   = "limited"
	lastValue = "latest"
	retried   = "retried"
	paused    = "paused"
)

// startLimited tests a queue with max-messages, in one of the four when-full modes.
func (w *workload) startLimited() {
	limit, mode := uint64(2+w.rng.IntN(8)), uint64(w.rng.IntN(4))
	evicts := mode == command.FullRing || mode == command.FullDeadLetter
	name := command.WhenFull.Info().Choices[mode]
	rules := queueRules{invariant: func(q state.QueueInfo) string {
		counted := q.Depth
		if evicts {
			counted -= q.InFlight
		}
		if counted >= limit {
			w.count("queue at its limit: " + name)
		}
		if counted > limit && mode != command.FullHold { // hold accepts the messages that already have credit
			return fmt.Sprintf("max-messages is %d, when-full is %s", limit, name)
		}
		return ""
	}}
	if mode == command.FullRing {
		rules.mayDrop = func(m *message) bool {
			w.count("message evicted")
			return uint64(len(w.checker.sentAfter(m))) >= limit
		}
	}
	w.withPolicy(limited, rules, func() {
		w.startPair(limited)
		if mode == command.FullHold {
			w.liftLimit()
		}
	}, command.PolicyValue{Setting: command.MaxMessages, Number: limit},
		command.PolicyValue{Setting: command.WhenFull, Number: mode})
}

// liftLimit removes the limit when the consumer stops. A sender that was held back must then finish (K10).
func (w *workload) liftLimit() {
	if !w.windingDown {
		w.after(100*time.Millisecond, w.liftLimit)
		return
	}
	w.order(&command.PolicyPut{Pattern: limited, Values: []command.PolicyValue{{Setting: command.MaxMessages}}}, func() {})
}

// startLastValue tests a queue that keeps the newest message of each color.
func (w *workload) startLastValue() {
	rules := queueRules{
		invariant: func(q state.QueueInfo) string {
			if q.Depth-q.InFlight > uint64(len(colors)) {
				return "two waiting messages have the same key"
			}
			return ""
		},
		mayDrop: func(m *message) bool {
			w.count("last value replaced")
			return slices.ContainsFunc(w.checker.sentAfter(m), func(newer *message) bool { return newer.color == m.color })
		},
		final: func(m *message) {
			replaces := func(newer *message) bool { return newer.color == m.color && newer.sent == done }
			if m.drained > 0 && !m.dead && slices.ContainsFunc(w.checker.sentAfter(m), replaces) {
				w.fail("K2", "%s is left although a newer message with its key was stored", m.about())
			}
		},
	}
	w.withPolicy(lastValue, rules, func() { w.startPair(lastValue) },
		command.PolicyValue{Setting: command.LastValueKey, Text: "color"})
}

// startBackOff tests a queue with a redelivery delay, whose consumer reports failures.
func (w *workload) startBackOff() {
	delay := w.between(100*time.Millisecond, 1500*time.Millisecond).Truncate(time.Millisecond)
	backOff := command.PolicyValue{Setting: command.RedeliveryDelay, Number: uint64(delay.Milliseconds())}
	failedAt := map[*message]time.Duration{}
	rules := queueRules{delivered: func(who string, m *message) {
		at, failed := failedAt[m]
		if !failed {
			return
		}
		w.count("redelivery after a back-off")
		if early := at + delay - time.Millisecond - w.checker.logTime; early > 0 {
			w.fail("K2", "%s got %s %v before the end of its back-off of %v", who, m.id, early, delay)
		}
	}}
	w.withPolicy(retried, rules, func() {
		_, c := w.startPair(retried)
		c.bad, c.pace = true, w.knobs.think
		c.failed = func(m *message, at time.Duration) { failedAt[m] = at }
		if w.hasSlowSweeps() {
			c.left *= 5
			w.changePolicy(backOff, 1)
		}
	}, backOff)
}

// startPaused tests a queue that an operator pauses and resumes. A message that is sent during the pause must
// not be delivered before the pause ends, and every message must be delivered afterwards.
func (w *workload) startPaused() {
	var since int64 // when the pause was confirmed; 0 outside the pause
	resumed := false
	resume := func() { w.order(&command.QueuePause{Name: paused}, func() { resumed = true }) }
	w.watchQueue(paused, queueRules{
		delivered: func(who string, m *message) {
			if since != 0 && m.call > since {
				w.fail("K2", "%s got %s, which was sent after its queue was paused", who, m.id)
			}
		},
		invariant: func(state.QueueInfo) string {
			// An unanswered request for the pause may be applied late. An operator would resume the queue again.
			if q, _ := w.cluster.machine().Watch(paused, 0); resumed && q.Paused {
				resumed = false
				resume()
			}
			return ""
		},
	})
	p, c := w.startPair(paused)
	// no backlog: new messages would come at once
	p.pace = 20 * w.knobs.think
	c.pace = w.knobs.think / 4
	c.left = 1_000
	pause := func() {
		w.order(&command.QueuePause{Name: paused, Paused: true}, func() {
			w.count("queue paused")
			since = w.nextMoment()
			w.after(w.between(200*time.Millisecond, 4*time.Second), func() {
				since = 0
				resume()
			})
		})
	}
	w.order(&command.QueueCreate{Name: paused}, func() { w.after(w.between(0, 2*time.Second), pause) })
}
