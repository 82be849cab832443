package sim

import (
	"fmt"
	"time"
)

// event is something that happens at a moment of the world's time. What decides whether it still does stands here and not in a
// closure, which would be an allocation for each.
type event struct {
	at  time.Duration
	seq uint64 // of two at one moment the one that was planned first is first
	run func()
	// It is dropped unless count, where there is one, is still what it was; and waits while node, where there is one, stands still.
	count *int
	was   int
	node  *node
}

// events is a heap, the first event on top.
type events []event

// push adds an event. Package container/heap would make a copy in the heap of each: a world has ten thousands.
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

// pop takes the first event out.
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

// began is the civil moment of every world's beginning.
var began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// after plans run.
func (w *kernel) after(d time.Duration, run func()) { w.plan(d, event{run: run}) }

// plan lets an event happen after d.
func (w *kernel) plan(d time.Duration, e event) {
	w.seq++
	if e.at, e.seq = w.now+max(d, 0), w.seq; e.count != nil {
		e.was = *e.count
	}
	w.queue.push(e)
}

// runUntil lets everything happen that is due up to the moment, or until stop holds.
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
			w.fail("K10", "%d steps and no end: something goes round and round; %s", w.steps, w.stand())
			w.fatal = "steps"
		}
	}
	if w.fatal == "" {
		w.now = max(w.now, moment)
	}
}

// stand is where the nodes are, for a world that doesn't end.
func (w *cluster) stand() (s string) {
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

// timer is one moment that can be moved: only the newest plan counts.
type timer struct {
	run  func()
	at   time.Duration // 0: none
	plan int
	ring func() // run, and no plan any more
}

// set plans run at the moment in place of what was planned.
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

// stop drops the plan.
func (t *timer) stop() { t.at = 0; t.plan++ }

// between draws a time from the range.
func (w *kernel) between(from, to time.Duration) time.Duration {
	if to <= from {
		return from
	}
	return from + time.Duration(w.rng.Int64N(int64(to-from)))
}

// chance is true in p of 100.
func (w *kernel) chance(p int) bool { return w.rng.IntN(100) < p }
