package bridge

import (
	"bytes"
	"slices"
)

// The tags of Java's object serialization.
const (
	javaNull       = 0x70
	javaReference  = 0x71
	javaClassDesc  = 0x72
	javaObject     = 0x73
	javaString     = 0x74
	javaArray      = 0x75
	javaClass      = 0x76
	javaBlock      = 0x77
	javaEndBlock   = 0x78
	javaLongBlock  = 0x7A
	javaLongString = 0x7C
	javaProxyDesc  = 0x7D
	javaEnum       = 0x7E
)

const (
	javaHeader      = "\xAC\xED\x00\x05"
	javaFirstHandle = 0x7E0000
	// javaWritesBlocks has the flags of a class that adds data of its own after its fields.
	javaWritesBlocks = 0x01 | 0x08
	javaExternal     = 0x04

	// These limit the work and the memory for one object.
	maxJavaDepth     = 2000
	maxJavaAncestors = 64
	maxJavaTypes     = 10_000
)

// javaSizes has the bytes of each primitive type. Read only.
var javaSizes = map[byte]uint64{'B': 1, 'Z': 1, 'C': 2, 'S': 2, 'I': 4, 'F': 4, 'J': 8, 'D': 8}

// javaType describes a serialized class.
type javaType struct {
	name   []byte
	flags  uint64
	fields []byte // their type codes
	// layers has the classes that write an instance, the topmost first.
	layers []*javaType
}

// javaWalk skips the parts of a serialized object, and creates none of them.
type javaWalk struct {
	rest    []byte
	handles uint64
	types   map[uint64]*javaType // by handle
	depth   int
	// stopped is set at the first fault, and cut if that was the end of the input.
	stopped, cut bool
}

// isCutJavaObject reports whether a serialized object ends early. It reports false for one that it cannot follow.
func isCutJavaObject(body []byte) bool {
	rest, ok := bytes.CutPrefix(body, []byte(javaHeader))
	if !ok {
		return false
	}
	w := javaWalk{rest: rest, handles: javaFirstHandle, types: map[uint64]*javaType{}}
	w.content()
	return w.cut
}

func (w *javaWalk) take(n uint64) (taken []byte) {
	switch {
	case w.stopped:
	case n > uint64(len(w.rest)):
		w.stopped, w.cut = true, true
	default:
		taken, w.rest = w.rest[:n], w.rest[n:]
	}
	return taken
}

func (w *javaWalk) number(size uint64) (n uint64) {
	for _, b := range w.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// content skips one item, and returns it if it describes a class.
func (w *javaWalk) content() *javaType {
	w.depth++
	defer func() { w.depth-- }()
	w.stopped = w.stopped || w.depth > maxJavaDepth || len(w.types) > maxJavaTypes
	switch tag := w.number(1); tag {
	case javaNull:
	case javaReference:
		return w.types[w.number(4)]
	case javaClassDesc, javaProxyDesc:
		return w.description(tag)
	case javaObject, javaArray, javaClass, javaEnum:
		w.instance(tag)
	case javaString:
		w.handles++
		w.take(w.number(2))
	case javaLongString:
		w.handles++
		w.take(w.number(8))
	case javaBlock:
		w.take(w.number(1))
	case javaLongBlock:
		w.take(w.number(4))
	default:
		w.stopped = true
	}
	return nil
}

func (w *javaWalk) description(tag uint64) *javaType {
	t := &javaType{}
	w.types[w.handles] = t
	w.handles++
	if tag == javaProxyDesc {
		for n := w.number(4); n > 0 && !w.stopped; n-- {
			w.take(w.number(2))
		}
	} else {
		t.name = w.take(w.number(2))
		w.take(8) // the serialVersionUID
		t.flags = w.number(1)
		for n := w.number(2); n > 0 && !w.stopped; n-- {
			code := byte(w.number(1))
			t.fields = append(t.fields, code)
			w.take(w.number(2))
			if javaSizes[code] == 0 {
				w.content() // the name of its class
			}
		}
	}
	w.blocks()
	if parent := w.content(); parent != nil && t.flags&javaExternal == 0 {
		t.layers = slices.Clip(parent.layers)
	}
	t.layers = append(t.layers, t)
	w.stopped = w.stopped || len(t.layers) > maxJavaAncestors
	return t
}

func (w *javaWalk) instance(tag uint64) {
	t := w.content()
	w.handles++
	switch {
	case t == nil, tag == javaArray && len(t.name) < 2:
		w.stopped = true
	case tag == javaEnum:
		w.content()
	case tag == javaArray:
		w.values(t.name[1], w.number(4))
	case tag == javaObject:
		for _, layer := range t.layers {
			for i := 0; i < len(layer.fields) && !w.stopped; i++ {
				w.values(layer.fields[i], 1)
			}
			if layer.flags&javaWritesBlocks != 0 {
				w.blocks()
			}
		}
	}
}

func (w *javaWalk) values(code byte, count uint64) {
	if size := javaSizes[code]; size > 0 {
		w.take(size * count)
		return
	}
	for ; count > 0 && !w.stopped; count-- {
		w.content()
	}
}

// blocks skips what a class writes by itself, and the tag that ends it.
func (w *javaWalk) blocks() {
	for !w.stopped && !bytes.HasPrefix(w.rest, []byte{javaEndBlock}) {
		w.content()
	}
	w.take(1)
}
