package state

import "slices"

// linkTable lists the consumer links and keeps their credit. endpoints opens and ends them.
type linkTable struct {
	writer    *writer
	cluster   *clusterState
	policies  *policyTable
	addresses *addressTable

	bySlot    []*link // slot 0 is none, free slots are nil
	freeLink  []uint32
	byID      map[uint64]*link
	unsettled timers[*link] // settlement time-outs, by cluster uptime
	ending    []*link       // ended links whose deliveries a job gives back, by id

	dirty dirtyLinks
}

// dirtyLinks lists what the current entry has changed in linkTable, for flush to write.
type dirtyLinks struct {
	links      []*link
	allowances []*link
}

// link is a consumer. It lives on a connection, waits detached for its session to
// resume, or has ended and still holds deliveries: for a job to give back, or enlisted
// in open transactions. A keeper (transactions_prepare.go) is one that has ended from its beginning.
type link struct {
	object
	allow   object // the second record: messages, bytes, handed
	id      uint64 // entry index and place of its opening
	slot    uint32
	sub     *subscription
	conn    *conn // nil: detached, or ending
	number  uint32
	session *session // nil for links of generic clients
	name    string
	// presettled: what was written is gone (C13).
	presettled bool
	// ended: detached by LinkEnd; it gets nothing more.
	ended bool
	// lost is how its deliveries go back when the session's grace is over.
	lost endRule
	// ending is how a job gives its deliveries back; 0 while none does.
	ending endRule
	// charged: the oldest delivery of a lost connection has its failure.
	charged bool
	// shares: it named its subscription by ID, and admits others that do so, even if the subscription is unshared.
	shares bool

	filter *filter // its selector, nil: none

	messages uint32 // allowance [3.4]
	bytes    uint64
	handed   uint64 // hand-outs ever
	told     uint64 // deliveries that its home was told of since LinkOpened

	first, last uint32 // its deliveries, oldest hand-out first
	held        uint32
	since       uint32 // the clusterState.second at which first became that; 0: before Load
	settleBy    int64  // running time until which the first has to be settled; 0: none
	timer       int    // place in linkTable.unsettled

	groups      timers[*group] // those that it has, and of which something is on their shelf
	groupsOwned int            // all that it has
}

// endRule says how the deliveries of a link that ends go back (C8, C13).
type endRule uint8

const (
	ruleClosed   endRule = 1 + iota // first-acquirer is cleared, the count left
	ruleConnLost                    // counted; the oldest is a failure
	ruleHomeLost                    // counted; none is a failure
	ruleForced                      // as ruleHomeLost, by a home that lives and knows what it wrote
)

func (l *link) ready() bool {
	return l.messages > 0 && l.bytes > 0 && l.conn != nil && !l.ended && l.ending == 0
}

// addLink gives a link a slot and its place at its subscription.
func (lt *linkTable) addLink(l *link) {
	if n := len(lt.freeLink); n > 0 {
		l.slot = lt.freeLink[n-1]
		lt.freeLink = lt.freeLink[:n-1]
		lt.bySlot[l.slot] = l
	} else {
		l.slot = uint32(len(lt.bySlot))
		lt.bySlot = append(lt.bySlot, l)
	}
	lt.byID[l.id] = l
	l.sub.refs++
	insertLink(&l.sub.address.all, l)
	if !l.ended && l.ending == 0 {
		lt.joinSubscription(l)
	}
	if l.conn != nil {
		l.conn.links[l.number] = l
	}
}

// joinSubscription makes a link one of its subscription's living ones.
func (lt *linkTable) joinSubscription(l *link) {
	insertLink(&l.sub.links, l)
	if l.filter != nil {
		insertLink(&l.sub.filtered, l)
		l.filter.begin(l.sub.address)
	}
}

func insertLink(in *[]*link, l *link) {
	at, found := slices.BinarySearchFunc(*in, l.id, func(x *link, id uint64) int { return compare(x.id, id) })
	if !found {
		*in = slices.Insert(*in, at, l)
	}
}

func removeLink(in *[]*link, l *link) bool {
	at, found := slices.BinarySearchFunc(*in, l.id, func(x *link, id uint64) int { return compare(x.id, id) })
	if found {
		*in = slices.Delete(*in, at, at+1)
	}
	return found
}

