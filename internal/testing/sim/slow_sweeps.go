package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// In a run with slow sweeps, the policy of the queue with a redelivery delay keeps changing, and applying a change to
// the stored messages takes many entries. No back-off may get shorter by that.

const (
	// sweepSteps is the work that an entry may do in such a run.
	sweepSteps = 4
	// backlogged is a queue with a backlog. It is older than the queue with the delay, whose sweeps so wait for its own.
	backlogged = "backlogged"
)

// hasSlowSweeps selects those runs. They have none of the features whose checkers expect a small job to finish at once.
func (w *kernel) hasSlowSweeps() bool {
	k := &w.knobs
	return w.cfg.Seed%13 == 9 && w.cfg.Nodes == 0 && w.cfg.Stress == 0 && !w.cfg.Liveness &&
		!k.features && !k.prepares && !k.smallDisk
}

func (w *workload) startSlowSweeps() {
	w.order(&command.QueueCreate{Name: backlogged}, func() {
		if w.windingDown {
			return
		}
		w.watchQueue(backlogged, queueRules{})
		p := w.newProducer("backlogged-sender", backlogged, 150)
		p.pace = 10 * time.Millisecond
		w.jobs = append(w.jobs, p)
		w.startBackOff()
	})
}

// changePolicy changes the max-ttl of both queues, and does so again after a while.
func (w *workload) changePolicy(backOff command.PolicyValue, round uint64) {
	if w.healed {
		return
	}
	maxTTL := command.PolicyValue{Setting: command.MaxTTL, Number: uint64(longTTL.Milliseconds()) + round}
	w.order(&command.PolicyPut{Pattern: backlogged, Values: []command.PolicyValue{maxTTL}}, func() {
		w.order(&command.PolicyPut{Pattern: retried, Values: []command.PolicyValue{backOff, maxTTL}}, func() {
			w.count("policy changed beside back-offs")
			w.after(w.between(200*time.Millisecond, time.Second), func() { w.changePolicy(backOff, round+1) })
		})
	})
}
