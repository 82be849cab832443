package state

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// sendRefusals returns the descriptions of refused sends at a level, one per line.
func sendRefusals(level uint32) string {
	m := New(1)
	m.cluster.level.number = level
	var all strings.Builder
	add := func(_ *address, refused *command.Refusal) { fmt.Fprintln(&all, refused.Description) }
	add(m.addresses.resolveTarget(0, "q", command.AnyRouting, true, maxMessage+1))
	add(m.addresses.resolveTarget(7, "q", command.AnyRouting, true, 1))
	add(m.addresses.resolveTarget(0, "q", command.AnyRouting, false, 1))
	add(m.addresses.resolveTarget(0, "DLQ.q", command.Multicast, true, 1))
	for _, name := range []string{"q.#", "a::b", command.TemporaryQueuePrefix + "1"} {
		add(m.addresses.resolveTarget(0, name, command.AnyRouting, true, 1))
	}
	m.totals.capacity.disk = command.CapacityFull
	add(nil, m.totals.checkCapacity())
	return all.String()
}

func TestStoredRefusalsKeepTheirWordingAtReleasedLevels(t *testing.T) {
	const released = 0xc2841c11 // the checksum of what v0.2.0 stores
	for _, level := range []uint32{command.Level1, command.Level2} {
		if got := sendRefusals(level); crc32.ChecksumIEEE([]byte(got)) != released {
			t.Errorf("level %d: checksum %#x, want %#x; nodes of different versions would diverge:\n%s",
				level, crc32.ChecksumIEEE([]byte(got)), released, got)
		}
	}
	if got := sendRefusals(command.Level3); !strings.Contains(got, "reserved for a dead-letter queue") {
		t.Errorf("level 3 has the old wording:\n%s", got)
	}
}
