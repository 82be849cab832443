package state

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/varint"
)

// A policy gives settings to all addresses that match a pattern. An address's rules are the result of all policies
// that match it. The setting when-full decides what a full address does: refuse messages, hold its senders back by
// withholding credit, or evict old messages, which it drops (ring) or dead-letters.

// policyTable holds the policies and resolves them to the rules of an address.
type policyTable struct {
	writer  *writer
	cluster *clusterState

	list       []*policy // ordered by pattern, least specific first
	index      pattern.Index[*policy]
	generation uint64 // incremented when list changes, to invalidate cached rules; not stored
	holding    int    // how many of list set when-full=hold
	keeping    int    // how many of list turn history on
	targets    targetNames
	// ofSubscriptions has those of list that name a subscription, by that name.
	ofSubscriptions compact.Groups[string, *policy]

	dirty dirtyPolicies
}

// dirtyPolicies lists what the current entry has changed in policyTable, for flush to write.
type dirtyPolicies struct {
	policies []*policy
}

// maxPolicies limits the number of policies, because all of them may apply to one address.
const maxPolicies = 1000

// policy holds the settings for the addresses that match a pattern (command.PolicyPut).
type policy struct {
	persistence
	pattern string
	values  []command.PolicyValue // sorted by setting
	changed int64                 // wall-clock time, in ms
}

// rules are the effective settings of one address: the defaults, overridden by each matching policy from the
// least to the most specific. Zero disables a limit, TTL or timeout. Every address has a copy, so the small fields
// stand together.
type rules struct {
	maxMessages, maxBytes      uint64
	maxFailures                uint64 // failed deliveries after which a message is dead-lettered
	redelivery                 redelivery
	retryFor                   uint64 // ms; what it supplies is in the two fields above
	deadLetters, expiryAddress string // queue names; empty means the default dead-letter queue, and no expiry queue
	defaultTTL, maxTTL         uint64 // ms
	lastValue                  string // the property that makes it a last-value queue, or empty
	whenFull                   uint8  // a command.Full constant
	onDuplicate                uint8  // a command.Duplicate constant
	exclusive                  bool
	serial                     bool
	holdsFailed                bool // on-dead-letter=hold
	plansRetries               bool // the broker has chosen the pauses or the attempts, so many are no loop
	keepsOrder                 bool // sticky groups and exclusive subscriptions wait for a retry
	autoCreate                 bool
	autoDelete                 bool
	sendOnly                   bool
	stampSender                bool
	trustsSenders              bool // stamp-sender is explicitly false
	liveOnly                   bool
	explicitDuplicates         bool    // a policy has set duplicates
	limited                    *limits // nil, or shared with copies of the rules; read it with the method limits
	queueOf                    string  // the address whose consumers read this queue, or empty
	duplicates                 uint64  // see duplicateTable.limitOf; 0 remembers no duplicate IDs
	duplicateRetention         uint64  // ms
	settleTimeout              uint64  // ms
	subscriptionExpiry         uint64  // ms
	history, historyBytes      uint64  // ms for which records are kept, and their total size
}

// defaultRules apply unless a policy overrides them (docs/reference/limits.md). The multiplier is in
// hundredths. policyTable.completeRetries replaces the retry settings if no policy has any.
var defaultRules = rules{
	maxFailures: redeliveryLimit, redelivery: redelivery{multiplier: 100}, autoCreate: true,
	duplicates: promisedIDs, duplicateRetention: 24 * 3_600_000,
}

