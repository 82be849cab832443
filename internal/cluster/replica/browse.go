package replica

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const (
	// browseSteps limits the work that one apply step does for browsers, so that newly committed entries do not
	// wait long.
	browseSteps = 4096
	// recheckSteps limits the part of that work that goes to waiting browsers. There may be many of them, and
	// most entries add nothing to their queues.
	lookSteps = 256
)

// Browse reads a slice of a queue from this node's replica, without using the log [4.7]. It never blocks, and
// fails only if this version cannot decode the request's filter.
//
// done is called once with the answer, on the apply goroutine and never on the caller's stack. It must not
// block. It is not called if a later request of the same browser replaces this one, or if the node's epoch
// ends. The answer is only as current as this replica, so call Barrier first if it must include what other
// clients have sent.
func (s *steps) Browse(q command.Browse, done func(*command.BrowseSlice)) error {
	of, err := state.NewBrowser(q)
	if err != nil {
		return err
	}
	s.applies.put(applyJob{kind: jobBrowse, browse: &browsing{of: of, done: done}})
	return nil
}

// browseRequest is a browser's request that has not been answered yet.
type browsing struct {
	of   *state.Browser
	done func(*command.BrowseSlice)
	seen uint64 // the applied index at which a waiting request last found nothing
	over bool   // a later request of the same browser has replaced this one
}

// browsers holds the unanswered browse requests, and belongs to the apply step. Requests that wait at the end
// of a queue are checked again, in turn, after entries have been applied. Checking an idle queue costs one
// step. A waiting browser therefore needs no log entry, and no queue has to track its browsers.
type browsers struct {
	by      map[browserKey]*browsing
	asked   []*browsing // requests to be served, oldest first
	waiting []*browsing // requests that found nothing, ordered by checkedAt
	overs   int         // the number of replaced requests still in ready and waiting
}

type browserKey struct {
	local uint64
	link  uint32
}

// add queues a request, which replaces the browser's previous one. A request for no messages only cancels.
func (b *browsers) ask(x *browsing) {
	key := browserKey{x.of.Local, x.of.Link}
	if old := b.by[key]; old != nil {
		old.over = true
		delete(b.by, key)
		b.tidy()
	}
	if x.of.Most <= 0 {
		return
	}
	if b.by == nil {
		b.by = make(map[browserKey]*browsing)
	}
	b.by[key] = x
	b.asked = append(b.asked, x)
}

// noteReplaced counts a replaced request, and removes all of them once they are the majority. On an idle node,
// serve would never reach them.
func (b *browsers) tidy() {
	if b.overs++; b.overs*2 <= len(b.asked)+len(b.waiting) {
		return
	}
	over := func(x *browsing) bool { return x.over }
	b.asked, b.waiting = slices.DeleteFunc(b.asked, over), slices.DeleteFunc(b.waiting, over)
	b.overs = 0
}

// serve answers requests until it has spent about browseSteps. It reports whether some are left to check.
func (b *browsers) pass(m machine, applied uint64) (more bool) {
	left := browseSteps
	for left > 0 && len(b.asked) > 0 {
		x := b.asked[0]
		b.asked[0] = nil
		b.asked = b.asked[1:]
		left -= b.look(x, m, applied)
	}
	if len(b.asked) == 0 {
		b.asked = nil
	}
	left = min(left, lookSteps)
	for left > 0 && len(b.waiting) > 0 && b.waiting[0].seen < applied {
		x := b.waiting[0]
		b.waiting[0] = nil
		b.waiting = b.waiting[1:]
		left -= b.look(x, m, applied)
	}
	if len(b.waiting) == 0 {
		b.waiting = nil
	}
	return len(b.asked) > 0 || len(b.waiting) > 0 && b.waiting[0].seen < applied
}

// try answers one request, or queues it again if it waits and has found no message. It returns the steps spent.
func (b *browsers) look(x *browsing, m machine, applied uint64) (steps int) {
	if x.over {
		b.overs--
		return 1
	}
	s, steps := m.Slice(x.of)
	if x.of.Wait && s.Incarnation != 0 && len(s.Messages) == 0 {
		x.of.After = s.Next
		if s.More { // the scan is not finished, and continues after the other requests
			b.asked = append(b.asked, x)
			return steps
		}
		x.seen = applied
		b.waiting = append(b.waiting, x)
		return steps
	}
	delete(b.by, browserKey{x.of.Local, x.of.Link})
	x.done(&s)
	return steps
}
