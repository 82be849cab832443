package state

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Where a policy names an application property (command.LastValueKey), a queue keeps of the waiting messages with one value of it only the newest, which stands at the place of its
// coming. What a link holds stays with it, and goes where it is given back while a newer one was sent.

// valueSum stands for a value of such a property: the first bytes of the SHA-256 of the property's name and its encoded value.
type valueSum [16]byte

type valueKey struct {
	address uint32 // slot
	sum     valueSum
}

// valueAt is a value whose newest message may have changed in this entry.
type valueAt struct {
	address *address
	sum     valueSum
}

// valueOf is what stands for a message's value; ok is false where it has none, or no policy asks for it.
func (m *Machine) valueOf(a *address, head *sections) (sum valueSum, ok bool) {
	if len(m.policies) == 0 || a.topic {
		return sum, false
	}
	name := m.rulesOf(a).lastValue
	if name == "" || head.application == nil {
		return sum, false
	}
	_, at := sectionCode(head.application)
	pairs, n, good := mapPairs(head.application[at:])
	if !good {
		return sum, false
	}
	for range n / 2 {
		k := valueSize(pairs, 8)
		v := valueSize(pairs[k:], 8)
		if symbolText(pairs[:k]) == name {
			return m.sumValue(name, pairs[k:k+v])
		}
		pairs = pairs[k+v:]
	}
	return sum, false
}

// sumValue returns what stands for an encoded value of the named property. From level 3 on, null is no value, and
// equal values give the same sum however a client has encoded them.
func (m *Machine) sumValue(name string, value []byte) (sum valueSum, ok bool) {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 128), uint16(len(name)))
	b = append(b, name...)
	switch {
	case !m.uniformAdmission():
		b = append(b, value...)
	case value[0] == 0x40:
		return sum, false
	default:
		b = appendCanonical(b, value)
	}
	all := sha256.Sum256(b)
	return valueSum(all[:16]), true
}

// appendCanonical appends an encoded value in a form that does not depend on its width: a constructor of its kind,
// and its content.
func appendCanonical(dst, v []byte) []byte {
	var n uint64
	switch v[0] {
	case 0xa1, 0xa3, 0xb1, 0xb3: // string, symbol
		text, _ := textOf(v)
		return append(append(dst, 0xa1), text...)
	case 0xa0, 0xb0: // binary
		text, _ := textOf(v)
		return append(append(dst, 0xa0), text...)
	case 0x56: // boolean, as true (0x41) or false (0x42)
		return append(dst, 0x42-min(v[1], 1))
	case 0x51, 0x54, 0x55, 0x61, 0x71, 0x81: // signed integers
		if v[1] >= 0x80 {
			n = 1<<64 - 1
		}
	case 0x43, 0x44, 0x50, 0x52, 0x53, 0x60, 0x70, 0x80: // unsigned integers
	default:
		return append(dst, v...)
	}
	dst = append(dst, 0x80|byte(n&1)) // ulong, or long if it is negative
	for _, b := range v[1:] {
		n = n<<8 | uint64(b)
	}
	return binary.BigEndian.AppendUint64(dst, n)
}

// storedValue is valueOf for a message that a has.
func (m *Machine) storedValue(a *address, mi uint32) (sum valueSum, ok bool) {
	if m.rulesOf(a).lastValue == "" {
		return sum, false
	}
	m.headBuf = m.head(m.headBuf[:0], mi)
	head := splitHead(m.headBuf)
	return m.valueOf(a, &head)
}

// valueHolder returns the message of a that has a value, or 0 if there is none or it was purged.
func (m *Machine) valueHolder(a *address, sum valueSum) uint32 {
	mi := m.newest[valueKey{a.slot, sum}]
	if mi != 0 && m.coversAllStates() && m.purged(a.queue, m.messages.at(mi).seq, mi) {
		return 0
	}
	return mi
}

// inHand says that a link holds a queue's message.
func (m *Machine) inHand(mi uint32) bool {
	di := m.messages.at(mi).delivery
	return di != 0 && m.deliveries.at(di).link != 0
}

// admitValue applies the last-value rule to a message that a has just admitted.
func (m *Machine) admitValue(a *address, mi uint32, head *sections) {
	if sum, ok := m.valueOf(a, head); ok {
		m.contestValue(a, mi, sum, true)
	}
}

