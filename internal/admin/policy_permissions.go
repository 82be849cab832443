package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// A policy acts on messages, so it must not give its author what the author's grants withhold. The state does not
// know who wrote a policy: these checks run before the command is proposed.

// mayChangePolicy checks that the caller may give a policy these values, or delete it if values is nil.
func (a *api) mayChangePolicy(r *http.Request, name string, values []command.PolicyValue) error {
	who := callerOf(r)
	if who.permit.Allows(command.PermManage, toCluster) { // such a user can grant itself anything
		return nil
	}
	change, err := read(a, r, func(v *state.View) *policyChange { return newPolicyChange(v, name, values) })
	if err != nil {
		return err
	}
	no := change.check(who.permit)
	switch {
	case no == nil:
		return a.mayEraseIn(r, func(v *state.View) []string { return v.HistoriesShortenedBy(name, values) }, nil)
	case no.why == "":
		return a.deny(r, no.permission, no.address)
	}
	return a.denyChange(r, no)
}

// denyChange is deny for a permission that needs an explanation.
func (a *api) denyChange(r *http.Request, no *missingPermission) error {
	user := callerOf(r).name
	a.Logger.Warn("a change would exceed its author's permissions", "event", "audit.denied",
		"user", user, "permission", no.permission.String(), "address", no.address,
		"peer", r.RemoteAddr)
	return withStatus(http.StatusForbidden,
		fmt.Errorf("user %s needs the %s permission on %q for this change: %s", user, no.permission, no.address, no.why))
}

// policyChange is a proposed change of one policy, with the state to which it would apply.
type policyChange struct {
	level    uint32
	pattern  string
	old, new []command.PolicyValue
	policies []state.PolicyInfo // all policies after the change
}

// missingPermission is the reason for refusing a change. why is empty if the permission and the address explain
// it.
type missingPermission struct {
	permission   command.Permission
	address, why string
}

func newPolicyChange(v *state.View, name string, values []command.PolicyValue) *policyChange {
	c := &policyChange{pattern: name, new: values, policies: []state.PolicyInfo{{Pattern: name, Values: values}}}
	c.level, _ = v.Level()
	for _, p := range v.Policies() {
		if p.Pattern == name {
			c.old = p.Values
		} else {
			c.policies = append(c.policies, p)
		}
	}
	return c
}

// check returns the first permission that the author lacks, or nil.
func (c *policyChange) check(author *command.Permit) *missingPermission {
	if no := c.checkSource(author, addressesOf(c.pattern)); no != nil {
		return no
	}
	// Its author could otherwise send a false name while the setting is off, and then move that message anywhere.
	if c.changes(command.StampSender) {
		return &missingPermission{command.PermManage, toCluster, "stamp-sender decides which senders' names can be trusted"}
	}
	if c.changes(command.QueueOf) {
		return &missingPermission{command.PermManage, toCluster, "queue-of decides what another address's consumers get"}
	}
	if c.changes(command.SubscriptionExpiry) && !author.Allows(command.PermDelete, c.pattern) {
		return &missingPermission{command.PermDelete, c.pattern, "subscription-expiry deletes subscriptions"}
	}
	if command.PolicyWithinGrant.In(c.level) || !actsOnMessages(c.new) {
		return nil
	}
	for _, source := range reachAtLevel2(c.pattern) {
		if no := c.checkSource(author, source); no != nil {
			no.why = fmt.Sprintf("until \"oncemq cluster finalize\" has run, a policy for %q can also apply to "+
				"subscriptions within %q; finalize the upgrade, or name addresses without wildcards", c.pattern, source)
			return no
		}
	}
	return nil
}

// reachAtLevel2 returns patterns that cover what a policy can reach below feature level 3 beyond its own
// pattern. The subscriptions need not exist yet, since an older node would not refuse them later.
func reachAtLevel2(policy string) (more []string) {
	words := strings.Split(policy, ".")
	for i, word := range words {
		if word == pattern.One {
			words[i] = pattern.Many
		}
	}
	if wider := strings.Join(words, "."); wider != policy {
		more = append(more, wider)
	}
	events := command.EventsPrefix + pattern.One + "." + pattern.Many
	if origin := strings.TrimPrefix(policy, command.DeadLetterPrefix); !strings.HasPrefix(origin, "$") &&
		pattern.Overlaps(origin, events) {
		more = append(more, command.EventsPrefix+pattern.Many)
	}
	return more
}

// actsOnMessages reports whether a setting can remove, move, delay or refuse the messages of a subscription.
func actsOnMessages(values []command.PolicyValue) bool {
	harmless := []command.Setting{
		command.AutoCreate, command.AutoDelete, command.DuplicateIDs, command.DuplicateRetention, command.OnDuplicate,
	}
	return slices.ContainsFunc(values, func(v command.PolicyValue) bool { return !slices.Contains(harmless, v.Setting) })
}

