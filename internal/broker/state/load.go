package state

import (
	"fmt"
	"iter"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file reads the stored records back at start-up. Each loader method takes readers of a record's key (k) and
// value (v). encode.go has the matching encoders, and docs/format/state.md specifies the fields. The bits of a
// flags byte are in the order of the encoder's arguments to putBools. A stored ID of 0 means "none".
//
// The methods need not check for short records, because the readers keep their first error and LoadPaged checks it.

// loader builds a machine from its stored records. Keys are sorted so that a record refers only to records that
// have already been loaded. The exception is a sender link to a temporary address, which waits in awaiting.
type loader struct {
	*Machine
	address  *address                          // cache for addressOf
	awaiting map[command.Incarnation][]*sender // senders whose temporary address has not been loaded yet
	chunk    chunkKey                          // the block of sequence numbers that the previous message was in
	// corrections has, by the slab index of a chunk, what its deliveries change in a topic's reference counts.
	corrections compact.Map[[]correction]
}

// Load rebuilds a machine from its stored records. records must yield all keys with the group's prefix in
// ascending order, but may leave out BodyRange. Load copies what it needs, so records may reuse its slices. The
// machine holds all messages in memory. Errors wrap ErrState.
func Load(group uint16, records iter.Seq2[[]byte, []byte]) (*Machine, error) {
	return LoadPaged(group, records, Paging{})
}

// LoadPaged is like Load, but returns a machine that keeps only part of the waiting messages in memory. It
// already pages messages out while loading. Errors may also wrap ErrPageIn.
func LoadPaged(group uint16, records iter.Seq2[[]byte, []byte], paging Paging) (_ *Machine, err error) {
	defer catchPageFault(&err)
	ld := &loader{Machine: New(group), awaiting: make(map[command.Incarnation][]*sender)}
	ld.store.disk.Paging = paging
	var k, v varint.Reader
	for key, value := range records {
		if len(key) < keys.HeaderSize || uint16(key[0])<<8|uint16(key[1]) != group {
			return nil, fmt.Errorf("%w: key %x does not belong to group %d", ErrState, key, group)
		}
		k, v = newReader(key[keys.HeaderSize:]), newReader(value)
		if err := ld.record(key[2], &k, &v); err != nil {
			return nil, fmt.Errorf("key %x: %w", key, err)
		}
		if k.Err() != nil || v.Err() != nil {
			return nil, fmt.Errorf("%w: the record under key %x is malformed", ErrState, key)
		}
	}
	if len(ld.awaiting) > 0 {
		return nil, missing("the temporary queue of a sender link")
	}
	if ExceedsFanOut(ld.routes.definitions()) {
		return nil, fmt.Errorf("%w: the routes have a cycle, or too many paths", ErrState)
	}
	ld.complete()
	ld.cluster.loaded = ld.cluster.second()
	return ld.Machine, ld.Trim()
}

// stateError wraps another package's error about a record in ErrState.
func stateError(err error) error { return fmt.Errorf("%w: %w", ErrState, err) }

// missing returns the error for a record that refers to something that has not been loaded.
func missing(what string) error {
	return fmt.Errorf("%w: %s that the record refers to is missing", ErrState, what)
}

func (m *loader) record(kind byte, k, v *varint.Reader) error {
	switch kind {
	case keys.Level:
		return m.loadLevel(v)
	case keys.Clock:
		m.clock(v)
	case keys.Cluster:
		m.cluster.id, m.cluster.bootstrapped = readID(v), true
		m.cluster.timeline, m.members.lastNode = uint16(v.Uint()), command.NodeID(v.Uint())
		m.members.activeSite = readSite(v)
		if v.Len() > 0 {
			m.cluster.formerID = readID(v)
		}
		if v.Len() > 0 {
			m.cluster.restored = v.Int()
		}
	case keys.Node:
		m.node(k, v)
	case keys.Part:
		return m.part(k, v)
	case keys.Member:
		return m.member(k, v)
	case keys.JoinToken:
		m.token(k, v)
	case keys.Configuration:
		readConfiguration(v, &m.members.configuration)
	case keys.TimeSet:
		m.timeSet(v)
	case keys.Backup:
		m.lastBackup(v)
	case keys.UnconfirmedTime:
		m.cluster.wall.unconfirmed, m.cluster.wall.unconfirmedStored = true, true
	case keys.Skip:
		m.cluster.skips = append(m.cluster.skips, Skipped{Index: k.BigEndian64(), Sum: v.BigEndian64()})
	case keys.Seed:
		v.Fill(m.access.userSeed[:])
		m.access.requireUser, m.access.offersPlain = true, v.Len() > 0 && v.Byte() == 1
	case keys.User:
		return m.user(k, v)
	case keys.Policy:
		return m.policy(k, v)
	case keys.Access:
		return m.accessRecord(k, v)
	case keys.SendClock:
		m.sendClock(k, v)
	case keys.Conn:
		m.conn(k, v)
	case keys.Session:
		return m.session(k, v)
	case keys.Progress, keys.Outcome:
		return m.sessionRecord(kind, k, v)
	case keys.Stream, keys.Refusal, keys.Sender, keys.Window, keys.StoredID:
		return m.sender(kind, k, v)
	case keys.Duplicates, keys.DuplicateID:
		return m.duplicateRecord(kind, k, v)
	case keys.Replay:
		m.replay(k, v)
	case keys.Schedule:
		m.crontab.define(command.ReadSchedule(v)).definition.stored = true
	case keys.ScheduleStatus:
		return m.scheduleStatus(k, v)
	case keys.Branch:
		m.branch(k, v)
	case keys.Results, keys.Result:
		return m.result(kind, k, v)
	default:
		return m.addressRecord(kind, k, v)
	}
	return nil
}

// addressRecord loads the record of an address, or of something that belongs to one.
func (m *loader) addressRecord(kind byte, k, v *varint.Reader) error {
	switch kind {
	case keys.Address, keys.AddressPosition:
		return m.queueRecord(kind, k, v)
	case keys.Subscription, keys.Position:
		return m.subscription(kind, k, v)
	case keys.Link, keys.Credit:
		return m.link(kind, k, v)
	case keys.Bypass:
		return m.bypass(k, v)
	case keys.Pause:
		return m.pause(k, v)
	case keys.Disposal:
		return m.disposal(k, v)
	case keys.Sweep:
		return m.sweep(k, v)
	case keys.Indexes:
		return m.keyIndexes(k, v)
	case keys.Group:
		return m.groupRecord(k, v)
	case keys.Pace:
		return m.pace(k, v)
	case keys.Message, keys.Overlay, keys.Moved:
		return m.message(kind, k, v)
	case keys.Delivery:
		return m.delivery(k, v)
	case keys.Newest:
		return m.value(k, v)
	case keys.Route:
		return m.route(v)
	case keys.Bridge:
		return m.bridge(k, v)
	case keys.BridgeClaim:
		m.bridgeClaim(k, v)
		return nil
	case keys.HistoryGap:
		m.sharedGap(v)
		return nil
	case keys.Shedding:
		m.shedding(v)
		return nil
	case keys.Body:
		return nil
	}
	return fmt.Errorf("%w: key kind %#x: written by a newer version", ErrState, kind)
}

func (m *loader) clock(v *varint.Reader) {
	m.cluster.wall.now = v.Int()
	m.cluster.uptime = v.Int()
	m.dispatcher.resumeAt = v.Uint()
	c := &m.totals.counters
	for _, n := range [...]*uint64{
		&c.LostPresettled, &c.DeadLettered, &c.Committed, &c.RolledBack, &c.Expired,
		&c.Resent, &c.ExpiredMessages, &c.Displaced, &c.Duplicates, &c.ForgottenIDs, &m.duplicates.lastID,
	} {
		*n = v.Uint()
	}
	m.cluster.wall.sets, m.cluster.wall.shift = v.Uint(), v.Int()
	m.loadNext(v)
	const digestBytes = 8
	if v.Len() > digestBytes {
		m.totals.copied = v.Uint()
	}
	if v.Len() > digestBytes {
		m.totals.overdraft = v.Uint()
	}
	m.writer.digest = v.BigEndian64()
}

func (m *loader) part(k, v *varint.Reader) error {
	n := m.members.nodes[command.NodeID(k.BigEndian64())]
	if n == nil {
		return missing("the node")
	}
	p := &n.parts
	p.command = k.BigEndian64()
	if k.BigEndian64() != p.size() {
		return fmt.Errorf("%w: a piece of a large command is missing", ErrState)
	}
	p.stored = append(p.stored, p.size())
	p.data = append(p.data, v.Rest()...)
	p.flushed = p.size()
	if m.store.disk.Source != nil {
		p.trim()
	}
	m.totals.partBytes += uint64(v.Len())
	return nil
}

func (m *loader) conn(k, v *varint.Reader) {
	c := &conn{
		persistence: persistence{stored: true}, id: command.ConnID(k.BigEndian64()), node: command.NodeID(v.Uint()),
		epoch: command.Epoch(v.Uint()), local: v.Uint(),
	}
	c.client = m.clients.client(clientKey{v.Text(), v.Text()})
	c.nonce = readID(v)
	c.attempt = uint32(v.Uint())
	var hasClaim, hasProtocol, hasRoles, watches, hasName bool
	readBools(v, &c.sole, &hasClaim, &hasProtocol, &hasRoles, &watches, &hasName)
	m.clients.addConn(c)
	m.clients.untrack(c)
	if hasClaim {
		how := claim(v.Byte())
		m.clients.addClaim(c, v.Text(), how)
	}
	if hasProtocol {
		c.protocol = command.Protocol(v.Byte())
	}
	if hasRoles {
		c.roles = command.ReadRoles(v)
		m.clients.indexRoles(c)
	}
	if watches {
		m.clients.addWatcher(c)
	}
	if hasName {
		c.name = v.Text()
	}
}

func (m *loader) session(k, v *varint.Reader) error {
	s := &session{persistence: persistence{stored: true}, id: readID(k)}
	// A session from before a restore is retired: it only waits for a job to remove it.
	if s.id.Timeline() != m.cluster.timeline {
		m.sessions.retired = append(m.sessions.retired, s) // stays sorted, because sessions are loaded in order of ID
	}
	readBools(v, &s.rollBackOnLoss, &s.token, &s.ended)
	s.principal = v.Text()
	if !s.token {
		s.client = m.clients.client(clientKey{s.principal, v.Text()})
		s.processNonce, s.openNonce = readID(v), readID(v)
		if id := command.ConnID(v.Uint()); id != 0 {
			if s.conn = m.clients.conns[id]; s.conn == nil {
				return missing("the connection")
			}
			s.conn.sessions = append(s.conn.sessions, s) // stays sorted for the same reason
		}
		until := v.Int()
		m.sessions.addSession(s)
		m.sessions.setGrace(s, until)
		return nil
	}
	m.sessions.addSession(s)
	return nil
}

func (m *loader) sessionRecord(kind byte, k, v *varint.Reader) error {
	s := m.sessions.byID[readID(k)]
	if s == nil {
		return missing("the session")
	}
	if kind == keys.Progress {
		s.progress.stored = true
		m.sessions.setRetain(s, v.Int())
		s.last, s.knownThrough = v.Uint(), v.Uint()
		var n uint64
		for range min(v.Uint(), command.MaxUnknown) {
			n += v.Uint()
			s.unknown = append(s.unknown, n)
		}
		return nil
	}
	r := outcomeRecord{
		number: k.BigEndian64(), outcome: command.TxOutcome(v.Byte()), reason: v.Byte(), decidedAt: v.Int(), stored: true,
	}
	switch {
	case r.reason == reasonOther:
		if s.reasons == nil {
			s.reasons = make(map[uint64]string)
		}
		s.reasons[r.number] = v.Text()
	case int(r.reason) > len(reasonCodes):
		return fmt.Errorf("%w: reason code %d: written by a newer version", ErrState, r.reason)
	}
	s.outcomes = append(s.outcomes, r)
	m.totals.recordBytes += s.outcomeBytes(&r)
	return nil
}

func (m *loader) result(kind byte, k, v *varint.Reader) error {
	id := k.BigEndian64()
	if kind == keys.Results {
		s := m.sessions.byID[readID(v)]
		if s == nil {
			return missing("the session")
		}
		r := &results{
			persistence: persistence{stored: true}, id: id, session: s, name: v.Text(),
			states: make(map[resultKey]command.UnsettledState),
		}
		s.results[r.name], m.dispatcher.results[id] = r, r
		return nil
	}
	r := m.dispatcher.results[id]
	if r == nil {
		return missing("the link's list of results")
	}
	r.states[resultKey{
		command.Incarnation(k.BigEndian64()), k.BigEndian64(),
		k.BigEndian32(),
	}] = command.UnsettledState(v.Byte())
	m.totals.recordBytes += resultCost
	return nil
}

func (m *loader) queueRecord(kind byte, k, v *varint.Reader) error {
	inc := command.Incarnation(k.BigEndian64())
	if kind == keys.Address {
		a := &address{persistence: persistence{stored: true}, inc: inc, nextSeq: []uint64{1}}
		var isTemporary, hasCreator, isRecorded, hasHistory bool
		readBools(v, &a.deleting, &a.topic, &isTemporary, &hasCreator, &a.isSchedule, &isRecorded, &hasHistory)
		a.name = v.Text()
		a.queue = &subscription{id: uint64(inc), address: a, priorities: []priorityState{{cursor: 1}}}
		m.addresses.registerAddress(a)
		if !a.deleting && !a.internal() {
			m.addresses.list(a)
		}
		if isRecorded {
			a.gapEnd, a.deletedIn = v.Int(), v.Uint()
		}
		if hasHistory && a.history != nil {
			a.history.succession = succession{
				wasAutoDelete: v.Byte() != 0, since: v.Uint(), until: v.Uint(),
				end: v.Uint(), bytes: v.Uint(), limit: v.Uint(), lateBytes: v.Uint(), firstLate: v.Uint(),
			}
		}
		if hasCreator {
			a.setCreator(m.access.accounts.of(v.Text()))
		}
		if isTemporary {
			return m.temporary(a, v)
		}
		return nil
	}
	a := m.addresses.byInc[inc]
	if a == nil {
		return missing("the queue")
	}
	a.position.stored = true
	a.nextSeq = nil
	for range min(v.Uint(), 1<<(64-seqnum.CounterBits)) {
		a.nextSeq = append(a.nextSeq, uint64(v.Byte())<<seqnum.CounterBits|v.Uint())
	}
	m.position(a.queue, v)
	return nil
}

// position loads a subscription's cursors.
func (m *loader) position(s *subscription, v *varint.Reader) {
	if s.deleting {
		s.remaining = v.Uint()
	} else {
		s.lastLink = v.Uint()
	}
	both := v.Uint()
	s.heldUpUntil, s.purgeGen = uint32(both>>32), uint32(both)
	s.priorities = nil
	for _, next := range s.address.nextSeq {
		// Only the counter of a sequence number is stored. The priority code is that of next.
		number := func() uint64 {
			if n := v.Uint(); n != 0 {
				return n | next&^seqnum.CounterMask
			}
			return 0
		}
		pr := priorityState{cursor: number(), purgeFrom: number(), purgeTo: number(), taken: v.Uint()}
		if s.ofTopic() && !s.deleting {
			pr.purgedGaps, pr.purgeFrom = pr.purgeFrom&seqnum.CounterMask, 0
		}
		s.priorities = append(s.priorities, pr)
	}
	m.positionTail(s, v)
}

func (m *loader) link(kind byte, k, v *varint.Reader) error {
	id := k.BigEndian64()
	if kind == keys.Credit {
		l := m.links.byID[id]
		if l == nil {
			return missing("the link")
		}
		l.creditRecord.stored = true
		l.credit = uint32(v.Uint())
		l.byteCredit = v.Uint()
		l.dispatched = v.Uint()
		l.announced = v.Uint()
		l.settleBy = v.Int()
		m.links.unsettled.Update(l, false)
		switch {
		case l.filter == nil || !m.links.isLive(id):
		case v.Len() == 0 && m.cluster.has(command.IndexedSelectors):
			if !l.moveToParked() {
				return missing("a selector with a key")
			}
		default:
			for at := range l.filter.scan {
				// addLink has set the scan to the priority's first sequence number, whose counter is 1.
				l.filter.scan[at] += v.Uint() - 1
			}
			l.filter.again = readSpans(v)
			l.filter.retries = readSpans(v)
		}
		return nil
	}
	a := m.addresses.byInc[command.Incarnation(v.Uint())]
	if a == nil {
		return missing("the queue")
	}
	l := &link{persistence: persistence{stored: true}, id: id, sub: a.queue}
	if id := v.Uint(); id != 0 {
		if l.sub = m.subscriptions.byID[id]; l.sub == nil {
			return missing("the subscription")
		}
	}
	conn := command.ConnID(v.Uint())
	l.number = uint32(v.Uint())
	var hasSession, isNamed, hasFilter, hasLastConsumer bool
	readBools(v, &l.presettled, &l.ended, &l.failureCounted, &hasSession, &isNamed, &hasFilter, &l.shares,
		&hasLastConsumer)
	l.graceRule = endRule(v.Byte())
	rule := v.Byte()
	l.returnRule, l.handlers = endRule(rule&(1<<storedHandlersShift-1)), command.Handlers(rule>>storedHandlersShift)
	if conn != 0 {
		if l.conn = m.clients.conns[conn]; l.conn == nil {
			return missing("the connection")
		}
	}
	if hasSession {
		if l.session = m.sessions.byID[readID(v)]; l.session == nil {
			return missing("the session")
		}
	}
	l.name = v.Text()
	if hasLastConsumer {
		l.lastConsumer = &clientKey{v.Text(), v.Text()}
	}
	if hasFilter {
		var err error
		if l.filter, err = newFilter(v.Rest()); err != nil {
			return stateError(err)
		}
		if l.filter == nil { // it has only a bypass
			l.filter = new(filter)
		}
	}
	m.links.addLink(l)
	if isNamed {
		l.session.links[l.name] = l
	}
	return nil
}
