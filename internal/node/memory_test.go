package node

import "testing"

// Ten million messages take 1.1 GB of live heap. With 300% of garbage, each would exceed its budget of 400
// bytes.
func TestGarbagePercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 300, 128 << 20: 300, 384 << 20: 100, 1100 << 20: 50, 1 << 40: 50} {
		if got := garbagePercent(live); got != want {
			t.Errorf("%d live bytes: %d %%, want %d", live, got, want)
		}
	}
}
