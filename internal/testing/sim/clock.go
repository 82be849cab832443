package sim

import (
	"fmt"
	"time"
)

// event is a function that runs at a simulated time. The conditions for running it are fields, because wrapping
// each function in a closure would allocate.
type event struct {
	at  time.Duration
	seq uint64 // events with the same time run in the order in which they were scheduled
	run func()
	// If count is set, the event is dropped unless *count still equals was. If node is set, the event waits
	// while that node is frozen.
	count *int
	was   int
	node  *node
}

// events is a min-heap ordered by time.
type events []event

// push adds an event. container/heap would allocate for each one, and a run has tens of thousands.
func (q *events) push(e event) {
	*q = append(*q, e)
	s := *q
	i := len(s) - 1
	for i > 0 {
		above := (i - 1) / 2
		if !e.before(&s[above]) {
			break
		}
		s[i], i = s[above], above
	}
	s[i] = e
}

// pop removes and returns the earliest event.
func (q *events) pop() event {
	s := *q
	first, n := s[0], len(s)-1
	last := s[n]
	s[n] = event{}
	*q = s[:n]
	i := 0
	for 2*i+1 < n {
		below := 2*i + 1
		if below+1 < n && s[below+1].before(&s[below]) {
			below++
		}
		if !s[below].before(&last) {
			break
		}
		s[i], i = s[below], below
	}
	if n > 0 {
		s[i] = last
	}
	return first
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// began is the wall-clock time at which every simulation starts.
var began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// after schedules run to be called after d.
func (w *kernel) after(d time.Duration, run func()) { w.plan(d, event{run: run}) }

// plan schedules e to happen after d.
func (w *kernel) plan(d time.Duration, e event) {
	w.seq++
	e.at, e.seq = w.now+max(d, 0), w.seq
	if e.count != nil {
		e.was = *e.count
	}
	w.queue.push(e)
}

// runUntil runs all events that are due by the given time. It returns early once stop, if not nil, returns
// true.
func (w *cluster) runUntil(moment time.Duration, stop func() bool) {
	for len(w.queue) > 0 && w.queue[0].at <= moment && w.fatal == "" {
		e := w.queue.pop()
		w.now = e.at
		w.steps++
		switch {
		case e.count != nil && *e.count != e.was:
			continue
		case e.node != nil:
			e.node.run(e.was, e.run)
		default:
			e.run()
		}
		if stop != nil && stop() {
			return
		}
		if w.steps > w.cfg.MaxSteps {
			w.fail("K10", "%d steps and no end: something goes round and round; %s", w.steps, w.describe())
			w.fatal = "steps"
		}
	}
	if w.fatal == "" {
		w.now = max(w.now, moment)
	}
}

// describe returns the status of each node, for the report of a run that does not finish.
func (w *cluster) describe() (s string) {
	for _, n := range w.nodes {
		if !n.up {
			s += fmt.Sprintf("n%d is down; ", n.id)
			continue
		}
		st := n.step.Status()
		s += fmt.Sprintf("n%d is %s in term %d, commit %d, applied %d, epoch %d, lag %v; ", n.id, st.Role, st.Term, st.Commit, st.Applied,
			st.Epoch, st.Lag)
	}
	return s
}

// timer is a deadline that can be moved. Only its latest setting fires.
type timer struct {
	run  func()
	at   time.Duration // 0 if the timer is not set
	plan int
	ring func() // stops the timer and calls run
}

// set schedules run for the given time, and cancels any earlier setting.
func (t *timer) set(w *kernel, at time.Duration) {
	at = max(at, w.now)
	if t.at == at && t.plan != 0 {
		return
	}
	if t.ring == nil {
		t.ring = func() { t.stop(); t.run() }
	}
	t.plan++
	t.at = at
	w.plan(at-w.now, event{run: t.ring, count: &t.plan})
}

// stop cancels the timer.
func (t *timer) stop() { t.at = 0; t.plan++ }

// between returns a random duration in [from, to).
func (w *kernel) between(from, to time.Duration) time.Duration {
	if to <= from {
		return from
	}
	return from + time.Duration(w.rng.Int64N(int64(to-from)))
}

// chance returns true with a probability of p percent.
func (w *kernel) chance(p int) bool { return w.rng.IntN(100) < p }
