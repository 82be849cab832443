package state

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math/bits"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// dump prints everything that determines a machine's future behaviour, in a fixed order, so that two machines
// can be compared.
func (m *Machine) dump() string {
	var b strings.Builder
	p := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	p("clock %+v %d turn %d %+v digest %x", m.cluster.wall, m.cluster.uptime, m.dispatcher.resumeAt,
		m.totals.counters, m.writer.digest)
	p("original ID %x", m.cluster.originalID())
	p("cluster %x %d %v last node %d", m.cluster.id, m.cluster.timeline, m.cluster.bootstrapped, m.members.lastNode)
	p("configuration %+v", m.members.configuration)
	for _, id := range sortedKeys(m.members.byID) {
		x := m.members.byID[id]
		p("member %d %q leaving %v added %d %+v key %x token %x", id, x.name, x.leaving, x.added, x.addresses, x.key, x.token)
	}
	for _, hash := range sortedKeys(m.members.tokens) {
		t := m.members.tokens[hash]
		p("token %x expires %d replace %d used %v", hash, t.expires, t.replace, t.used)
	}
	p("level %+v skips %v next %+v", m.cluster.level, m.cluster.skips, m.next)
	for _, id := range sortedKeys(m.members.nodes) {
		n := m.members.nodes[id]
		p("node %d epoch %d last %d nonce %x level %d reports %v disk %s memory %d parts %d %x", id, n.epoch, n.last, n.nonce, n.level,
			n.reports, n.disk, n.memory, n.parts.command, n.parts.data)
		p("  executed %d", n.executed)
	}
	u := &m.store.usage
	p("capacity %+v, plain %v, %d shares, %d held weigh %d of %d, %d back-offs, %d values", m.CapacityInfo(), u.plain,
		u.shares, u.heldMessages, m.pager.heldWeight(), m.pager.residentWeight()+m.pager.pagedWeight(),
		len(m.deliveries.backoffs)+m.deliveries.usage.pagedBackoffs, len(m.store.valueHashes)+u.pagedValues)
	m.pageAllIn()
	p("capacity %+v kept %d parts %d", m.CapacityInfo(), m.totals.recordBytes, m.totals.partBytes)
	p("backup %+v", m.cluster.backup)
	p("seed %x %v %v %d", m.access.userSeed, m.access.requireUser, m.access.offersPlain, m.access.externals)
	for _, name := range sortedKeys(m.access.users) {
		u := m.access.users[name]
		p("user %q %x changed %d", u.name, command.AppendScramKeys(nil, &u.keys), u.changed)
	}
	for _, of := range []map[string]*access{m.access.roles, m.access.granted} {
		for _, name := range sortedKeys(of) {
			p("access %+v", of[name].AccessInfo)
		}
	}
	p("%d users have connections", m.clients.byUser.Len())
	for _, inc := range sortedKeys(m.addresses.byInc) {
		if m.addresses.byInc[inc].pause != nil {
			p("paused %x", inc)
		}
	}
	for _, id := range sortedKeys(m.subscriptions.byID) {
		if m.subscriptions.byID[id].pause != nil {
			p("paused subscription %x", id)
		}
	}
	for _, x := range m.policies.list {
		p("policy %q %v changed %d", x.pattern, x.values, x.changed)
	}
	for _, id := range sortedKeys(m.clients.conns) {
		c := m.clients.conns[id]
		p("conn %x node %d %d local %d %v nonce %x attempt %d sole %v", id, c.node, c.epoch, c.local, c.client.key, c.nonce, c.attempt, c.sole)
		p("  protocol %v identity %v claim %d of %d", c.protocol, c.identity, c.claim, len(m.clients.claims[c.identity]))
		if c.roles != nil {
			p("  roles %q", c.roles)
		}
		for _, s := range c.pinned {
			p("  holds %x", s.id)
		}
		for _, n := range sortedKeys(c.links) {
			p("  link %d %x", n, c.links[n].id)
		}
		for _, n := range sortedKeys(c.senders) {
			var stream uint64
			var to command.Incarnation
			if x := c.senders[n]; x.stream != nil {
				stream = x.stream.id
			}
			if x := c.senders[n]; x.address != nil {
				to = x.address.inc
			}
			p("  sender %d stream %x to %x", n, stream, to)
		}
		for _, s := range c.sessions {
			p("  session %s", s.id)
		}
		for _, n := range sortedKeys(c.attached) {
			p("  attached %d %x to %x", n, c.attached[n].id, c.attached[n].window.id)
		}
		for _, a := range c.temporary {
			p("  temporary %x", a.inc)
		}
	}
	m.dumpAccounts(p)
	m.dumpWindows(p)
	m.dumpDuplicates(p)
	m.dumpBranches(p)
	m.dumpSessions(p)
	m.dumpQueues(p)
	p("grace %d retain %d", m.sessions.grace.Next(), m.sessions.retain.Next())
	for _, l := range m.links.returning {
		p("ending %x", l.id)
	}
	for _, s := range m.subscriptions.cleanups {
		p("working %x", s.id)
	}
	for _, w := range m.jobs.sweeps {
		p("sweep %x since %d ends %x left %d", w.address.inc, w.since, w.ends, w.left)
	}
	p("reserved %v", m.branches.reserved)
	p("%d sources of routes, %d policies hold", len(m.routes.sources), m.policies.holding)
	for _, r := range m.routes.list {
		p("route %x suspended %v", r.encode(nil), r.Suspended)
		if s := m.routes.sources[r.From]; s != nil {
			for _, rank := range s.ranks {
				p("  among %d moves and %d copies", len(rank.moves), len(rank.copies))
			}
			p("  %d of %d suspended, reach %q, surely %q", len(s.suspended), m.routes.suspended.Len(), s.reach, s.sure)
		}
	}
	p("%d schedules wake, %d retry, %d are blocked",
		m.crontab.wakes.Len(), m.crontab.retries.Len(), m.crontab.blocked.Len())
	for j := range m.crontab.order.From(0) {
		p("schedule %+v wakes at %d", j.ScheduleInfo, j.wake().at)
	}
	for r := range m.replays.order.From(0) {
		p("replay %+v", r.ReplayInfo)
	}
	for _, name := range sortedKeys(m.bridges.byName) {
		p("bridge %x", m.bridges.byName[name].encode(nil))
	}
	var claims []string
	for _, k := range m.bridges.claims {
		l := m.endpoints.claimedLink(k)
		claims = append(claims, fmt.Sprintf("claim %x %v %v", k.encode(nil), l != nil && l.bridge == k,
			m.bridges.targets[command.ConnID(k.holder)] == k))
	}
	for _, claim := range slices.Sorted(slices.Values(claims)) {
		p("%s", claim)
	}
	touched := slices.Clone(m.subscriptions.toDispatch)
	slices.SortFunc(touched, func(a, b *subscription) int { return cmp.Compare(a.id, b.id) })
	for _, s := range touched {
		p("touched %x", s.id)
	}
	return b.String()
}

