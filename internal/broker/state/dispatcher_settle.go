package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// results are what became of a resumable link's deliveries, kept until the receiver
// has settled them [3.3] and, if it doesn't come, as long as its session.
type results struct {
	object
	id      uint64 // of the link that settled first
	session *session
	name    string
	states  map[resultKey]command.UnsettledState
}

type resultKey struct {
	inc     command.Incarnation
	message uint64
	attempt uint32
}

// maxResults bounds the kept results of a link; a client keeps at most 10,000
// deliveries unsettled (amqp-extensions.md). What is beyond isn't kept.
const maxResults = 100_000

func (dp *dispatcher) changeSettle(c *command.Settle, p *plan) {
	l := p.link
	var lost []command.DeliveryRef
	for _, ref := range c.Refs {
		dp.entry.steps++
		switch di := dp.store.held(l, ref); {
		case di != 0:
			if c.Keep {
				dp.keepResult(l, ref, c.Outcome)
			}
			dp.settle(l, di, &c.Disposition)
		case !dp.sameResult(l, ref, c.Outcome):
			lost = append(lost, ref)
		}
	}
	if c.Request != 0 {
		owed := len(c.Refs) == 0 && l != nil && dp.fence(l)
		e := dp.entry.emit(p.conn, command.EffectSettled)
		e.Link, e.Request, e.Refs, e.Owed = c.Link, c.Request, lost, owed
	}
}

// fence hands out now what would be at the end of the entry, so that the answer that
// follows comes behind it: a home that asks for nothing but an answer wants to know
// what an allowance brings [4.6]. It is owed more where that is too much for the entry, or a job returns messages.
func (dp *dispatcher) fence(l *link) (owed bool) {
	s := l.sub
	dp.entry.steps += dp.handOut(s, max(dp.entry.maxSteps-dp.entry.steps, dp.entry.minSteps/10))
	return l.messages > 0 && l.bytes > 0 && (s.returning > 0 || dp.canHandOut(s))
}

// settle applies an outcome to a held delivery.
func (dp *dispatcher) settle(l *link, di uint32, d *command.Disposition) {
	switch d.Outcome {
	case command.Accepted:
		dp.consume(l, di)
	case command.Released:
		dp.giveBack(l, di, giveSeen) // it was on a wire; no attempt has failed (C8)
	case command.Rejected:
		dp.reject(l, di, d.Reason)
	case command.Modified:
		dp.modify(l, di, d)
	default:
		panic("state: unknown outcome of a delivery")
	}
}

// reject makes a delivery a dead letter. In a dead-letter queue it goes back to its
// place instead, and not to this link again (C13). said is what the receiver said.
func (dp *dispatcher) reject(l *link, di uint32, said string) {
	s := l.sub
	if dp.addresses.keepsDead(s.address) {
		dp.backlog.exclude(l, di)
		dp.giveBack(l, di, giveFailed)
		return
	}
	dp.letGo(l, di)
	dp.charge(dp.store.deliveries.at(di), giveFailed)
	dp.admission.deadLetter(s, di, reasonRejected, said)
	dp.links.emptied(l) // behind it: the subscription may end with the link
}

func (dp *dispatcher) modify(l *link, di uint32, d *command.Disposition) {
	g := giveSeen
	if d.Failed {
		g = giveFailed
	}
	if len(d.Annotations) > 0 && len(d.Annotations) <= msgcodec.MaxOverlay {
		dp.store.annotate(l.sub, di, d.Annotations)
	}
	if d.UndeliverableHere && !dp.backlog.exclude(l, di) { // nine living links have said so
		dp.letGo(l, di)
		dp.charge(dp.store.deliveries.at(di), g)
		dp.admission.deadLetter(l.sub, di, reasonUndeliverable, "")
		dp.links.emptied(l) // behind it: the subscription may end with the link
		return
	}
	dp.giveBack(l, di, g)
}

// keepResult keeps what became of a delivery for the client's unsettled map.
func (dp *dispatcher) keepResult(l *link, ref command.DeliveryRef, outcome command.Disposed) {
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
		dp.totals.kept += resultCost
	}
	r.states[key] = resultOf(outcome)
	dp.dirty.kept = append(dp.dirty.kept, resultAt{results: r, key: key, stored: again})
}

func resultOf(outcome command.Disposed) command.UnsettledState {
	if outcome == command.Accepted {
		return command.WasAccepted
	}
	return command.WasReturned
}

// sameResult says that this outcome was applied to the delivery before.
func (dp *dispatcher) sameResult(l *link, ref command.DeliveryRef, outcome command.Disposed) bool {
	if l == nil || l.session == nil {
		return false
	}
	r := l.session.results[l.name]
	return r != nil && r.states[resultKey{l.sub.address.inc, ref.Message, ref.Attempt}] == resultOf(outcome)
}

// sortedResults is sortedKeys for results.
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
			dp.totals.kept -= resultCost
			dp.dirty.kept = append(dp.dirty.kept, resultAt{results: r, key: key, stored: true})
			dp.entry.steps++
		}
	}
}

// manyKeys is from where on a range is deleted instead of its keys: each range costs
// every later read of the store something, until it is compacted away.
const manyKeys = 1000

// dropResults forgets a link's results.
func (dp *dispatcher) dropResults(r *results) {
	delete(r.session.results, r.name)
	delete(dp.results, r.id)
	dp.totals.kept -= resultCost * uint64(len(r.states))
	if len(r.states) < manyKeys {
		for _, k := range sortedResults(r.states) {
			dp.writer.deletions.gone = appendResultKey(dp.writer.deletions.gone, dp.writer.group, r.id, k)
			dp.writer.deleteKey()
			dp.entry.steps++
		}
	} else {
		dp.writer.deleteUnder(keyResult, r.id)
	}
	r.gone = true
	dp.markResults(r)
	dp.entry.steps++
}

type resultAt struct {
	results *results
	key     resultKey
	// stored is false for a new result. If that is forgotten soon, as nearly all are, it never reaches the disk.
	stored bool
}

func (dp *dispatcher) markResults(r *results) {
	if r.mark() {
		dp.dirty.results = append(dp.dirty.results, r)
	}
}

func (dp *dispatcher) flushResults() {
	d := &dp.dirty
	for _, r := range d.results {
		dp.writer.write(&r.object, appendIDKey(dp.writer.keyBuf[:0], dp.writer.group, keyResults, r.id), r.encode)
	}
	for _, k := range d.kept {
		state, ok := k.results.states[k.key]
		dp.writer.keyBuf = appendResultKey(dp.writer.keyBuf[:0], dp.writer.group, k.results.id, k.key)
		switch {
		case !ok: // also where the whole list went behind it in this entry: the end of the list deleted what was in it then
			dp.writer.del(dp.writer.keyBuf)
		case !k.results.gone:
			dp.writer.valueBuf = append(dp.writer.valueBuf[:0], byte(state))
			dp.writer.save(k.stored, dp.writer.keyBuf, dp.writer.valueBuf)
		}
	}
	d.results, d.kept = emptied(d.results), emptied(d.kept)
}
