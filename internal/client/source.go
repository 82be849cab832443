package client

import (
	"slices"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Source describes what a receiver reads.
type Source struct {
	Address  string
	Selector string // a JMS message selector; empty selects all messages
	Name     string // the link's name; generated if empty
	Prefetch int    // 0 selects DefaultPrefetch
	// Subscription is the subscription to read if Address is a topic. If it is nil, the receiver gets the
	// messages that are published while it is attached.
	Subscription *Subscription
	// RefusesTopic makes a worker's receiver fail if Address is a topic, and not a queue or TOPIC::NAME.
	RefusesTopic bool
	// Handlers is the number of handlers of the worker that the receiver belongs to, or 0; see amqp.PropHandlers.
	Handlers int
	// Batch is zero unless the receiver takes batches.
	Batch Batch
	// LookupOnly attaches to an existing durable subscription without receiving from it, so that Unsubscribe
	// can delete it.
	LookupOnly bool
	// Browse reads copies of the messages without consuming them.
	Browse bool
	// Temporary makes the broker create a queue that is deleted with the connection. Address must be empty;
	// Receiver.Address returns the queue's current name.
	Temporary bool
	// Settled makes the broker consume each message as it delivers it. The deliveries cannot be settled. Those
	// that the receiver has already buffered can still be taken after a failover.
	Settled bool
	LinkOptions
}

// source returns the AMQP source for the receiver's Attach.
func (r *Receiver) source() *amqp.Source {
	s := &amqp.Source{Outcomes: supportedOutcomes, DefaultOutcome: &amqp.Modified{DeliveryFailed: true}}
	if r.selector != "" {
		s.Filter = message.Map{
			{Key: amqp.FilterSelector, Value: &message.Described{Descriptor: amqp.FilterSelector, Value: r.selector}},
		}
	}
	s.Capabilities = r.options.Capabilities
	if r.refusesTopic {
		s.DistributionMode = amqp.DistributionMove // for a topic, the broker answers with copy
	}
	if r.subscription != nil {
		r.subscription.applyTo(s)
	}
	if r.browser != nil {
		s.DistributionMode = amqp.DistributionCopy
	}
	if r.temporary {
		requestTemporary(s)
	} else {
		s.Address = message.Some(r.address)
	}
	return s
}

// properties returns those of the receiver's Attach.
func (r *Receiver) properties() message.Map {
	all := slices.Clip(r.options.Properties)
	if r.handlers > 0 {
		all = append(all, message.Pair{Key: amqp.PropHandlers, Value: uint32(r.handlers)})
	}
	if r.batch.Size > 0 {
		all = append(all, message.Pair{Key: amqp.PropMaxBytes, Value: uint64(r.batch.Bytes)})
	}
	return all
}

// requestTemporary makes s ask for a queue that the broker creates and names, and deletes with the link or its
// connection.
func requestTemporary(s *amqp.Source) {
	s.Dynamic, s.ExpiryPolicy = true, amqp.ExpiryLinkDetach
	s.DynamicNodeProperties = message.Map{{Key: amqp.PropLifetimePolicy, Value: amqp.DeleteOnClose}}
	s.Capabilities = []message.Symbol{amqp.CapTemporaryQueue}
}

// adoptAddress takes the name of the new temporary queue from the broker's source. It returns false if there is
// no name.
func (r *Receiver) adoptAddress(source *amqp.Source) bool {
	if source == nil || source.Address.V == "" {
		return false
	}
	former := r.address
	r.address = source.Address.V
	if former != "" {
		r.session.client.emit(Event{Kind: TemporaryQueueRecreated, Receiver: r, Addr: r.address, Former: former})
	}
	return true
}
