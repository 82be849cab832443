// Package seqnum defines the sequence numbers of messages within an address, and their delivery order.
//
// An address numbers the messages of each priority separately. A sequence number consists of a 4-bit priority code and
// a 60-bit counter that starts at 1. The default priority has code 0, so an address that never sees priorities has the
// plain numbers 1, 2, 3 and so on. Delivery is strictly by priority, and then by counter. The numbers are stored, so
// none of this may change (docs/format/state.md).
package seqnum

import "cmp"

// The layout of a sequence number.
const (
	CounterBits = 60
	CounterMask = 1<<CounterBits - 1
)

// Priorities run from 0 to 9, as in JMS. Higher ones count as 9.
const (
	DefaultPriority = 4
	maxPriority     = 9
)

// First returns the first sequence number of a priority. The priorities 4 down to 0 have the codes 0 to 4, and the
// priorities 9 down to 5 have the codes 11 to 15.
func First(priority uint8) uint64 {
	return uint64(DefaultPriority-int(min(priority, maxPriority)))<<CounterBits | 1
}

// FirstOf returns the first sequence number with the same priority as seq.
func FirstOf(seq uint64) uint64 { return seq&^CounterMask | 1 }

// Priority returns the priority of a sequence number.
func Priority(seq uint64) uint8 { return uint8(DefaultPriority-seq>>CounterBits) & 15 }

// Order returns a sort key for a sequence number. The message that is delivered first has the lowest key. The
// addition wraps around, so that the codes of the priorities 9 down to 0 become 0 to 9.
func Order(seq uint64) uint64 { return seq + (maxPriority-DefaultPriority)<<CounterBits }

// Compare compares two sequence numbers by delivery order.
func Compare(a, b uint64) int { return cmp.Compare(Order(a), Order(b)) }

// ComparePriority compares two sequence numbers by priority alone, highest first.
func ComparePriority(a, b uint64) int {
	return cmp.Compare(Order(a)>>CounterBits, Order(b)>>CounterBits)
}

// EvictionKey maps a sequence number to one that sorts the priorities in reverse, so that the oldest message of the
// lowest priority comes first. It is its own inverse.
func EvictionKey(seq uint64) uint64 { return (Order(seq) ^ 15<<CounterBits) - Order(0) }
