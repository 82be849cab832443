package oncesql

import (
	"errors"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// unreadable stands for the address of a row whose message cannot be read.
const unreadable = "?"

// parse finds the row's sections and its address.
func (x *row) parse() (err error) {
	x.address = unreadable
	if x.sections, err = message.ParseSections(x.encoded, message.Limits{}); err != nil {
		return err
	}
	p, err := message.DecodeProperties(x.sections.Properties, message.Limits{})
	if err != nil || p.To == "" {
		return errors.Join(errors.New("the message has no address"), err)
	}
	x.address = p.To
	return nil
}

// message returns the row's message, with the time that it has spent in the table taken off its TTL and its delay. Its
// mark makes a topic refuse it for as long as nothing would keep it.
func (x *row) message() (*oncemq.Message, error) {
	s := x.sections
	header, err := message.DecodeHeader(s.Header)
	if err != nil {
		return nil, err
	}
	s.DeliveryAnnotations = forward.OutboxSection()
	annotations := forward.EntriesOf(s.MessageAnnotations)
	delay := annotations.Get(forward.DeliveryDelay).Integer()
	ttl := int64(header.TTL.V)
	if x.ageMillis <= 0 || (ttl == 0 && delay <= 0) {
		return received.Encoded(s.Join()).(*oncemq.Message), nil
	}
	if delay > 0 {
		annotations.Put(message.Symbol(forward.DeliveryDelay), max(delay-x.ageMillis, 0))
		s.MessageAnnotations = annotations.Section(message.SectionMessageAnnotations)
	}
	if ttl > 0 {
		header.TTL = message.Opt[uint32]{V: uint32(max(ttl-x.ageMillis, 0)), Set: ttl > x.ageMillis}
		s.Header = message.AppendHeader(nil, &header)
	}
	if ttl > 0 && !header.TTL.Set { // a TTL cannot say that no time is left
		p, err := message.DecodeProperties(s.Properties, message.Limits{})
		if err != nil {
			return nil, err
		}
		p.AbsoluteExpiryTime = message.Some(message.Timestamp(1)) // past by every clock
		s.Properties = message.AppendProperties(nil, &p)
	}
	return received.Encoded(s.Join()).(*oncemq.Message), nil
}
