package state

import (
	"encoding/binary"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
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
	b := appendDeaths(nil, append(deaths, st.death(s, &d, reason, said, hops)...), n+1)
	count := 2
	if overlayValue(before, annotationOriginalAddress) == nil {
		b = appendText(appendSymbol(b, annotationOriginalAddress), s.address.name)
		b = appendText(appendSymbol(b, annotationOriginalQueue), s.fullName())
		b = binary.BigEndian.AppendUint64(append(appendSymbol(b, annotationOriginalID), 0x81), st.messages.at(mi).seq)
		count += 6
	}
	if reason == reasonExpired {
		b = binary.BigEndian.AppendUint64(append(appendSymbol(b, annotationActualExpiry), 0x81), uint64(st.cluster.civil.now))
		count += 2
	}
	return mergeOverlay(before, wrapMap(b, count))
}

// appendDeaths appends the death annotation's key, and its value: a list of n encoded deaths.
func appendDeaths(dst, deaths []byte, n int) []byte {
	dst = append(appendSymbol(dst, annotationDeath), 0xd0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(deaths)+4))
	return append(binary.BigEndian.AppendUint32(dst, uint32(n)), deaths...)
}

// death returns one death as an encoded map. hops is its place in a run of automatic moves, or 0 if it is not one.
func (st *messageStore) death(s *subscription, d *delivery, reason, said string, hops uint32) []byte {
	var b []byte
	b = appendSymbol(appendSymbol(b, "reason"), reason)
	b = appendText(appendSymbol(b, "queue"), s.fullName())
	b = binary.BigEndian.AppendUint32(append(appendSymbol(b, "count"), 0x70), d.count)
	b = binary.BigEndian.AppendUint32(append(appendSymbol(b, "failures"), 0x70), d.failures)
	b = binary.BigEndian.AppendUint64(append(appendSymbol(b, "time"), 0x83), uint64(st.cluster.civil.now))
	n := 10
	if node := st.entry.record.Node; node != 0 {
		b = binary.BigEndian.AppendUint64(append(appendSymbol(b, "node"), 0x80), uint64(node))
		n += 2
	}
	if said != "" {
		b = appendText(appendSymbol(b, "description"), cut(said, maxSaid))
		n += 2
	}
	if hops != 0 {
		b = binary.BigEndian.AppendUint32(append(appendSymbol(b, "hops"), 0x70), hops)
		n += 2
	}
	if s.slot != 0 && st.cluster.since(command.Level3) { // several subscriptions of a topic can have one name, or none
		b = binary.BigEndian.AppendUint64(append(appendSymbol(b, "subscription"), 0x80), s.id)
		n += 2
	}
	return wrapMap(b, n)
}

// maxSaid is how much of a receiver's description is kept, in bytes: four of them leave room for the rest in an
// overlay.
const maxSaid = 256

// deaths are the encoded deaths that an overlay tells of, and their number, without the first where one more would be
// too many.
func (st *messageStore) deaths(overlay []byte) (list []byte, n int) {
	v := overlayValue(overlay, annotationDeath)
	if len(v) < 9 || v[0] != 0xd0 {
		return nil, 0
	}
	n = int(binary.BigEndian.Uint32(v[5:]))
	for list = v[9:]; n >= maxDeaths; n-- {
		size := valueSize(list, 8)
		if size == 0 { // a consumer has overwritten the annotation, and may claim billions of entries
			n = maxDeaths
		}
		list = list[size:]
	}
	return append([]byte(nil), list...), n
}

// overlayValue is the encoded value of a key of an overlay, nil where it isn't there.
func overlayValue(overlay []byte, key string) []byte {
	pairs, n, _ := mapPairs(overlay)
	for range n / 2 {
		k := valueSize(pairs, 8)
		v := valueSize(pairs[k:], 8)
		if symbolText(pairs[:k]) == key {
			return pairs[k : k+v]
		}
		pairs = pairs[k+v:]
	}
	return nil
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
func parseDeaths(overlay []byte) (all []pastDeath) {
	v := overlayValue(overlay, annotationDeath)
	if len(v) < 9 || v[0] != 0xd0 {
		return nil
	}
	for list := v[9:]; len(all) < maxDeaths; {
		size := valueSize(list, 8)
		if size == 0 {
			break
		}
		death := list[:size]
		all = append(all, pastDeath{symbolText(overlayValue(death, "queue")), unsigned32(overlayValue(death, "hops"))})
		list = list[size:]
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
func formerPosition(overlay []byte, name string) (seq uint64, left bool) {
	if v := overlayValue(overlay, annotationOriginalID); len(v) == 9 &&
		symbolText(overlayValue(overlay, annotationOriginalQueue)) == name {
		return binary.BigEndian.Uint64(v[1:]), true
	}
	return 0, slices.ContainsFunc(parseDeaths(overlay), func(d pastDeath) bool { return d.queue == name })
}
