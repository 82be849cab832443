package replica

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const (
	// browseSteps limits the work that the apply goroutine does for browsers between two rounds of applying
	// entries, so that new entries do not wait long. The unit is the cost that state.View.Slice reports,
	// which grows with the messages that it examines.
	browseSteps = 4096
	// recheckSteps limits the part of that work that goes to browsers which wait at the end of a queue. There
	// may be many of them, and most entries add nothing to their queues.
	recheckSteps = 256
)

// Browse reads the next messages of a queue from this node's replica, without using the log (see [4.7] in
// internal/rules.md). It never blocks, and fails only if this version cannot decode the request's filter.
// A request with a Limit of 0 or less only cancels the browser's previous request.
//
// done is called once with the answer, on the apply goroutine and never on the caller's stack. It must not
// block. It is not called for a cancellation, if a later request of the same browser replaces this one, or if
// the node stops serving its clients (see epoch.go). The answer is only as current as this replica, so call
// Barrier first if it must include what other clients have sent.
func (s *steps) Browse(q command.Browse, done func(*command.BrowseSlice)) error {
	browser, err := state.NewBrowser(q)
	if err != nil {
		return err
	}
	s.applies.put(applyJob{kind: jobBrowse, browse: &browseRequest{browser: browser, done: done}})
	return nil
}

// browseRequest is a browser's request that has not been answered yet.
type browseRequest struct {
	browser   *state.Browser
	done      func(*command.BrowseSlice)
	checkedAt uint64 // the applied index at which a waiting request last found nothing
	replaced  bool   // a later request of the same browser has replaced this one
}

// browsers holds the unanswered browse requests, and belongs to the apply goroutine. Requests that wait at the
// end of a queue are checked again, in turn, after entries have been applied. Checking an unchanged queue is
// cheap. A waiting browser therefore needs no log entry, and no queue has to track its browsers.
type browsers struct {
	byKey    map[browserKey]*browseRequest
	ready    []*browseRequest // requests to be served, oldest first
	waiting  []*browseRequest // requests that found nothing, ordered by checkedAt
	replaced int              // the number of replaced requests still in ready and waiting
}

// browserKey identifies a browser by the ID of its connection on this node, and by its link in that connection.
type browserKey struct {
	local uint64
	link  uint32
}

// add queues a request, which replaces the browser's previous one. A request with a Limit of 0 or less cancels
// the previous one and is not queued itself.
func (b *browsers) add(x *browseRequest) {
	key := browserKey{x.browser.Local, x.browser.Link}
	if old := b.byKey[key]; old != nil {
		old.replaced = true
		delete(b.byKey, key)
		b.noteReplaced()
	}
	if x.browser.Limit <= 0 {
		return
	}
	if b.byKey == nil {
		b.byKey = make(map[browserKey]*browseRequest)
	}
	b.byKey[key] = x
	b.ready = append(b.ready, x)
}

// noteReplaced counts a replaced request. Once most queued requests are replaced ones, it removes them. serve
// would drop them too, but it looks at waiting requests only after new entries, which an idle node never gets.
func (b *browsers) noteReplaced() {
	if b.replaced++; b.replaced*2 <= len(b.ready)+len(b.waiting) {
		return
	}
	isReplaced := func(x *browseRequest) bool { return x.replaced }
	b.ready, b.waiting = slices.DeleteFunc(b.ready, isReplaced), slices.DeleteFunc(b.waiting, isReplaced)
	b.replaced = 0
}

// serve answers requests until it has spent about browseSteps. It reports whether requests are left to check,
// in which case the caller must call it again.
func (b *browsers) serve(m machine, applied uint64) (more bool) {
	left := browseSteps
	for left > 0 && len(b.ready) > 0 {
		x := b.ready[0]
		b.ready[0] = nil
		b.ready = b.ready[1:]
		left -= b.try(x, m, applied)
	}
	if len(b.ready) == 0 {
		b.ready = nil
	}
	left = min(left, recheckSteps)
	for left > 0 && len(b.waiting) > 0 && b.waiting[0].checkedAt < applied {
		x := b.waiting[0]
		b.waiting[0] = nil
		b.waiting = b.waiting[1:]
		left -= b.try(x, m, applied)
	}
	if len(b.waiting) == 0 {
		b.waiting = nil
	}
	return len(b.ready) > 0 || (len(b.waiting) > 0 && b.waiting[0].checkedAt < applied)
}

// try answers one request, and returns the cost. If the request asks to wait, and its queue exists (Incarnation
// is not 0) but has no message for it, try queues the request again instead.
func (b *browsers) try(x *browseRequest, m machine, applied uint64) (steps int) {
	if x.replaced {
		b.replaced--
		return 1
	}
	s, steps := m.Slice(x.browser)
	if x.browser.Wait && s.Incarnation != 0 && len(s.Messages) == 0 {
		x.browser.After = s.Next
		if s.More { // the scan is not finished, and continues after the other requests
			b.ready = append(b.ready, x)
			return steps
		}
		x.checkedAt = applied
		b.waiting = append(b.waiting, x)
		return steps
	}
	delete(b.byKey, browserKey{x.browser.Local, x.browser.Link})
	x.done(&s)
	return steps
}
