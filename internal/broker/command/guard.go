package command

import (
	"hash/fnv"
	"math"
)

// An operator decides on what it has read, and the state may change before its command is applied. The types in this
// file make a command depend on what was read. Each is an optional last field, which needs feature level 11.

// CondChanged refuses a command because of its Fingerprint or its Allowance.
const CondChanged = "oncemq:changed"

// Fingerprint identifies the definition or the messages that a command expects. The zero value expects nothing.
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

// MarkOf returns the fingerprint of the messages that an address has been sent. counters are the numbers that identify
// the address, and those that it gives to its next messages.
func MarkOf(counters ...uint64) Fingerprint {
	encoded := make([]byte, 0, 64)
	for _, n := range counters {
		encoded = appendUint(encoded, n)
	}
	return fingerprintOf(encoded)
}

// Allowance limits the messages that a deletion or a purge may remove. The zero value allows all.
type Allowance struct {
	// Below is one more than the highest number of them.
	Below uint64
	// Mark, if set, must still be that of the address, unless there is nothing to remove. It needs Below.
	Mark Fingerprint
}

// AtMost returns the allowance for that many messages. mark may be 0.
func AtMost(messages uint64, mark Fingerprint) Allowance {
	return Allowance{Below: min(messages, math.MaxUint64-1) + 1, Mark: mark}
}

func (a Allowance) append(dst []byte) []byte {
	if a.Below == 0 {
		return dst
	}
	return appendGuard(appendUint(dst, a.Below), a.Mark)
}

func (r *reader) allowance() Allowance {
	return Allowance{Below: readGuard[uint64](r), Mark: readGuard[Fingerprint](r)}
}

func guardLevel[G ~uint64](g G) uint32 {
	if g != 0 {
		return Level11
	}
	return Level1
}

func appendGuard(dst []byte, g Fingerprint) []byte {
	if g == 0 {
		return dst
	}
	return appendUint(dst, uint64(g))
}

func readGuard[G ~uint64](r *reader) (g G) {
	if r.more() {
		g = G(r.Uint())
		r.needed(g != 0)
	}
	return g
}
