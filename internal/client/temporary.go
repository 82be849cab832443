package client

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// askTemporary asks for a queue that the broker makes and names, and that goes with the link or its connection.
func askTemporary(s *amqp.Source) {
	s.Dynamic, s.ExpiryPolicy = true, amqp.ExpiryLinkDetach
	s.DynamicNodeProperties = message.Map{{Key: amqp.PropLifetimePolicy, Value: amqp.DeleteOnClose}}
	s.Capabilities = []message.Symbol{amqp.CapTemporaryQueue}
}

// named takes the name of the queue that was made; false: there is none.
func (r *Receiver) named(source *amqp.Source) bool {
	if source == nil || source.Address.V == "" {
		return false
	}
	former := r.address
	r.address = source.Address.V
	if former != "" {
		r.session.core.emit(Event{Kind: Renamed, Receiver: r, Addr: r.address, Former: former})
	}
	return true
}
