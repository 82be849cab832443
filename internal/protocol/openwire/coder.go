package openwire

import (
	"encoding/binary"
	"math"

	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// MaxListItems is the most items that a list in a command can have.
const MaxListItems = math.MaxInt16

const noNetworks = "networks of brokers are not supported"

// coder reads or writes fields, so that one method describes a command's layout for both directions. Writing never
// changes a field, and never fails. After a failure, reads leave their fields zero.
type coder struct {
	wire.Reader
	reading bool
	// out is the output so far.
	out     []byte
	version Version
	jakarta bool
	// names are the latest connection IDs and destinations, which nearly every command repeats.
	names    [4]string
	nextName int
}

// newReader returns a coder that reads b.
func newReader(b []byte) coder { return coder{Reader: wire.Reader{Rest: b}, reading: true} }

func (c *coder) begin(reading bool, b []byte, v Version) {
	c.reading = reading
	c.version = v
	c.Failure = ""
	if reading {
		c.Rest = b
	} else {
		c.out = b
	}
}

// end checks that all input has been read, and drops the reference to it.
func (c *coder) end() {
	if len(c.Rest) > 0 {
		c.Fail("bytes follow the last field")
	}
	c.Rest = nil
}

func appendSized(dst, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(b))), b...)
}

func octet[T ~int8 | ~uint8](c *coder, v *T) {
	if c.reading {
		*v = T(c.Number(1))
	} else {
		c.out = append(c.out, byte(*v))
	}
}

func (c *coder) bool(v *bool) {
	switch {
	case c.reading:
		*v = c.Number(1) != 0
	case *v:
		c.out = append(c.out, 1)
	default:
		c.out = append(c.out, 0)
	}
}

func (c *coder) int(v *int32) {
	if c.reading {
		*v = int32(c.Number(4))
	} else {
		c.out = binary.BigEndian.AppendUint32(c.out, uint32(*v))
	}
}

func (c *coder) long(v *int64) {
	if c.reading {
		*v = int64(c.Number(8))
	} else {
		c.out = binary.BigEndian.AppendUint64(c.out, uint64(*v))
	}
}

// present is the byte before a nullable field. It returns whether the field follows; has says so when writing.
func (c *coder) present(has bool) bool {
	c.bool(&has)
	return has
}

// unused skips n bytes, or writes as many zeros.
func (c *coder) unused(n int) {
	if c.reading {
		c.Take(n)
	} else {
		c.out = append(c.out, make([]byte, n)...)
	}
}

// unusedBytes skips a nullable string or array whose length has width bytes, or writes null.
func (c *coder) unusedBytes(width int) {
	if c.present(false) {
		c.Sized(width)
	}
}

func (c *coder) bytes(v *[]byte) {
	switch {
	case !c.present(*v != nil):
	case c.reading:
		*v = c.Sized(4)
	default:
		c.out = appendSized(c.out, *v)
	}
}

// binaryString is an array of bytes that is never written as null.
func (c *coder) binaryString(v *string) {
	switch {
	case !c.present(true):
	case c.reading:
		*v = string(c.Sized(4))
	default:
		c.out = appendSized(c.out, []byte(*v))
	}
}

// object is the start of a nullable object of one type. It returns whether its fields follow; has says so when writing.
func (c *coder) object(t Type, has bool) bool {
	written := typeNull
	if has {
		written = t
	}
	return c.objectBetween(written, t, t) != typeNull
}

// objectBetween is the start of a nullable object with a type from first to last. It returns that type or typeNull; t
// gives it when writing.
func (c *coder) objectBetween(t, first, last Type) Type {
	if !c.present(t != typeNull) {
		return typeNull
	}
	octet(c, &t)
	if c.reading && (t < first || t > last) {
		c.Fail("an object of " + t.String() + " is in the wrong place")
		return typeNull
	}
	return t
}

// list is a nullable array of objects.
func list[T any](c *coder, items *[]T, item func(*T, *coder)) {
	if c.present(*items != nil) {
		listItems(c, items, item)
	}
}

// listItems is a count and that many objects.
func listItems[T any](c *coder, items *[]T, item func(*T, *coder)) {
	if !c.reading {
		count := min(len(*items), MaxListItems)
		c.out = binary.BigEndian.AppendUint16(c.out, uint16(count))
		for i := range count {
			item(&(*items)[i], c)
		}
		return
	}
	count := int(c.Number(2))
	if count > min(len(c.Rest), MaxListItems) {
		c.Fail("a list has a wrong count")
	}
	for i := 0; i < count && !c.Failed(); i++ {
		// A null would take far more memory than its one byte.
		if len(c.Rest) > 0 && c.Rest[0] == 0 {
			c.Fail("a list contains null")
		}
		*items = append(*items, *new(T))
		item(&(*items)[i], c)
	}
}
