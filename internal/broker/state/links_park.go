package state

// A link whose selector has a key is parked while its queue has nothing for it (backlog_scan.go). It is then in
// subscription.parkedLinks, and neither in subscription.filtered nor in subscription.ready.

func (l *link) parked() bool { return l.filter != nil && l.filter.parked }

// hasSelectors reports whether a live link of s has a selector.
func (s *subscription) hasSelectors() bool { return len(s.filtered) > 0 || s.parkedLinks.Len() > 0 }

// park sets a link aside that has scanned all messages, if its selector allows that.
func (lt *linkTable) park(l *link) {
	if !l.parked() && l.sub.isQueue() && usableKey(lt.cluster, l.filter.key).Fields != "" && l.moveToParked() {
		lt.markCredit(l)
	}
}

// moveToParked reports false if the table of parked links does not take l.
func (l *link) moveToParked() bool {
	if !l.sub.parkedLinks.Add(l.filter.key, l) {
		return false
	}
	l.filter.parked = true
	l.filter.scan = l.filter.scan[:0]
	removeLink(&l.sub.filtered, l)
	removeLink(&l.sub.ready, l)
	l.updateLoad()
	return true
}

// wake undoes park, if l is parked. Its scan continues after the newest messages.
func (lt *linkTable) wake(l *link) {
	if !l.parked() {
		return
	}
	l.sub.parkedLinks.Remove(l.filter.key, l)
	l.filter.parked = false
	l.filter.scan = append(l.filter.scan, l.sub.address.nextSeq...)
	insertLink(&l.sub.filtered, l)
	if l.ready() {
		insertLink(&l.sub.ready, l)
	}
	l.updateLoad()
	lt.markCredit(l)
}