// set applies one setting of a policy.
func (r *rules) set(v *command.PolicyValue) {
	n := v.Number
	switch v.Setting {
	case command.MaxMessages:
		r.maxMessages = n
	case command.MaxBytes:
		r.maxBytes = n
	case command.WhenFull:
		r.whenFull = uint8(n)
	case command.MaxFailures:
		r.maxFailures = n
	case command.RedeliveryDelay:
		r.redelivery.delay = n
	case command.RedeliveryMultiplier:
		r.redelivery.multiplier = n
	case command.MaxRedeliveryDelay:
		r.redelivery.maxDelay = n
	case command.RedeliveryJitter:
		r.redelivery.jitter = n
	case command.DeadLetterAddress:
		r.deadLetters = v.Text
	case command.ExpiryAddress:
		r.expiryAddress = v.Text
	case command.DefaultTTL:
		r.defaultTTL = n
	case command.MaxTTL:
		r.maxTTL = n
	case command.Exclusive:
		r.exclusive = n != 0
	case command.LastValueKey:
		r.lastValue = v.Text
	case command.AutoCreate:
		r.autoCreate = n != 0
	case command.AutoDelete:
		r.autoDelete = n != 0
	case command.DuplicateIDs:
		r.duplicates, r.explicitDuplicates = n, true
	case command.DuplicateRetention:
		r.duplicateRetention = n
	case command.OnDuplicate:
		r.onDuplicate = uint8(n)
	case command.SettleTimeout:
		r.settleTimeout = n
	case command.StampSender:
		r.stampSender, r.trustsSenders = n != 0, n == 0
	case command.History:
		r.history = n
	case command.HistoryBytes:
		r.historyBytes = n
	case command.SubscriptionExpiry:
		r.subscriptionExpiry = n
	case command.Groups:
		r.serial = n == command.GroupsSerial
	case command.RetryFor:
		r.retryFor = n
	case command.StallTime, command.MaxInFlight, command.MaxRate, command.GroupRate:
		x := r.limits()
		x.set(v)
		r.limited = &x
	case command.SendOnly:
		r.sendOnly = n != 0
	case command.LiveOnly:
		r.liveOnly = n != 0
	case command.OnDeadLetter:
		r.holdsFailed = n == command.DeadLetterHold
	case command.QueueOf:
		r.queueOf = v.Text
	default:
		panic("state: unknown policy setting")
	}
}

// applies reports whether a policy applies to the address with that name, at the state's feature level.
func (pt *policyTable) applies(p *policy, name string) bool {
	return command.PolicyApplies(pt.cluster.level.number, p.pattern, name)
}

// applying returns the policies that apply to an address, least specific first.
func (pt *policyTable) applying(name string) []*policy {
	found := slices.DeleteFunc(pt.index.Matching(name), func(p *policy) bool { return !pt.applies(p, name) })
	slices.SortFunc(found, func(a, b *policy) int { return pattern.Compare(a.pattern, b.pattern) })
	return found
}

// rulesFor returns the rules for an address with that name, whether it exists or not.
func (pt *policyTable) rulesFor(name string) rules {
	r := defaultRules
	applying := pt.applying(name)
	for _, p := range applying {
		for i := range p.values {
			r.set(&p.values[i])
		}
	}
	pt.completeRetries(&r, applying)
	if command.IsTemporary(name) { // only its own connection may read it, and its name never returns
		r.history = 0
	}
	// Otherwise a dead letter would lose its sender when it is retried.
	if origin, dead := strings.CutPrefix(name, DeadLetterPrefix); dead && !r.stampSender && !isDeadLetterName(origin) {
		r.stampSender = pt.rulesFor(origin).stampSender
	}
	return r
}

// rulesOf returns an address's rules, and refreshes its cache if the policies have changed. A refresh must not
// be charged to the entry's work budget: all nodes must count the same work, and a restarted node refreshes at
// a different time.
func (pt *policyTable) rulesOf(a *address) *rules {
	if a.rulesGen != pt.generation {
		pt.refreshRules(a)
	}
	return &a.rules
}

// refreshRules fills an address's cache. A history takes only the settings about its records from its origin.
func (pt *policyTable) refreshRules(a *address) {
	a.rulesGen = pt.generation
	if a.history == nil {
		a.rules = pt.rulesFor(a.name)
		return
	}
	r := pt.rulesFor(a.history.origin)
	a.rules = rules{history: r.history, historyBytes: r.historyBytes}
}

// findPolicy returns the index of a pattern's policy in pt.list, or where it would be inserted, and whether it
// exists.
func (pt *policyTable) findPolicy(text string) (at int, found bool) {
	return slices.BinarySearchFunc(pt.list, text, func(p *policy, q string) int { return pattern.Compare(p.pattern, q) })
}

// PolicyInfo describes a policy for the admin API.
type PolicyInfo struct {
	Pattern string
	Values  []command.PolicyValue // sorted by setting
	// Changed is the wall-clock time of the last PolicyPut, in ms.
	Changed int64
}

// Policies returns all policies, least specific first.
func (v *View) Policies() []PolicyInfo { return whole(v.PoliciesPage(WholeList, 0)) }

// Policy returns the policy with exactly that pattern.
func (v *View) Policy(text string) (PolicyInfo, bool) {
	if at, found := v.policies.findPolicy(text); found {
		return v.policies.list[at].info(), true
	}
	return PolicyInfo{}, false
}