// reviewValue applies the last-value rule to a stored message after a policy change. A sweep goes from new to old, so
// a message that already has the value is nearly always the later one.
func (m *Machine) reviewValue(a *address, mi uint32) {
	p := m.messages.at(mi)
	switch sum, ok := m.storedValue(a, mi); {
	case m.scheduled(a.queue, mi):
	case !ok:
		if m.forgetValue(mi); p.size&flagOutdated != 0 {
			p.size &^= flagOutdated
			m.markMessage(a, mi)
		}
	case p.size&flagOutdated == 0:
		later := false
		if old := m.valueHolder(a, sum); old != 0 {
			seq := m.messages.at(old).seq
			later = compareLanes(seq, p.seq) == 0 && seq < p.seq
		}
		m.contestValue(a, mi, sum, later)
	}
}

// contestValue keeps the newer of a message and the one that has its value. later says that it entered a after that
// one, which decides unless one of them has been in a before.
func (m *Machine) contestValue(a *address, mi uint32, sum valueSum, later bool) {
	if old := m.valueHolder(a, sum); old != 0 && old != mi && m.uniformAdmission() {
		seq, back := formerPosition(m.overlays[mi], a.name)
		oldSeq, oldBack := formerPosition(m.overlays[old], a.name)
		if back != oldBack {
			later = oldBack
		} else if seq != 0 && oldSeq != 0 && seq != oldSeq && compareLanes(seq, oldSeq) == 0 {
			later = seq > oldSeq
		}
		if !later {
			m.outdate(a, mi)
			return
		}
	}
	m.takeValue(a, mi, sum)
}

// takeValue makes a message the newest of its value.
func (m *Machine) takeValue(a *address, mi uint32, sum valueSum) {
	old := m.newest[valueKey{a.slot, sum}]
	if old == mi {
		return
	}
	m.forgetValue(mi) // it has another one if the policy has named another property meanwhile
	if old != 0 && m.valueHolder(a, sum) == 0 {
		m.forgetValue(old)
	} else if old != 0 {
		m.outdate(a, old)
	}
	m.setNewest(a, mi, sum)
}

// outdate drops a message for which there is a newer one. A held message is marked, and is dropped if it returns.
func (m *Machine) outdate(a *address, mi uint32) {
	m.forgetValue(mi)
	if m.inHand(mi) {
		m.messages.at(mi).size |= flagOutdated
		m.markMessage(a, mi)
		return
	}
	m.counters.Displaced++
	m.leave(a.queue, mi)
}

// forgetValue makes a message one without a value: it goes, or isn't the newest any more.
func (m *Machine) forgetValue(mi uint32) {
	sum, ok := m.valueSums[mi]
	if !ok {
		return
	}
	a := m.addresses[m.messages.at(mi).address]
	delete(m.valueSums, mi)
	delete(m.newest, valueKey{a.slot, sum})
	m.dirty.values = append(m.dirty.values, valueAt{a, sum})
}

func (m *Machine) flushValues() {
	d := &m.dirty
	for _, v := range d.values {
		m.keyBuf = append(appendIDKey(m.keyBuf[:0], m.group, keyNewest, uint64(v.address.inc)), v.sum[:]...)
		if mi := m.newest[valueKey{v.address.slot, v.sum}]; mi != 0 && !v.address.gone {
			m.valueBuf = binary.BigEndian.AppendUint64(m.valueBuf[:0], m.messages.at(mi).seq)
			m.put(m.keyBuf, m.valueBuf)
		} else {
			m.del(m.keyBuf)
		}
	}
	d.values = emptied(d.values)
}

func (m *loader) value(k, v *fields) error {
	a := m.byInc[command.Incarnation(k.be64())]
	if a == nil {
		return missing("the queue")
	}
	sum := valueSum(k.id16())
	mi := m.find(a, v.be64())
	if mi == 0 {
		return missing("the message")
	}
	m.newest[valueKey{a.slot, sum}], m.valueSums[mi] = mi, sum
	return nil
}

// setNewest records that a message is the newest one with its last value.
func (m *Machine) setNewest(a *address, mi uint32, sum valueSum) {
	m.newest[valueKey{a.slot, sum}], m.valueSums[mi] = mi, sum
	m.dirty.values = append(m.dirty.values, valueAt{a, sum})
}
