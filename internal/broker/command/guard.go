package command

import "hash/fnv"

// An operator decides on what it has read, and the state may change before its command is applied. The types in this
// file make a command depend on what was read. Each is an optional last field, which needs feature level 11.

// CondChanged refuses a command because of its Fingerprint or its Allowance.
const CondChanged = "oncemq:changed"

// Fingerprint identifies the definition that a command expects to replace. The zero value expects nothing.
type Fingerprint uint64

// Undefined is the fingerprint of a definition that does not exist.
const Undefined Fingerprint = 1

func fingerprintOf(encoded []byte) Fingerprint {
	h := fnv.New64a()
	_, _ = h.Write(encoded) // it never fails
	return Fingerprint(h.Sum64() | 1<<63)
}

// PolicyFingerprint returns that of a policy with these values.
func PolicyFingerprint(values []PolicyValue) Fingerprint {
	return fingerprintOf(AppendPolicyValues(nil, values))
}

// Fingerprint returns that of the route.
func (r *Route) Fingerprint() Fingerprint { return fingerprintOf(AppendRoute(nil, r)) }

// Fingerprint returns that of the schedule.
func (s *Schedule) Fingerprint() Fingerprint { return fingerprintOf(AppendSchedule(nil, s)) }

// Allowance limits the messages that a deletion or a purge may remove. The zero value allows any number.
type Allowance uint64

// AtMost returns the allowance for that many messages.
func AtMost(messages uint64) Allowance { return Allowance(messages + 1) }

// Covers reports whether that many messages may be removed.
func (a Allowance) Covers(messages uint64) bool { return a == 0 || messages < uint64(a) }

type guard interface{ Fingerprint | Allowance }

func guardLevel[G guard](g G) uint32 {
	if g != 0 {
		return Level11
	}
	return Level1
}

func appendGuard[G guard](dst []byte, g G) []byte {
	if g == 0 {
		return dst
	}
	return appendUint(dst, uint64(g))
}

func readGuard[G guard](r *reader) (g G) {
	if r.more() {
		g = G(r.Uint())
		r.needed(g != 0)
	}
	return g
}
