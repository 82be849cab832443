package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// To settle a delivery is to accept, release, reject or modify it. A client that loses its connection may not learn
// whether a settlement was applied, so it can ask the state to keep the result. di is the slab index of a delivery.
// A connection's gateway node is the node that accepted it.

// results records how the deliveries of a resumable link were settled, so that a client that resumes can be
// told. A result is kept until the client confirms that it has the answer (command.Forget), the link is closed,
// or the session ends.
type results struct {
	persistence
	id      uint64 // ID of the link that stored the first result
	session *session
	name    string // name of the link
	states  map[resultKey]command.UnsettledState
}

// resultKey identifies one delivery attempt by its address, the message's sequence number and the attempt's
// number.
type resultKey struct {
	inc     command.Incarnation
	message uint64
	attempt uint32
}

// maxResults limits the results kept for one link, and further ones are not stored. A client keeps at most
// 10,000 deliveries unsettled (docs/reference/amqp-extensions.md), so it stays far below this limit.
const maxResults = 100_000

// changeSettle settles deliveries outside a transaction. The reply lists as lost the deliveries that the link
// no longer holds, unless they were already settled with the same result. At feature level 7, it also lists a rejection
// that the disks cannot take, whose message is delivered again. There is no reply if c.Request is 0.
func (dp *dispatcher) changeSettle(c *command.Settle, p *plan) {
	l := p.link
	var lost []command.DeliveryRef
	dp.history.beginSettlement(consumerOf(p.conn, l), p.conn.name)
	for _, ref := range c.Refs {
		dp.entry.steps++
		switch di := dp.deliveries.held(l, ref); {
		case di != 0 && c.Outcome == command.Rejected && dp.mustKeep(l.sub, di):
			dp.returnDelivery(l, di, returnFailed)
			lost = append(lost, ref)
		case di != 0:
			if c.Keep {
				dp.keepResult(l, ref, c.Outcome)
			}
			dp.settle(l, di, &c.Disposition)
		case !dp.sameResult(l, ref, c.Outcome):
			lost = append(lost, ref)
		}
	}
	dp.history.endSettlement()
	if c.Request != 0 {
		pending := len(c.Refs) == 0 && l != nil && dp.dispatchNow(l)
		e := dp.entry.emit(p.conn, command.EffectSettled)
		e.Link = c.Link
		e.Request = c.Request
		e.Refs = lost
		e.Pending = pending
		if len(c.Refs) == 0 && l != nil && l.bridge != nil {
			e.Source = dp.sourceStatus(l)
		}
	}
}

// sourceStatus tells why a bridge's link, which has credit, gets no more messages. If it has a selector, the messages
// that wait or that others hold prove nothing.
func (dp *dispatcher) sourceStatus(l *link) command.SourceStatus {
	switch s := l.sub; {
	case s.waiting() > 0 && s.paused():
		return command.SourcePaused
	case s.waiting() > 0 && dp.policies.exclusive(s) && s.activeLink() != l:
		return command.SourceExclusive
	case s.notDue()+s.address.scheduled().Messages > 0, l.filter == nil && s.waiting()+s.inFlight > uint64(l.held):
		return command.SourceLater
	}
	return command.SourceEmpty
}

// dispatchNow dispatches for l's subscription at once, instead of at the end of the log entry, so that the
// deliveries precede the reply to the current command. A gateway node sends an empty Settle to learn whether
// its credit yields any messages. pending is true if more may follow, because the entry's work budget ran out or
// an ended link's messages are still being returned.
func (dp *dispatcher) dispatchNow(l *link) (pending bool) {
	s := l.sub
	budget := max(dp.entry.maxSteps-dp.entry.steps, dp.entry.minSteps/10)
	used := dp.dispatch(s, budget)
	dp.entry.steps += used
	waitsForDisks := dp.totals.forwardsWait() && used < budget && dp.entry.scanBudget > 0
	return l.credit > 0 && l.byteCredit > 0 && (s.returning > 0 || (dp.canDispatch(s) && !waitsForDisks))
}

