package frontend

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// filters are what is known of a source's filter set, where descriptors say what is which: the keys are the client's to
// choose. Filters that aren't known are left out of the answer, which tells the client so (AMQP 1.0 3.5.8).
type filters struct {
	selector message.Map // with one pair, or none
	parsed   []byte      // its form in the log, nil where there is none or it fits every message
	text     string      // the selector as the client has written it
	noLocal  message.Map // with one pair, or none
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

// filterKind returns a filter's descriptor by name, and its value. Bare text under a key that clients use for selectors
// is a selector: ignoring it would deliver messages that the client did not ask for.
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

// honoured are the filters that the answer echoes: no-local means something for topics alone.
func (f *filters) honoured(is command.Routing) message.Map {
	if is != command.Multicast {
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
