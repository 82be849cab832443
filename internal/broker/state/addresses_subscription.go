package state

import "slices"

// A subscription is a cursor and the set of what was handed out: each
// message below the cursor of its lane has a delivery, held by a link or given back, or is gone.
// Exception: those of an unfinished purge have none. From the cursor on messages wait that have no delivery; the others
// there were taken from among them, by links with selectors.
type subscription struct {
	object           // a topic's; a queue's is its address's
	position  object // the second record: turn and lanes
	topicPart        // zero of a queue's
	pause     *pause // its own, beside its address's; nil: none
	id        uint64 // a queue's is its address's incarnation
	address   *address
	lanes     []lane // of each of the address's
	// returned are the numbers of messages given back; they go out before the cursor,
	// in their place (C11). Where links have selectors it has old entries besides: count says how many are true.
	returned seqHeap
	count    int
	// picky are those given back that some link must not get [3.9], by their order.
	picky []pickyMessage
	// doomed are those given back before a purge, whose job is under way: a heap of each purge, the oldest first.
	doomed    []doomedHeap
	purgeGen  uint32  // rises with each purge; older given-back ones are doomed
	links     []*link // not ended, attached or in grace, by id
	ready     []*link // of those, the ones with an allowance, by id
	filtered  []*link // of links, the ones with a selector, by id
	groups    *groups // nil before the first message of a group
	turn      uint64  // id of the link that got the last message
	delayed   uint64  // not those from before a purge
	inFlight  uint64
	heldBytes uint64 // of the messages in flight
	idle      idleHeap
	returning int // links whose return job is under way: nothing is handed out (C11)
	// touched: stands in addressTable.touched.
	touched bool
}

// doomedHeap is what a purge found given back: a purge takes the heap as it is, however much there is to do of the one
// before [4.2].
type doomedHeap struct {
	gen     uint32 // the subscription's purgeGen before it
	numbers seqHeap
}

// pickyMessage is a message that waits and that some link must not get: a copy of its
// delivery's exclusions, so that passing over it looks nothing up.
type pickyMessage struct {
	seq  uint64
	wish exclusions
}

func (p pickyMessage) compare(seq uint64) int { return byOrder(p.seq, seq) }

// waiting counts the messages that nobody holds, without those of a purge.
func (s *subscription) waiting() uint64 {
	n := s.fresh()
	for i := range s.lanes {
		if ln := &s.lanes[i]; s.slot != 0 && ln.cursor < ln.to {
			n -= min(n, ln.to-ln.cursor)
		}
	}
	return n + uint64(s.count+len(s.picky))
}

// attached counts the links that are on a connection.
func (s *subscription) attached() (n int) {
	for _, l := range s.links {
		if l.conn != nil {
			n++
		}
	}
	return n
}

// over says that nobody can reach the subscription any more.
func (s *subscription) over() bool { return s.dying || s.address.dying }

// touch makes the end of the entry look whether s has something to hand out.
func (ad *addressTable) touch(s *subscription) {
	if !s.touched && !s.over() {
		s.touched = true
		ad.touched = append(ad.touched, s)
	}
}

// touchAll is touch for each subscription of an address.
func (ad *addressTable) touchAll(a *address) {
	if !a.topic {
		ad.touch(a.queue)
	}
	for _, s := range a.subs {
		ad.touch(s)
	}
}

// swapTouched replaces the list of subscriptions that may have something to deliver, and returns the old list.
func (ad *addressTable) swapTouched(list []*subscription) (old []*subscription) {
	old, ad.touched = ad.touched, list
	return old
}

// unname makes a subscription's name available again.
func (ad *addressTable) unname(s *subscription) {
	if ad.named[s.key] == s {
		delete(ad.named, s.key)
	}
}

// endWork takes s off the list of subscriptions with a job.
func (ad *addressTable) endWork(s *subscription) {
	ad.working = slices.DeleteFunc(ad.working, func(x *subscription) bool { return x == s })
}

// cancelWork is endWork for all subscriptions of an address.
func (ad *addressTable) cancelWork(a *address) {
	ad.working = slices.DeleteFunc(ad.working, func(x *subscription) bool { return x.address == a })
}

// dropGroups forgets all groups of a subscription that is over.
func (ad *addressTable) dropGroups(s *subscription) {
	if s.groups == nil {
		return
	}
	if n := len(s.groups.known.heap); n > 0 {
		ad.totals.groupsKnown -= n
		ad.writer.deleteUnder(keyGroup, s.id)
	}
	s.groups = nil
}
