package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// policyTable holds the policies and resolves them to the rules of an address.
type policyTable struct {
	writer  *writer
	cluster *clusterState

	list   []*policy // by pattern, the least specific first
	ruling uint64    // counts changes of list in memory, from 1

	dirty dirtyPolicies
}

// dirtyPolicies lists what the current entry has changed in policyTable, for flush to write.
type dirtyPolicies struct {
	policies []*policy
}

// maxPolicies bounds the policies of a cluster: each address that is used looks at all, once.
const maxPolicies = 1000

// policy is what was said of the addresses that match a pattern (command.PolicyPut).
type policy struct {
	object
	text    string
	values  []command.PolicyValue // by setting
	changed int64                 // civil time, ms
}

// rules are what holds for an address: what all policies say that match it, the more specific one last, over the
// defaults.
type rules struct {
	maxMessages, maxBytes uint64
	whenFull              uint64
	maxFailures           uint64
	redelivery            redelivery
	deadLetters, expired  string // queues; "": the default one, none
	defaultTTL, maxTTL    uint64 // ms
	exclusive             bool
	lastValue             string
	autoCreate            bool
	autoDelete            bool
	duplicates            uint64
	duplicateRetention    uint64 // ms
	onDuplicate           uint64
	settleTimeout         uint64 // ms
}

// defaultRules hold where no policy says anything (limits.md).
var defaultRules = rules{
	maxFailures: redeliveryLimit, redelivery: redelivery{multiplier: 100}, autoCreate: true,
	duplicates: 20_000, duplicateRetention: 24 * 3_600_000,
}

// set takes a policy's value.
func (r *rules) set(v *command.PolicyValue) {
	n := v.Number
	switch v.Setting {
	case command.MaxMessages:
		r.maxMessages = n
	case command.MaxBytes:
		r.maxBytes = n
	case command.WhenFull:
		r.whenFull = n
	case command.MaxFailures:
		r.maxFailures = n
	case command.RedeliveryDelay:
		r.redelivery.delay = n
	case command.RedeliveryMultiplier:
		r.redelivery.multiplier = n
	case command.MaxRedeliveryDelay:
		r.redelivery.most = n
	case command.RedeliveryJitter:
		r.redelivery.jitter = n
	case command.DeadLetterAddress:
		r.deadLetters = v.Text
	case command.ExpiryAddress:
		r.expired = v.Text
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
		r.duplicates = n
	case command.DuplicateRetention:
		r.duplicateRetention = n
	case command.OnDuplicate:
		r.onDuplicate = n
	case command.SettleTimeout:
		r.settleTimeout = n
	default:
		panic("state: a setting that nobody knows")
	}
}

// applies reports whether a policy applies to the address with that name, at the state's feature level.
func (pt *policyTable) applies(p *policy, name string) bool {
	return command.PolicyApplies(pt.cluster.level.number, p.text, name)
}

// rulesFor returns the rules for an address with that name, whether it exists or not.
func (pt *policyTable) rulesFor(name string) rules {
	r := defaultRules
	if len(pt.list) == 0 {
		return r
	}
	for _, p := range pt.list {
		if !pt.applies(p, name) {
			continue
		}
		for i := range p.values {
			r.set(&p.values[i])
		}
	}
	return r
}

// rulesOf are an address's rules. They are looked up anew when policies have changed; that counts no steps, since a
// machine that was loaded does it at another time.
func (pt *policyTable) rulesOf(a *address) *rules {
	if a.ruled != pt.ruling {
		a.ruled, a.rules = pt.ruling, pt.rulesFor(a.name)
	}
	return &a.rules
}

// findPolicy is a pattern's place among the policies, and whether it has one there.
func (pt *policyTable) findPolicy(text string) (at int, found bool) {
	return slices.BinarySearchFunc(pt.list, text, func(p *policy, q string) int { return pattern.Compare(p.text, q) })
}

// CheckPolicy refuses what can't be a policy, in whatever state.
func CheckPolicy(text string, values []command.PolicyValue) *command.Refusal {
	no := checkPattern(text)
	for i := 0; no == nil && i < len(values); i++ {
		no = checkValue(&values[i])
	}
	return no
}

func (pt *policyTable) checkPolicyPut(c *command.PolicyPut, p *plan) checkResult {
	if no := cmp.Or(CheckPolicy(c.Pattern, c.Values), pt.checkTargets(c.Values)); no != nil {
		return p.refuse(no)
	}
	if _, found := pt.findPolicy(c.Pattern); !found && len(pt.list) >= maxPolicies {
		return p.refuse(refusal(command.CondLimit, "there are %d policies, which is the limit", maxPolicies))
	}
	return proceed
}

