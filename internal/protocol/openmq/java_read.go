package openmq

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// javaReader parses a Java stream as data. It accepts null, strings, byte arrays and boxed primitives, and one map of
// them at the top. Nothing in these can nest, so it does not recurse.
type javaReader struct {
	in wire.Reader
	// m provides the memory for strings that need converting.
	m *jms.Message
	// handles has everything that a reference can name. Each value adds three at most, and MaxFields limits the values.
	handles []handle
	// budget is how many more bytes of strings and arrays may be returned. A reference counts like a copy.
	budget int
	err    error
}

// handle is a class descriptor, or else a value. The map itself is neither.
type handle struct {
	class   class
	isValue bool
	value   jms.Value
}

func (r *javaReader) fail(problem string) {
	if r.err == nil && r.in.Failed() {
		r.err = malformed("a Java stream is incomplete")
	} else if r.err == nil {
		r.err = malformed("a Java stream %s", problem)
	}
	r.in.Rest = nil
}

func (r *javaReader) exceed(what string) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", ErrTooLarge, what)
	}
	r.in.Rest = nil
}

// begin starts a stream. The budget and an error carry over from the previous one.
func (r *javaReader) begin(stream []byte) {
	r.in, r.handles = wire.Reader{Rest: stream}, r.handles[:0]
	if !r.in.Skip(javaMagic) {
		r.fail("does not start with the magic number")
	}
}

func (r *javaReader) end() error {
	if r.in.Failed() || len(r.in.Rest) > 0 {
		r.fail("has bytes after its end")
	}
	return r.err
}

// readValue reads a stream of one value.
func (r *javaReader) readValue(stream []byte) (jms.Value, error) {
	r.begin(stream)
	v := r.value()
	return v, r.end()
}

// readValues reads a stream of any number of values into items.
func (r *javaReader) readValues(stream []byte, items *jms.Fields) error {
	for r.begin(stream); len(r.in.Rest) > 0; {
		r.add(items, nil, r.value())
	}
	return r.end()
}

// readMap reads a stream of one HashMap or Hashtable into items.
func (r *javaReader) readMap(stream []byte, items *jms.Fields) error {
	r.begin(stream)
	if r.in.Number(1) != tagObject || r.class() < classHashMap {
		r.fail("is not a map")
	}
	r.handles = append(r.handles, handle{})
	r.in.Take(8) // the load factor and the threshold
	if !r.in.Skip(mapSizes) {
		r.fail("lacks the size of its map")
	}
	r.in.Take(4) // the number of buckets
	for n := r.in.Number(4); n > 0 && r.err == nil; n-- {
		key := r.value()
		if key.Kind != jms.KindString {
			r.fail("has a map key that is not a string")
		}
		r.add(items, key.Data, r.value())
	}
	if r.in.Number(1) != tagEnd {
		r.fail("has more map entries than it declares")
	}
	return r.end()
}

func (r *javaReader) add(items *jms.Fields, name []byte, v jms.Value) {
	if len(*items) == jms.MaxFields {
		r.exceed(fmt.Sprintf("its body has more than %d values", jms.MaxFields))
		return
	}
	items.Add(name, v)
}

func (r *javaReader) value() (v jms.Value) {
	switch tag := r.in.Number(1); tag {
	case tagNull:
	case tagReference:
		h := r.reference()
		v = h.value
		if !h.isValue {
			r.fail("refers to something that is not a value")
		}
	default:
		v = r.newValue(tag)
		r.handles = append(r.handles, handle{isValue: true, value: v})
	}
	if r.budget -= len(v.Data); r.budget < 0 {
		r.exceed("its strings and byte arrays exceed the limit once every reference is expanded")
	}
	return v
}

func (r *javaReader) newValue(tag uint64) jms.Value {
	switch tag {
	case tagString:
		return r.text(r.in.Sized(2))
	case tagLongString:
		return r.text(r.in.Sized(8))
	case tagArray:
		if r.class() == classBytes {
			return jms.Bytes(r.in.Sized(4))
		}
	case tagObject:
		if kind := jms.Kind(r.class()); kind.Width() > 0 {
			return readPrimitive(&r.in, kind)
		}
	}
	r.fail("has a value that is not a string, a byte array or a boxed primitive")
	return jms.Value{}
}

func (r *javaReader) text(encoded []byte) jms.Value {
	text, ok := r.m.FromModifiedUTF8(encoded)
	if !ok {
		r.fail("has a string that is not in modified UTF-8")
	}
	return jms.String(text)
}

func (r *javaReader) reference() handle {
	if i := r.in.Number(4) - firstHandle; i < uint64(len(r.handles)) {
		return r.handles[i]
	}
	r.fail("refers to something that it does not contain")
	return handle{}
}

// class reads a class descriptor and that of its parent, which has no parent itself.
func (r *javaReader) class() class {
	c, isNew := r.descriptor()
	for child := c; isNew; {
		var parent class
		if parent, isNew = r.descriptor(); parent != classes[child].parent {
			r.fail("has a class with the wrong parent")
			return noClass
		}
		child = parent
	}
	return c
}

// descriptor reads one descriptor without its parent, which follows if the descriptor is new.
func (r *javaReader) descriptor() (c class, isNew bool) {
	switch r.in.Number(1) {
	case tagNull:
		return noClass, false
	case tagReference:
		if c = r.reference().class; c != noClass {
			return c, false
		}
	case tagClass:
		for c = range class(len(classes)) {
			if known := classes[c].descriptor; known != "" && r.in.Skip(known) {
				r.handles = append(r.handles, handle{class: c})
				return c, true
			}
		}
	}
	r.fail("has a class that a map or stream message cannot contain")
	return noClass, false
}

// maxHashtable limits the strings and arrays in the body of a reply or notice, in bytes.
const maxHashtable = 1 << 20

// ParseHashtable reads the body of VERIFY_TRANSACTION_REPLY or INFO.
func ParseHashtable(body []byte) (fields jms.Fields, err error) {
	r := javaReader{m: new(jms.Message), budget: maxHashtable}
	if err := r.readMap(body, &fields); err != nil {
		return nil, err
	}
	return fields, nil
}