func (m *Machine) dumpWindows(p func(string, ...any)) {
	for _, id := range sortedKeys(m.senders.windows) {
		w := m.senders.windows[id]
		p("window %x %v %+v until %d next %d ids %x named %v", id, w.client.key, w.key, w.until, w.next, w.ids, w.client.windows[w.key] == w)
		for _, a := range w.attached {
			p("  attached %x to %x number %d", a.id, a.conn.id, a.number)
		}
	}
	for _, user := range sortedKeys(m.senders.lostOf) {
		of := m.senders.lostOf[user]
		p("lost of %s %d, first %x", user, len(of.Items), of.Items[0].id)
	}
	p("lost %d next %d", len(m.senders.lost.Items), m.senders.lost.Next())
}

func (m *Machine) dumpSessions(p func(string, ...any)) {
	var clients []string
	for k, c := range m.clients.byKey {
		line := fmt.Sprintf("client %v sessions %d conns", k, len(c.sessions))
		for _, x := range c.conns {
			line += fmt.Sprintf(" %x", x.id)
		}
		for _, s := range c.grace {
			line += " grace " + s.id.String()
		}
		clients = append(clients, line)
	}
	slices.Sort(clients)
	p("%s", strings.Join(clients, "\n"))
	for _, user := range sortedKeys(m.sessions.countByUser) {
		p("user %s sessions %d", user, m.sessions.countByUser[user])
	}
	all := make([]*session, 0)
	for _, s := range m.sessions.byID {
		all = append(all, s)
	}
	for _, s := range m.sessions.retired {
		if !s.gone {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, compareSessions)
	for _, s := range all {
		conn := "none"
		if s.conn != nil {
			conn = fmt.Sprintf("%x", s.conn.id)
		}
		p("session %s former %v %s conn %s rollback %v token %v ended %v grace %d retain %d through %d unknown %v last %d",
			s.id, s.retired, s.principal,
			conn, s.rollBackOnLoss, s.token, s.ended, s.graceUntil, s.retainUntil, s.knownThrough, s.unknown, s.last)
		for _, r := range s.outcomes {
			p("  outcome %d %v %q %d", r.number, r.outcome, s.reasonOf(r), r.decidedAt)
		}
		for _, name := range sortedKeys(s.links) {
			p("  link %q %x", name, s.links[name].id)
		}
		for _, name := range sortedKeys(s.streams) {
			st := s.streams[name]
			p("  stream %q %x last %d", name, st.id, st.last)
			for _, r := range st.refused {
				p("    refused %d %+v", r.number, *r.refusal)
				if r.before > 0 {
					p("      and %d before it", r.before)
				}
			}
		}
		for _, name := range sortedKeys(s.results) {
			r := s.results[name]
			var lines []string
			for k, v := range r.states {
				lines = append(lines, fmt.Sprintf("    %x %08d %d: %d", k.inc, k.message, k.attempt, v))
			}
			slices.Sort(lines)
			p("  results %q %x\n%s", name, r.id, strings.Join(lines, "\n"))
		}
	}
}

// numbers yields all sequence numbers that an address has ever assigned, one priority after the other.
func numbers(a *address) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, next := range a.nextSeq {
			for seq := seqnum.FirstOf(next); seq < next; seq++ {
				if !yield(seq) {
					return
				}
			}
		}
	}
}

