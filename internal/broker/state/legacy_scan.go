package state

import "github.com/oncemq/oncemq/internal/broker/state/seqnum"

// This file holds the selector scans of feature levels 1 to 4. A link examines every sequence number, keeps the
// returned messages that match in filter.matched, and starts over whenever a message group becomes free.

// restartScans runs on the upgrade to feature level 5, which must learn which messages the links have passed.
func (lt *linkTable) restartScans() {
	for _, id := range sortedKeys(lt.byID) {
		if l := lt.byID[id]; l.filter != nil && lt.isLive(id) {
			l.filter.resetScan(l.sub.address)
			lt.markCredit(l)
			lt.subscriptions.requestDispatch(l.sub)
		}
	}
}

// eligible reports whether a waiting message may go to l, which has a selector. The message must match the
// selector, must not have been settled as undeliverable-here by l, and must not belong to another link's group.
// A message that any link has settled that way is outside its group.
func (bl *backlog) eligible(s *subscription, l *link, mi uint32) bool {
	count, outside, ok := bl.openTo(s, l, mi)
	return ok && (outside || bl.groupAllows(s, l, mi)) && bl.store.matches(l.filter.selector, mi, count)
}

// offerLevel4 evaluates a returned message that l has already scanned past.
func (bl *backlog) offerLevel4(l *link, seq uint64, mi uint32) {
	if bl.eligible(l.sub, l, mi) {
		l.filter.matched.Push(seq)
	}
}

// firstMatched returns the first message before l's scan position that is still waiting and that l may receive.
// It drops the stale entries before it.
func (bl *backlog) firstMatched(s *subscription, l *link) (seq uint64, ok bool) {
	f := l.filter
	for {
		if seq, ok = f.matched.Top(); !ok {
			return 0, false
		}
		if di := bl.returnedDelivery(s, seq, s.purgeGen); di != 0 {
			if e := bl.deliveries.excluded[di]; !e.has(l.id) &&
				(e.n > 0 || bl.groupAllows(s, l, bl.deliveries.records.At(di).message)) {
				return seq, true
			}
		}
		f.matched.Pop() // stale entry
	}
}

// nextMatchLevel4 returns the first waiting message that matches l's selector. It examines about budget messages at
// most, at one step each. ok is false if there is no match or the budget ran out; the next call continues where
// this one stopped.
func (bl *backlog) nextMatchLevel4(s *subscription, l *link, budget int) (seq uint64, ok bool, steps int) {
	seq, ok = bl.firstMatched(s, l)
	for at := range l.filter.scan {
		if ok && seqnum.Order(l.filter.scan[at]) >= seqnum.Order(seq) {
			break
		}
		var done bool
		if done, steps = bl.scanPriority(s, l, at, &seq, &ok, steps, budget); !done {
			return 0, false, steps
		}
	}
	return seq, ok, steps
}

// scanPriority does the work of nextMatchLevel4 for the priority with index at. If it finds a match that comes before
// *seq, it sets *seq and *ok. done is false if the budget ran out. used is steps plus the steps of this call.
func (bl *backlog) scanPriority(
	s *subscription, l *link, at int, seq *uint64, ok *bool, steps, budget int,
) (done bool, used int) {
	a, scan := s.address, &l.filter.scan[at]
	for before := *scan; ; steps++ {
		if *scan != before {
			// The scan position is stored in the link's credit record.
			bl.links.markCredit(l)
		}
		if *scan >= a.nextSeq[at] || (*ok && seqnum.Order(*scan) >= seqnum.Order(*seq)) {
			return true, steps
		}
		if steps >= budget {
			return false, steps
		}
		n := uint64(1)
		bl.entry.headBuf = bl.entry.headBuf[:0]
		// Skip a whole chunk of sequence numbers if it has no messages.
		if chunkNo := *scan >> chunkBits; !bl.store.hasChunk(a, chunkNo) {
			n = min((chunkNo+1)<<chunkBits, a.nextSeq[at]) - *scan
		} else if mi := bl.pager.find(a, *scan); mi != 0 && bl.deliveries.isWaiting(s, *scan, mi) && bl.eligible(s, l, mi) {
			*seq, *ok = *scan, true
			return true, steps
		} else {
			steps += len(bl.entry.headBuf) / headPerStep
		}
		*scan += n
	}
}

// rescanFrom moves the scan position of the priority with index at back to from. It drops the matches from that
// position on, which the scan will find again. A restarted node would not have those matches either, and all
// nodes must behave alike.
func (f *filter) rescanFrom(at int, from uint64) {
	f.scan[at] = from
	f.matched.Prune(func(seq uint64) bool { return seqnum.ComparePriority(seq, from) == 0 && seq >= from })
}

// rescanLevel4 is called when a group has become free. Links with selectors have skipped that group's
// messages, so they must scan again from the first place where a message can be waiting.
func (bl *backlog) rescanLevel4(s *subscription) {
	if len(s.filtered) == 0 {
		return
	}
	// low is the first returned message. Higher priorities have none, so their scan restarts at the cursor. Lower
	// priorities may have returned messages anywhere, so their scan restarts at the beginning.
	low, anyReturned := bl.firstReturned(s)
	for at := range s.priorities {
		from := s.priorities[at].cursor
		if anyReturned {
			switch first := seqnum.FirstOf(from); {
			case first == seqnum.FirstOf(low):
				from = min(from, low)
			case seqnum.Order(first) > seqnum.Order(low):
				from = first
			}
		}
		for _, l := range s.filtered {
			if l.filter.scan[at] > from {
				l.filter.rescanFrom(at, from)
				bl.links.markCredit(l)
			}
		}
	}
	bl.entry.steps += len(s.filtered)
}
