package migrate

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// classicDeliveries is how often Classic's client tries a message by default, also across the deaths of its process.
const classicDeliveries = 7

// policyEntry has all settings of the destinations for which Classic chooses it. Entries inherit nothing.
type policyEntry struct {
	// kind and text are its destination as written, and destinations has the members of that list.
	kind, text   string
	destinations []destination
	deadLetters  deadLetterStrategy
	exclusive    *element
}

// inline takes the elements at a path. It records a fault for a Spring bean or a reference on the way, because the
// translation would be wrong without their content.
func inline(r *report, e *element, path ...string) []*element {
	for i := range path {
		for _, step := range e.all(path[:i+1]...) {
			if isIndirect(step) {
				r.fault(step, "Spring beans and references are not read; write its content in place, with ActiveMQ's elements")
			}
		}
	}
	return e.all(path...)
}

func isIndirect(e *element) bool {
	return e.isAttribute || slices.ContainsFunc([]string{"bean", "ref", "list", "property", "include"},
		func(name string) bool { return e.peek(name) != nil })
}

// readPolicies also declares the dead-letter queues whose names are known.
func (c *classic) readPolicies(broker *element) {
	c.fallback = c.readPolicyEntry(&element{name: "the default dead-letter queue", file: broker.file, line: broker.line})
	for _, policyMap := range inline(c.r, broker, "destinationPolicy", "policyMap") {
		for _, e := range inline(c.r, policyMap, "defaultEntry", "policyEntry") {
			c.fallback = c.readPolicyEntry(e)
		}
		for _, e := range inline(c.r, policyMap, "policyEntries", "policyEntry") {
			if kind, text := readTarget(c.r, e); text != "" {
				x := c.readPolicyEntry(e)
				x.kind, x.text = kind, text
				x.destinations = slices.DeleteFunc(parseDestinations(kind, text), isNeverChosen)
				if len(x.destinations) == 0 {
					c.r.leaveOut(Unneeded, e, "it is for advisory topics, or has words after > and so was never chosen")
				}
				c.entries = append(c.entries, x)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.declared.byName)) {
		old := c.declared.byName[name][0]
		for _, x := range c.choose(old) {
			c.declareDeadLetterQueue(x.deadLetters, old)
		}
	}
	for _, x := range append([]*policyEntry{c.fallback}, c.entries...) {
		c.declareDeadLetterQueue(x.deadLetters, &oldAddress{name: anyWord, kind: adminapi.KindQueue})
	}
}

// readOfflineTimeout sets c.offlineTimeout. In Classic, -1 for either attribute turns the deletion off.
func (c *classic) readOfflineTimeout(broker *element) {
	timeout := broker.peek("offlineDurableSubscriberTimeout")
	if !c.r.isCount(timeout) || c.r.optional(broker.peek("offlineDurableSubscriberTaskSchedule")) == "-1" {
		return
	}
	c.offlineTimeout = broker.take(timeout.name)
	c.r.note(Changed, timeout, "it became subscription-expiry, except for %s, whose subscriptions stand for consumer "+
		"queues; the time does not count while the cluster is down", virtualTopics)
}

// isNeverChosen reports whether a name has other words after a >. Classic's policy map takes that > literally.
func isNeverChosen(d destination) bool {
	words := strings.Split(d.name, ".")
	at := slices.Index(words, descendants)
	return d.isAdvisory() || (at >= 0 && slices.ContainsFunc(words[at:], func(w string) bool { return w != descendants }))
}

func (c *classic) readPolicyEntry(e *element) *policyEntry {
	return &policyEntry{deadLetters: readDeadLetterStrategy(c.r, e), exclusive: e.take("allConsumersExclusiveByDefault")}
}

// choose returns the entries that Classic may choose for an address. It sorts them by an order that is not always
// consistent, so the choice is certain only if one entry comes before all others.
func (c *classic) choose(old *oldAddress) []*policyEntry {
	var matching, possible []*policyEntry
	for _, x := range c.entries {
		applies := never
		for _, d := range x.destinations {
			applies = max(applies, d.test(old))
		}
		if applies == always {
			matching = append(matching, x)
		} else if applies == sometimes {
			possible = append(possible, x)
		}
	}
	if matching == nil {
		matching = []*policyEntry{c.fallback}
	}
	for _, x := range matching {
		rival := func(y *policyEntry) bool { return y != x && (!x.precedes(y, old) || y.precedes(x, old)) }
		if !slices.ContainsFunc(matching, rival) {
			return append([]*policyEntry{x}, possible...)
		}
	}
	return append(matching, possible...)
}

// precedes is Classic's order: the exact name, then an entry whose text the other matches, then the alphabet.
func (x *policyEntry) precedes(y *policyEntry, old *oldAddress) bool {
	switch {
	case x.text == old.name || y.text == old.name:
		return x.text == old.name
	case x.kind != y.kind:
		return x.kind == adminapi.KindQueue
	case x.matchesText(y.text):
		return false
	}
	return y.matchesText(x.text) || slices.Compare(utf16.Encode([]rune(x.text)), utf16.Encode([]rune(y.text))) < 0
}

// matchesText applies the wildcard of x to another entry's text. If x ends in >, a * in that text matches any word.
func (x *policyEntry) matchesText(text string) bool {
	own, other := strings.Split(x.text, "."), strings.Split(text, ".")
	open := false
	for len(own) > 0 && own[len(own)-1] == descendants {
		own, open = own[:len(own)-1], true
	}
	if open {
		other = other[:min(len(other), len(own))]
	}
	return !strings.Contains(x.text, ",") && slices.EqualFunc(own, other, func(a, b string) bool {
		return a == b || a == pattern.One || (open && b == pattern.One)
	})
}

// choice is an entry that may have applied to a destination.
type choice struct {
	*policyEntry
	old *oldAddress
}

// choices returns what may have applied to the messages that a name now holds. A virtual topic also holds those of
// its undeclared consumer queues, which are now its subscriptions.
func (c *classic) choices(name string) (all []choice) {
	for _, old := range c.oldAddresses(name) {
		for _, x := range c.choose(old) {
			all = append(all, choice{x, old})
		}
	}
	if !pattern.Match(virtualTopics, name) {
		return all
	}
	const queues = consumerPrefix + virtualTopics
	queue := &oldAddress{name: strings.Replace(consumerPrefix, pattern.One, anyWord, 1) + name, kind: adminapi.KindQueue}
	covered := false
	for _, x := range c.entries {
		for _, d := range x.destinations {
			if d.kind == adminapi.KindQueue && (d.pattern == "" || pattern.Overlaps(d.pattern, queues)) {
				all = append(all, choice{x, queue})
				covered = covered || pattern.Covers(d.pattern, queues)
			}
		}
	}
	if !covered {
		all = append(all, choice{c.fallback, queue})
	}
	return all
}

func (c *classic) policies(name string) (all []policy) {
	for _, x := range c.choices(name) {
		p := policy{command.MaxFailures: {number: classicDeliveries}}
		p.setFlag(command.Exclusive, x.exclusive, x.old.kind == adminapi.KindQueue && c.r.boolean(x.exclusive))
		c.setDeadLetters(p, x)
		if e := c.offlineTimeout; e != nil && !pattern.Match(virtualTopics, name) {
			p.setSubscriptionExpiry(c.r, e, c.r.count(e))
		}
		if isDeadLetterQueue(name) {
			p = p.forDeadLetters()
		}
		all = append(all, p)
	}
	return all
}
