package openmq

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// javaWriter writes a Java stream. A client deserializes maps when they arrive, so it only ever gets streams from this
// writer, and never those of a sender.
type javaWriter struct {
	buf []byte
	// handles counts the handles that the reader will have assigned, and classes has those of the descriptors.
	handles uint32
	classes [len(classes)]uint32
}

func newJavaWriter(dst []byte) javaWriter { return javaWriter{buf: append(dst, javaMagic...)} }

// appendJavaValues appends a stream of the values of items.
func appendJavaValues(dst []byte, items ...jms.Field) []byte {
	w := newJavaWriter(dst)
	for i := range items {
		w.value(items[i].Value)
	}
	return w.buf
}

// AppendHashtable appends the body of VERIFY_TRANSACTION_REPLY or INFO. No value may be null.
func AppendHashtable(dst []byte, entries jms.Fields) []byte {
	return appendJavaMap(dst, classTable, entries)
}

func appendJavaMap(dst []byte, c class, entries jms.Fields) []byte {
	// The load factor 0.75, the threshold 12 and 16 buckets. Java resizes the map as it reads it.
	const defaults = "\x3f\x40\x00\x00" + "\x00\x00\x00\x0c" + mapSizes + "\x00\x00\x00\x10"
	w := newJavaWriter(dst)
	w.begin(tagObject, c)
	w.buf = binary.BigEndian.AppendUint32(append(w.buf, defaults...), uint32(len(entries)))
	for i := range entries {
		w.text(entries[i].Name)
		w.value(entries[i].Value)
	}
	return append(w.buf, tagEnd)
}

func (w *javaWriter) value(v jms.Value) {
	switch v.Kind {
	case jms.KindNull:
		w.buf = append(w.buf, tagNull)
	case jms.KindString:
		w.text(v.Data)
	case jms.KindBytes:
		w.begin(tagArray, classBytes)
		w.buf = append(binary.BigEndian.AppendUint32(w.buf, uint32(len(v.Data))), v.Data...)
	default:
		w.begin(tagObject, class(v.Kind))
		w.buf = v.AppendPrimitive(w.buf)
	}
}

func (w *javaWriter) text(text []byte) {
	w.handles++
	if buf, ok := jms.AppendUTF(append(w.buf, tagString), text); ok {
		w.buf = buf
		return
	}
	w.buf = binary.BigEndian.AppendUint64(append(w.buf, tagLongString), uint64(jms.ModifiedUTF8Len(text)))
	w.buf = jms.AppendModifiedUTF8(w.buf, text)
}

// begin starts an object or array.
func (w *javaWriter) begin(tag byte, c class) {
	w.buf = append(w.buf, tag)
	for ; c != noClass && w.classes[c] == 0; c = classes[c].parent {
		w.buf = append(append(w.buf, tagClass), classes[c].descriptor...)
		w.classes[c] = firstHandle + w.handles
		w.handles++
	}
	if c == noClass {
		w.buf = append(w.buf, tagNull)
	} else {
		w.buf = binary.BigEndian.AppendUint32(append(w.buf, tagReference), w.classes[c])
	}
	w.handles++
}