func (m *Machine) dumpQueues(p func(string, ...any)) {
	for _, inc := range sortedKeys(m.addresses.byInc) {
		q := m.addresses.byInc[inc]
		for _, s := range append([]*subscription{q.queue}, q.subs...) {
			if x := s.disposal; x != nil {
				p("disposal of %x %+v at %d, next %d", s.id, x.Disposal, x.due, m.subscriptions.disposals.Next())
			}
			if x := s.expiry; x != nil {
				p("expiry of %x %+v at %d, next %d", s.id, x.Disposal, x.due, m.subscriptions.disposals.Next())
			}
		}
		if t := q.temporary; t != nil {
			owner := command.ConnID(0)
			if t.owner != nil {
				owner = t.owner.id
			}
			p("temporary of %x by %d until %d", owner, t.creatorLink, t.lifetime)
			if x := t.absent; x != nil {
				p("  waits for %v until %d with %d, next %d", x.key, x.until, len(x.addresses), m.temporaries.absent.due.Next())
			}
			for _, x := range t.senders {
				p("  from %x %d", x.conn.id, x.number)
			}
		}
		if q.topic {
			m.dumpTopic(p, q)
			continue
		}
		s := q.queue
		p("queue %x %q next %x depth %d bytes %d deleting %v dead %v named %v", inc, q.name, q.nextSeq, q.depth, q.bytes,
			q.deleting, q.isDLQ, m.addresses.byName[q.name] == q)
		p("  priorities %x turn %x gen %d inflight %d delayed %d returning %d", s.priorities, s.lastLink, s.purgeGen,
			s.inFlight, slices.Collect(s.delayed.All()), s.returning)
		if q.deleting {
			s = &subscription{}
		}
		p("  returned %v restricted %v purged %v", m.validReturned(s), s.restricted, m.purgedNumbers(s))
		for _, l := range s.links {
			p("  live %x", l.id)
		}
		for _, l := range s.ready {
			p("  ready %x", l.id)
		}
		m.dumpGroups(p, s)
		if q.deleting {
			continue
		}
		for seq := range numbers(q) {
			if mi := m.pager.find(q, seq); mi != 0 {
				m.dumpMessage(p, mi)
			}
		}
	}
	p("histories %+v %+v, due %d", m.Histories("", 100), m.HistoryTotals(), m.history.byDue.Next())
	p("index bytes %d", m.totals.indexBytes)
	for _, id := range sortedKeys(m.links.byID) {
		l := m.links.byID[id]
		conn, session := "none", "none"
		if l.conn != nil {
			conn = fmt.Sprintf("%x", l.conn.id)
		}
		if l.session != nil {
			session = l.session.id.String()
		}
		p("link %x sub %x conn %s number %d session %s name %q presettled %v ended %v lost %d ending %d charged %v allow %d %d handed %d told %d held %d by %d %v",
			id, l.sub.id, conn, l.number, session, l.name, l.presettled, l.ended, l.graceRule, l.returnRule, l.failureCounted,
			l.credit, l.byteCredit, l.dispatched, l.announced, l.held, l.settleBy, l.timer != 0)
		if l.shares {
			p("  shares")
		}
		if f := l.filter; f != nil {
			p("  selector %x scan %d matched %v again %x parked %v", f.encoded, f.scan, m.validMatched(l), f.again, f.parked)
			p("  retries %x", f.retries)
		}
		for di := l.first; di != 0; di = m.deliveries.records.At(di).next {
			p("  holds %d", m.store.messages.At(m.deliveries.records.At(di).message).seq)
		}
	}
}

