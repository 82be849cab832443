package node

import "testing"

func TestMemoryIsReturnedOnceAfterWorkEnds(t *testing.T) {
	t.Parallel()
	var w idleWatch
	for i, period := range []struct {
		mib  uint64
		want bool
	}{{1, false}, {500, false}, {900, false}, {901, true}, {902, false}, {910, false}, {911, false}} {
		if got := w.fellIdle(period.mib << 20); got != period.want {
			t.Errorf("period %d: memory is returned: %v, want %v", i, got, period.want)
		}
	}
}
