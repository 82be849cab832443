package demo

import (
	"slices"
	"sync"
	"time"
)

// Millis summarizes durations in milliseconds.
type Millis struct {
	N      int `json:"n"`
	Min    int `json:"min"`
	Median int `json:"median"`
	Max    int `json:"max"`
}

func millis(took []time.Duration) Millis {
	if len(took) == 0 {
		return Millis{}
	}
	slices.Sort(took)
	ms := func(d time.Duration) int { return int((d + time.Millisecond - 1) / time.Millisecond) }
	return Millis{N: len(took), Min: ms(took[0]), Median: ms(took[len(took)/2]), Max: ms(took[len(took)-1])}
}

// watchKind is the kind of fault that a measurement belongs to.
type watchKind uint8

const (
	watchFailover    watchKind = iota // from a leader's kill to any worker's commit
	watchWorkersNode                  // from a node's kill to a commit of a worker that was connected to it
	watchPause                        // the same for a paused node
	watchIsolation                    // the same for an isolated node
	watchKinds
)

// stopwatch measures the outage that an application notices: the time from a fault to the acknowledgement of
// the first commit that was sent after it. It is safe for concurrent use.
type stopwatch struct {
	mu      sync.Mutex
	running []watch
	took    [watchKinds][]time.Duration
	// newest is when the newest measured fault began, and newestTook is its first result.
	newest     time.Time
	newestTook time.Duration
}

// watch is a running measurement.
type watch struct {
	kind   watchKind
	since  time.Time
	worker int // or anyWorker
}

// anyWorker marks a watch that the commit of any worker ends.
const anyWorker = -1

// start begins a measurement.
func (s *stopwatch) start(kind watchKind, since time.Time, worker int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = append(s.running, watch{kind, since, worker})
}

// abandon drops the running measurements. It is called when the workers have no orders because the producers
// wait for the database, since that pause is not a failover.
func (s *stopwatch) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = nil
}

// committed records a worker's commit, with the times of its request and its acknowledgement.
func (s *stopwatch) committed(worker int, sent, acked time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = slices.DeleteFunc(s.running, func(w watch) bool {
		otherWorker := w.worker != anyWorker && w.worker != worker
		if sent.Before(w.since) || otherWorker {
			return false
		}
		s.took[w.kind] = append(s.took[w.kind], acked.Sub(w.since))
		if w.since.After(s.newest) {
			s.newest, s.newestTook = w.since, acked.Sub(w.since)
		}
		return true
	})
}

// times summarizes the measurements of one kind. An unfinished one counts with the time until now, so that a
// hanging client shows up.
func (s *stopwatch) times(kind watchKind, now time.Time) Millis {
	s.mu.Lock()
	defer s.mu.Unlock()
	took := slices.Clone(s.took[kind])
	for _, w := range s.running {
		if w.kind == kind {
			took = append(took, now.Sub(w.since))
		}
	}
	return millis(took)
}

// last returns how long the newest fault delayed commits, or 0 if there has been none.
func (s *stopwatch) last() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newestTook
}

// startFor begins the measurements for a paused or isolated node.
func (s *stopwatch) startFor(kind watchKind, since time.Time, h hit) {
	for _, w := range h.workers {
		s.start(kind, since, w)
	}
	if h.leads && h.workers == nil {
		s.start(kind, since, anyWorker)
	}
}
