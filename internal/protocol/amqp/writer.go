package amqp

import "github.com/oncemq/oncemq/internal/message"

// listWriter extends message.ListWriter with the fields whose types belong to the protocol.
type listWriter struct{ message.ListWriter }

func openList(dst []byte, code byte) listWriter { return listWriter{message.NewListWriter(dst, code)} }

func (w *listWriter) errorField(e *Error) {
	if e == nil {
		w.Null()
		return
	}
	w.Put(e.AppendAMQP(w.Buffer()))
}

func (w *listWriter) state(s DeliveryState) {
	if s == nil {
		w.Null()
		return
	}
	w.Put(appendState(w.Buffer(), s))
}

// appendState is s.AppendAMQP with static calls for the common states, so that they do not escape to the heap.
func appendState(dst []byte, s DeliveryState) []byte {
	switch x := s.(type) {
	case *Accepted:
		return x.AppendAMQP(dst)
	case *Released:
		return x.AppendAMQP(dst)
	case *TransactionalState:
		return x.AppendAMQP(dst)
	}
	return s.AppendAMQP(dst)
}

func (w *listWriter) unsettled(m []Unsettled) {
	if m == nil {
		w.Null()
		return
	}
	entries := make(message.Map, len(m))
	for i := range m {
		entries[i] = message.Pair{Key: m[i].Tag, Value: m[i].State}
	}
	w.Map(entries)
}
