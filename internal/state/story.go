package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/command"
)

// Annotations that tell a message's story. Those that Artemis has too have its names, and tell of the first queue that the message left.
const (
	annotationDeath           = command.DeathAnnotation
	annotationOriginalAddress = "x-opt-ORIG-ADDRESS"
	annotationOriginalQueue   = "x-opt-ORIG-QUEUE"
	annotationOriginalID      = "x-opt-ORIG-MESSAGE-ID"
	annotationActualExpiry    = "x-opt-ACTUAL-EXPIRY"
)

// maxDeaths is how many deaths a message tells of: the last ones.
const maxDeaths = 4

// story is the overlay of a message that leaves s: what it had before, and its death, in a list of all of them, the last one last.
func (m *Machine) story(s *subscription, mi uint32, reason, said string) []byte {
	before := m.overlayOf(s, mi)
	var d delivery
	if di := m.deliveryOf(s, mi); di != 0 {
		d = *m.deliveries.at(di)
	}
	deaths, n := m.deaths(before)
	deaths = append(deaths, m.death(s, &d, reason, said)...)
	var b []byte
	b = append(appendSymbol(b, annotationDeath), 0xd0)
	b = binary.BigEndian.AppendUint32(b, uint32(len(deaths)+4))
	b = append(binary.BigEndian.AppendUint32(b, uint32(n+1)), deaths...)
	count := 2
	if m.overlayValue(before, annotationOriginalAddress) == nil {
		b = appendText(appendSymbol(b, annotationOriginalAddress), s.address.name)
		b = appendText(appendSymbol(b, annotationOriginalQueue), s.fullName())
		b = binary.BigEndian.AppendUint64(append(appendSymbol(b, annotationOriginalID), 0x81), m.messages.at(mi).seq)
		count += 6
	}
	if reason == reasonExpired {
		b = binary.BigEndian.AppendUint64(append(appendSymbol(b, annotationActualExpiry), 0x81), uint64(m.civil.now))
		count += 2
	}
	return mergeOverlay(before, wrapMap(b, count))
}

// death is one death as an encoded map.
func (m *Machine) death(s *subscription, d *delivery, reason, said string) []byte {
	var b []byte
	b = appendSymbol(appendSymbol(b, "reason"), reason)
	b = appendText(appendSymbol(b, "queue"), s.fullName())
	b = binary.BigEndian.AppendUint32(append(appendSymbol(b, "count"), 0x70), d.count)
	b = binary.BigEndian.AppendUint32(append(appendSymbol(b, "failures"), 0x70), d.failures)
	b = binary.BigEndian.AppendUint64(append(appendSymbol(b, "time"), 0x83), uint64(m.civil.now))
	n := 10
	if node := m.record.Node; node != 0 {
		b = binary.BigEndian.AppendUint64(append(appendSymbol(b, "node"), 0x80), uint64(node))
		n += 2
	}
	if said != "" {
		b = appendText(appendSymbol(b, "description"), cut(said, maxSaid))
		n += 2
	}
	return wrapMap(b, n)
}

// maxSaid is how much of a receiver's description is kept, in bytes: four of them leave room for the rest in an overlay.
const maxSaid = 256

// deaths are the encoded deaths that an overlay tells of, and their number, without the first where one more would be too many.
func (m *Machine) deaths(overlay []byte) (list []byte, n int) {
	v := m.overlayValue(overlay, annotationDeath)
	if len(v) < 9 || v[0] != 0xd0 {
		return nil, 0
	}
	n = int(binary.BigEndian.Uint32(v[5:]))
	for list = v[9:]; n >= maxDeaths; n-- {
		list = list[valueSize(list, 8):]
	}
	return append([]byte(nil), list...), n
}

// overlayValue is the encoded value of a key of an overlay, nil where it isn't there.
func (m *Machine) overlayValue(overlay []byte, key string) []byte {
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