func checkPattern(text string) *command.Refusal {
	of := strings.Split(text, ".")
	if text == "" || len(text) > maxName || !utf8.ValidString(text) || len(of) > pattern.MaxWords {
		return refusal(command.CondNotAllowed, "%+.300q is not a valid address pattern: use 1 to %d bytes of UTF-8, "+
			"and at most %d words separated by dots", text, maxName, pattern.MaxWords)
	}
	for _, word := range of {
		if word != command.AnyWord && word != command.AnyWords && hasWildcard(word) {
			return refusal(command.CondNotAllowed,
				"%+.300q is not a valid address pattern: * and # stand for whole words, as in orders.* or orders.#",
				text)
		}
	}
	return nil
}

func hasWildcard(word string) bool {
	return slices.ContainsFunc([]byte(word), func(b byte) bool { return b == '*' || b == '#' })
}

func checkValue(v *command.PolicyValue) *command.Refusal {
	info := v.Setting.Info()
	switch {
	case info == nil:
		return refusal(command.CondNotAllowed, "setting %d isn't known", v.Setting)
	case info.Kind != command.SettingText && v.Number > info.Max:
		return refusal(command.CondNotAllowed, "%s can't be %d: the highest is %d", info.Name, v.Number, info.Max)
	case v.Setting == command.RedeliveryMultiplier && v.Number < 100:
		return refusal(command.CondNotAllowed, "%s must be at least 1", info.Name)
	case len(v.Text) > command.MaxSettingText || !utf8.ValidString(v.Text):
		return refusal(command.CondNotAllowed, "%s takes up to %d bytes of UTF-8", info.Name, command.MaxSettingText)
	case v.Text == "" || v.Setting != command.DeadLetterAddress && v.Setting != command.ExpiryAddress:
	case !validName(v.Text):
		return refusal(command.CondNotAllowed, "%s: %+.300q can't be the name of a queue", info.Name, v.Text)
	}
	return nil
}

func (pt *policyTable) checkPolicyDelete(c *command.PolicyDelete, p *plan) checkResult {
	if _, found := pt.findPolicy(c.Pattern); !found {
		return p.refuse(refusal(command.CondNotFound, "there is no policy for %+.300q", c.Pattern))
	}
	return proceed
}

// PolicyInfo is a policy as admin shows it.
type PolicyInfo struct {
	Pattern string
	Values  []command.PolicyValue // by setting; shared, not to be changed
	// Changed is the civil time in ms of the last PolicyPut.
	Changed int64
}

// Policies lists all policies, the least specific first.
func (m *Machine) Policies() []PolicyInfo {
	all := make([]PolicyInfo, 0, len(m.policies.list))
	for _, p := range m.policies.list {
		all = append(all, PolicyInfo{p.text, p.values, p.changed})
	}
	return all
}

// Origin is a setting that holds for an address, and whose policy said so.
type Origin struct {
	command.PolicyValue
	Pattern string
}

// PolicyOf is what policies say of an address of that name, there or not, by setting. Where they say nothing the
// defaults hold.
func (m *Machine) PolicyOf(name string) []Origin {
	var all []Origin
	for _, p := range m.policies.list {
		if !m.policies.applies(p, name) {
			continue
		}
		for _, v := range p.values {
			at, found := slices.BinarySearchFunc(all, v.Setting, func(o Origin, s command.Setting) int {
				return int(o.Setting) - int(s)
			})
			if !found {
				all = slices.Insert(all, at, Origin{})
			}
			all[at] = Origin{v, p.text}
		}
	}
	return all
}

func (pt *policyTable) markPolicy(p *policy) {
	if p.mark() {
		pt.dirty.policies = append(pt.dirty.policies, p)
	}
}

func (p *policy) encode(dst []byte) []byte {
	return command.AppendPolicyValues(putInt(dst, p.changed), p.values)
}

func (pt *policyTable) flushPolicies() {
	d := &pt.dirty
	for _, p := range d.policies {
		pt.writer.write(&p.object, append(appendKey(pt.writer.keyBuf[:0], pt.writer.group, keyPolicy), p.text...), p.encode)
	}
	d.policies = emptied(d.policies)
}

func (m *loader) policy(k, v *fields) error {
	p := &policy{object: object{stored: true}, text: string(k.take(len(k.b))), changed: v.int()}
	var err error
	if p.values, err = command.DecodePolicyValues(v.b); err != nil {
		return stored(err)
	}
	v.b = nil
	at, _ := m.policies.findPolicy(p.text)
	m.policies.list = slices.Insert(m.policies.list, at, p)
	return nil
}

// putPolicy stores a policy, and reports whether it has replaced one.
func (pt *policyTable) putPolicy(c *command.PolicyPut) bool {
	at, found := pt.findPolicy(c.Pattern)
	if !found {
		pt.list = slices.Insert(pt.list, at, &policy{text: c.Pattern})
	}
	x := pt.list[at]
	x.values, x.changed = slices.Clone(c.Values), pt.cluster.civil.now
	pt.markPolicy(x)
	return found
}

// deletePolicy removes a policy that exists.
func (pt *policyTable) deletePolicy(c *command.PolicyDelete) {
	at, _ := pt.findPolicy(c.Pattern)
	x := pt.list[at]
	pt.list = slices.Delete(pt.list, at, at+1)
	x.gone = true
	pt.markPolicy(x)
}

