package state

import "github.com/oncemq/oncemq/internal/broker/command"

// A consumer that hangs while its connection stays up would hold its messages for ever. If a policy sets a
// settle-timeout, a link must settle its oldest delivery within that time. The time counts from when the
// delivery became the oldest, so messages that wait in the client's prefetch buffer are not late.

func (l *link) HeapKey(int) int64       { return l.settleBy }
func (l *link) Before(other *link) bool { return l.id < other.id }
func (l *link) HeapIndex(int) *int      { return &l.timer }

// endHung ends the links that have exceeded their settle-timeout, until entry.steps reaches limit. Their
// deliveries are counted as for a lost connection (C13).
func (ep *endpoints) endHung(limit int) {
	for ; ep.links.unsettled.Next() <= ep.cluster.uptime && ep.entry.steps < limit; ep.entry.steps++ {
		l := ep.links.unsettled.Items[0]
		if ms := ep.policies.settleTimeout(l); ms != 0 {
			e := ep.entry.emit(l.conn, command.EffectLinkEnded)
			e.Link = l.number
			e.Refusal = refusal(command.CondDetached, "a delivery from %+.300q wasn't settled within its settle-timeout of "+
				"%d ms; the link's messages return to the queue: attach again", l.sub.address.name, ms)
			if ep.jobs.endCreatorLink(l.conn, l.number); !l.gone {
				ep.endLink(l, ruleConnLost)
			}
		}
		ep.links.resetSettleTimer(l)
	}
}