// checkSource checks the change for the addresses of one pattern.
func (c *policyChange) checkSource(author *command.Permit, source string) *missingPermission {
	if !author.Allows(command.PermManage, source) {
		return &missingPermission{permission: command.PermManage, address: source}
	}
	for _, to := range destinations(c.new, command.DeadLetterAddress, command.ExpiryAddress) {
		if !author.Allows(command.PermSend, to) {
			return &missingPermission{permission: command.PermSend, address: to}
		}
		if !author.Allows(command.PermConsume, source) {
			return &missingPermission{permission: command.PermConsume, address: source}
		}
	}
	if !mayRead(author, source) {
		failures := c.changesFailures(source)
		if to := c.readable(author, c.outflow(source, source, failures)); to != "" {
			return &missingPermission{
				command.PermConsume, source,
				fmt.Sprintf("it could move messages from there to %q, which this user can read", to),
			}
		}
	}
	if reachesTemporary(source) { // Only their own connection may read them, regardless of grants.
		to := c.readable(author, c.outflow(source, "temp-queue", false), c.outflow(source, "temp-topic", false))
		if to != "" {
			return &missingPermission{
				command.PermManage, toCluster,
				fmt.Sprintf("it could move messages from other users' temporary queues to %q, which this user can read", to),
			}
		}
	}
	return nil
}

func mayRead(p *command.Permit, address string) bool {
	return p.Allows(command.PermConsume, address) || p.Allows(command.PermBrowse, address)
}

func reachesTemporary(source string) bool {
	return pattern.Match(source, command.TemporaryQueuePrefix) ||
		strings.Contains(source, command.TemporaryQueuePrefix) || strings.Contains(source, command.TemporaryTopicPrefix)
}

// changes reports whether one of the settings is added, removed or given another value. Removing one counts, because
// it uncovers what less specific policies set.
func (c *policyChange) changes(settings ...command.Setting) bool {
	only := func(values []command.PolicyValue) []command.PolicyValue {
		return slices.DeleteFunc(slices.Clone(values), func(v command.PolicyValue) bool {
			return !slices.Contains(settings, v.Setting)
		})
	}
	return !slices.Equal(only(c.old), only(c.new))
}

// changesFailures reports whether the change affects when or where failed messages of source are dead-lettered.
func (c *policyChange) changesFailures(source string) bool {
	isRetryFor := func(v command.PolicyValue) bool { return v.Setting == command.RetryFor }
	isLimit := func(v command.PolicyValue) bool { return v.Setting == command.MaxFailures }
	fillsTime := !slices.ContainsFunc(c.new, isLimit) || slices.ContainsFunc(c.valuesWithin(source), isRetryFor)
	if fillsTime && c.changes(command.RetrySettings...) {
		return true // the delays decide how many attempts fill the time
	}
	return c.changes(command.MaxFailures, command.RetryFor, command.SettleTimeout, command.DeadLetterAddress)
}

// outflow returns the queues into which the change could push messages of source, by any policy's settings. The
// default dead-letter queue is named after origin. failures is true if the change affects failed deliveries.
func (c *policyChange) outflow(source, origin string, failures bool) (to []string) {
	values := c.valuesWithin(source)
	if c.changes(command.DefaultTTL, command.MaxTTL, command.ExpiryAddress) {
		if to = destinations(values, command.ExpiryAddress); len(to) > 0 {
			to = append(to, command.DeadLetterPrefix+origin) // it gets the messages that the expiry queue cannot take
		}
	}
	overflows := slices.Contains(values, command.PolicyValue{Setting: command.WhenFull, Number: command.FullDeadLetter})
	if failures || (overflows && c.changes(command.MaxMessages, command.MaxBytes, command.WhenFull)) {
		to = append(append(to, command.DeadLetterPrefix+origin), destinations(values, command.DeadLetterAddress)...)
	}
	return to
}

// valuesWithin returns the values of all policies that can apply to an address of source.
func (c *policyChange) valuesWithin(source string) (values []command.PolicyValue) {
	for _, p := range c.policies {
		if pattern.Overlaps(p.Pattern, source) {
			values = append(values, p.Values...)
		}
	}
	return values
}

// readable returns a queue that the user can read, among the given ones and those to which policies pass their
// messages on. It returns "" if there is none.
func (c *policyChange) readable(user *command.Permit, lists ...[]string) string {
	queues := slices.Concat(lists...)
	for i := 0; i < len(queues); i++ {
		name := queues[i]
		if mayRead(user, name) || readsDeadLettersWithin(user, name) {
			return name
		}
		next := destinations(c.valuesWithin(name), command.DeadLetterAddress, command.ExpiryAddress)
		if !strings.HasPrefix(name, command.DeadLetterPrefix) {
			next = append(next, command.DeadLetterPrefix+name)
		}
		for _, to := range next {
			if !slices.Contains(queues, to) {
				queues = append(queues, to)
			}
		}
	}
	return ""
}

// readsDeadLettersWithin reports whether the user can read some of the dead-letter queues of a pattern. Other grants
// open a dead-letter queue only together with the address that its messages came from.
func readsDeadLettersWithin(user *command.Permit, queues string) bool {
	return slices.ContainsFunc(user.Grants, func(g command.Grant) bool {
		return g.Perms&(command.PermConsume|command.PermBrowse) != 0 &&
			strings.HasPrefix(g.Pattern, command.DeadLetterPrefix) && pattern.Overlaps(g.Pattern, queues)
	})
}

// destinations returns the queues that the given settings name.
func destinations(values []command.PolicyValue, settings ...command.Setting) (names []string) {
	for _, v := range values {
		if v.Text != "" && slices.Contains(settings, v.Setting) {
			names = append(names, v.Text)
		}
	}
	return names
}
