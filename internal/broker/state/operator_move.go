package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

func (m *Machine) checkMove(c *command.Move, p *plan) *command.Refusal {
	p.address, p.subscription = m.byName[c.From], m.subscriptionByID[c.Subscription]
	switch to := m.byName[c.To]; {
	case p.address == nil || p.address.inc != c.Life || p.address.topic:
		return refusal(condNotFound, "there is no queue %+.300q, or it has been recreated", c.From)
	case len(c.Positions) > command.MaxMoved || c.To == c.From || c.To == "" && c.Keep:
		return refusal(condInvalid,
			"a move takes at most %d messages at a time, and needs a different destination queue", command.MaxMoved)
	case c.Subscription != 0:
		if s := p.subscription; s == nil || s.over() || s.ending || s.address != to {
			return refusal(condNotFound, "topic %+.300q has no such subscription; it may have been deleted", c.To)
		}
	case c.To != "" && (to == nil || to.topic):
		return refusal(condNotFound, "there is no queue %+.300q: create it first", c.To)
	}
	if !c.Keep {
		return nil
	}
	if no := m.noRoom(); no != nil {
		return no
	}
	return m.copyOverQuota(c, p.address)
}

// move is what a Move has brought to its destination in this entry.
type move struct {
	answer  int // index in Machine.effects
	to      *address
	numbers []uint64
}

// changeMove moves, copies or removes messages. It does not look at duplicate ids, which would swallow a message that
// returns to its queue.
func (m *Machine) changeMove(c *command.Move, p *plan) {
	a, only, done := p.address, p.subscription, move{to: m.byName[c.To]}
	var e command.Effect
	for _, seq := range c.Positions {
		m.steps++
		mi := m.find(a, seq)
		if mi == 0 || !m.movable(a.queue, mi) || only != nil && !m.selects(only, mi) {
			continue
		}
		if to := done.to; to != nil {
			in := m.departure(a.queue, mi, reasonMoved, "")
			if in.only = only; c.Keep {
				in.payer = m.accounts.find(c.User).payer()
			}
			if e.Owed = m.uniformAdmission() && m.lacksRoom(to, &in) != nil; e.Owed {
				break // later messages must not overtake it
			}
			at := m.laneOf(to, in.priority)
			done.numbers = append(done.numbers, to.lanes[at])
			m.admit(to, &in)
			m.holdSenders(to)
		}
		if e.Number++; !c.Keep && !mutant.On(mutant.MovedStays) {
			m.leave(a.queue, mi)
		}
	}
	m.touch(a.queue)
	m.answer(nil, command.EffectQueue, c.Request, &e)
	if len(done.numbers) > 0 {
		done.answer = len(m.effects) - 1
		m.moves = append(m.moves, done)
	}
}

// countDisplaced corrects the answers to this entry's moves for the messages that their destination has not kept. It
// runs at the end of the entry, because that is when a ring evicts.
func (m *Machine) countDisplaced() {
	for _, done := range m.moves {
		e := &m.effects[done.answer]
		for _, seq := range done.numbers {
			if !done.to.dying && m.find(done.to, seq) == 0 {
				e.Number--
				e.Count++
			}
		}
	}
	m.moves = emptied(m.moves)
}

// movable reports whether an operator can take a queue's message. Nobody can know of one that this entry has brought.
func (m *Machine) movable(s *subscription, mi uint32) bool {
	p := m.messages.at(mi)
	return p.fresh == 0 && !m.inHand(mi) && !m.purged(s, p.seq, mi) && (p.size&flagDelayed == 0 || m.coversAllStates())
}

// MoveTargets returns the subscriptions of a topic that messages can be moved to, by ID: those with the given ID, or if
// that is 0 those with the given name. total counts all of the topic's subscriptions.
func (m *Machine) MoveTargets(topic, name string, id uint64) (ids []uint64, total int) {
	a := m.byName[topic]
	if a == nil {
		return nil, 0
	}
	for _, s := range a.subs {
		if !s.dying && !s.ending && (s.id == id || id == 0 && s.is.Name == name) {
			ids = append(ids, s.id)
		}
	}
	return ids, len(a.subs)
}
