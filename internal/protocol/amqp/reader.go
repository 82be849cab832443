package amqp

import "github.com/oncemq/oncemq/internal/message"

// reader extends message.Reader with the fields whose types belong to the protocol.
type reader struct {
	message.Reader
	// tx, if not nil, is reused for the first transactional-state, which saves an allocation.
	tx *TransactionalState
}

// errorField reads a field of type error.
func (r *reader) errorField(l *message.ListReader) *Error {
	code, ok := r.Described(l, "error", codeOfSymbol)
	if !ok {
		return nil
	}
	if code != codeError {
		r.Mistyped(l, "error")
		return nil
	}
	r.Charge(0, 64)
	x := new(Error)
	x.decode(r)
	return x
}

func (r *reader) sourceField(l *message.ListReader) *Source {
	code, ok := r.Described(l, "source", codeOfSymbol)
	if !ok {
		return nil
	}
	if code != codeSource {
		r.Mistyped(l, "source")
		return nil
	}
	x := new(Source)
	x.decode(r)
	return x
}

func (r *reader) targetField(l *message.ListReader) (*Target, *Coordinator) {
	code, ok := r.Described(l, "target", codeOfSymbol)
	if !ok {
		return nil, nil
	}
	switch code {
	case codeTarget:
		x := new(Target)
		x.decode(r)
		return x, nil
	case codeCoordinator:
		x := new(Coordinator)
		x.decode(r)
		return nil, x
	}
	r.Mistyped(l, "target")
	return nil, nil
}

// expiry reads an expiry policy. The default is session-end.
func (r *reader) expiry(l *message.ListReader) message.Symbol {
	o := r.OptSym(l, "expiry-policy")
	switch o.V {
	case ExpiryLinkDetach, ExpirySessionEnd, ExpiryConnectionClose, ExpiryNever:
		return o.V
	}
	if o.Set {
		r.OutOfRange(l, "expiry-policy")
	}
	return ExpirySessionEnd
}

// state reads a delivery state, and returns nil if it is absent.
func (r *reader) state(l *message.ListReader, field string) DeliveryState {
	code, ok := r.Described(l, field, codeOfSymbol)
	if !ok {
		return nil
	}
	s := r.stateOf(code)
	if s == nil {
		r.FailField(l, field, "is not a delivery state")
	}
	return s
}

// outcome reads a terminal delivery state, and returns nil if it is absent.
func (r *reader) outcome(l *message.ListReader, field string) DeliveryState {
	code, ok := r.Described(l, field, codeOfSymbol)
	if !ok {
		return nil
	}
	if code == codeReceived || code == codeTransactionalState {
		r.FailField(l, field, "is not an outcome")
		return nil
	}
	s := r.stateOf(code)
	if s == nil {
		r.FailField(l, field, "is not an outcome")
	}
	return s
}

// stateOf decodes the delivery state with the descriptor code. It returns nil if there is no such state.
func (r *reader) stateOf(code uint64) DeliveryState {
	r.Charge(0, 48)
	switch code {
	case codeAccepted:
		x := new(Accepted)
		x.decode(r)
		return x
	case codeReleased:
		x := new(Released)
		x.decode(r)
		return x
	case codeRejected:
		x := new(Rejected)
		x.decode(r)
		return x
	case codeModified:
		x := new(Modified)
		x.decode(r)
		return x
	case codeReceived:
		x := new(Received)
		x.decode(r)
		return x
	case codeDeclared:
		x := new(Declared)
		x.decode(r)
		return x
	case codeTransactionalState:
		x := r.tx
		r.tx = nil
		if x == nil {
			x = new(TransactionalState)
		}
		x.decode(r)
		return x
	}
	return nil
}

// unsettledBytes is the estimated memory of one key or value of an unsettled map.
const unsettledBytes = 20

// unsettled reads the unsettled map of an Attach, and returns nil if it is absent.
func (r *reader) unsettled(l *message.ListReader, field string) []Unsettled {
	entries, ok := r.OpenMap(l, field, unsettledBytes)
	if !ok {
		return nil
	}
	m := make([]Unsettled, 0, entries.Left()/2)
	for entries.Left() > 0 && !r.Failed() {
		tag := r.NeedBin(&entries, field)
		m = append(m, Unsettled{Tag: tag, State: r.state(&entries, field)})
	}
	r.CloseMap(&entries)
	return m
}
