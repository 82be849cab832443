package amqp

import "github.com/oncemq/oncemq/internal/message"

// DecodeBody decodes a body that is a single amqp-value section. A message to the transaction coordinator yields a
// *Declare, *Discharge or *Prepare. For any other body, the result is that of [message.Sections.Value].
func DecodeBody(s *message.Sections, lim message.Limits) (any, error) {
	r := reader{Reader: s.ValueReader(lim)}
	var v any
	switch r.OptionalDescriptor(codeOfSymbol) {
	case codeDeclare:
		x := new(Declare)
		x.decode(&r)
		v = x
	case codeDischarge:
		x := new(Discharge)
		x.decode(&r)
		v = x
	case codePrepare:
		x := new(Prepare)
		x.decode(&r)
		v = x
	default:
		return s.Value(lim)
	}
	if err := r.Finish(); err != nil {
		return nil, err
	}
	return v, nil
}
