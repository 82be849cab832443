package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file has the parts of a subscription that only topics use. backlog_topic.go explains how a topic keeps its
// messages, and what a skip marker is.

// topicSubscription holds the fields of a subscription that only a topic's subscription uses.
type topicSubscription struct {
	slot    uint32 // index in subscriptionTable.bySlot; 0 means that this is a queue
	awakeAt int    // index in parking.awake, unless it is parked
	options command.Subscription
	key     subscriptionKey
	// filter is the subscription's selector, or nil. It is applied as messages arrive, without waiting for a
	// consumer.
	filter *filter
	// implicitSince is 0 unless the subscription is implicit (subscriptions_implicit.go). It is then the topic's
	// nextOrdinal at its creation.
	implicitSince uint64
	// pinnedBy is the connection that keeps the subscription alive while it has no consumers, or nil.
	pinnedBy *conn
	refs     int // number of links, including ended ones that still hold deliveries
	// ending is true once the subscription's name has been freed. The subscription is then deleted with its
	// last link.
	ending bool
	// declared is true if only an operator may replace or delete it (subscriptions_owner.go).
	declared bool
	// pinUntilClose keeps the pin until the connection ends. Otherwise the first consumer removes it.
	pinUntilClose bool
	// deleting is true while a job releases the subscription's messages. remaining counts the messages and skip
	// markers that the job has yet to visit.
	deleting   bool
	remaining  uint64
	deliveries uint64 // number of its deliveries, including skip markers
	// releasedBytes is the part of the topic's publishedBytes that this subscription never had or no longer
	// has. Either may wrap around, which leaves their difference correct. While the subscription is parked,
	// publishedBytes counts as 0.
	releasedBytes uint64
}

// bytes returns the size of a subscription's messages in all states, purged ones included until they are dropped.
func (s *subscription) bytes() uint64 {
	if s.isQueue() {
		return s.address.bytes
	}
	if s.parked() {
		return -s.releasedBytes
	}
	return s.address.publishedBytes - s.releasedBytes
}

// subscriptionKey identifies a named subscription.
type subscriptionKey struct {
	principal, container, name string
	durable                    bool
}

// fullName returns the name shown to users: topic::subscription, or just the address if the subscription has no
// name.
func (s *subscription) fullName() string {
	if s.options.Name == "" {
		return s.address.name
	}
	return s.address.name + "::" + s.options.Name
}
