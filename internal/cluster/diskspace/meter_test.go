package diskspace

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The levels of a disk whose headroom is 300 bytes, of which the reserve holds 100.
func TestLevelOf(t *testing.T) {
	const ok, low, full = command.CapacityOK, command.CapacityLow, command.CapacityFull
	for _, tt := range []struct {
		before command.Capacity
		free   int64
		stuck  bool
		want   command.Capacity
	}{
		{ok, 1000, false, ok},
		{ok, 200, false, ok},
		{ok, 199, false, low},
		{low, 249, false, low},
		{low, 250, false, ok},
		{low, 50, false, low},
		{low, 49, false, full},
		{ok, -100, false, full},
		{full, 99, false, full},
		{full, 100, false, low},
		{full, 249, false, low},
		{full, 250, false, ok},
		{ok, 1000, true, full},
	} {
		if got := levelOf(tt.before, tt.free+100, 300, tt.stuck); got != tt.want {
			t.Errorf("%s, %d free, stuck %v: %s, want %s", tt.before, tt.free, tt.stuck, got, tt.want)
		}
	}
}

func TestCopyLimitFollowsOnlyLargeChanges(t *testing.T) {
	for _, tt := range []struct{ previous, copied, space, want uint64 }{
		{0, 0, 800, 800},
		{800, 100, 800, 800},
		{800, 101, 800, 901},
		{800, 0, 720, 800},
		{800, 0, 700, 700},
		{800, 800, 8, 808},
	} {
		if got := nextCopyLimit(tt.previous, tt.copied, tt.space); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
