package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// A death is a message's move out of a queue, as a dead letter, on expiry or by an operator. Deaths are recorded in
// the message's overlay: the annotations that are merged over its own when it is delivered. A move is automatic if
// it is due to expiry or a full queue. No client takes part in such moves, so they could loop for ever, and a death
// counts them as hops.
//
// mi and di are the slab indexes of a message and of a delivery, which is a message's state in one subscription.

// Reasons why a message left its queue.
const (
	reasonLimit         = "max-failures"
	reasonRejected      = "rejected"
	reasonUndeliverable = "undeliverable-here"
	reasonExpired       = forward.ReasonExpired
	reasonMoved         = forward.ReasonMoved
	reasonFull          = "queue-full"
	reasonChanged       = "address-changed"
)

// withDeath returns the overlay for a message that leaves s: its current overlay, with a new death appended to
// the list, and with the other annotations that the forwarding table asks for. head is the message's.
func (dl *deliveryTable) withDeath(s *subscription, mi uint32, head *msgcodec.Head, reason, description string) []byte {
	step := forward.StepOf(reason)
	before := dl.overlayOf(s, mi)
	var d delivery
	if di := dl.of(s, mi); di != 0 {
		d = *dl.records.At(di)
	}
	deaths, n := keptDeaths(before)
	var hops uint32
	if (reason == reasonExpired || reason == reasonFull) && dl.cluster.has(command.DeathCountsHops) {
		hops = min(lastHops(before), maxHops) + 1
	}
	var m msgcodec.MapBuilder
	if step.Rule(forward.Deaths) == forward.Extended {
		death := dl.death(s, &d, reason, description, hops)
		inc := firstIncarnation(before)
		if n == 0 && !s.ofTopic() && dl.policies.rulesOf(s.address).lastValue != "" {
			inc = uint64(s.address.inc)
		}
		if inc != 0 && dl.cluster.has(command.DeathNamesIncarnation) {
			death.Ulong("first-queue-id", inc)
		}
		if source := routedFrom(before); source != "" && dl.cluster.has(command.DeathNamesRoute) {
			death.Text("routed-from", truncate(source, maxDeathName))
		}
		m.List(forward.DeathAnnotation, append(deaths, death.Bytes()...), n+1)
	}
	isFirst := msgcodec.Encoded(before).Lookup(forward.OriginalAddress) == nil
	if dl.cluster.has(command.DeathFollowsRoutes) { // a route sets the address too
		isFirst = isFirst || n == 0
	}
	sets := func(f forward.Field) bool {
		return step.Rule(f) == forward.Set || (step.Rule(f) == forward.SetOnce && isFirst)
	}
	if sets(forward.OriginAddress) {
		m.Text(forward.OriginalAddress, truncate(s.address.name, maxDeathName))
	}
	if sets(forward.OriginQueue) {
		m.Text(forward.OriginalQueue, truncate(s.fullName(), maxDeathName))
		m.Long(forward.OriginalID, int64(dl.store.messages.At(mi).seq))
	}
	if sets(forward.ExpiredAt) {
		m.Long(forward.ActualExpiry, dl.cluster.wall.now)
	}
	if !dl.cluster.has(command.DeathFollowsRoutes) {
		return msgcodec.MergeOverlay(before, m.Bytes())
	}
	path := string(msgcodec.SectionValue(head.MessageAnnotations).Lookup(forward.PathAnnotation).Name())
	if next := step.NextPath(path, ""); next != path {
		m.Text(forward.PathAnnotation, truncate(next, maxDeathName))
	}
	overlay, _ := forward.Merge(before, m.Bytes(), dl.cluster.has(command.KeepsHistory)) // the new death matters most
	return overlay
}

// maxDeathName limits the length of the address and queue names in an overlay, in bytes.
const maxDeathName = 1024

// routedFrom returns the source of the route that brought a message to its first queue, or "".
func routedFrom(overlay msgcodec.Encoded) string {
	if deaths, n := overlay.Lookup(forward.DeathAnnotation).List32(); n > 0 {
		return string(deaths.NextEncoded().Lookup("routed-from").Name())
	}
	return string(overlay.Lookup(forward.OriginalAddress).Name())
}

// firstIncarnation returns the incarnation of the first queue that a message has left, or 0 unless that queue had a
// last-value key.
func firstIncarnation(overlay msgcodec.Encoded) (inc uint64) {
	if deaths, n := overlay.Lookup(forward.DeathAnnotation).List32(); n > 0 {
		inc, _ = deaths.NextEncoded().Lookup("first-queue-id").Bits64()
	}
	return inc
}

