package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

func (op *operator) checkMove(c *command.Move, p *plan) *command.Refusal {
	p.address, p.subscription = op.addresses.byName[c.From], op.addresses.subscriptionByID[c.Subscription]
	switch to := op.addresses.byName[c.To]; {
	case p.address == nil || p.address.inc != c.Incarnation || p.address.topic:
		return refusal(command.CondNotFound, "there is no queue %+.300q, or it has been recreated", c.From)
	case len(c.Positions) > command.MaxMoved || c.To == c.From || c.To == "" && c.Keep:
		return refusal(command.CondInvalid,
			"a move takes at most %d messages at a time, and needs a different destination queue", command.MaxMoved)
	case c.Subscription != 0:
		if s := p.subscription; s == nil || s.unreachable() || s.ending || s.address != to {
			return refusal(command.CondNotFound, "topic %+.300q has no such subscription; it may have been deleted", c.To)
		}
	case c.To != "" && (to == nil || to.topic):
		return refusal(command.CondNotFound, "there is no queue %+.300q: create it first", c.To)
	}
	if !c.Keep {
		return nil
	}
	if refused := op.totals.checkCapacity(); refused != nil {
		return refused
	}
	return op.admission.copyOverQuota(c, p.address)
}

// move records the messages that a Move added to its destination in this entry.
type move struct {
	reply   int // index of its reply in entry.effects
	to      *address
	numbers []uint64
}

// changeMove moves, copies or removes messages. It ignores duplicate IDs, which would otherwise swallow a
// message that is moved back to its original queue.
func (op *operator) changeMove(c *command.Move, p *plan) {
	a, only, done := p.address, p.subscription, move{to: op.addresses.byName[c.To]}
	var e command.Effect
	for _, seq := range c.Positions {
		op.entry.steps++
		mi := op.store.find(a, seq)
		if mi == 0 || !op.admission.movable(a.queue, mi) || only != nil && !op.store.selects(only, mi) {
			continue
		}
		if to := done.to; to != nil {
			in := op.admission.departure(a.queue, mi, reasonMoved, "")
			if in.only = only; c.Keep {
				in.payer = op.access.accounts.find(c.User).payer()
			}
			if e.Pending = op.cluster.uniformAdmission() && op.admission.checkForward(to, &in) != nil; e.Pending {
				break // later messages must not overtake it
			}
			at := op.backlog.ensurePriority(to, in.priority)
			done.numbers = append(done.numbers, to.nextSeq[at])
			op.admission.admit(to, &in)
			op.addresses.throttleIfFull(to)
		}
		if e.Number++; !c.Keep && !mutant.On(mutant.MovedStays) {
			op.backlog.removeWaiting(a.queue, mi)
		}
	}
	op.addresses.requestDispatch(a.queue)
	op.entry.reply(nil, command.EffectQueue, c.Request, &e)
	if len(done.numbers) > 0 {
		done.reply = len(op.entry.effects) - 1
		op.moves = append(op.moves, done)
	}
}

// countDisplaced corrects the replies to this entry's moves for messages that the destination did not keep. It
// runs at the end of the entry, because that is when a ring evicts.
func (op *operator) countDisplaced() {
	for _, done := range op.moves {
		e := &op.entry.effects[done.reply]
		for _, seq := range done.numbers {
			if !done.to.deleting && op.store.find(done.to, seq) == 0 {
				e.Number--
				e.Count++
			}
		}
	}
	op.moves = resetList(op.moves)
}

// MoveTargets returns the IDs of the subscriptions of a topic to which messages can be moved: the one with the
// given ID or, if id is 0, those with the given name. total counts all of the topic's subscriptions.
func (m *Machine) MoveTargets(topic, name string, id uint64) (ids []uint64, total int) {
	a := m.addresses.byName[topic]
	if a == nil {
		return nil, 0
	}
	for _, s := range a.subs {
		if !s.deleting && !s.ending && (s.id == id || id == 0 && s.options.Name == name) {
			ids = append(ids, s.id)
		}
	}
	return ids, len(a.subs)
}
