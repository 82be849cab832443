package migrate

import (
	"maps"
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// expiredQueue takes the expired messages that would be dropped although the old broker kept them. Its name puts it
// beyond the reach of ordinary patterns.
const expiredQueue = command.DeadLetterPrefix + "expired"

// value is the value of a setting, in the form of command.PolicyValue.
type value struct {
	number uint64
	text   string
	// from is the element that it was translated from, or nil.
	from *element
}

func (v value) equals(other value) bool { return v.number == other.number && v.text == other.text }

// policy has the settings of one address. Those that it lacks have OncemQ's default.
type policy map[command.Setting]value

// defaults has the defaults that are not zero. Those of max-failures and duplicate-ids are the old brokers'. Read only.
var defaults = policy{
	command.MaxFailures: {number: 10}, command.RedeliveryMultiplier: {number: 100}, command.AutoCreate: {number: 1},
	command.DuplicateIDs: {number: 20_000},
}

func (p policy) get(s command.Setting) value {
	if v, ok := p[s]; ok {
		return v
	}
	return defaults[s]
}

// setNumber sets a value. If it is out of range, it reports that and sets 0, which is no limit.
func (p policy) setNumber(r *report, s command.Setting, from *element, n int64) {
	if info := s.Info(); uint64(n) > info.Max {
		r.note(Unsupported, from, "%s can be at most %d, so it became 0", info.Name, info.Max)
		n = 0
	}
	p[s] = value{number: uint64(n), from: from}
}

// setSubscriptionExpiry sets a time in ms, which it raises to the least that a policy accepts.
func (p policy) setSubscriptionExpiry(r *report, from *element, ms int64) {
	if ms < command.MinSubscriptionExpiry {
		r.note(Changed, from, "subscription-expiry is at least a second")
	}
	p.setNumber(r, command.SubscriptionExpiry, from, max(ms, command.MinSubscriptionExpiry))
}

func (p policy) setFlag(s command.Setting, from *element, on bool) {
	p[s] = (value{from: from})
	if on {
		p[s] = value{number: 1, from: from}
	}
}

// bound returns a limit, with the highest number for none.
func (p policy) bound(s command.Setting) uint64 {
	if n := p.get(s).number; n > 0 {
		return n
	}
	return math.MaxUint64
}

// lifetime returns the TTL of a message that sets none.
func (p policy) lifetime() uint64 { return min(p.bound(command.DefaultTTL), p.bound(command.MaxTTL)) }

func (p policy) limited() bool {
	return p[command.MaxMessages].number > 0 || p[command.MaxBytes].number > 0
}

// evicts reports whether a full address removes stored messages.
func (p policy) evicts() bool {
	whenFull := p[command.WhenFull].number
	return p.limited() && (whenFull == command.FullRing || whenFull == command.FullDeadLetter)
}

// forDeadLetters returns the part of p that applies to a dead-letter queue that OncemQ creates. The old broker had no
// such queue, so its limits were not meant for one.
func (p policy) forDeadLetters() policy {
	return policy{command.ExpiryAddress: p[command.ExpiryAddress]}
}

// safest returns a policy that keeps every message that one of the policies keeps. There must be one.
func safest(policies []policy) policy {
	p := policies[0]
	for _, other := range policies[1:] {
		p = safer(p, other)
	}
	return p
}

// safer returns a policy that keeps every message that a or b keeps.
func safer(a, b policy) policy {
	p := maps.Clone(a)
	prefer := func(takeB func(s command.Setting) bool, settings ...command.Setting) {
		for _, s := range settings {
			if takeB(s) {
				p[s] = b.get(s)
			}
		}
	}
	prefer(func(s command.Setting) bool { return b.bound(s) > a.bound(s) },
		command.MaxMessages, command.MaxBytes, command.MaxFailures, command.MaxTTL, command.MaxRedeliveryDelay,
		command.SubscriptionExpiry)
	prefer(func(s command.Setting) bool { return b.get(s).number > a.get(s).number }, command.WhenFull,
		command.RedeliveryDelay, command.RedeliveryMultiplier, command.RedeliveryJitter, command.Exclusive)
	prefer(func(s command.Setting) bool { return b.get(s).number < a.get(s).number },
		command.AutoCreate, command.AutoDelete, command.DuplicateIDs)

	if lifetime := max(a.lifetime(), b.lifetime()); lifetime == p.bound(command.MaxTTL) {
		delete(p, command.DefaultTTL)
	} else if p[command.DefaultTTL].number != lifetime {
		p[command.DefaultTTL] = value{number: lifetime}
	}
	if (a.evicts() || b.evicts()) && !a[command.WhenFull].equals(b[command.WhenFull]) {
		delete(p, command.MaxMessages)
		delete(p, command.MaxBytes)
	}
	if !a[command.LastValueKey].equals(b[command.LastValueKey]) {
		delete(p, command.LastValueKey)
	}
	// The readers of one address's dead or expired messages may not be allowed to see the other's.
	neutral := map[command.Setting]string{command.DeadLetterAddress: "", command.ExpiryAddress: expiredQueue}
	for s, queue := range neutral {
		if a[s].text != b[s].text {
			p[s] = value{text: queue}
		}
	}
	return p
}

// keepsLess returns the name of a setting through which p removes or refuses a message that old keeps, or "".
func (p policy) keepsLess(old policy) string {
	for _, s := range []command.Setting{
		command.MaxMessages, command.MaxBytes, command.MaxFailures, command.MaxTTL, command.SubscriptionExpiry,
	} {
		if p.bound(s) < old.bound(s) {
			return s.Info().Name
		}
	}
	var s command.Setting
	switch key := p[command.LastValueKey]; {
	case p.lifetime() < old.lifetime():
		s = command.DefaultTTL
	case p[command.ExpiryAddress].text == "" && old[command.ExpiryAddress].text != "":
		s = command.ExpiryAddress
	case p.evicts() && !p[command.WhenFull].equals(old[command.WhenFull]):
		s = command.WhenFull
	case key.text != "" && !key.equals(old[command.LastValueKey]):
		s = command.LastValueKey
	default:
		return ""
	}
	return s.Info().Name
}

// matters reports whether a setting has any effect, given the others.
func (p policy) matters(s command.Setting) bool {
	switch s {
	case command.WhenFull:
		return p.limited()
	case command.MaxRedeliveryDelay:
		return p[command.RedeliveryDelay].number > 0
	default:
		return true
	}
}
