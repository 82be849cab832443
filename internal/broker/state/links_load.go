package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// Where groups are serial or workers share them, each message is offered to the ready link that holds the fewest
// deliveries (rule C30 in internal/rules.md). With round robin, a link that is stuck would get its turn at each group's
// next message, until it held them all. So it is with max-in-flight and max-rate, whose few deliveries must not go to a
// busy link's prefetch.

// load is a ready link, with the number of deliveries that it holds.
type load struct {
	held uint32
	id   uint64
}

// Compare implements compact.Ordered.
func (a load) Compare(b load) int {
	if a.held != b.held {
		return cmp.Compare(a.held, b.held)
	}
	return cmp.Compare(a.id, b.id)
}

// loadIndex has the links of subscription.ready. Its order is by load, and then by ID in a circle that starts at the
// ID turn, so that links with equal loads take turns. It is not stored.
type loadIndex struct{ loads compact.Sorted[load] }

// byLoad returns the index of s. The first call builds it.
func (s *subscription) byLoad() *loadIndex {
	if s.loads == nil {
		s.loads = new(loadIndex)
		for _, l := range s.ready {
			l.updateLoad()
		}
	}
	return s.loads
}

// updateLoad must be called after l has gained or lost a delivery, or has entered or left subscription.ready.
func (l *link) updateLoad() {
	if l.sub.loads == nil {
		return
	}
	var listed uint32
	if l.ready() && !l.parked() {
		listed = l.held + 1
	}
	if listed == l.listedLoad {
		return
	}
	loads := &l.sub.loads.loads
	if l.listedLoad != 0 {
		loads.Remove(load{l.listedLoad - 1, l.id})
	}
	if listed != 0 {
		loads.Add(load{l.held, l.id})
	}
	l.listedLoad = listed
}

// first returns the first link that holds at least so many deliveries. ok is false if there is none.
func (x *loadIndex) first(held uint32, turn uint64) (found load, ok bool) {
	lightest, ok := x.ceiling(load{held: held})
	if !ok || lightest.id >= turn {
		return lightest, ok
	}
	return x.circle(load{lightest.held, turn})
}

// after returns the link that follows last, which need not be ready any more. ok is false if there is none.
func (x *loadIndex) after(last load, turn uint64) (found load, ok bool) {
	if next, ok := x.circle(load{last.held, last.id + 1}); ok && compareFrom(turn, next.id, last.id) > 0 {
		return next, true
	}
	return x.first(last.held+1, turn)
}

// circle returns the first link with the load of from, in a circle that starts at its ID.
func (x *loadIndex) circle(from load) (found load, ok bool) {
	if found, ok = x.ceiling(from); ok && found.held == from.held {
		return found, true
	}
	found, ok = x.ceiling(load{held: from.held})
	return found, ok && found.held == from.held
}

func (x *loadIndex) ceiling(from load) (found load, ok bool) {
	for found := range x.loads.Seek(func(other load) bool { return other.Compare(from) >= 0 }) {
		return found, true
	}
	return load{}, false
}
