package state

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// maxPolicies bounds the policies of a cluster: each address that is used looks at all, once.
const maxPolicies = 1000

// policy is what was said of the addresses that match a pattern (command.PolicyPut).
type policy struct {
	object
	text    string
	values  []command.PolicyValue // by setting
	changed int64                 // civil time, ms
}

// rules are what holds for an address: what all policies say that match it, the more specific one last, over the defaults.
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
func (m *Machine) applies(p *policy, name string) bool {
	return command.PolicyApplies(m.level.number, p.text, name)
}

// rulesFor returns the rules for an address with that name, whether it exists or not.
func (m *Machine) rulesFor(name string) rules {
	r := defaultRules
	if len(m.policies) == 0 {
		return r
	}
	for _, p := range m.policies {
		if !m.applies(p, name) {
			continue
		}
		for i := range p.values {
			r.set(&p.values[i])
		}
	}
	return r
}

// rulesOf are an address's rules. They are looked up anew when policies have changed; that counts no steps, since a machine that was loaded does it at another time.
func (m *Machine) rulesOf(a *address) *rules {
	if a.ruled != m.ruling {
		a.ruled, a.rules = m.ruling, m.rulesFor(a.name)
	}
	return &a.rules
}

// findPolicy is a pattern's place among the policies, and whether it has one there.
func (m *Machine) findPolicy(text string) (at int, found bool) {
	return slices.BinarySearchFunc(m.policies, text, func(p *policy, q string) int { return pattern.Compare(p.text, q) })
}

// CheckPolicy refuses what can't be a policy, in whatever state.
func CheckPolicy(text string, values []command.PolicyValue) *command.Refusal {
	no := checkPattern(text)
	for i := 0; no == nil && i < len(values); i++ {
		no = checkValue(&values[i])
	}
	return no
}

func (m *Machine) checkPolicyPut(c *command.PolicyPut, p *plan) verdict {
	if no := cmp.Or(CheckPolicy(c.Pattern, c.Values), m.checkTargets(c.Values)); no != nil {
		return p.refuse(no)
	}
	if _, found := m.findPolicy(c.Pattern); !found && len(m.policies) >= maxPolicies {
		return p.refuse(refusal(condLimit, "there are %d policies, which is the limit", maxPolicies))
	}
	return act
}

func checkPattern(text string) *command.Refusal {
	of := strings.Split(text, ".")
	if text == "" || len(text) > maxName || !utf8.ValidString(text) || len(of) > pattern.MaxWords {
		return refusal(condNotAllowed, "%+.300q is not a valid address pattern: use 1 to %d bytes of UTF-8, "+
			"and at most %d words separated by dots", text, maxName, pattern.MaxWords)
	}
	for _, word := range of {
		if word != command.AnyWord && word != command.AnyWords && hasWildcard(word) {
			return refusal(condNotAllowed,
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
		return refusal(condNotAllowed, "setting %d isn't known", v.Setting)
	case info.Kind != command.SettingText && v.Number > info.Max:
		return refusal(condNotAllowed, "%s can't be %d: the highest is %d", info.Name, v.Number, info.Max)
	case v.Setting == command.RedeliveryMultiplier && v.Number < 100:
		return refusal(condNotAllowed, "%s must be at least 1", info.Name)
	case len(v.Text) > command.MaxSettingText || !utf8.ValidString(v.Text):
		return refusal(condNotAllowed, "%s takes up to %d bytes of UTF-8", info.Name, command.MaxSettingText)
	case v.Text == "" || v.Setting != command.DeadLetterAddress && v.Setting != command.ExpiryAddress:
	case !validName(v.Text):
		return refusal(condNotAllowed, "%s: %+.300q can't be the name of a queue", info.Name, v.Text)
	}
	return nil
}

func (m *Machine) changePolicyPut(c *command.PolicyPut) {
	found := m.putPolicy(c)
	m.newRules()
	e := m.tellAsker(nil, command.EffectPolicy)
	e.Request, e.Existed = c.Request, found
}

func (m *Machine) checkPolicyDelete(c *command.PolicyDelete, p *plan) verdict {
	if _, found := m.findPolicy(c.Pattern); !found {
		return p.refuse(refusal(condNotFound, "there is no policy for %+.300q", c.Pattern))
	}
	return act
}

func (m *Machine) changePolicyDelete(c *command.PolicyDelete) {
	m.deletePolicy(c)
	m.newRules()
	m.tellAsker(nil, command.EffectPolicy).Request = c.Request
}

// newRules makes all addresses look up their rules again, and those with something to hand out, or too much of it, look whether they may, or must.
func (m *Machine) newRules() {
	m.changeRules()
	m.ruleAllDuplicates()
	for _, id := range sortedKeys(m.linkByID) {
		m.awaitSettlement(m.linkByID[id])
	}
	for _, a := range m.addresses {
		if a == nil || a.dying {
			continue
		}
		m.holdSenders(a)
		if t := a.temporary; t != nil && t.maker != unused {
			m.lapse(a) // it may have to go now
		}
		m.touchAll(a)
	}
	m.notifyPolicies()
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
	all := make([]PolicyInfo, 0, len(m.policies))
	for _, p := range m.policies {
		all = append(all, PolicyInfo{p.text, p.values, p.changed})
	}
	return all
}

// Origin is a setting that holds for an address, and whose policy said so.
type Origin struct {
	command.PolicyValue
	Pattern string
}

// PolicyOf is what policies say of an address of that name, there or not, by setting. Where they say nothing the defaults hold.
func (m *Machine) PolicyOf(name string) []Origin {
	var all []Origin
	for _, p := range m.policies {
		if !m.applies(p, name) {
			continue
		}
		for _, v := range p.values {
			at, found := slices.BinarySearchFunc(all, v.Setting, func(o Origin, s command.Setting) int { return int(o.Setting) - int(s) })
			if !found {
				all = slices.Insert(all, at, Origin{})
			}
			all[at] = Origin{v, p.text}
		}
	}
	return all
}

func (m *Machine) markPolicy(p *policy) {
	if p.mark() {
		m.dirty.policies = append(m.dirty.policies, p)
	}
}

func (p *policy) encode(dst []byte) []byte {
	return command.AppendPolicyValues(putInt(dst, p.changed), p.values)
}

func (m *Machine) flushPolicies() {
	d := &m.dirty
	for _, p := range d.policies {
		m.write(&p.object, append(appendKey(m.keyBuf[:0], m.group, keyPolicy), p.text...), p.encode)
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
	at, _ := m.findPolicy(p.text)
	m.policies = slices.Insert(m.policies, at, p)
	return nil
}

// putPolicy stores a policy, and reports whether it has replaced one.
func (m *Machine) putPolicy(c *command.PolicyPut) bool {
	at, found := m.findPolicy(c.Pattern)
	if !found {
		m.policies = slices.Insert(m.policies, at, &policy{text: c.Pattern})
	}
	x := m.policies[at]
	x.values, x.changed = slices.Clone(c.Values), m.civil.now
	m.markPolicy(x)
	return found
}

// deletePolicy removes a policy that exists.
func (m *Machine) deletePolicy(c *command.PolicyDelete) {
	at, _ := m.findPolicy(c.Pattern)
	x := m.policies[at]
	m.policies = slices.Delete(m.policies, at, at+1)
	x.gone = true
	m.markPolicy(x)
}

// invalidateRules makes rulesOf look up the rules of each address again.
func (m *Machine) invalidateRules() { m.ruling++ }
