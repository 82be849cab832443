package core

import "encoding/binary"

// coder reads or writes fields, so that one method describes a packet's layout for both directions. Writing never
// changes a field. After a failure, reads leave their fields zero.
type coder struct {
	reading bool
	// b is the unread input, or the output so far.
	b []byte
	// frameStart is the offset of the frame in the output.
	frameStart int
	version    Version
	typ        Type
	failure    string
	// lastName and its encoding let a run of sends to one address share one string.
	lastName        string
	lastNameEncoded []byte
}

// maxListItems limits a decoded list, whose items take more memory than their encoding.
const maxListItems = 1 << 20

func (c *coder) begin(reading bool, b []byte, v Version, t Type) {
	c.reading = reading
	c.b = b
	c.version = v
	c.typ = t
	c.failure = ""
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

// sized consumes a length of four bytes, and that many bytes.
func (c *coder) sized() []byte { return c.take(int(int32(c.number(4)))) }

// more reports whether an optional field at the packet's end is to be read or written.
func (c *coder) more() bool { return !c.reading || len(c.b) > 0 }

func (c *coder) byte(v *int8) {
	if c.reading {
		*v = int8(c.number(1))
	} else {
		c.b = append(c.b, byte(*v))
	}
}

func (c *coder) bool(v *bool) {
	switch {
	case c.reading:
		*v = c.number(1) != 0
	case *v:
		c.b = append(c.b, 0xff)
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
	var flag int8
	if has {
		flag = 1
	}
	c.byte(&flag)
	return flag != 0
}

// variant sets a field that the packet's type expresses.
func (c *coder) variant(v *bool, t Type) {
	if c.reading {
		*v = c.typ == t
	}
}

// correlation is a correlation ID, which a packet can have from a version on.
func (c *coder) correlation(v *int64, first Version) {
	if c.version >= first && c.more() {
		c.long(v)
	} else if c.reading {
		*v = NoCorrelation
	}
}

func (c *coder) bytes(v *[]byte) {
	if c.reading {
		*v = c.sized()
	} else {
		c.b = appendSized(c.b, *v)
	}
}

func (c *coder) ownedBytes(v *[]byte) {
	c.bytes(v)
	if c.reading {
		*v = append([]byte(nil), *v...)
	}
}

func appendSized(dst, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(b))), b...)
}

// list is a count and its items, each of which takes at least minSize bytes.
func list[T any](c *coder, items *[]T, minSize int, item func(*T)) {
	count := int32(len(*items))
	c.int(&count)
	if c.reading && count != 0 {
		if count < 0 || int(count) > min(len(c.b)/minSize, maxListItems) {
			c.fail("a list has a wrong count")
			return
		}
		*items = make([]T, count)
	}
	for i := range *items {
		item(&(*items)[i])
	}
}
