package demo

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// timeline keeps the recent rates and faults for the live page. The zero value is ready, and safe for
// concurrent use.
type timeline struct {
	mu        sync.Mutex
	shown     pageTimeline
	faults    map[int]string // by node
	committed int
}

// pageTimeline is a timeline as the page gets it. Times are milliseconds since the start of the demo.
type pageTimeline struct {
	Times []int64 `json:"times"`
	// Rates has the commits per second before each of the times.
	Rates     []float64  `json:"rates"`
	Incidents []incident `json:"incidents"`
}

// incident is the beginning or the end of a fault.
type incident struct {
	faultRequest
	Time   int64 `json:"time"`
	Leader bool  `json:"leader"`
	// Over is true at the end.
	Over bool `json:"over"`
}

const (
	sampleEvery   = 250 * time.Millisecond
	keptSamples   = int(time.Minute / sampleEvery)
	keptIncidents = 100
)

func (t *timeline) sample(at time.Duration, committed int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, elapsed := &t.shown, sampleEvery
	if n := len(s.Times); n > 0 {
		elapsed = max(time.Millisecond, at-time.Duration(s.Times[n-1])*time.Millisecond)
	}
	drop := max(0, len(s.Times)-keptSamples+1)
	s.Times = append(s.Times[drop:], at.Milliseconds())
	s.Rates = append(s.Rates[drop:], float64(committed-t.committed)/elapsed.Seconds())
	t.committed = committed
}

func (t *timeline) add(x incident) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.faults == nil {
		t.faults = map[int]string{}
	}
	t.faults[x.Node] = x.Fault
	if x.Over {
		delete(t.faults, x.Node)
	}
	t.shown.Incidents = append(t.shown.Incidents[max(0, len(t.shown.Incidents)-keptIncidents+1):], x)
}

// get returns copies of the timeline, and of the present faults by node.
func (t *timeline) get() (pageTimeline, map[int]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.shown
	return pageTimeline{slices.Clone(s.Times), slices.Clone(s.Rates), slices.Clone(s.Incidents)}, maps.Clone(t.faults)
}

// mark notes the beginning of a fault of some nodes, and returns the function that notes its end.
func (d *Demo) mark(fault string, hits []hit) (over func()) {
	add := func(over bool) {
		for _, h := range hits {
			d.timeline.add(incident{faultRequest{fault, h.ID}, time.Since(d.begun).Milliseconds(), h.leads, over})
		}
	}
	add(false)
	return func() { add(true) }
}