// settle applies a disposition to a held delivery.
func (dp *dispatcher) settle(l *link, di uint32, d *command.Disposition) {
	switch d.Outcome {
	case command.Accepted:
		if l.bridge != nil {
			dp.bridges.advance(l.bridge, dp.deliveries.records.At(di).order, false)
		}
		dp.consume(l, di)
	case command.Released:
		dp.returnDelivery(l, di, returnSeen) // the client has seen it, but no attempt has failed
	case command.Rejected:
		dp.reject(l, di, d.Reason)
	case command.Modified:
		dp.modify(l, di, d)
	default:
		panic("state: unknown outcome of a delivery")
	}
}

// reject dead-letters a delivery, with the receiver's description of the error. In a queue that is its own
// dead-letter queue, the message returns to its position instead, and this link does not get it again (rule C13 in
// internal/rules.md).
func (dp *dispatcher) reject(l *link, di uint32, description string) {
	s := l.sub
	if dp.addresses.isOwnDLQ(s.address) && !dp.mayHold(s, di) {
		dp.backlog.exclude(l, di)
		dp.returnDelivery(l, di, returnFailed)
		return
	}
	dp.unassign(l, di)
	dp.countAttempt(dp.deliveries.records.At(di), returnFailed)
	dp.giveUp(s, di, reasonRejected, description)
	dp.links.dropIfDrained(l) // last, because the subscription may be deleted with the link
}

// modify applies the modified outcome. It adds the receiver's annotations, unless they are too large, and
// returns the message to its queue. Annotations that name the time of the next attempt act once, and are not stored.
func (dp *dispatcher) modify(l *link, di uint32, d *command.Disposition) {
	mode := returnSeen
	if d.Failed {
		mode = returnFailed
	}
	annotations := d.Annotations
	if dp.cluster.has(command.RetryTimes) {
		annotations, mode.delay = forward.CutDelay(annotations, dp.cluster.wall.now)
		mode.delay = min(mode.delay, maxBackoff)
	}
	if dp.asksForBypass(d) {
		dp.bypassCaller(l, dp.deliveries.records.At(di).message)
	} else if len(annotations) > 0 && len(annotations) <= msgcodec.MaxOverlay {
		dp.deliveries.annotate(l.sub, di, annotations)
	}
	// An exclusion would take the message out of its group, so one that must keep its place is held at once.
	isFinal := d.UndeliverableHere && (dp.mayHold(l.sub, di) || !dp.backlog.exclude(l, di))
	if isFinal && !dp.mustKeep(l.sub, di) {
		dp.unassign(l, di)
		dp.countAttempt(dp.deliveries.records.At(di), mode)
		dp.giveUp(l.sub, di, reasonUndeliverable, "")
		dp.links.dropIfDrained(l) // last, because the subscription may be deleted with the link
		return
	}
	dp.returnDelivery(l, di, mode)
}

// keepResult records how a delivery was settled, so that the client can ask when it resumes. It does nothing
// for a link that cannot resume.
func (dp *dispatcher) keepResult(l *link, ref command.DeliveryRef, outcome command.DeliveryOutcome) {
	s := l.session
	if s == nil {
		return
	}
	r := s.results[l.name]
	if r == nil {
		r = &results{id: l.id, session: s, name: l.name, states: make(map[resultKey]command.UnsettledState)}
		s.results[l.name] = r
		dp.results[r.id] = r
		dp.markResults(r)
	}
	if len(r.states) >= maxResults {
		return
	}
	key := resultKey{l.sub.address.inc, ref.Message, ref.Attempt}
	_, again := r.states[key]
	if !again {
		dp.totals.recordBytes += resultCost
	}
	r.states[key] = resultOf(outcome)
	dp.dirty.kept = append(dp.dirty.kept, resultRef{results: r, key: key, stored: again})
}