// invalidateRules makes rulesOf look up the rules of each address again.
func (pt *policyTable) invalidateRules() { pt.ruling++ }

// limited reports whether a message that is sent to a has to pass a limit there.
func (pt *policyTable) limited(a *address) bool {
	r := pt.rulesOf(a)
	return (r.maxMessages != 0 || r.maxBytes != 0) && (!a.topic || a.living > 0 || !pt.cluster.uniformAdmission())
}

// refuses reports whether a full address turns messages away. credited says that they come from a sender that can be
// stopped by withholding credit instead.
func (pt *policyTable) refuses(a *address, credited bool) bool {
	switch pt.rulesOf(a).whenFull {
	case command.FullRefuse:
		return true
	case command.FullHold:
		return a.wildcard || !credited
	}
	return pt.cluster.uniformAdmission() && !pt.displaces(a)
}

// displaces reports whether an address makes room by evicting. A queue that keeps its dead letters creates no more.
func (pt *policyTable) displaces(a *address) bool {
	if len(pt.list) == 0 {
		return false
	}
	r := pt.rulesOf(a)
	return r.whenFull == command.FullRing || r.whenFull == command.FullDeadLetter && !a.dead && r.deadLetters != a.name
}

// exclusive says that one link gets all of s while it lives (command.Exclusive). The others stand by.
func (pt *policyTable) exclusive(s *subscription) bool {
	return len(pt.list) > 0 && pt.rulesOf(s.address).exclusive && !mutant.On(mutant.ExclusiveIgnored)
}

// checkTargets refuses a policy that would make the broker create a queue that no client can attach to.
func (pt *policyTable) checkTargets(values []command.PolicyValue) *command.Refusal {
	for _, v := range values {
		target := v.Setting == command.DeadLetterAddress || v.Setting == command.ExpiryAddress
		if target && v.Text != "" && pt.cluster.uniformAdmission() && !command.IsAttachable(v.Text) {
			return refusal(command.CondNotAllowed, "%s: clients could not attach to a queue named %+.300q; use a name "+
				"without wildcards and without a prefix such as queue://", v.Setting.Info().Name, v.Text)
		}
	}
	return nil
}

// valueOf is what stands for a message's value; ok is false where it has none, or no policy asks for it.
func (pt *policyTable) valueOf(a *address, head *msgcodec.Head) (sum valueSum, ok bool) {
	if len(pt.list) == 0 || a.topic {
		return sum, false
	}
	name := pt.rulesOf(a).lastValue
	if name == "" {
		return sum, false
	}
	if value := head.Property(name); value != nil {
		return pt.sumValue(name, value)
	}
	return sum, false
}

// sumValue returns what stands for an encoded value of the named property. From level 3 on, null is no value, and
// equal values give the same sum however a client has encoded them.
func (pt *policyTable) sumValue(name string, value msgcodec.Encoded) (sum valueSum, ok bool) {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 128), uint16(len(name)))
	b = append(b, name...)
	switch {
	case !pt.cluster.uniformAdmission():
		b = append(b, value...)
	case value.IsNull():
		return sum, false
	default:
		b = value.AppendCanonical(b)
	}
	all := sha256.Sum256(b)
	return valueSum(all[:16]), true
}

// limitsLife reports whether a's TTL policy applies to a message with that history. It does not if a is the last
// place for the message: there expiry would drop what was put aside to be kept, or would repeat for ever.
func (pt *policyTable) limitsLife(a *address, history []byte) bool {
	if len(pt.list) == 0 {
		return false
	}
	r := pt.rulesOf(a)
	if r.defaultTTL == 0 && r.maxTTL == 0 {
		return false
	}
	if r.expired == "" || history == nil {
		return true
	}
	all := parseDeaths(history)
	return len(all) == 0 || r.expired != a.name && all[len(all)-1].queue != a.name
}

// anyHold reports whether some policy says when-full=hold.
func (pt *policyTable) anyHold() bool {
	for _, p := range pt.list {
		for i := range p.values {
			if v := &p.values[i]; v.Setting == command.WhenFull && v.Number == command.FullHold {
				return true
			}
		}
	}
	return false
}

// describeTarget adds to the answer to a relayed send where the message went, if that address holds its senders.
func (pt *policyTable) describeTarget(e *command.Effect, c *command.Send, a *address) {
	if len(pt.list) == 0 || c.Target != 0 || a == nil {
		return
	}
	if w := pt.rulesOf(a).holdWindow(); w != (command.HoldWindow{}) {
		e.Detail = &command.SenderOpened{Incarnation: a.inc, Window: w}
	}
}

// settleTimeout is the link's in ms; 0 where it has none, or nothing is expected of it now.
func (pt *policyTable) settleTimeout(l *link) int64 {
	if len(pt.list) == 0 || l.first == 0 || l.conn == nil || l.ended || l.presettled {
		return 0
	}
	return int64(pt.rulesOf(l.sub.address).settleTimeout)
}
