package state

import (
	"cmp"
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file counts the bytes that copies write against the limit that the nodes report for their disks.

// copyReserve is the part of the allowance, in bytes, that forwards leave for sends. It is above the least allowance
// that a node reports, so forwards stop at a disk that has no more.
const copyReserve = 2 << 20

// copyAllowance returns how many more bytes of copies the disks can take.
func (tt *totals) copyAllowance() uint64 {
	limit := cmp.Or(tt.capacity.copyLimit, math.MaxUint64)
	return limit - min(limit, tt.copied)
}

// countCopies uses up that many bytes of the allowance.
func (tt *totals) countCopies(writes uint64) {
	if tt.cluster.has(command.CopiesFitDisks) {
		tt.copied += writes
	}
}

// forwardsWait reports whether the disks lack space for the copies that the broker makes by itself.
func (tt *totals) forwardsWait() bool { return tt.copyAllowance() <= copyReserve }

// checkCopies refuses a command whose copies would write more bytes than the disks can take. Their status alone would
// come too late, because a small entry can write gigabytes.
func (tt *totals) checkCopies(writes int64) *command.Refusal {
	allowed := tt.copyAllowance()
	if uint64(writes) <= allowed {
		return nil
	}
	// This text is stored, so it can change only with a feature level.
	return refusal(command.CondLimit, "the copies for wildcard subscriptions and routes need %d KiB, and the disks can "+
		"take %d KiB now: send less at once, consume messages, or add disk space", (writes+1023)>>10, allowed>>10)
}