func (m *Machine) dumpMessage(p func(string, ...any), mi uint32) {
	c := m.store.messages.At(mi)
	if at := m.store.messages.At(mi).arrival; at.stored() {
		p("  arrived %d", at.second())
	}
	p("  message %d expires %d due %d size %d flags %x overlay %x moved %v", c.seq, m.store.expiresAt(mi),
		m.store.due(mi), c.size&sizeMask, c.size&^sizeMask, m.store.overlays[mi], m.movedBody(mi))
	if _, note := m.store.headAndNote(mi); len(note) > 0 {
		p("    note %x", note)
	}
	if l, ok := m.store.lifetimes[mi]; ok {
		p("    lifetime %+v", l)
	}
	if sum, ok := m.store.valueHashes[mi]; ok {
		p("    value %x", sum)
		if m.store.newest[valueKey{c.address, sum}] != mi {
			p("    which is another's")
		}
	}
	if c.use != 0 && !m.addresses.bySlot[c.address].topic {
		m.dumpDelivery(p, c.use)
	}
}

func (m *Machine) dumpDelivery(p func(string, ...any), di uint32) {
	d := m.deliveries.records.At(di)
	var link uint64
	if d.link != 0 {
		link = m.links.bySlot[d.link].id
	}
	p("    delivery link %x order %d told %d attempt %d count %d failures %d gen %d flags %d excluded %v remark %x",
		link, d.order, d.announced, d.attempt, d.count,
		d.failures, d.gen, d.flags&storedFlags, m.deliveries.excluded[di], m.deliveries.overlays[di])
	if d.retry || d.began != 0 {
		p("    retry %v since %d, due since %d", d.retry, d.began, d.dueSince)
	}
	if s := m.deliveries.subscriptionOf(d); d.isListed(s) || d.phase.isSetAside() || d.phase == phaseSkipped {
		p("    phase %d", d.phase)
	}
	if d.wasHeld() {
		p("    was held")
	}
	if d.timed {
		p("    timed")
	}
	if d.death != 0 {
		p("    pending death %+v", d.death)
	}
	if t := m.deliveries.backoffs[di]; t != 0 {
		p("    back-off until %d", m.store.timers.At(t).at)
	}
}