// death returns the fields of one death. hops is the number of automatic moves in a row, including this
// one, or 0 if this move is not automatic.
func (dl *deliveryTable) death(
	s *subscription, d *delivery, reason, description string, hops uint32,
) *msgcodec.MapBuilder {
	var m msgcodec.MapBuilder
	m.Symbol("reason", reason)
	m.Text("queue", truncate(s.fullName(), maxDeathName))
	m.Uint("count", d.count)
	m.Uint("failures", d.failures)
	m.Timestamp("time", dl.cluster.wall.now)
	if node := dl.entry.record.Node; node != 0 {
		m.Ulong("node", uint64(node))
	}
	if description != "" {
		m.Text("description", truncate(description, maxDescription))
	}
	if hops != 0 {
		m.Uint("hops", hops)
	}
	// Subscription names are not unique, and may be empty.
	if s.ofTopic() && dl.cluster.has(command.DeathNamesSubscription) {
		m.Ulong("subscription", s.id)
	}
	return &m
}

// maxDescription limits a receiver's error description, in bytes, so that forward.MaxDeaths of them fit into an overlay
// with the other annotations.
const maxDescription = 256

// keptDeaths returns the encoded deaths of an overlay and their number, without the oldest ones if that is
// needed to make space for one more.
func keptDeaths(overlay msgcodec.Encoded) (list []byte, n int) {
	items, n := overlay.Lookup(forward.DeathAnnotation).List32()
	for ; n >= forward.MaxDeaths; n-- {
		// The list is shorter than it claims, because a consumer has overwritten the annotation. It may claim
		// billions of entries, so end the loop.
		if items.NextEncoded() == nil {
			n = forward.MaxDeaths
		}
	}
	return append([]byte(nil), items.Rest()...), n
}

// maxHops limits the automatic moves in a row. It ends a loop that is too long to be seen in the last forward.MaxDeaths
// deaths.
const maxHops = 32

// pastDeath holds the fields of a recorded death that affect routing.
type pastDeath struct {
	queue, reason string
	hops          uint32
}

// parseDeaths returns the deaths that an overlay records, oldest first. Consumers can overwrite the annotation,
// so it may be malformed.
func parseDeaths(overlay msgcodec.Encoded) (all []pastDeath) {
	items, _ := overlay.Lookup(forward.DeathAnnotation).List32()
	for death := items.NextEncoded(); death != nil && len(all) < forward.MaxDeaths; death = items.NextEncoded() {
		all = append(all, pastDeath{
			string(death.Lookup("queue").Name()), string(death.Lookup("reason").Name()), death.Lookup("hops").Uint(),
		})
	}
	return all
}

// lastHops returns how many of a message's latest moves in a row were automatic.
func lastHops(overlay []byte) uint32 {
	if all := parseDeaths(overlay); len(all) > 0 {
		return all[len(all)-1].hops
	}
	return 0
}

// loops reports whether moving a message into the named queue would close a loop: either the message has left
// that queue during its current series of automatic moves, or that series exceeds maxHops. overlay must already
// include the death of this move.
func loops(overlay []byte, name string) bool {
	for _, d := range slices.Backward(parseDeaths(overlay)) {
		if d.hops == 0 {
			break
		}
		if d.queue == name || d.hops > maxHops {
			return true
		}
	}
	return false
}

// formerPosition reports whether a message has left the named queue before. seq is the sequence number that it
// had there if that was its first queue, and 0 otherwise.
func formerPosition(overlay msgcodec.Encoded, name string) (seq uint64, left bool) {
	seq, ok := overlay.Lookup(forward.OriginalID).Bits64()
	if ok && string(overlay.Lookup(forward.OriginalQueue).Name()) == name {
		return seq, true
	}
	return 0, slices.ContainsFunc(parseDeaths(overlay), func(d pastDeath) bool { return d.queue == name })
}

// annotationLastError is the annotation in which a consumer reports why an attempt failed, using the modified
// outcome.
const annotationLastError = "x-opt-oncemq-last-error"

// returnModeFor decides how a delivery is counted after its commit was rolled back for reason. It counts as a
// failure, which leads towards dead-lettering, only if the message itself could be the cause. Otherwise only
// its delivery-count rises. cause may be nil.
func returnModeFor(reason string, cause *command.CommitRefusal) returnMode {
	mode := returnFailed
	mode.why = "the transaction was rolled back: " + reason
	if cause != nil {
		mode.why += ": " + cause.Refusal.Description
	}
	switch reason {
	case command.ReasonTimeout, command.ReasonTooLarge, command.ReasonDuplicate, command.ReasonXIDInUse:
		return mode
	case command.ReasonRefused:
		if cause == nil {
			return mode
		}
		switch cause.Refusal.Condition {
		// These refusals are due to the state of the broker, not to the message.
		case command.CondNotFound, command.CondDeleted, command.CondUnauthorized, command.CondLimit, command.CondLocked:
		default:
			return mode
		}
	}
	return returnCounted
}
