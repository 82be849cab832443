package client

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Source is what a receiver asks for.
type Source struct {
	Address  string
	Selector string // which messages; empty: all
	Name     string // of the link; empty: a made one
	Prefetch int    // 0: the default
	// Subscription is what it reads of a topic, nil: what comes while it is attached.
	Subscription *Subscription
	// Find only looks whether there is such a durable subscription: nothing comes. End ends it.
	Find bool
	// Browse: it gets copies, and takes nothing.
	Browse bool
	// Temporary has the broker make a queue that goes with the connection; Address is empty, and Receiver.Address has the present one.
	Temporary bool
	// Settled: what is handed out is consumed, whatever becomes of it: nothing can be settled, and what has come here survives a connection.
	Settled bool
}

// source is the terminus that is asked for.
func (r *Receiver) source() *amqp.Source {
	s := &amqp.Source{Outcomes: outcomes, DefaultOutcome: &amqp.Modified{DeliveryFailed: true}}
	if r.selector != "" {
		s.Filter = message.Map{
			{Key: amqp.FilterSelector, Value: &message.Described{Descriptor: amqp.FilterSelector, Value: r.selector}},
		}
	}
	if r.subscription != nil {
		r.subscription.ask(s)
	}
	if r.browser != nil {
		s.DistributionMode = amqp.DistributionCopy
	}
	if r.temporary {
		askTemporary(s)
	} else {
		s.Address = message.Some(r.address)
	}
	return s
}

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
		r.session.client.emit(Event{Kind: Renamed, Receiver: r, Addr: r.address, Former: former})
	}
	return true
}
