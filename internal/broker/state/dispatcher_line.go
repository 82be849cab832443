package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// Due retries take turns in the order in which they came due (rule C30 in internal/rules.md). In the order of the
// queue, the oldest messages would come due again before busy consumers reach the others.

// joinLine puts a retry behind all that are due now. One that was only prefetched keeps its place.
func (dp *dispatcher) joinLine(d *delivery) {
	if d.retry && dp.cluster.has(command.RetriesTakeTurns) {
		d.dueSince = dp.cluster.uptime
	}
}

// hasRivals reports whether the message seq is a due retry that may have to let another one go first.
func (dp *dispatcher) hasRivals(s *subscription, seq uint64) bool {
	return s.retries.countDue() > 1 && s.retries.isDue(seq) && dp.policies.sharesTime(s) &&
		dp.cluster.has(command.RetriesTakeTurns)
}

// chooseBeside returns the next message for l, whose first one in the order of the queue is retry. attempt is its
// earliest first attempt of the same priority, or 0. cost is in units of 1/passedPerStep of a step.
func (dp *dispatcher) chooseBeside(l *link, retry, attempt uint64, budget int) (seq uint64, cost int) {
	switch {
	case attempt != 0 && dp.retryYields(l.sub, retry):
		return attempt, 0
	case dp.hasRivals(l.sub, retry):
		return dp.longestDue(l, retry, attempt, budget)
	}
	return retry, 0
}

// longestDue is like chooseBeside, for the retries' turn. It returns retry itself if the budget of steps runs out.
func (dp *dispatcher) longestDue(l *link, retry, attempt uint64, budget int) (seq uint64, cost int) {
	s := l.sub
	for x := range s.retries.line.Seek(func(x dueRetry) bool { return seqnum.ComparePriority(x.seq, retry) >= 0 }) {
		if x.seq == retry || cost >= budget*passedPerStep {
			break
		}
		cost++
		switch {
		case earliest(x.seq, attempt) != x.seq:
		case s.groups != nil && !dp.backlog.mayReceive(l, s.groups.byID[x.code>>1]):
		case l.filter != nil && !l.filter.retries.Has(x.seq):
		default:
			cost += passedPerStep
			matches := l.filter == nil || dp.backlog.examine(l, dp.pager.find(s.address, x.seq))
			if matches && !s.followsRetry(x.seq, x.code) {
				return x.seq, cost
			}
		}
	}
	return retry, cost
}
