package state

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxSubscriptionName limits the name of a subscription, and the container ID that an operator gives it, in
// bytes.
const maxSubscriptionName = 4096

// createdAs returns the key and the options of the subscription that c asks for.
func createdAs(c *command.SubscriptionCreate) (subscriptionKey, command.Subscription) {
	return subscriptionKey{principal: c.User, container: c.Container, name: c.Name, durable: true},
		command.Subscription{Durable: true, Shared: c.Shared, Global: c.Container == "", Name: c.Name}
}

// checkSubscriptionCreate sets p.subscription if an equal subscription exists.
func (ad *addressTable) checkSubscriptionCreate(c *command.SubscriptionCreate, p *plan) *command.Refusal {
	var err error
	p.filter, err = newFilter(c.Filter)
	p.address = ad.byName[c.Topic]
	switch a := p.address; {
	case err != nil:
		return refusal(command.CondInvalid, "the selector can't be read: %v", err)
	case a == nil:
		return refusal(command.CondNotFound, "there is no topic %+.300q", c.Topic)
	case !a.topic:
		return refusal(command.CondPrecondition, "%q is a queue, not a topic", c.Topic)
	case a.owned():
		return refusal(command.CondNotAllowed, "%s is a temporary topic, so it can't have durable subscriptions", c.Topic)
	case c.Name == "" || len(c.Name) > maxSubscriptionName || strings.Contains(c.Name, "|"):
		return refusal(command.CondInvalid, "a subscription needs a name of 1 to 4,096 bytes without |")
	case len(c.Container) > maxSubscriptionName || c.Container == "" && !c.Shared:
		return refusal(command.CondInvalid, "an unshared subscription needs a client ID, which has at most 4,096 bytes")
	case c.User != command.Anonymous && ad.access.users[c.User] == nil:
		return refusal(command.CondNotFound, "there is no user %+.300q", c.User)
	}
	key, is := createdAs(c)
	switch s := ad.named[key]; {
	case s != nil && s.address == p.address && s.options == is && s.filter.same(p.filter):
		p.subscription = s
		return nil
	case s != nil:
		return refusal(command.CondPrecondition,
			"subscription %q of topic %q exists with another topic, selector or sharing: "+
				"use another name, or delete it first", s.fullName(), s.address.name)
	case p.address.liveSubs >= maxSubscriptions:
		return refusal(command.CondLimit, "topic %q has %d subscriptions, which is the limit; delete some",
			c.Topic, maxSubscriptions)
	case ad.entry.position > maxIDPosition:
		return refusal(command.CondLimit, "too many commands in one entry; try again")
	}
	return ad.queuesOverQuota(ad.access.accounts.find(c.User), 1)
}