func sorted(h seqnum.Heap) []uint64 {
	all := slices.Clone([]uint64(h))
	slices.Sort(all)
	return all
}

// validReturned returns the entries of s.returned whose deliveries agree, in ascending order.
func (m *Machine) validReturned(s *subscription) []uint64 {
	return slices.DeleteFunc(slices.Sorted(s.returned.All()), func(seq uint64) bool {
		di := m.backlog.returnedDelivery(s, seq, s.purgeGen)
		return di == 0 || m.deliveries.excluded[di].n > 0
	})
}

func (m *Machine) validMatched(l *link) []uint64 {
	return slices.Compact(slices.DeleteFunc(sorted(l.filter.matched), func(seq uint64) bool {
		mi := m.pager.find(l.sub.address, seq)
		return mi == 0 || m.deliveries.of(l.sub, mi) == 0 || !m.deliveries.isWaiting(l.sub, seq, mi) ||
			!m.backlog.eligible(l.sub, l, mi)
	}))
}

func (m *Machine) purgedNumbers(s *subscription) (all [][]uint64) {
	for _, x := range s.purgedReturns {
		numbers := slices.Compact(slices.DeleteFunc(slices.Sorted(x.numbers.All()), func(seq uint64) bool {
			mi := m.pager.find(s.address, seq)
			if mi == 0 || m.deliveries.of(s, mi) == 0 {
				return true
			}
			d := m.deliveries.records.At(m.deliveries.of(s, mi))
			return d.link != 0 || d.gen != x.gen || d.phase.isSetAside()
		}))
		all = append(all, append([]uint64{uint64(x.gen)}, numbers...))
	}
	return all
}

// verify checks the machine's invariants: each message is in exactly one place, and all lists, heaps and
// counters agree.
func (m *Machine) verify() error {
	m.pageAllIn()
	total := 0
	for _, inc := range sortedKeys(m.addresses.byInc) {
		q := m.addresses.byInc[inc]
		if m.addresses.bySlot[q.slot] != q {
			return fmt.Errorf("queue %x isn't in its slot", inc)
		}
		if q.candidate || m.addresses.shouldDelete(q) || q.deleting && q.temporary != nil {
			return fmt.Errorf("the time of %x %q is over", inc, q.name)
		}
		if err := m.verifyWildcardTargets(q); err != nil {
			return err
		}
		verify := m.verifyQueue
		if q.topic {
			verify = m.verifyTopic
		}
		n, err := verify(q)
		if err != nil {
			return fmt.Errorf("queue %x %q: %w", inc, q.name, err)
		}
		total += n
	}
	if live := m.store.messages.Len(); live != total {
		return fmt.Errorf("%d messages in the slab, %d in queues", live, total)
	}
	if err := m.verifyLookups(); err != nil {
		return err
	}
	if err := m.verifyByteTotals(); err != nil {
		return err
	}
	if err := m.verifyGroupsKnown(); err != nil {
		return err
	}
	used := 0
	for i := range m.store.overlays {
		if m.store.messages.At(i).size&flagOverlay == 0 {
			return fmt.Errorf("overlay of message %d without its flag", i)
		}
	}
	for _, c := range m.store.chunkAt {
		used += bits.OnesCount64(uint64(m.store.chunks.At(c).present))
	}
	if err := cmp.Or(m.verifyBodyRefs(), m.verifyCache()); err != nil {
		return err
	}
	if used != total || len(m.store.chunkAt) != m.store.chunks.Len() {
		return fmt.Errorf("%d messages in %d of %d chunks, %d in queues", used, len(m.store.chunkAt),
			m.store.chunks.Len(), total)
	}
	if err := cmp.Or(m.verifyExpiries(), m.verifyQueueRules()); err != nil {
		return err
	}
	for _, id := range sortedKeys(m.links.byID) {
		l := m.links.byID[id]
		if m.links.bySlot[l.slot] != l || l.gone {
			return fmt.Errorf("link %x isn't in its slot", id)
		}
		if l.conn != nil && l.conn.links[l.number] != l {
			return fmt.Errorf("link %x isn't its connection's number %d", id, l.number)
		}
		if (l.ready() && !l.parked()) != slices.Contains(l.sub.ready, l) {
			return fmt.Errorf("link %x: ready is %v", id, l.ready())
		}
		if living := !l.ended && l.returnRule == 0; living != slices.Contains(l.sub.links, l) {
			return fmt.Errorf("link %x: live is %v", id, living)
		}
		if l.conn == nil && l.returnRule == 0 && l.id&holdingLinkBit == 0 && l.bridge == nil &&
			(l.session == nil || l.session.links[l.name] != l) {
			return fmt.Errorf("link %x: it is unreachable", id)
		}
	}
	if err := m.verifyDuplicates(); err != nil {
		return err
	}
	for _, w := range m.senders.windows {
		if err := m.verifyWindow(w); err != nil {
			return fmt.Errorf("window %x: %w", w.id, err)
		}
	}
	for _, s := range m.sessions.byID {
		if s.conn == nil != (s.retainUntil != 0) {
			return fmt.Errorf("session %s: connection %v, retained until %d", s.id, s.conn != nil, s.retainUntil)
		}
		for name, l := range s.links {
			if m.links.byID[l.id] != l || l.session != s || l.name != name {
				return fmt.Errorf("session %s: link %q belongs elsewhere", s.id, name)
			}
		}
	}
	return nil
}

