package core

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// coder reads or writes fields, so that one method describes a packet's layout for both directions. Writing never
// changes a field. After a failure, reads leave their fields zero.
type coder struct {
	wire.Reader
	reading bool
	// out is the output so far.
	out []byte
	// frameStart is the offset of the frame in the output.
	frameStart int
	version    Version
	typ        Type
	// lastName and its encoding let a run of sends to one address share one string.
	lastName        string
	lastNameEncoded []byte
}

// maxListItems limits a decoded list, whose items take more memory than their encoding.
const maxListItems = 1 << 20

// newReader returns a coder that reads b.
func newReader(b []byte) coder { return coder{Reader: wire.Reader{Rest: b}, reading: true} }

func (c *coder) begin(reading bool, b []byte, v Version, t Type) {
	c.reading = reading
	c.version = v
	c.typ = t
	c.Failure = ""
	if reading {
		c.Rest = b
	} else {
		c.out = b
	}
}

// more reports whether an optional field at the packet's end is to be read or written.
func (c *coder) more() bool { return !c.reading || len(c.Rest) > 0 }

func (c *coder) byte(v *int8) {
	if c.reading {
		*v = int8(c.Number(1))
	} else {
		c.out = append(c.out, byte(*v))
	}
}

func (c *coder) bool(v *bool) {
	switch {
	case c.reading:
		*v = c.Number(1) != 0
	case *v:
		c.out = append(c.out, 0xff)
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
		*v = c.Sized(4)
	} else {
		c.out = appendSized(c.out, *v)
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
		if count < 0 || int(count) > min(len(c.Rest)/minSize, maxListItems) {
			c.Fail("a list has a wrong count")
			return
		}
		*items = make([]T, count)
	}
	for i := range *items {
		item(&(*items)[i])
	}
}
