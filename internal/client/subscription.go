package client

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Subscription is what a receiver reads of a topic (conformance.md rows 73 to 79).
type Subscription struct {
	// Name is that of a durable or shared one, unique in the client's container or, where it is Global, among all of the user's.
	Name string
	// Durable: it stays when its receivers go. Shared: its receivers get each message together once.
	Durable, Shared, Global bool
	// NoLocal: what connections of the container send isn't for it.
	NoLocal bool
}

// linkName is the link's: it is how a subscription is named; a shared one's links have more behind a bar.
func (x *Subscription) linkName(made string) string {
	switch {
	case x.Shared:
		return x.Name + "|" + made
	case x.Durable:
		return x.Name
	}
	return made
}

// ask makes the source say it.
func (x *Subscription) ask(source *amqp.Source) {
	source.DistributionMode = amqp.DistributionCopy
	source.Capabilities = append([]message.Symbol{amqp.CapTopic}, x.capabilities()...)
	if x.Durable {
		source.Durable, source.ExpiryPolicy = amqp.DurabilityUnsettledState, amqp.ExpiryNever
	}
	if x.NoLocal {
		source.Filter = append(source.Filter, message.Pair{
			Key: amqp.FilterNoLocal, Value: &message.Described{Descriptor: amqp.FilterNoLocal, Value: message.List{}},
		})
	}
}

// capabilities say whose it is, besides the link's name.
func (x *Subscription) capabilities() (list []message.Symbol) {
	if x.Shared {
		list = append(list, amqp.CapShared)
	}
	if x.Global {
		list = append(list, amqp.CapGlobal)
	}
	return list
}

// reading refuses to look for a subscription that a receiver of this client reads by a link of that name: the broker would give its link to who looks.
func (c *Core) reading(name string) error {
	for _, s := range c.sessions {
		for _, r := range s.receivers {
			if r.name == name {
				return &amqp.Error{Condition: amqp.ErrCondResourceLocked, Description: fmt.Sprintf("a receiver of this client reads the subscription %q: close it first", name)}
			}
		}
	}
	return nil
}

// ignored is what the broker's answer leaves out of what was asked for and decides which messages come.
func (r *Receiver) ignored(source *amqp.Source) string {
	honoured := 0
	if source != nil {
		honoured = len(source.Filter)
	}
	noLocal := r.subscription != nil && r.subscription.NoLocal
	switch {
	case r.selector != "" && noLocal && honoured < 2:
		return "selector or no-local"
	case r.selector != "" && honoured == 0:
		return "selector"
	case noLocal && honoured == 0:
		return "no-local"
	case r.browser != nil && (source == nil || source.DistributionMode != amqp.DistributionCopy):
		return "distribution-mode copy"
	case r.subscription != nil && r.subscription.Durable && (source == nil || source.Durable == amqp.DurabilityNone):
		return "durable subscription"
	}
	return ""
}

// End closes the receiver, and its durable subscription with it, if no other reads that. Where the connection is lost meanwhile, the next one looks for the
// subscription, and ends it: else it would stay, and gather messages, though its end was told.
func (r *Receiver) End() {
	r.ends = true
	r.Close()
}

// unconfirmedEnd returns the result of Closing for a receiver that stops without the broker's Detach: an error if a
// durable subscription was to be deleted, because it may still exist and collect messages.
func (r *Receiver) unconfirmedEnd(cause error) error {
	if !r.ends || r.subscription == nil || !r.subscription.Durable {
		return nil
	}
	return fmt.Errorf("%w: subscription %q may still exist: %w", ErrUnknown, r.subscription.Name, cause)
}

// refusedEnd returns the result of Closing for a receiver that the broker has detached: an error if the broker
// refused to delete a durable subscription. One that is gone already counts as deleted.
func (r *Receiver) refusedEnd(detach *engine.Event) error {
	if !r.ends || r.subscription == nil || !r.subscription.Durable || detach.Err == nil {
		return nil
	}
	if c := detach.Err.AMQP.Condition; c == amqp.ErrCondNotFound || c == amqp.ErrCondResourceDeleted {
		return nil
	}
	return fmt.Errorf("subscription %q was not deleted: %w", r.subscription.Name, &detach.Err.AMQP)
}

// unsubscribes says that a durable subscription is to end with the receiver: only the broker's Detach says that it has.
func (r *Receiver) unsubscribes() bool {
	return r.ends && r.subscription != nil && r.subscription.Durable && r.session.err == nil
}
