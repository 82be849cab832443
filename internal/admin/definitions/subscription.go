package definitions

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/input/yamldoc"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// kindSubscription is the Kind of a subscription's Change, whose Name is TOPIC::NAME.
const kindSubscription = "subscription"

// Subscription is a durable subscription of a topic. Its User must be given.
type Subscription struct {
	Topic string `json:"topic"`
	adminapi.NewSubscription
}

// subscriptionKey identifies a durable subscription in a cluster, whatever its topic.
type subscriptionKey struct{ user, client, name string }

func (s Subscription) key() subscriptionKey { return subscriptionKey{s.User, s.Client, s.Name} }

func (s Subscription) fullName() string { return s.Topic + "::" + s.Name }

func (s Subscription) compare(other Subscription) int {
	return cmp.Or(cmp.Compare(s.Topic, other.Topic), cmp.Compare(s.Name, other.Name),
		cmp.Compare(s.User, other.User), cmp.Compare(s.Client, other.Client))
}

// selectorForm returns the parsed selector, in which spelling makes no difference.
func (s Subscription) selectorForm() ([]byte, error) {
	if strings.TrimSpace(s.Selector) == "" {
		return nil, nil
	}
	parsed, err := selector.Parse(s.Selector)
	if err != nil {
		return nil, err
	}
	return parsed.AppendTo(nil), nil
}

// equals reports whether two subscriptions with one key have the same settings.
func (s Subscription) equals(other Subscription) bool {
	form, _ := s.selectorForm() // Parse or the cluster has checked it
	otherForm, _ := other.selectorForm()
	return s.Topic == other.Topic && s.Shared == other.Shared && bytes.Equal(form, otherForm)
}

// subscriptionOf leaves out Shared if there is no client ID, which implies it.
func subscriptionOf(s *adminapi.Subscription) Subscription {
	return Subscription{s.Topic, adminapi.NewSubscription{
		Name: s.Name, User: s.User, Client: s.Client, Shared: s.Shared && s.Client != "", Selector: s.SelectorText,
	}}
}

// exportSubscriptions needs the topics and users of f.
func (f *File) exportSubscriptions(ctx context.Context, api adminapi.Client) error {
	all, err := adminapi.ListSubscriptions().All(ctx, api)
	f.durable = map[subscriptionKey]adminapi.Subscription{}
	for _, s := range all {
		if !s.Durable {
			continue
		}
		f.durable[subscriptionOf(&s).key()] = s
		if f.whyNotExported(&s) == "" {
			f.Subscriptions = append(f.Subscriptions, subscriptionOf(&s))
		}
	}
	slices.SortFunc(f.Subscriptions, Subscription.compare)
	return err
}

// whyNotExported says why the exported file could not create s in an empty cluster, or returns "". A prune keeps such a
// subscription, because its absence from a file means nothing.
func (f *File) whyNotExported(s *adminapi.Subscription) string {
	_, isLocal := f.Users[s.User]
	switch topic := f.found[s.Topic]; {
	case s.User == command.BridgePrincipal:
		return "a bridge reads it"
	case s.Undeclarable || isAutomatic(&topic):
		return "only its consumer can create it"
	case !isLocal && s.User != command.Anonymous:
		return fmt.Sprintf("its user %s is external, or has been removed", s.User)
	}
	return ""
}

func (p *parser) checkSubscriptions() {
	seen := map[subscriptionKey]bool{}
	for i := range p.file.Subscriptions {
		s := &p.file.Subscriptions[i]
		s.Shared = s.Shared && s.Client != ""
		_, err := s.selectorForm()
		switch {
		case s.Topic == "" || s.Name == "" || s.User == "":
			err = errors.New("it needs a topic, a name, and the user whose consumers read it")
		case strings.Contains(s.Name, "|") || len(s.Name) > command.MaxSubscriptionName:
			err = errors.New("its name can have up to 4,096 bytes, without |")
		case seen[s.key()]:
			err = errors.New("its user has another one with that name; use a name of its own for each, even in another topic")
		}
		if err = cmp.Or(err, adminapi.CheckNoPrefix(s.Topic)); err != nil && len(p.faults) < yamldoc.MaxFaults {
			p.faults = append(p.faults, p.file.atSubscription(i, err))
		}
		seen[s.key()] = true
	}
}

