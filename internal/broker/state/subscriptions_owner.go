package state

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file has the rules that keep a reader from wiping or stranding the messages of a durable subscription.
//
// A subscription is declared once an operator has asked for it with a SubscriptionCreate. No client can then replace or
// delete it. Subscriptions are namesakes if they differ in their user, but not in their topic, client ID and name. Only
// an operator creates a namesake, because a reader that asks for one has most likely just changed its login.

// declare notes that an operator relies on s as it is.
func (sb *subscriptionTable) declare(s *subscription) {
	if !s.declared && sb.cluster.has(command.DeclaredSubscriptions) {
		s.declared = true
		sb.mark(s)
	}
}

// checkClientMayDelete refuses to let a client delete a declared subscription. The refusal names the selector, because
// Artemis's client deletes a subscription in order to change that.
func (s *subscription) checkClientMayDelete() *command.Refusal {
	if !s.declared {
		return nil
	}
	return refusal(command.CondNotAllowed, "an operator has declared subscription %q with %s, so a client cannot delete "+
		"or change it: an operator can (oncemq sub rm)", s.fullName(), describeSelector(s.filter.sourceText()))
}

// refuseOtherReader is the answer to a reader that asks for the declared subscription s with other settings.
func (s *subscription) refuseOtherReader(
	condition, topic string, wanted command.Subscription, selector string,
) *command.Refusal {
	asked := describeSelector(selector)
	switch {
	case topic != s.address.name:
		asked += fmt.Sprintf(" on topic %+.300q", topic)
	case wanted.NoLocal:
		asked += " and no-local"
	case wanted != s.options:
		asked += " and other sharing"
	}
	return refusal(condition, "an operator has declared subscription %q with %s, but this reader asks for "+
		"%s: ask for the same, or read the address %[1]q, which takes it as it is",
		s.fullName(), describeSelector(s.filter.sourceText()), asked)
}

func describeSelector(text string) string {
	if text == "" {
		return "no selector"
	}
	return fmt.Sprintf("the selector %.1000q", text)
}

// namesakeKey is what namesakes have in common.
type namesakeKey struct {
	topic           *address
	container, name string
}

func (s *subscription) namesakeKey() namesakeKey {
	return namesakeKey{s.address, s.key.container, s.key.name}
}

// checkNoNamesake refuses to create a durable subscription that another user has. topic is nil if it is new. The
// refusal tells nothing about that user or its subscription.
func (sb *subscriptionTable) checkNoNamesake(topic *address, key subscriptionKey) *command.Refusal {
	if !key.durable || !sb.cluster.has(command.NamesakesAreRefused) {
		return nil
	}
	names := []namesakeKey{{topic, key.container, key.name}}
	if key.container != "" { // an operator's subscription for a queue of Artemis has that queue's whole name
		names = append(names, namesakeKey{topic, "", key.container + "." + key.name})
	}
	for _, name := range names {
		for s := range sb.namesakes.Of(name).From(0) {
			if sb.named[s.key] == s && s.key.principal != key.principal {
				return refusal(command.CondNotAllowed, "subscription %q belongs to another user, and user %s would miss its "+
					"messages: an operator can hand it over (oncemq sub transfer), or give this user one of its own "+
					"(oncemq sub create --user)", s.fullName(), key.principal)
			}
		}
	}
	return nil
}

// checkNoQualifiedNamesake is checkNoNamesake for a reader of topic::name. It checks the subscriptions with a client ID
// that findByName would find if they were the reader's.
func (sb *subscriptionTable) checkNoQualifiedNamesake(topic *address, name string, c *conn) *command.Refusal {
	key := keyOf(c, &command.Subscription{Name: name, Durable: true})
	refused := sb.checkNoNamesake(topic, key)
	for at, dots := 0, 0; refused == nil && dots < maxDots; dots++ {
		n := strings.IndexByte(name[at:], '.')
		if n < 0 {
			break
		}
		at += n + 1
		key.container, key.name = name[:at-1], name[at:]
		refused = sb.checkNoNamesake(topic, key)
	}
	return refused
}

// Belongings counts what is kept under a user's name, also after the user is deleted: durable subscriptions, routes,
// and two-phase transactions that await a decision or its owner.
func (v *View) Belongings(user string) (subscriptions, routes, transactions int) {
	if v.access.accounts.find(user).queues > 0 {
		for _, s := range v.subscriptions.bySlot {
			if s != nil && s.key.principal == user && s.options.Durable && v.subscriptions.named[s.key] == s {
				subscriptions++
			}
		}
	}
	if own := v.branches.byUser[user]; own != nil {
		transactions = len(own.waiting)
	}
	return subscriptions, v.routes.byOwner.Of(user).Len(), transactions
}