func (p *policy) info() PolicyInfo { return PolicyInfo{p.pattern, slices.Clone(p.values), p.changed} }

// Origin is a setting that applies to an address, with the pattern of the policy that it comes from.
type Origin struct {
	command.PolicyValue
	Pattern string
}

// PolicyOf returns the settings that policies give to the address with that name, sorted by setting. The
// address need not exist. The list includes what retry-for supplies. Settings that are not listed have their defaults.
// For a name such as topic::name, they are those of that subscription.
func (v *View) PolicyOf(name string) []Origin {
	name, subscription := command.CutSubscription(name)
	var all []Origin
	put := func(origin Origin) {
		at, found := slices.BinarySearchFunc(all, origin.Setting, func(o Origin, s command.Setting) int {
			return int(o.Setting) - int(s)
		})
		if !found {
			all = slices.Insert(all, at, Origin{})
		}
		all[at] = origin
	}
	applying := v.policies.applying(name)
	for _, p := range applying {
		for _, value := range p.values {
			put(Origin{value, p.pattern})
		}
	}
	for _, origin := range suppliedByRetryFor(applying) {
		put(origin)
	}
	for p := range v.policies.applyingToSubscription(name, subscription) {
		for _, value := range p.values {
			if slices.Contains(command.SubscriptionSettings, value.Setting) { // an earlier release has accepted any
				put(Origin{value, p.pattern})
			}
		}
	}
	return all
}

func (pt *policyTable) markPolicy(p *policy) { markDirty(&pt.dirty.policies, p, &p.persistence) }

func (p *policy) encode(dst []byte) []byte {
	return command.AppendPolicyValues(putInt(dst, p.changed), p.values)
}

func (pt *policyTable) flushPolicies() {
	d := &pt.dirty
	for _, p := range d.policies {
		pt.writer.write(&p.persistence, append(pt.writer.key(keys.Policy), p.pattern...), p.encode)
	}
	d.policies = resetList(d.policies)
}

func (m *loader) policy(k, v *varint.Reader) error {
	p := &policy{persistence: persistence{stored: true}, pattern: string(k.Rest()), changed: v.Int()}
	var err error
	if p.values, err = command.DecodePolicyValues(v.Rest()); err != nil {
		return stateError(err)
	}
	at, _ := m.policies.findPolicy(p.pattern)
	m.policies.list = slices.Insert(m.policies.list, at, p)
	m.policies.index.Put(p.pattern, p)
	m.policies.countPolicy(p, 1)
	return nil
}

// putPolicy stores a policy, and reports whether it replaced one.
func (pt *policyTable) putPolicy(c *command.PolicyPut) bool {
	at, found := pt.findPolicy(c.Pattern)
	if !found {
		pt.list = slices.Insert(pt.list, at, &policy{pattern: c.Pattern})
		pt.index.Put(c.Pattern, pt.list[at])
	}
	x := pt.list[at]
	pt.countPolicy(x, -1)
	x.values, x.changed = slices.Clone(c.Values), pt.cluster.wall.now
	pt.countPolicy(x, 1)
	pt.markPolicy(x)
	return found
}

// deletePolicy removes a policy that exists.
func (pt *policyTable) deletePolicy(c *command.PolicyDelete) {
	at, _ := pt.findPolicy(c.Pattern)
	x := pt.list[at]
	pt.list = slices.Delete(pt.list, at, at+1)
	pt.index.Delete(x.pattern)
	pt.countPolicy(x, -1)
	x.gone = true
	pt.markPolicy(x)
}

// invalidateRules makes rulesOf look up the rules of each address again.
func (pt *policyTable) invalidateRules() { pt.generation++ }

// limited reports whether a message that is sent to a must be checked against a limit. A topic without
// subscriptions keeps no messages, so from feature level 3 on it has no limit.
func (pt *policyTable) limited(a *address) bool {
	return pt.rulesOf(a).hasLimit() && (!a.topic || a.liveSubs > 0 || !pt.cluster.has(command.EmptyTopicIsUnlimited))
}

func (r *rules) hasLimit() bool { return r.maxMessages != 0 || r.maxBytes != 0 }

// refuses reports whether a refuses messages when it is full. credited is true if they come from a sender that
// can be throttled by withholding credit instead. A wildcard address has no senders of its own to throttle.
// From feature level 3 on, an address that should evict but cannot also refuses.
func (pt *policyTable) refuses(a *address, credited bool) bool {
	switch pt.rulesOf(a).whenFull {
	case command.FullRefuse:
		return true
	case command.FullHold:
		return a.wildcard || !credited
	}
	return pt.cluster.has(command.RefusesIfCannotEvict) && !pt.evicts(a)
}