// verifyByteTotals recounts totals.recordBytes and totals.partBytes.
func (m *Machine) verifyByteTotals() error {
	var parts uint64
	kept, err := m.verifyBranches()
	if err != nil {
		return err
	}
	for _, overlay := range slices.Concat(slices.Collect(maps.Values(m.store.overlays)),
		slices.Collect(maps.Values(m.deliveries.overlays))) {
		kept += overlayCost + uint64(len(overlay))
	}
	for r := range m.replays.order.From(0) {
		kept += r.cost()
	}
	for _, r := range m.dispatcher.results {
		kept += resultCost * uint64(len(r.states))
	}
	for _, s := range slices.Concat(sortedSessions(m.sessions.byID), m.sessions.retired) {
		for i := range s.outcomes {
			kept += s.outcomeBytes(&s.outcomes[i])
		}
	}
	for _, w := range m.senders.windows {
		kept += storedIDCost * uint64(len(w.ids))
	}
	for _, st := range m.senders.streams {
		kept += refusalCost * uint64(len(st.refused))
	}
	for _, n := range m.members.nodes {
		parts += n.parts.size()
	}
	if kept != m.totals.recordBytes || parts != m.totals.partBytes {
		return fmt.Errorf("%d bytes are kept, %d counted; %d of parts, %d counted", kept, m.totals.recordBytes, parts,
			m.totals.partBytes)
	}
	return nil
}

func (m *Machine) verifyWindow(w *window) error {
	lost := len(w.attached) == 0
	if lost != (w.until != 0) || lost != (w.timer[0] != 0) || lost != (w.timer[1] != 0) || lost && len(w.ids) == 0 {
		return fmt.Errorf("%d attachments, %d ids, until %d, places %v", len(w.attached), len(w.ids), w.until, w.timer)
	}
	if m.clients.byKey[w.client.key] != w.client || w.client.windows[w.key] != w || w.gone || w.unwritten != 0 ||
		w.listed {
		return fmt.Errorf("it is not indexed: %+v", *w)
	}
	for _, a := range w.attached {
		if m.clients.conns[a.conn.id] != a.conn || a.conn.attached[a.number] != a || a.conn.client != w.client {
			return fmt.Errorf("its attachment %x belongs elsewhere", a.id)
		}
	}
	if w.onDisk != 1<<len(w.ids)-1 || uint64(len(w.ids)) != min(w.next, windowSize) {
		return fmt.Errorf("%d ids of %d, on disk %b", len(w.ids), w.next, w.onDisk)
	}
	return nil
}

