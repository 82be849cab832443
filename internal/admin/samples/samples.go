// Package samples keeps the last hour of a cluster's rates and queue depths in memory, for the console's charts.
//
// Every node applies every entry, so each records the whole cluster from its own replica. Nothing is stored or
// replicated, and a restart begins without samples.
package samples

import (
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const (
	// Step is how often a node takes a sample.
	Step = 5 * time.Second
	// kept is how long samples are kept.
	kept = time.Hour
)

// These are the names of the series. Rates are recorded as counters. clusterSeries begins with addressSeries.
var (
	addressSeries = []string{"stored_per_s", "consumed_per_s", "redelivered_per_s", "depth", "in_flight", "consumers"}
	clusterSeries = append(slices.Clone(addressSeries), "committed_per_s", "rolled_back_per_s", "dead_lettered_per_s")
)

// Sample is the state at one moment.
type Sample struct {
	At        time.Time
	Addresses []state.Watched
	Traffic   state.Traffic
	Counters  state.Counters
}

// Take copies a sample out of a machine.
func Take(v *state.View) Sample {
	now := time.Now()
	return Sample{now, v.WatchAll(now.UnixMilli()), v.Traffic(), v.Counters()}
}

// address has the samples of one queue or topic.
type address struct {
	*series
	incarnation command.Incarnation
	// seen is the last sample that had the address.
	seen             uint64
	stored, consumed float64
}

// Recorder keeps the samples. The zero value is ready, and safe for concurrent use.
type Recorder struct {
	mu sync.Mutex
	// times are those of the samples that are kept. Samples are numbered from 1, and count is the number of the last.
	times     []time.Time
	count     uint64
	cluster   *series
	addresses map[string]*address
}

// Record adds a sample, and forgets those that are more than an hour older.
func (r *Recorder) Record(s Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	elapsed := time.Duration(0)
	if r.count == 0 {
		r.cluster, r.addresses = newSeries(len(clusterSeries), 0), map[string]*address{}
	} else {
		elapsed = s.At.Sub(r.times[len(r.times)-1])
	}
	r.count++
	r.times = append(r.times, s.At)
	for len(r.times) > 1 && s.At.Sub(r.times[1]) > kept { // one more is needed for the first rate
		r.times = r.times[1:]
	}
	var depth, inFlight, consumers int64
	for i := range s.Addresses {
		q := &s.Addresses[i]
		depth = depth + int64(q.Depth)
		inFlight = inFlight + int64(q.InFlight)
		consumers = consumers + int64(q.Links)
		r.recordAddress(q, elapsed)
	}
	for name, a := range r.addresses {
		if a.seen != r.count {
			delete(r.addresses, name)
		}
	}
	r.cluster.add(r.count, []int64{
		int64(s.Traffic.Stored), int64(s.Traffic.Consumed), int64(s.Traffic.Redelivered), depth, inFlight, consumers,
		int64(s.Counters.Committed), int64(s.Counters.RolledBack), int64(s.Counters.DeadLettered),
	})
	r.cluster.advance(r.first())
}

// first is the number of the oldest sample that is kept.
func (r *Recorder) first() uint64 { return r.count + 1 - uint64(len(r.times)) }

func (r *Recorder) recordAddress(q *state.Watched, elapsed time.Duration) {
	values := [...]int64{
		int64(q.Stored), int64(q.Consumed), int64(q.Redelivered), int64(q.Depth), int64(q.InFlight), int64(q.Links),
	}
	a := r.addresses[q.Name]
	if a == nil || a.incarnation != q.Incarnation {
		if values == [len(values)]int64{} {
			return
		}
		a = &address{series: newSeries(len(values), r.count-1), incarnation: q.Incarnation}
		r.addresses[q.Name] = a
	}
	a.seen = r.count
	a.stored = rate(values[0]-a.last[0], elapsed)
	a.consumed = rate(values[1]-a.last[1], elapsed)
	a.add(r.count, values[:])
	a.advance(r.first())
}

// rate is per second, with two decimal places. Counters restart when a node loads a checkpoint, so they can fall.
func rate(increase int64, elapsed time.Duration) float64 {
	if increase <= 0 || elapsed <= 0 {
		return 0
	}
	return math.Round(float64(increase)/elapsed.Seconds()*100) / 100
}

// Rates implements [admin.Monitor].
func (r *Recorder) Rates(name string) (stored, consumed float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.addresses[name]; a != nil {
		return a.stored, a.consumed
	}
	return 0, 0
}

// Samples implements [admin.Monitor].
func (r *Recorder) Samples(name string, last time.Duration) adminapi.History {
	r.mu.Lock()
	defer r.mu.Unlock()
	names, s := clusterSeries, r.cluster
	if name != "" {
		names, s = addressSeries, nil
		if a := r.addresses[name]; a != nil {
			s = a.series
		}
	}
	if s == nil {
		s = newSeries(len(names), 0)
	}
	s = s.reader()
	now := time.Now()
	h := adminapi.History{
		Now: now.UnixMilli(), Step: Step.Milliseconds(), Times: []int64{}, Series: map[string][]float64{},
	}
	columns, before := make([][]float64, len(names)), make([]int64, len(names))
	for i, at := range r.times {
		copy(before, s.base)
		s.advance(r.first() + uint64(i))
		if i == 0 || now.Sub(at) > last {
			continue
		}
		h.Times = append(h.Times, now.Add(-now.Sub(at)).UnixMilli()) // unaffected by steps of the wall clock
		for k, v := range s.base {
			value := float64(v)
			if strings.HasSuffix(names[k], "_per_s") {
				value = rate(v-before[k], at.Sub(r.times[i-1]))
			}
			columns[k] = append(columns[k], value)
		}
	}
	for k, name := range names {
		h.Series[name] = append([]float64{}, columns[k]...)
	}
	return h
}