// subscriptionLines returns the lines of the entries under the key subscriptions. ok is false if the file lacks that
// key.
func (f *File) subscriptionLines() (lines []int, ok bool) {
	entries, _ := f.source.Entries()
	for _, e := range entries {
		if e.Key != "subscriptions" {
			continue
		}
		items, _ := e.Value.Items()
		for _, item := range items {
			if !item.IsEmpty() {
				lines = append(lines, item.Line())
			}
		}
		return lines, true
	}
	return nil, false
}

// atSubscription puts the line and the name of the subscription with the index i before err.
func (f *File) atSubscription(i int, err error) error {
	lines, _ := f.subscriptionLines()
	return fmt.Errorf("line %d: subscription %.300q: %w", lines[i], f.Subscriptions[i].fullName(), err)
}

// adoptSubscriptions gives a subscription whose user a development node lacks to the user that its clients then have.
func (f *File) adoptSubscriptions(have *File) error {
	seen := map[subscriptionKey]bool{}
	for i := range f.Subscriptions {
		s := &f.Subscriptions[i]
		if !have.hasUser[s.User] {
			s.User = command.Anonymous
		}
		if seen[s.key()] {
			return f.atSubscription(i, errors.New("another one has the same name, and all clients of a development node "+
				"are one user; use a name of its own for each"))
		}
		seen[s.key()] = true
	}
	return nil
}

// predecessors finds the subscriptions whose user want has changed. It maps the key of each that the cluster lacks to
// the cluster's only one with that topic, client ID and name which want does not list.
func predecessors(have, want *File) map[subscriptionKey]subscriptionKey {
	type namesake struct{ topic, client, name string }
	unlisted := maps.Clone(have.durable)
	for _, s := range want.Subscriptions {
		delete(unlisted, s.key())
	}
	candidates := map[namesake][]subscriptionKey{}
	for key, s := range unlisted {
		n := namesake{s.Topic, s.Client, s.Name}
		candidates[n] = append(candidates[n], key)
	}
	found := map[subscriptionKey]subscriptionKey{}
	for _, s := range want.Subscriptions {
		n := namesake{s.Topic, s.Client, s.Name}
		if _, exists := have.durable[s.key()]; !exists && len(candidates[n]) == 1 {
			found[s.key()] = candidates[n][0]
			delete(candidates, n)
		}
	}
	return found
}

// transfer returns the change that hands old to another user. It counts as in use, and so needs force: the file may
// just as well mean a second subscription, and its user must then not get the messages of the first.
func transfer(old *adminapi.Subscription, user string) Change {
	was, to := subscriptionOf(old), subscriptionOf(old)
	to.User = user
	c := Change{Action: Update, Kind: kindSubscription, Name: was.fullName(), Was: was, To: to}
	c.transfers = new(*old)
	c.InUse = fmt.Sprintf("%s, passing from user %s to %s", input.Counted(old.Depth, "message"), old.User, user)
	if old.Consumers > 0 {
		c.loss = fmt.Sprintf("subscription %s would pass to user %s, and has consumers: stop them first, or list it "+
			"for both users", c.Name, user)
	}
	return c
}

