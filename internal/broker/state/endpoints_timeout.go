package state

import "github.com/oncemq/oncemq/internal/broker/command"

// A consumer that hangs while its connection lives would hold its messages for ever [8.9]. Where a policy has a settle-timeout, a link's oldest delivery has that long,
// from when it became the oldest: what waits in a client behind others isn't late.

func (l *link) moment(int) int64        { return l.settleBy }
func (l *link) before(other *link) bool { return l.id < other.id }
func (l *link) place(int) *int          { return &l.timer }

// settleTimeout is the link's in ms; 0 where it has none, or nothing is expected of it now.
func (m *Machine) settleTimeout(l *link) int64 {
	if len(m.policies) == 0 || l.first == 0 || l.conn == nil || l.ended || l.presettled {
		return 0
	}
	return int64(m.rulesOf(l.sub.address).settleTimeout)
}

// awaitSettlement begins a link's time anew.
func (m *Machine) awaitSettlement(l *link) {
	by := m.settleTimeout(l)
	if by != 0 {
		by += m.running
	}
	if by != l.settleBy {
		l.settleBy = by
		m.unsettled.update(l, false)
		m.markAllowance(l)
	}
}

// endHung ends the links whose time is over, as if their connections were lost (C13), until m.steps reaches limit.
func (m *Machine) endHung(limit int) {
	for ; m.unsettled.next() <= m.running && m.steps < limit; m.steps++ {
		l := m.unsettled.heap[0]
		if ms := m.settleTimeout(l); ms != 0 {
			e := m.tell(l.conn, command.EffectLinkEnded)
			e.Link = l.number
			e.Refusal = refusal(condDetached, "a delivery from %+.300q wasn't settled within its settle-timeout of "+
				"%d ms; the link's messages return to the queue: attach again", l.sub.address.name, ms)
			if m.endMaker(l.conn, l.number); !l.gone {
				m.endLink(l, ruleConnLost)
			}
		}
		m.awaitSettlement(l)
	}
}
