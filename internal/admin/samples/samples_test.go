package samples

import (
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

func queue(name string, incarnation command.Incarnation, stored, depth uint64) state.Watched {
	return state.Watched{
		QueueInfo: state.QueueInfo{Name: name, Incarnation: incarnation, Depth: depth},
		Traffic:   state.Traffic{Stored: stored},
	}
}

// record takes n samples, the last of them now. each returns the queues of a sample.
func record(n int, each func(i int) []state.Watched) *Recorder {
	r, now := new(Recorder), time.Now()
	for i := range n {
		s := Sample{At: now.Add(time.Duration(i-n+1) * Step), Addresses: each(i)}
		for _, q := range s.Addresses {
			s.Traffic.Stored += q.Stored
		}
		r.Record(s)
	}
	return r
}

func TestRatesAndDepthsAreThoseOfEachSample(t *testing.T) {
	// the counters restart at the last sample
	stored, depth := []uint64{100, 150, 150, 160, 5}, []uint64{7, 57, 57, 0, 5}
	r := record(5, func(i int) []state.Watched {
		return []state.Watched{queue("a", 1, stored[i], depth[i]), queue("b", 2, 0, 1)}
	})
	for _, tc := range []struct {
		address, series string
		want            []float64
	}{
		{"a", "stored_per_s", []float64{10, 0, 2, 0}},
		{"a", "depth", []float64{57, 57, 0, 5}},
		{"", "stored_per_s", []float64{10, 0, 2, 0}},
		{"", "depth", []float64{58, 58, 1, 6}},
		{"never used", "depth", []float64{0, 0, 0, 0}},
	} {
		if got := r.Samples(tc.address, time.Hour).Series[tc.series]; !slices.Equal(got, tc.want) {
			t.Errorf("%s of %q: %v, want %v", tc.series, tc.address, got, tc.want)
		}
	}
}

func TestARecreatedQueueStartsWithoutSamples(t *testing.T) {
	r := record(4, func(i int) []state.Watched {
		if i < 3 {
			return []state.Watched{queue("a", 1, 900, 900), queue("deleted", 2, 1, 1)}
		}
		return []state.Watched{queue("a", 3, 10, 10)}
	})
	if got := r.Samples("a", time.Hour).Series["depth"]; !slices.Equal(got, []float64{0, 0, 10}) {
		t.Errorf("depths %v", got)
	}
	if stored, _ := r.Rates("a"); stored != 2 || len(r.addresses) != 1 {
		t.Errorf("rate %v, %d addresses", stored, len(r.addresses))
	}
}

func TestAnHourIsKeptInLittleMemory(t *testing.T) {
	const perHour = int(time.Hour / Step)
	r := record(3*perHour, func(i int) []state.Watched {
		return []state.Watched{queue("busy", 1, uint64(i*i), uint64(i)), queue("idle", 2, 3, 3), queue("empty", 3, 0, 0)}
	})
	depths := r.Samples("busy", time.Hour).Series["depth"]
	if n := len(depths); n < perHour-60 || n > perHour || depths[0] != float64(3*perHour-n) {
		t.Errorf("%d samples, the first with depth %v", n, depths[0])
	}
	if got := r.Samples("idle", time.Hour).Series["depth"]; slices.Min(got) != 3 {
		t.Errorf("the idle queue had depth %v", slices.Min(got))
	}
	busy, idle := len(r.addresses["busy"].changes), len(r.addresses["idle"].changes)
	if busy > 8*perHour || idle != 0 || r.addresses["empty"] != nil {
		t.Errorf("%d bytes for a busy queue, %d for an idle one, %v for an empty one", busy, idle, r.addresses["empty"])
	}
}
