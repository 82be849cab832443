package state

import "github.com/oncemq/oncemq/internal/broker/command"

// A consumer that hangs while its connection lives would hold its messages for ever [8.9]. Where a policy has a
// settle-timeout, a link's oldest delivery has that long, from when it became the oldest: what waits in a client behind
// others isn't late.

func (l *link) moment(int) int64        { return l.settleBy }
func (l *link) before(other *link) bool { return l.id < other.id }
func (l *link) place(int) *int          { return &l.timer }

// endHung ends the links whose time is over, as if their connections were lost (C13), until entry.steps reaches limit.
func (ep *endpoints) endHung(limit int) {
	for ; ep.links.unsettled.next() <= ep.cluster.running && ep.entry.steps < limit; ep.entry.steps++ {
		l := ep.links.unsettled.heap[0]
		if ms := ep.policies.settleTimeout(l); ms != 0 {
			e := ep.entry.emit(l.conn, command.EffectLinkEnded)
			e.Link = l.number
			e.Refusal = refusal(command.CondDetached, "a delivery from %+.300q wasn't settled within its settle-timeout of "+
				"%d ms; the link's messages return to the queue: attach again", l.sub.address.name, ms)
			if ep.jobs.endMaker(l.conn, l.number); !l.gone {
				ep.endLink(l, ruleConnLost)
			}
		}
		ep.links.awaitSettlement(l)
	}
}
