package metrics

import (
	"slices"
	"sync/atomic"
	"time"
)

// latestSyncs is a ring of durations. Unlike the histogram, it forgets how a disk behaved long ago.
type latestSyncs struct {
	count atomic.Uint64
	ring  [128]atomic.Int64
}

func (l *latestSyncs) add(took time.Duration) {
	l.ring[l.count.Add(1)%uint64(len(l.ring))].Store(int64(took))
}

// MedianSync returns the median duration of the last 128 appends to the log, or 0 if there was none.
func (m *Metrics) MedianSync() time.Duration {
	var all []int64
	for i := range m.latest.ring {
		if took := m.latest.ring[i].Load(); took > 0 {
			all = append(all, took)
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return time.Duration(all[len(all)/2])
}