// diffSubscriptions returns the subscriptions to create, declare, transfer or replace.
func diffSubscriptions(have, want *File) (changes []Change, err error) {
	former := predecessors(have, want)
	for i, s := range want.Subscriptions {
		if err := checkSubscriptionEnds(have, want, s); err != nil {
			return nil, want.atSubscription(i, err)
		}
		old, exists := have.durable[s.key()]
		if key, ok := former[s.key()]; ok {
			old, exists = have.durable[key], true
			changes = append(changes, transfer(&old, s.User))
			old.User = s.User
		}
		was := subscriptionOf(&old)
		c := Change{Action: Add, Kind: kindSubscription, Name: s.fullName(), To: s}
		switch {
		case !exists:
		case was.equals(s) && !old.Undeclarable:
			if old.Declared || !command.DeclaredSubscriptions.In(have.level) {
				continue
			}
			c.Action, c.Was = Update, "not declared"
		case old.Implicit && was.Topic == s.Topic && was.Shared == s.Shared: // it takes the selector in place
			c.Action, c.Was = Update, was
		default:
			c.Action, c.Was = Update, was
			c.noteDeletion(&old)
		}
		changes = append(changes, c)
	}
	return changes, nil
}

func checkSubscriptionEnds(have, want *File, s Subscription) error {
	_, isListed := want.Users[s.User]
	switch {
	case have.found[s.Topic].Kind != adminapi.KindTopic && command.IsWildcard(s.Topic):
		return errors.New("only its consumer can create the subscription of a wildcard")
	case have.found[s.Topic].Kind != adminapi.KindTopic && !slices.Contains(want.Topics, s.Topic):
		return fmt.Errorf("there is no topic %.300q: list it under topics", s.Topic)
	case !isListed && !have.hasUser[s.User] && s.User != command.Anonymous:
		return fmt.Errorf("there is no user %.300q: list it under users", s.User)
	}
	return nil
}

// pruneSubscriptions returns the subscriptions to remove, and those to keep. A file without the key has neither.
func pruneSubscriptions(have, want *File, removedTopics map[string]bool) (changes []Change, kept []Kept) {
	if _, ok := want.subscriptionLines(); !ok {
		return nil, nil
	}
	wanted := map[subscriptionKey]bool{}
	for _, s := range want.Subscriptions {
		wanted[s.key()] = true
	}
	for _, key := range predecessors(have, want) {
		wanted[key] = true
	}
	var unwanted []Subscription
	for key, s := range have.durable {
		if !wanted[key] && !removedTopics[s.Topic] {
			unwanted = append(unwanted, subscriptionOf(&s))
		}
	}
	slices.SortFunc(unwanted, Subscription.compare)
	for _, s := range unwanted {
		old := have.durable[s.key()]
		if reason := have.whyNotExported(&old); reason != "" {
			kept = append(kept, Kept{kindSubscription, s.fullName(), reason})
			continue
		}
		c := Change{Action: Remove, Kind: kindSubscription, Name: s.fullName(), Was: s}
		c.noteDeletion(&old)
		changes = append(changes, c)
	}
	return changes, kept
}

// noteDeletion makes c delete a subscription. Even an empty one counts as in use, because it collects later messages.
func (c *Change) noteDeletion(old *adminapi.Subscription) {
	c.deletes = new(*old)
	c.InUse = input.Counted(old.Depth, "message") + ", " + input.Counted(old.Consumers, "consumer")
	c.Seen = adminapi.Seen{Messages: old.Depth, Mark: old.Mark}
	if old.Consumers > 0 {
		c.loss = fmt.Sprintf("subscription %s would be deleted, and has consumers: stop them first", c.Name)
	}
}

// unreadSubscriptions returns a sentence for each new subscription that its user may not read once the changes are
// made.
func unreadSubscriptions(have *File, changes []Change) (warnings []string) {
	after := File{Users: changed(have.Users, "user", changes), Roles: changed(have.Roles, "role", changes)}
	for _, c := range changes {
		s, ok := c.To.(Subscription)
		_, isLocal := after.Users[s.User]
		isExternal := !isLocal && have.hasUser[s.User]
		if ok && len(after.Users) > 0 && !isExternal && !after.permitOf(s.User).Allows(command.PermConsume, s.Topic) {
			warnings = append(warnings, fmt.Sprintf(
				"subscription %s will only fill up, because its user %s may not consume from %s", c.Name, s.User, s.Topic))
		}
	}
	return warnings
}
