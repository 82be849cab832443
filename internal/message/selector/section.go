package selector

import (
	"encoding/binary"
	"math"

	"github.com/oncemq/oncemq/internal/message"
)

// readHeader sets the registers of the header's fields; what is absent has its default (AMQP 3.2.1).
func (s *Selector) readHeader(section []byte) {
	for _, w := range s.header {
		s.setField(w, message.CodeNull, nil)
	}
	s.readList(section, s.header)
}

func (s *Selector) readProperties(section []byte) { s.readList(section, s.properties) }

// readList sets the registers of the fields of a list, which wants has in their order.
func (s *Selector) readList(section []byte, wants []want) {
	c, count := message.ScanListSection(section)
	i := 0
	for place := uint32(0); place < count; place++ {
		code, d, ok := c.Next()
		if !ok {
			return
		}
		for uint32(wants[i].field.place()) == place {
			s.setField(wants[i], code, d)
			if i++; i == len(wants) {
				return
			}
		}
	}
}

// place is that of a field in its list.
func (f field) place() byte {
	switch {
	case f == fieldJMSDeliveryMode:
		return 0
	case f == fieldJMSMessageID:
		return 0
	case f == fieldJMSCorrelationID:
		return byte(fieldCorrelationID - fieldMessageID)
	case f < fieldMessageID:
		return byte(f - fieldDurable)
	}
	return byte(f - fieldMessageID)
}

// The values of JMSDeliveryMode (JMS 3.8.1.3).
var (
	textPersistent    = []byte("PERSISTENT")
	textNonPersistent = []byte("NON_PERSISTENT")
)

// setField sets the register of a field to a value that was read.
func (s *Selector) setField(w want, code byte, d []byte) {
	v := &s.values[w.slot]
	read(v, code, d)
	switch w.field {
	case fieldDurable, fieldFirstAcquirer:
		if v.kind == typeNull {
			*v = value{kind: typeBoolean}
		}
	case fieldJMSDeliveryMode:
		mode := textNonPersistent
		if v.kind == typeBoolean && v.bits != 0 {
			mode = textPersistent
		}
		*v = value{kind: typeString, text: mode}
	case fieldPriority:
		if v.kind == typeNull {
			*v = value{kind: typeInteger, bits: 4}
		}
	case fieldJMSMessageID, fieldJMSCorrelationID:
		switch code {
		case message.CodeUlong, message.CodeUlong8, message.CodeUlong0:
			*v = value{kind: typeUlong, bits: unsigned(d)}
		}
	default:
	}
}

// readMap sets the registers of the keys of a section that is a map.
func (s *Selector) readMap(section []byte, keys []key) {
	c, count := message.ScanMapSection(section)
	s.readPairs(c, count, keys)
}

// readPairs sets the registers of the keys of a map; of a key that is there twice the first counts.
func (s *Selector) readPairs(c message.Cursor, count uint32, keys []key) {
	missing := len(keys)
	for ; count >= 2 && missing > 0; count -= 2 {
		code, d, ok := c.Next()
		if !ok {
			return
		}
		slot := int32(-1)
		switch code {
		case message.CodeString8, message.CodeSymbol8:
			slot = find(keys, d[1:])
		case message.CodeString32, message.CodeSymbol32:
			slot = find(keys, d[4:])
		}
		if code, d, ok = c.Next(); !ok {
			return
		}
		if slot >= 0 && s.values[slot].kind == typeAbsent {
			read(&s.values[slot], code, d)
			missing--
		}
	}
}

// few is up to how many keys are looked through one by one; more are searched by halves.
const few = 8

// find is the register of a key, -1 where the selector hasn't that name.
func find(keys []key, text []byte) int32 {
	if len(keys) <= few {
		for i := range keys {
			if keys[i].name == string(text) {
				return keys[i].slot
			}
		}
		return -1
	}
	low, high := 0, len(keys)
	for low < high {
		middle := int(uint(low+high) / 2)
		if keys[middle].name < string(text) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	if low < len(keys) && keys[low].name == string(text) {
		return keys[low].slot
	}
	return -1
}

// read sets v to a value of AMQP: NULL where selectors have no such type (char, list, map, array, described).
func read(v *value, code byte, d []byte) {
	switch code {
	case message.CodeString8, message.CodeSymbol8, message.CodeBinary8:
		*v = value{kind: typeString, text: d[1:]}
	case message.CodeString32, message.CodeSymbol32, message.CodeBinary32:
		*v = value{kind: typeString, text: d[4:]}
	case message.CodeInt8, message.CodeLong8, message.CodeByte:
		*v = value{kind: typeInteger, bits: uint64(int8(d[0]))}
	case message.CodeShort:
		*v = value{kind: typeInteger, bits: uint64(int16(binary.BigEndian.Uint16(d)))}
	case message.CodeInt:
		*v = value{kind: typeInteger, bits: uint64(int32(binary.BigEndian.Uint32(d)))}
	case message.CodeLong, message.CodeTimestamp:
		*v = value{kind: typeInteger, bits: binary.BigEndian.Uint64(d)}
	case message.CodeUbyte, message.CodeUshort, message.CodeUint, message.CodeUint8, message.CodeUint0, message.CodeUlong8,
		message.CodeUlong0:
		*v = value{kind: typeInteger, bits: unsigned(d)}
	case message.CodeUlong:
		*v = ulong(binary.BigEndian.Uint64(d))
	case message.CodeTrue, message.CodeFalse:
		*v = valueOf(condOf(code == message.CodeTrue))
	case message.CodeBoolean:
		*v = value{kind: typeNull}
		if d[0] <= 1 {
			*v = value{kind: typeBoolean, bits: uint64(d[0])}
		}
	case message.CodeFloat:
		*v = floatValue(float64(math.Float32frombits(binary.BigEndian.Uint32(d))))
	case message.CodeDouble:
		*v = value{kind: typeFloat, bits: binary.BigEndian.Uint64(d)}
	case message.CodeDecimal32, message.CodeDecimal64, message.CodeDecimal128:
		*v = floatValue(decimal(d))
	case message.CodeUUID:
		*v = value{kind: typeUUID, text: d}
	default:
		*v = value{kind: typeNull}
	}
}

func floatValue(f float64) value { return value{kind: typeFloat, bits: math.Float64bits(f)} }

// unsigned is a number of up to 8 bytes.
func unsigned(d []byte) (n uint64) {
	for _, b := range d {
		n = n<<8 | uint64(b)
	}
	return n
}

// ulong is a number, approximate where no long of Java holds it.
func ulong(n uint64) value {
	if n>>63 != 0 {
		return floatValue(float64(n))
	}
	return value{kind: typeInteger, bits: n}
}