// verifyQueue checks a queue, and returns its number of messages.
func (m *Machine) verifyQueue(q *address) (total int, err error) {
	s := q.queue
	places := make(map[uint64]int)
	returned := m.validReturned(s)
	for _, seq := range returned {
		places[seq]++
	}
	if uint64(len(returned)) != s.returned.Len() && !q.deleting {
		return 0, fmt.Errorf("%d are returned, but the counter is %d", len(returned), s.returned.Len())
	}
	for _, x := range s.restricted {
		places[x.seq]++
		if e := m.deliveries.excluded[m.store.messages.At(m.pager.find(q, x.seq)).use]; e != x.excluded || e.n == 0 {
			return 0, fmt.Errorf("message %d excludes %v, but its copy in restricted is %v", x.seq, e, x.excluded)
		}
	}
	for _, x := range m.purgedNumbers(s) {
		if len(x) == 1 {
			return 0, fmt.Errorf("nothing is left of a purge (%d), whose heap is there", x[0])
		}
		for _, seq := range x[1:] {
			places[seq]++
		}
	}
	taken := make([]uint64, len(q.nextSeq))
	var inFlight, bytes, held, delayed uint64
	for seq := range numbers(q) {
		at := q.priorityIndex(seq)
		pr := &s.priorities[at]
		mi := m.pager.find(q, seq)
		if mi == 0 {
			if places[seq] != 0 {
				return 0, fmt.Errorf("message %d waits and isn't there", seq)
			}
			if seq >= pr.cursor {
				taken[at]++
			}
			continue
		}
		total++
		p := m.store.messages.At(mi)
		bytes += uint64(p.size & sizeMask)
		if p.created() != 0 || p.seq != seq || p.address != q.slot {
			return 0, fmt.Errorf("message %d: %+v", seq, *p)
		}
		if q.deleting {
			continue
		}
		if p.use == 0 {
			inPurge := seq >= pr.purgeFrom && seq < pr.purgeTo
			if seq < pr.cursor && !inPurge {
				return 0, fmt.Errorf("message %d before the cursor is in no place", seq)
			}
			continue
		}
		d := m.deliveries.records.At(p.use)
		if d.message != mi || d.flags&(deliveryGone|deliveryDirty|deliveryMarked) != 0 {
			return 0, fmt.Errorf("message %d: delivery %+v", seq, *d)
		}
		if seq >= pr.cursor {
			taken[at]++
		}
		if d.link != 0 {
			places[seq]++
			inFlight++
		}
		if d.phase.isSetAside() {
			places[seq]++
			if d.gen == s.purgeGen {
				delayed++
			}
		}
		if places[seq] != 1 {
			return 0, fmt.Errorf("message %d is in %d places", seq, places[seq])
		}
	}
	if uint64(total) != q.depth || bytes != q.bytes {
		return 0, fmt.Errorf("%d messages of %d bytes, but depth is %d of %d", total, bytes, q.depth, q.bytes)
	}
	if q.deleting {
		return total, nil
	}
	for at, n := range taken {
		if n != s.priorities[at].taken {
			return 0, fmt.Errorf("priority %d: %d numbers after the cursor are taken, but the counter is %d", at, n,
				s.priorities[at].taken)
		}
	}
	if err := m.verifyGroups(s); err != nil {
		return 0, err
	}
	for _, l := range m.links.bySlot {
		if l == nil || l.sub != s {
			continue
		}
		n := uint32(0)
		for di, before := l.first, uint32(0); di != 0; di, before = m.deliveries.records.At(di).next, di {
			d := m.deliveries.records.At(di)
			if d.prev != before || d.link != l.slot {
				return 0, fmt.Errorf("link %x: its list is broken", l.id)
			}
			n++
		}
		if n != l.held {
			return 0, fmt.Errorf("link %x holds %d, but the counter is %d", l.id, n, l.held)
		}
		held += uint64(n)
	}
	if delayed != s.notDue() {
		return 0, fmt.Errorf("%d are delayed, but the counter is %d", delayed, s.delayed.Len())
	}
	if inFlight != s.inFlight || held != inFlight {
		return 0, fmt.Errorf("%d in flight, %d held, but the counter is %d", inFlight, held, s.inFlight)
	}
	return total, nil
}
