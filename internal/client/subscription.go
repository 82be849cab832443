package client

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Subscription describes a subscription to a topic, as in JMS.
type Subscription struct {
	// Name identifies a durable or shared subscription. It is unique per container ID or, if Global is set, per
	// user.
	Name string
	// A Durable subscription outlives its receivers. A Shared one divides its messages among several receivers.
	Durable, Shared, Global bool
	// NoLocal excludes the messages sent by connections with the same container ID.
	NoLocal bool
}

// linkName returns the name for a link to the subscription, because the broker finds a subscription by the
// link's name. unique is a name that no other link has. The links of a shared subscription need distinct names,
// so their name is the subscription's, "|" and unique.
func (x *Subscription) linkName(unique string) string {
	switch {
	case x.Shared:
		return x.Name + "|" + unique
	case x.Durable:
		return x.Name
	}
	return unique
}

// applyTo makes source ask for the subscription.
func (x *Subscription) applyTo(source *amqp.Source) {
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

// capabilities returns the capabilities that, together with the link's name, identify the subscription.
func (x *Subscription) capabilities() (list []message.Symbol) {
	if x.Shared {
		list = append(list, amqp.CapShared)
	}
	if x.Global {
		list = append(list, amqp.CapGlobal)
	}
	return list
}

// checkNotReading returns an error if one of the client's receivers has the given link name. To delete a
// subscription, the client attaches a link with its name, and the broker would then take the link away from
// that receiver.
func (c *Client) checkNotReading(name string) error {
	for _, s := range c.sessions {
		for _, r := range s.receivers {
			if r.name == name {
				return &amqp.Error{Condition: amqp.ErrCondResourceLocked, Description: fmt.Sprintf("a receiver of this client reads the subscription %q: close it first", name)}
			}
		}
	}
	return nil
}

// checkGranted returns an error if the receiver must not read the source with which the broker has answered.
func (r *Receiver) checkGranted(source *amqp.Source) error {
	if ignored := r.ignoredOption(source); ignored != "" {
		return fmt.Errorf("oncemq: the broker ignores the %s of the receiver of %q: it would deliver the wrong messages",
			ignored, r.address)
	}
	if r.refusesTopic && source != nil && source.DistributionMode == amqp.DistributionCopy {
		return &amqp.Error{Condition: amqp.ErrCondNotAllowed, Description: fmt.Sprintf(
			"%q is a topic, not a queue, so a restart would miss messages: name a subscription, as in "+
				"topic://TOPIC::NAME. Outside a service, a single worker can accept that with NotDurable", r.address)}
	}
	return nil
}

// ignoredOption returns the name of an option that the receiver asked for and the broker did not confirm in
// source, or "" if there is none. It checks only the options that determine which messages arrive. The selector
// and no-local are the only filters that the receiver sends, so counting the confirmed filters is enough.
func (r *Receiver) ignoredOption(source *amqp.Source) string {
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

// reportNewSubscription emits SubscriptionRecreated if the properties of the broker's Attach name another subscription
// than those of its previous one. A link to a queue names none.
func (r *Receiver) reportNewSubscription(properties message.Map) {
	was, is := subscriptionID(r.granted), subscriptionID(properties)
	if was != 0 && is != 0 && was != is && !r.closing {
		r.session.client.emit(Event{Kind: SubscriptionRecreated, Receiver: r, Addr: r.address})
	}
}

func subscriptionID(properties message.Map) uint64 {
	v, _ := properties.Lookup(string(amqp.PropSubscriptionID))
	id, _ := v.(uint64)
	return id
}

// Unsubscribe closes the receiver and deletes its durable subscription, unless another receiver is reading it.
// If the connection is lost first, the client deletes the subscription on the next connection, so that it does
// not keep collecting messages.
func (r *Receiver) Unsubscribe() {
	r.unsubscribing = true
	r.Close()
}

// unconfirmedUnsubscribe returns the result of Closing for a receiver that stops without the broker's Detach.
// That is an error if a durable subscription was to be deleted, because it may still exist and collect
// messages.
func (r *Receiver) unconfirmedUnsubscribe(cause error) error {
	if !r.unsubscribing || r.subscription == nil || !r.subscription.Durable {
		return nil
	}
	return fmt.Errorf("%w: subscription %q may still exist: %w", ErrUnknown, r.subscription.Name, cause)
}

// unsubscribeResult returns the result of Closing for a receiver that the broker has detached. That is an error
// if the broker refused to delete a durable subscription. A subscription that was already gone counts as
// deleted.
func (r *Receiver) unsubscribeResult(detach *engine.Event) error {
	if !r.unsubscribing || r.subscription == nil || !r.subscription.Durable || detach.Err == nil {
		return nil
	}
	if c := detach.Err.AMQP.Condition; c == amqp.ErrCondNotFound || c == amqp.ErrCondResourceDeleted {
		return nil
	}
	return fmt.Errorf("subscription %q was not deleted: %w", r.subscription.Name, &detach.Err.AMQP)
}

// mustUnsubscribe reports whether the receiver has to delete a durable subscription. It must then wait for the
// broker's Detach, which is the only confirmation.
func (r *Receiver) mustUnsubscribe() bool {
	return r.unsubscribing && r.subscription != nil && r.subscription.Durable && r.session.err == nil
}
