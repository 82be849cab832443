package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file executes the commands of a replay. mi is the slab index of a record in the history, and 0 means none.

const (
	// maxReplays limits the replays of one source. None is evicted, because its repeat would then send everything again.
	maxReplays = 1000
	// replayRetention is how long a replay is remembered at least, in ms after its latest progress.
	replayRetention = 7 * 24 * 60 * 60 * 1000
	// sweptReplays is how many replays of any source each new one examines, so that those of deleted queues go too.
	sweptReplays = 16
)

// historyOfReplay returns the history from which r sends, or nil if that is gone.
func (op *operator) historyOfReplay(r *command.Replay) *address {
	if h := op.addresses.readable(command.HistoryName(r.Source)); h != nil && h.inc == r.History {
		return h
	}
	return nil
}

// isForgotten reports whether a replay is old, and its history has none of the records that it could select.
func (op *operator) isForgotten(r *storedReplay) bool {
	h := op.historyOfReplay(&r.Replay)
	return op.cluster.wall.now-r.Updated > replayRetention && (h == nil || h.history.first >= r.End)
}

// Replays returns the replays from the history of a queue or topic, oldest first.
func (v *View) Replays(source string) (all []ReplayInfo) {
	for _, r := range v.replays.bySource[source] {
		if !v.operator.isForgotten(r) {
			all = append(all, r.ReplayInfo)
		}
	}
	return all
}

// CheckReplayTarget returns why a replay cannot send to its destination, or nil.
func (v *View) CheckReplayTarget(r *command.Replay) *command.Refusal {
	return v.operator.findReplayTarget(r, &plan{})
}

// findReplayTarget sets p.address to the destination, and p.subscription too if that is a topic.
func (op *operator) findReplayTarget(r *command.Replay, p *plan) *command.Refusal {
	p.address, p.subscription = op.addresses.byName[r.To], op.subscriptions.byID[r.ToSubscription]
	switch s := p.subscription; {
	case r.ToSubscription != 0:
		if s == nil || s.unreachable() || s.ending || s.address != p.address {
			return refusal(command.CondNotFound, "topic %+.300q has no subscription with the ID %x; if it was deleted, "+
				"name another or its successor with --to TOPIC::NAME", r.To, r.ToSubscription)
		}
	case p.address == nil:
		return refusal(command.CondNotFound, "there is no queue %+.300q: create it first", r.To)
	case p.address.topic:
		return refusal(command.CondInvalid, "%+.300q is a topic: name one of its subscriptions, as TOPIC::NAME", r.To)
	}
	return nil
}

func (op *operator) checkReplayBegin(c *command.ReplayBegin, p *plan) *command.Refusal {
	remembered := 0
	for _, r := range op.replays.bySource[c.Replay.Source] {
		if op.isForgotten(r) {
			continue
		}
		if r.ID > c.Latest || r.Name == c.Replay.Name {
			return refusal(command.CondPrecondition, "the replay %+.300q has begun meanwhile", r.Name)
		}
		remembered++
	}
	if remembered >= maxReplays {
		return refusal(command.CondLimit, "%+.300q has had %d replays; each counts for 7 days, and while the history "+
			"has records from before it", c.Replay.Source, maxReplays)
	}
	if refused := op.findReplayTarget(&c.Replay, p); refused != nil {
		return refused
	}
	return op.totals.checkCapacity()
}

func (op *operator) changeReplayBegin(c *command.ReplayBegin, _ *plan) command.Effect {
	op.forgetReplays(c.Replay.Source)
	now := op.cluster.wall.now
	r := &storedReplay{ReplayInfo: ReplayInfo{
		Replay: c.Replay, ID: command.IndexPosition(op.entry.index, op.entry.position), Began: now, Updated: now,
	}}
	op.replays.add(r)
	op.replays.mark(r)
	return command.Effect{Detail: command.ReplayID(r.ID)}
}

// forgetReplays drops the forgotten replays of a source, and some of other sources.
func (op *operator) forgetReplays(source string) {
	examined := slices.Clone(op.replays.bySource[source])
	limit := len(examined) + sweptReplays
	for r := range op.replays.order.From(int(op.entry.index % uint64(max(1, op.replays.order.Len())))) {
		if len(examined) == limit {
			break
		}
		examined = append(examined, r)
	}
	for _, r := range examined {
		op.entry.steps++
		if !r.gone && op.isForgotten(r) {
			op.replays.drop(r)
		}
	}
}

