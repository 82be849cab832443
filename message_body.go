package oncemq

import (
	"reflect"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
)

// Other languages have types that Message lacks, such as a JMS char or a Python Decimal. A received body with such a
// type keeps its encoding, so that it arrives with the same types if a worker sends it on unchanged.

// annotationDecimals marks a message from Python in which the encoding of a string says whether it is a Decimal.
const annotationDecimals = "x-opt-oncemq-decimals"

// noteForeignBody keeps the body's sections if encoding m would not give their value v again.
func (m *Message) noteForeignBody(sections []byte, v any) {
	if v == nil || m.Annotations[annotationDecimals] != nil || hasForeignType(v) {
		m.foreignBody = sections
	}
}

// hasForeignType reports whether v, or a part of it, has a type that a Go program cannot send. A message from Go must
// get no foreignBody, or it would no longer be deeply equal to the one that was sent.
func hasForeignType(v any) bool {
	switch x := v.(type) {
	case message.Char, message.Array, *message.Described, message.Decimal32, message.Decimal64, message.Decimal128:
		return true
	case message.List:
		return slices.ContainsFunc(x, hasForeignType)
	case message.Map:
		return slices.ContainsFunc(x, func(p message.Pair) bool {
			return hasForeignType(p.Key) || hasForeignType(p.Value)
		})
	}
	return false
}

// keepsForeignBody reports whether m was received with a foreign body, and the program has not changed that.
func (m *Message) keepsForeignBody() bool {
	if m.foreignBody == nil || m.Data != nil {
		return false
	}
	var original Message
	_, err := original.decode(m.foreignBody)
	return err == nil && reflect.DeepEqual(m.Value, original.Value) && reflect.DeepEqual(m.Sequence, original.Sequence)
}
