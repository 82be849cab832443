package frontend

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// filters holds the supported filters of a source. They are recognised by their descriptors, because the client
// chooses the keys. Other filters are left out of the answer, which tells the client that they do not apply
// (AMQP 1.0 3.5.8).
type filters struct {
	selector message.Map // the selector's entry in the filter set, or nil
	parsed   []byte      // the selector as the log stores it; nil if there is none or it matches every message
	text     string      // the selector as the client wrote it
	noLocal  message.Map // the no-local entry in the filter set, or nil
}

// filterOf reads a source's filter set.
func (c *conn) filterOf(set message.Map) (f filters, refused *amqp.Error) {
	for i := range set {
		switch kind, value := filterKind(set[i]); kind {
		case amqp.FilterNoLocal:
			f.noLocal = message.Map{set[i]}
		case amqp.FilterSelector:
			if f.selector != nil {
				return f, refuse(amqp.ErrCondInvalidField, "a source can have at most one selector")
			}
			f.selector = message.Map{set[i]}
			if f.parsed, refused = c.parseSelector(value); refused != nil {
				return f, refused
			}
			f.text, _ = stringOf(value)
		}
	}
	return f, nil
}

// filterKind returns the symbolic descriptor and the value of a filter. A value without a descriptor counts as
// a selector if its key is one that clients use for selectors. Ignoring it would deliver messages that the
// client did not ask for.
func filterKind(p message.Pair) (kind message.Symbol, value any) {
	d, ok := p.Value.(*message.Described)
	if !ok {
		key, _ := stringOf(p.Key)
		if p.Value != nil && (key == "selector" || key == "jms-selector" || key == string(amqp.FilterSelector)) {
			return amqp.FilterSelector, p.Value
		}
		return "", nil
	}
	switch code, _ := unsigned(d.Descriptor); code {
	case amqp.FilterSelectorCode:
		return amqp.FilterSelector, d.Value
	case amqp.FilterNoLocalCode:
		return amqp.FilterNoLocal, d.Value
	}
	name, _ := stringOf(d.Descriptor)
	return message.Symbol(name), d.Value
}

// honoured returns the filters to echo in the answer. No-local applies only to topics.
func (f *filters) honoured(routing command.Routing) message.Map {
	if routing != command.Multicast {
		return f.selector
	}
	return slices.Concat(f.selector, f.noLocal)
}

func (c *conn) parseSelector(value any) ([]byte, *amqp.Error) {
	text, ok := stringOf(value)
	if !ok {
		return nil, refuse(amqp.ErrCondInvalidField, "the value of a selector filter must be a string")
	}
	parsed, r := c.gw.ParseSelector(text)
	return parsed, amqpError(r)
}
