package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// Annotations that tell a message's story. Those that Artemis has too have its names, and tell of the first queue that
// the message left.
const (
	annotationDeath           = command.DeathAnnotation
	annotationOriginalAddress = "x-opt-ORIG-ADDRESS"
	annotationOriginalQueue   = "x-opt-ORIG-QUEUE"
	annotationOriginalID      = "x-opt-ORIG-MESSAGE-ID"
	annotationActualExpiry    = "x-opt-ACTUAL-EXPIRY"
)

// Reasons why a message left its queue.
const (
	reasonLimit         = "max-failures"
	reasonRejected      = "rejected"
	reasonUndeliverable = "undeliverable-here"
	reasonExpired       = "expired"
	reasonMoved         = "moved"
	reasonFull          = "queue-full"
	reasonChanged       = "address-changed"
)

// maxDeaths is how many deaths a message tells of: the last ones.
const maxDeaths = 4

// story is the overlay of a message that leaves s: what it had before, and its death, in a list of all of them, the
// last one last.
func (st *messageStore) story(s *subscription, mi uint32, reason, said string) []byte {
	before := st.overlayOf(s, mi)
	var d delivery
	if di := st.deliveryOf(s, mi); di != 0 {
		d = *st.deliveries.at(di)
	}
	deaths, n := st.deaths(before)
	var hops uint32
	if (reason == reasonExpired || reason == reasonFull) && st.cluster.uniformAdmission() {
		hops = min(lastHops(before), maxHops) + 1
	}
	var m msgcodec.MapBuilder
	m.List(annotationDeath, append(deaths, st.death(s, &d, reason, said, hops)...), n+1)
	if msgcodec.Encoded(before).Lookup(annotationOriginalAddress) == nil {
		m.Text(annotationOriginalAddress, truncate(s.address.name, maxStoryName))
		m.Text(annotationOriginalQueue, truncate(s.fullName(), maxStoryName))
		m.Long(annotationOriginalID, int64(st.messages.at(mi).seq))
	}
	if reason == reasonExpired {
		m.Long(annotationActualExpiry, st.cluster.civil.now)
	}
	return msgcodec.MergeOverlay(before, m.Bytes())
}

// maxStoryName is how much of the name of an address or queue an overlay records, in bytes.
const maxStoryName = 1024

// death returns one death as an encoded map. hops is its place in a run of automatic moves, or 0 if it is not one.
func (st *messageStore) death(s *subscription, d *delivery, reason, said string, hops uint32) []byte {
	var m msgcodec.MapBuilder
	m.Symbol("reason", reason)
	m.Text("queue", truncate(s.fullName(), maxStoryName))
	m.Uint("count", d.count)
	m.Uint("failures", d.failures)
	m.Timestamp("time", st.cluster.civil.now)
	if node := st.entry.record.Node; node != 0 {
		m.Ulong("node", uint64(node))
	}
	if said != "" {
		m.Text("description", truncate(said, maxSaid))
	}
	if hops != 0 {
		m.Uint("hops", hops)
	}
	if s.slot != 0 && st.cluster.since(command.Level3) { // several subscriptions of a topic can have one name, or none
		m.Ulong("subscription", s.id)
	}
	return m.Bytes()
}

// maxSaid is how much of a receiver's description is kept, in bytes: four of them leave room for the rest in an
// overlay.
const maxSaid = 256

// deaths are the encoded deaths that an overlay tells of, and their number, without the first where one more would be
// too many.
func (st *messageStore) deaths(overlay msgcodec.Encoded) (list []byte, n int) {
	items, n := overlay.Lookup(annotationDeath).List32()
	for ; n >= maxDeaths; n-- {
		if items.NextEncoded() == nil { // a consumer has overwritten the annotation, and may claim billions of entries
			n = maxDeaths
		}
	}
	return append([]byte(nil), items.Rest()...), n
}

// maxHops ends a run of automatic moves whose loop is too long to show in the recorded deaths.
const maxHops = 32

// pastDeath is what the rules read from a recorded death.
type pastDeath struct {
	queue string
	hops  uint32
}

// parseDeaths returns the deaths that an overlay records, the latest last. Consumers can overwrite the annotation, so
// it may be malformed.
func parseDeaths(overlay msgcodec.Encoded) (all []pastDeath) {
	items, _ := overlay.Lookup(annotationDeath).List32()
	for death := items.NextEncoded(); death != nil && len(all) < maxDeaths; death = items.NextEncoded() {
		all = append(all, pastDeath{string(death.Lookup("queue").Name()), death.Lookup("hops").Uint()})
	}
	return all
}

// lastHops returns the length of the run of automatic moves that a message's history ends with.
func lastHops(overlay []byte) uint32 {
	if all := parseDeaths(overlay); len(all) > 0 {
		return all[len(all)-1].hops
	}
	return 0
}

// loops reports whether the move that a message's history ends with would continue a loop by entering the named queue.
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

// formerPosition reports whether a message has left the named queue before. seq is the number that it had there if
// that was its first queue, and 0 otherwise.
func formerPosition(overlay msgcodec.Encoded, name string) (seq uint64, left bool) {
	seq, ok := overlay.Lookup(annotationOriginalID).Bits64()
	if ok && string(overlay.Lookup(annotationOriginalQueue).Name()) == name {
		return seq, true
	}
	return 0, slices.ContainsFunc(parseDeaths(overlay), func(d pastDeath) bool { return d.queue == name })
}