func resultOf(outcome command.DeliveryOutcome) command.UnsettledState {
	if outcome == command.Accepted {
		return command.WasAccepted
	}
	return command.WasReturned
}

// sameResult reports whether the delivery has already been settled with this result.
func (dp *dispatcher) sameResult(l *link, ref command.DeliveryRef, outcome command.DeliveryOutcome) bool {
	if l == nil || l.session == nil {
		return false
	}
	r := l.session.results[l.name]
	return r != nil && r.states[resultKey{l.sub.address.inc, ref.Message, ref.Attempt}] == resultOf(outcome)
}

// sortedResults returns the keys of a result map in ascending order.
func sortedResults(in map[resultKey]command.UnsettledState) []resultKey {
	keys := make([]resultKey, 0, len(in))
	for k := range in {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b resultKey) int {
		return cmp.Or(cmp.Compare(a.inc, b.inc), cmp.Compare(a.message, b.message), cmp.Compare(a.attempt, b.attempt))
	})
	return keys
}

// changeForget drops the results that the client has confirmed.
func (dp *dispatcher) changeForget(c *command.Forget, p *plan) {
	l := p.link
	if l.session == nil || l.session.results[l.name] == nil {
		return
	}
	r := l.session.results[l.name]
	for _, ref := range c.Refs {
		key := resultKey{l.sub.address.inc, ref.Message, ref.Attempt}
		if _, ok := r.states[key]; ok {
			delete(r.states, key)
			dp.totals.recordBytes -= resultCost
			dp.dirty.kept = append(dp.dirty.kept, resultRef{results: r, key: key, stored: true})
			dp.entry.steps++
		}
	}
}

// manyKeys is the smallest number of keys for which one range deletion is used instead of single deletions.
// Each range deletion slows down all later reads of the store until it is compacted away.
const manyKeys = 1000

// dropResults deletes all results of a link.
func (dp *dispatcher) dropResults(r *results) {
	delete(r.session.results, r.name)
	delete(dp.results, r.id)
	dp.totals.recordBytes -= resultCost * uint64(len(r.states))
	if len(r.states) < manyKeys {
		for _, k := range sortedResults(r.states) {
			dp.writer.deletions.keys = appendResultKey(dp.writer.deletions.keys, dp.writer.group, r.id, k)
			dp.writer.finishDeletion()
			dp.entry.steps++
		}
	} else {
		dp.writer.deleteUnder(keys.Result, r.id)
	}
	r.gone = true
	dp.markResults(r)
	dp.entry.steps++
}

type resultRef struct {
	results *results
	key     resultKey
	// stored is false for a new result. Nearly all results are forgotten soon, and the store then skips writing
	// those that it knows to be new.
	stored bool
}

func (dp *dispatcher) markResults(r *results) { markDirty(&dp.dirty.results, r, &r.persistence) }

func (dp *dispatcher) flushResults() {
	d := &dp.dirty
	for _, r := range d.results {
		dp.writer.write(&r.persistence, dp.writer.idKey(keys.Results, r.id), r.encode)
	}
	for _, k := range d.kept {
		state, ok := k.results.states[k.key]
		dp.writer.keyBuf = appendResultKey(dp.writer.keyBuf[:0], dp.writer.group, k.results.id, k.key)
		switch {
		// The result was forgotten. Delete its key even if dropResults ran later in this entry, because that may
		// have deleted only the results that were still in the map.
		case !ok:
			dp.writer.deleteNow(dp.writer.keyBuf)
		case !k.results.gone:
			dp.writer.valueBuf = append(dp.writer.valueBuf[:0], byte(state))
			dp.writer.save(k.stored, dp.writer.keyBuf, dp.writer.valueBuf)
		}
	}
	d.results, d.kept = resetList(d.results), resetList(d.kept)
}
