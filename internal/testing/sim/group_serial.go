package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// serial is the queue with groups=serial.
const serial = "serial"

// startSerial tests serial groups with consumers that fail, release, reject, close and crash (C30).
func (w *workload) startSerial() {
	rules := queueRules{
		delivered: w.checker.checkSerial,
		invariant: func(q state.QueueInfo) string {
			if q.InFlight > 0 && q.Delayed > 0 {
				w.count("serial group goes on beside a waiting one")
			}
			if q.InFlight+q.Delayed > uint64(len(colors)) {
				return fmt.Sprintf("%d wait for a retry, and there are only %d serial groups", q.Delayed, len(colors))
			}
			return ""
		},
	}
	delay := w.between(20*time.Millisecond, 500*time.Millisecond)
	w.withPolicy(serial, rules, func() { w.startRivals(serial) },
		command.PolicyValue{Setting: command.MaxFailures}, // so that only a consumer's settlement removes a message
		command.PolicyValue{Setting: command.RedeliveryDelay, Number: uint64(delay.Milliseconds())},
		command.PolicyValue{Setting: command.Groups, Number: command.GroupsSerial})
}

// checkSerial checks that each earlier message of a delivered message's group has been accepted or rejected.
func (w *checker) checkSerial(who string, m *message) {
	mayHaveSucceeded := func(h *consumeAttempt) bool { return h.result != undone }
	for _, earlier := range w.history.list {
		if earlier.queue != m.queue || earlier.group != m.group || earlier.n >= m.n {
			continue
		}
		stored := earlier.sent == done || earlier.seen > 0
		if stored && earlier.drained == 0 && !slices.ContainsFunc(earlier.settles, mayHaveSucceeded) {
			w.fail("K4", "%s got %s while the earlier %s of its serial group is unfinished", who, m.about(), earlier.about())
		}
	}
}