func (op *operator) checkReplayStep(c *command.ReplayStep, p *plan) *command.Refusal {
	r := op.replays.find(c.Source, c.ID)
	switch {
	case r == nil:
		return refusal(command.CondNotFound, "%+.300q has no such replay", c.Source)
	case len(c.Positions) > command.MaxMoved:
		return refusal(command.CondInvalid, "a replay takes at most %d messages at a time", command.MaxMoved)
	case r.Complete || len(c.Positions) == 0:
		return nil
	}
	return op.findReplayTarget(&r.Replay, p)
}

func (op *operator) changeReplayStep(c *command.ReplayStep, p *plan) (e command.Effect) {
	r := op.replays.find(c.Source, c.ID)
	before := r.ReplayProgress
	r.Complete = r.Complete || len(c.Positions) == 0
	h := op.historyOfReplay(&r.Replay)
	for _, seq := range c.Positions {
		if e.Count > 0 && op.entry.steps >= op.entry.maxSteps {
			break
		}
		op.entry.steps++
		if h != nil && !r.Complete && seq < r.End {
			if full := op.replayRecord(r, h, seq, p, op.access.accounts.find(c.User)); full != nil {
				e.Pending, e.Reason = true, full.Description
				break // later messages must not overtake it
			}
		}
		e.Count++
	}
	if r.ReplayProgress != before {
		r.Updated = op.cluster.wall.now
		op.replays.mark(r)
	}
	e.Detail = r.ReplayProgress
	return e
}

// replayRecord deals with one record of the history h, or returns why there is no capacity for its copy.
func (op *operator) replayRecord(r *storedReplay, h *address, seq uint64, p *plan, user *account) *command.Refusal {
	mi := op.pager.find(h, seq)
	if mi == 0 {
		return nil
	}
	record := op.store.recordOf(mi)
	origin := originOf(r.Source, &record, op.store.overlays[mi])
	if origin.Compare(r.Last) <= 0 {
		return nil
	}
	to := p.address
	in := op.copyOf(r, h, mi, &record, p)
	in.payer = user.payer()
	op.entry.steps += len(to.subs) + len(in.rawHead)/headPerStep + op.store.weightSteps(mi)
	if !op.takesCopy(r, to, &in) {
		r.Last = origin
		r.Skipped++
		return nil
	}
	if full := op.checkCopyFits(to, &in, user); full != nil {
		return full
	}
	op.admission.admit(to, &in)
	r.Last = origin
	r.Sent++
	return nil
}

// takesCopy reports false if the destination's selector rejects a copy, or if it would replace a newer last value.
func (op *operator) takesCopy(r *storedReplay, to *address, in *incoming) bool {
	if s := in.only; s != nil {
		return s.filter == nil || s.filter.selector.Match(in.selectable())
	}
	hash, keyed := op.policies.lastValueOf(to, &in.head)
	if !keyed {
		return true
	}
	newest := op.backlog.newestWith(to, hash)
	return newest == 0 || markNumber(markOf(op.store.overlays[newest]), markReplay) == r.ID
}

// checkCopyFits returns why there is no capacity for a copy. Unlike a sent message, it never makes space by evicting.
func (op *operator) checkCopyFits(to *address, in *incoming, user *account) *command.Refusal {
	for _, full := range [...]*command.Refusal{
		op.totals.checkCapacity(), user.bytesOverQuota(int64(in.size)), op.admission.checkForward(to, in),
	} {
		if full != nil {
			return full
		}
	}
	if !op.policies.evicts(to) {
		return nil
	}
	s := to.queue
	if in.only != nil {
		s = in.only
	}
	// Held messages count, because they would evict others if they came back.
	messages, bytes := s.depth(), s.bytes()+uint64(in.size)
	r := op.policies.rulesOf(to)
	tooMany := r.maxMessages != 0 && messages >= r.maxMessages
	tooLarge := r.maxBytes != 0 && bytes > r.maxBytes
	if tooMany || tooLarge {
		return refusal(command.CondLimit, "%+.300q is full, and a further copy would push out another message",
			s.fullName())
	}
	return nil
}

// markOf returns the mark of a replayed copy, or nil for the overlay of any other message.
func markOf(overlay msgcodec.Encoded) msgcodec.Encoded {
	return overlay.Lookup(forward.ReplayAnnotation)
}