// unlinkConn takes a link off its connection.
func (lt *linkTable) unlinkConn(l *link) {
	if l.conn != nil && l.conn.links[l.number] == l {
		delete(l.conn.links, l.number)
	}
	l.conn = nil
}

// dropLink forgets a link that holds nothing.
func (lt *linkTable) dropLink(l *link) {
	if l.gone {
		return
	}
	l.gone = true
	lt.unsettled.update(l, true)
	lt.bySlot[l.slot] = nil
	lt.freeLink = append(lt.freeLink, l.slot)
	delete(lt.byID, l.id)
	removeLink(&l.sub.address.all, l)
	lt.addresses.lapse(l.sub.address)
	lt.markLink(l)
	lt.markAllowance(l)
	l.sub.refs--
	lt.addresses.release(l.sub)
}

// emptied forgets a link that had ended and now holds nothing. (An ending one is its
// job's business.)
func (lt *linkTable) emptied(l *link) {
	if !l.ended || l.held != 0 || l.ending != 0 {
		return
	}
	lt.unlinkConn(l)
	if s := l.session; s != nil && s.links[l.name] == l {
		delete(s.links, l.name)
	}
	lt.dropLink(l)
}

// setAllowance sets what may be handed out to a link.
func (lt *linkTable) setAllowance(l *link, messages uint32, bytes uint64) {
	if l.messages == messages && l.bytes == bytes {
		return
	}
	l.messages, l.bytes = messages, bytes
	lt.markAllowance(l)
	if l.ready() {
		insertLink(&l.sub.ready, l)
		lt.addresses.touch(l.sub)
	} else {
		removeLink(&l.sub.ready, l)
	}
}

// Bounds of an allowance: more than a home ever grants.
const (
	maxAllowMessages = 1 << 20
	maxAllowBytes    = 1 << 32
)

// startReturn lists an ended link whose deliveries a job has to give back.
func (lt *linkTable) startReturn(l *link) { insertLink(&lt.ending, l) }

// endFirstReturn takes the first link off that list.
func (lt *linkTable) endFirstReturn() { lt.ending = slices.Delete(lt.ending, 0, 1) }

// cancelReturn takes l off that list, if it is there.
func (lt *linkTable) cancelReturn(l *link) { removeLink(&lt.ending, l) }

func (lt *linkTable) markLink(l *link) {
	if l.mark() {
		lt.dirty.links = append(lt.dirty.links, l)
	}
}

func (lt *linkTable) markAllowance(l *link) {
	if l.allow.mark() {
		lt.dirty.allowances = append(lt.dirty.allowances, l)
	}
}

func (lt *linkTable) flushLinks() {
	d := &lt.dirty
	for _, l := range d.links {
		lt.writer.write(&l.object, appendIDKey(lt.writer.keyBuf[:0], lt.writer.group, keyLink, l.id), l.encode)
	}
	for _, l := range d.allowances {
		l.allow.gone = l.gone
		lt.writer.write(&l.allow, appendIDKey(lt.writer.keyBuf[:0], lt.writer.group, keyAllowance, l.id), l.encodeAllowance)
	}
	d.links, d.allowances = emptied(d.links), emptied(d.allowances)
}

// lives says that a link can still get something.
func (lt *linkTable) lives(link uint64) bool {
	l := lt.byID[link]
	return l != nil && !l.ended && l.ending == 0
}

// holdingLink finds or makes the link that holds what prepared transactions have of s. It goes with the last of that.
func (lt *linkTable) holdingLink(s *subscription) *link {
	l := lt.byID[s.id|holdingLinkBit]
	if l == nil {
		l = &link{id: s.id | holdingLinkBit, sub: s, ended: true}
		lt.addLink(l)
		lt.markLink(l)
	}
	return l
}

// awaitSettlement begins a link's time anew.
func (lt *linkTable) awaitSettlement(l *link) {
	by := lt.policies.settleTimeout(l)
	if by != 0 {
		by += lt.cluster.running
	}
	if by != l.settleBy {
		l.settleBy = by
		lt.unsettled.update(l, false)
		lt.markAllowance(l)
	}
}
