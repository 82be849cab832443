package sim

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// holding is the queue with on-dead-letter=hold and max-in-flight.
const holding = "holding"

// startHolding tests that no message passes one that is on hold, or that an operator has retried or corrected, and that
// the consumers never have more messages than the limit (C34).
func (w *workload) startHolding() {
	limit := uint64(1 + w.rng.IntN(2))
	received := map[string]*message{} // the last one of each group
	rules := queueRules{
		delivered: func(who string, m *message) {
			w.checker.checkSerial(who, m)
			received[m.group] = m
		},
		invariant: func(q state.QueueInfo) string {
			if q.InFlight == limit && q.OnHold > 0 {
				w.count("all places taken beside a held message")
			}
			if q.InFlight > limit {
				return fmt.Sprint("max-in-flight is ", limit)
			}
			return ""
		},
	}
	start := func() {
		w.startRivals(holding)
		w.releaseHeld(received)
	}
	w.withPolicy(holding, rules, start,
		command.PolicyValue{Setting: command.MaxFailures, Number: 4},
		command.PolicyValue{Setting: command.MaxInFlight, Number: limit},
		command.PolicyValue{Setting: command.OnDeadLetter, Number: command.DeadLetterHold})
}

// releaseHeld is an operator who keeps retrying the messages on hold. Some get their own body as a correction, so that
// the checkers still know them.
func (w *workload) releaseHeld(received map[string]*message) {
	again := func() {
		w.after(w.between(20*time.Millisecond, 600*time.Millisecond), func() { w.releaseHeld(received) })
	}
	var held []state.RetryInfo
	if m := w.cluster.machine(); m != nil {
		held = m.Retries(holding).DescribeOnHold(state.RetryPlace{}, len(colors), 0)
	}
	if len(held) == 0 {
		again()
		return
	}
	x := held[w.rng.IntN(len(held))]
	end := &command.BackoffEnd{Address: holding, Positions: []uint64{x.Position}}
	what := "held message retried"
	// Lost connections alone can put a message on hold that no consumer has seen.
	if m := received[x.Group]; m != nil && len(m.settles) == 0 && w.chance(50) {
		payload := m.payload()
		end.Body, end.User = payload[msgcodec.SplitHead(payload).Size:], "operator"
		what = "held message corrected"
	}
	w.order(end, func() {
		w.count(what)
		again()
	})
}
