package openwire

import (
	"encoding/binary"
	"math"
)

// MaxListItems is the most items that a list in a command can have.
const MaxListItems = math.MaxInt16

const noNetworks = "networks of brokers are not supported"

// coder reads or writes fields, so that one method describes a command's layout for both directions. Writing never
// changes a field, and never fails. After a failure, reads leave their fields zero.
type coder struct {
	reading bool
	// b is the unread input, or the output so far.
	b       []byte
	version Version
	jakarta bool
	failure string
	// names are the latest connection IDs and destinations, which nearly every command repeats.
	names    [4]string
	nextName int
}

func (c *coder) begin(reading bool, b []byte, v Version) {
	c.reading = reading
	c.b = b
	c.version = v
	c.failure = ""
}

// end checks that all input has been read, and drops the reference to it.
func (c *coder) end() {
	if len(c.b) > 0 {
		c.fail("bytes follow the last field")
	}
	c.b = nil
}

func (c *coder) fail(why string) {
	if c.failure == "" {
		c.failure = why
	}
	c.b = nil
}

// take consumes n bytes. It fails and returns nil if they are missing.
func (c *coder) take(n int) []byte {
	if n < 0 || n > len(c.b) {
		c.fail("a field runs past the end")
		return nil
	}
	b := c.b[:n:n]
	c.b = c.b[n:]
	return b
}

// number consumes a big-endian number of n bytes.
func (c *coder) number(n int) (v uint64) {
	for _, b := range c.take(n) {
		v = v<<8 | uint64(b)
	}
	return v
}

// sized consumes a length of width bytes, and that many bytes.
func (c *coder) sized(width int) []byte { return c.take(int(c.number(width))) }

func appendSized(dst, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(b))), b...)
}

func octet[T ~int8 | ~uint8](c *coder, v *T) {
	if c.reading {
		*v = T(c.number(1))
	} else {
		c.b = append(c.b, byte(*v))
	}
}

func (c *coder) bool(v *bool) {
	switch {
	case c.reading:
		*v = c.number(1) != 0
	case *v:
		c.b = append(c.b, 1)
	default:
		c.b = append(c.b, 0)
	}
}

func (c *coder) int(v *int32) {
	if c.reading {
		*v = int32(c.number(4))
	} else {
		c.b = binary.BigEndian.AppendUint32(c.b, uint32(*v))
	}
}

func (c *coder) long(v *int64) {
	if c.reading {
		*v = int64(c.number(8))
	} else {
		c.b = binary.BigEndian.AppendUint64(c.b, uint64(*v))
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
		c.take(n)
	} else {
		c.b = append(c.b, make([]byte, n)...)
	}
}

// unusedBytes skips a nullable string or array whose length has width bytes, or writes null.
func (c *coder) unusedBytes(width int) {
	if c.present(false) {
		c.sized(width)
	}
}

func (c *coder) bytes(v *[]byte) {
	switch {
	case !c.present(*v != nil):
	case c.reading:
		*v = c.sized(4)
	default:
		c.b = appendSized(c.b, *v)
	}
}

// binaryString is an array of bytes that is never written as null.
func (c *coder) binaryString(v *string) {
	switch {
	case !c.present(true):
	case c.reading:
		*v = string(c.sized(4))
	default:
		c.b = appendSized(c.b, []byte(*v))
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
		c.fail("an object of " + t.String() + " is in the wrong place")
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
		c.b = binary.BigEndian.AppendUint16(c.b, uint16(count))
		for i := range count {
			item(&(*items)[i], c)
		}
		return
	}
	count := int(c.number(2))
	if count > min(len(c.b), MaxListItems) {
		c.fail("a list has a wrong count")
	}
	for i := 0; i < count && c.failure == ""; i++ {
		// A null would take far more memory than its one byte.
		if len(c.b) > 0 && c.b[0] == 0 {
			c.fail("a list contains null")
		}
		*items = append(*items, *new(T))
		item(&(*items)[i], c)
	}
}
