package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file executes the Move command, with which an operator moves, copies (Keep) or removes (empty To) messages
// of a queue. The destination is a queue, or a single subscription of a topic. Only a topic's conflicts can go to the
// whole topic (admission_conflict.go). mi is the slab index of a message, and 0 means none.

// checkMove sets p.address to the source queue, and p.subscription to the destination if that is a
// subscription. Only copies are checked against the cluster's capacity and the user's quota, because only they
// add messages.
func (op *operator) checkMove(c *command.Move, p *plan) *command.Refusal {
	p.address, p.subscription = op.addresses.readable(c.From), op.subscriptions.byID[c.Subscription]
	if refused := checkCorrection(c.Body, c.Positions); refused != nil {
		return refused
	}
	switch to := op.addresses.byName[c.To]; {
	case p.address == nil || p.address.inc != c.Incarnation || p.address.topic:
		return refusal(command.CondNotFound, "there is no queue %+.300q, or it has been recreated", c.From)
	case len(c.Positions) > command.MaxMoved || c.To == c.From || (c.To == "" && c.Keep):
		return refusal(command.CondInvalid,
			"a move takes at most %d messages at a time, and needs a different destination queue", command.MaxMoved)
	case c.Key != "" && (!c.Keep || len(c.Key) > command.MaxCopyKey):
		return refusal(command.CondInvalid, "only a copy takes a key, of at most %d bytes", command.MaxCopyKey)
	case p.address.history != nil && c.To != "":
		return refusal(command.CondNotAllowed, "records cannot be moved or copied: use oncemq msg replay")
	case c.Subscription != 0:
		if s := p.subscription; s == nil || s.unreachable() || s.ending || s.address != to {
			return refusal(command.CondNotFound, "topic %+.300q has no such subscription; it may have been deleted", c.To)
		}
	case c.To != "":
		onlyUnsent, refused := op.admission.checkUnsent(p.address, to, c.Positions)
		if refused != nil {
			return refused
		}
		if to == nil || (to.topic && !onlyUnsent) {
			return refusal(command.CondNotFound, "there is no queue %+.300q: create it first", c.To)
		}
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
	numbers []uint64 // their sequence numbers in to
}

// changeMove moves, copies or removes messages. It skips those that are gone, in flight or rejected by the
// destination's selector. If the destination is full, it stops and sets Pending in the reply. It ignores the messages'
// duplicate IDs, because a message that is moved back to its original queue would be dropped as its own
// duplicate.
func (op *operator) changeMove(c *command.Move, p *plan) {
	a := p.address
	only := p.subscription
	done := move{to: op.addresses.byName[c.To]}
	var e command.Effect
	var moved command.Moved
	reason := forward.Moved
	if c.To == "" && c.Consumes {
		reason = forward.Consumed
	} else if c.To == "" {
		reason = forward.Removed
	}
	for i, seq := range c.Positions {
		if i > 0 && op.entry.memory.hasUsedShare() {
			moved.StoppedAt = i
			break
		}
		op.entry.steps++
		id := op.checkCopyID(c, done.to, seq)
		if id.known {
			moved.Kept++
			continue
		}
		mi := op.pager.find(a, seq)
		if mi == 0 || !op.admission.movable(a.queue, mi) || (only != nil && !op.store.selects(only, mi)) {
			continue
		}
		if e.Pending = done.to != nil && !op.admitMoved(c, p, mi, &done); e.Pending {
			break // later messages must not overtake it
		}
		moved.Kept++
		op.duplicates.rememberID(done.to, id)
		if !c.Keep {
			op.history.beginSettlement(clientKey{principal: c.User}, "")
			op.history.record(a.queue, mi, reason, c.To)
			op.history.endSettlement()
			if a.history != nil {
				op.history.noteLoss(a.history, mi)
			}
			op.backlog.removeWaiting(a.queue, mi)
		}
	}
	if a.history != nil {
		op.jobs.reviewHistory(a.history)
	} else {
		op.subscriptions.requestDispatch(a.queue)
	}
	e.Detail = moved
	op.entry.reply(nil, command.EffectQueue, c.Request, &e)
	if len(done.numbers) > 0 {
		done.reply = len(op.entry.effects) - 1
		op.moves = append(op.moves, done)
	}
}

// checkCopyID looks up the duplicate ID of one message's copy. Without a key, there is none.
func (op *operator) checkCopyID(c *command.Move, to *address, seq uint64) checkedID {
	if c.Key == "" || op.policies.rulesOf(to).duplicates == 0 {
		return checkedID{}
	}
	var id []byte
	for _, n := range []uint64{uint64(c.Incarnation), seq, uint64(to.inc), c.Subscription} {
		id = binary.BigEndian.AppendUint64(id, n)
	}
	hash := hashDuplicateID("", true, append(id, c.Key...)) // no address has an empty name, so no sender has this ID
	return checkedID{present: true, hash: hash, known: op.duplicates.remembers(hash, op.policies.rulesOf(to))}
}

// admitMoved adds a message to the destination of a move. It reports false if that is full.
func (op *operator) admitMoved(c *command.Move, p *plan, mi uint32, done *move) bool {
	from, to := p.address, done.to
	in := op.admission.moved(from.queue, mi, c.Body, c.User)
	in.only = p.subscription
	if c.Keep {
		in.payer = op.access.accounts.find(c.User).payer()
	}
	if s, ok := op.admission.unsent(from, to, mi); ok && in.only == nil {
		return op.admission.completeSend(from, to, s, &in)
	}
	if op.cluster.has(command.ForwardsAreAdmitted) && op.admission.checkForward(to, &in) != nil {
		return false
	}
	at := op.backlog.ensurePriority(to, in.priority)
	done.numbers = append(done.numbers, to.nextSeq[at])
	op.admission.admitFrom(from, to, &in)
	op.addresses.throttleIfFull(to)
	return true
}

// countDisplaced corrects the replies to this entry's moves. A message that the destination has already dropped
// again counts as displaced instead of kept. This runs at the end of the entry, because that
// is when a full ring queue evicts.
func (op *operator) countDisplaced() {
	for _, done := range op.moves {
		e := &op.entry.effects[done.reply]
		moved := command.DetailOf[command.Moved](*e)
		for _, seq := range done.numbers {
			if !done.to.deleting && op.pager.find(done.to, seq) == 0 {
				moved.Kept--
				moved.Displaced++
			}
		}
		e.Detail = moved
	}
	op.moves = resetList(op.moves)
}

// MoveTargets returns the IDs of the subscriptions of a topic to which messages can be moved: the one with the
// given ID or, if id is 0, those with the given name. total counts all of the topic's subscriptions.
func (v *View) MoveTargets(topic, name string, id uint64) (ids []uint64, total int) {
	a := v.addresses.byName[topic]
	if a == nil {
		return nil, 0
	}
	for _, s := range a.subs {
		wanted := s.id == id || (id == 0 && s.options.Name == name)
		if wanted && !s.deleting && !s.ending {
			ids = append(ids, s.id)
		}
	}
	return ids, len(a.subs)
}