// evicts reports whether a evicts old messages when it is full. With when-full=dead-letter, it does not if it
// is a default dead-letter queue or its own policy's dead-letter queue.
func (pt *policyTable) evicts(a *address) bool {
	if len(pt.list) == 0 {
		return false
	}
	r := pt.rulesOf(a)
	return r.whenFull == command.FullRing || (r.whenFull == command.FullDeadLetter && !a.isDLQ && r.deadLetters != a.name)
}

// exclusive reports whether only one link at a time gets the messages of s (command.Exclusive).
func (pt *policyTable) exclusive(s *subscription) bool {
	return len(pt.list) > 0 && pt.rulesOf(s.address).exclusive
}

// serial reports whether a has the setting groups=serial, or one that implies it.
func (pt *policyTable) serial(a *address) bool { return len(pt.list) > 0 && pt.rulesOf(a).serial }

// lastValueOf returns the hash of a message's last value: the property by which a newer message replaces it. ok
// is false if the message has none, or if a is not a last-value queue.
func (pt *policyTable) lastValueOf(a *address, head *msgcodec.Head) (hash valueHash, ok bool) {
	if len(pt.list) == 0 || a.topic || a.isSchedule {
		return hash, false
	}
	name := pt.rulesOf(a).lastValue
	if name == "" {
		return hash, false
	}
	if value := head.Property(name); value != nil {
		return hashValue(name, value, pt.cluster.has(command.CanonicalLastValues))
	}
	return hash, false
}

// hashValue hashes an encoded value of the named property. If canonical is true, as from feature level 3 on, null
// counts as no value, and equal values have the same hash however the client encoded them.
func hashValue(name string, value msgcodec.Encoded, canonical bool) (sum valueHash, ok bool) {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 128), uint16(len(name)))
	b = append(b, name...)
	switch {
	case !canonical:
		b = append(b, value...)
	case value.IsNull():
		return sum, false
	default:
		b = value.AppendCanonical(b)
	}
	all := sha256.Sum256(b)
	return valueHash(all[:16]), true
}

// ttlApplies reports whether a's TTL policy applies to a message. overlay holds the broker's annotations on the
// message, which record the queues that it has left. If a has an expiry address, there are two exceptions for a
// message that comes from another queue. If a is its own expiry address, expiry would drop a message that was
// moved here to be kept. If the message has just left a itself, it would expire and return for ever.
func (pt *policyTable) ttlApplies(a *address, overlay []byte) bool {
	if len(pt.list) == 0 || a.isSchedule {
		return false
	}
	r := pt.rulesOf(a)
	if r.defaultTTL == 0 && r.maxTTL == 0 {
		return false
	}
	if r.expiryAddress == "" || overlay == nil {
		return true
	}
	all := parseDeaths(overlay)
	if len(all) == 0 {
		return true
	}
	replayed := pt.cluster.has(command.KeepsHistory) && isReplayedSinceDeath(overlay)
	return r.expiryAddress != a.name && (all[len(all)-1].queue != a.name || replayed)
}

// anyHold reports whether some policy sets when-full=hold.
func (pt *policyTable) anyHold() bool { return pt.holding > 0 }

// countPolicy adds p to pt.holding, pt.keeping and pt.ofSubscriptions, as far as it counts in them. n is 1, or -1 to
// undo that.
func (pt *policyTable) countPolicy(p *policy, n int) {
	if _, name := command.CutSubscription(p.pattern); name != "" && n > 0 {
		pt.ofSubscriptions.Add(name, p)
	} else if name != "" {
		pt.ofSubscriptions.Remove(name, p)
	}
	for _, v := range p.values {
		switch {
		case v.Setting == command.WhenFull && v.Number == command.FullHold:
			pt.holding += n
		case v.Setting == command.History && v.Number != 0:
			pt.keeping += n
		}
	}
}

// settleTimeout returns how many ms a link has to settle its oldest delivery. It returns 0 if there is no such
// limit, or if the link is detached, has ended or has nothing to settle.
func (pt *policyTable) settleTimeout(l *link) int64 {
	if len(pt.list) == 0 || l.first == 0 || l.conn == nil || l.ended || l.presettled || l.bridge != nil {
		return 0
	}
	return int64(pt.rulesOf(l.sub.address).settleTimeout)
}
