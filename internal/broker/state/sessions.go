package state

import (
	"bytes"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// A session here is not an AMQP session. It is OncemQ's record of a client's work that outlives a connection. After
// a lost connection, two periods start. During the grace period, the session's deliveries stay reserved for the
// client. During the longer retention period, the session can be resumed and its transaction outcomes are kept.
//
// Grace periods are in cluster uptime, which pauses while the cluster is down. Retention is in steady time, which
// ignores an operator's changes to the clock. A timeline is the period between two restores or forced recoveries.
// The mark methods queue an object to be written to disk at the end of the log entry.

// sessionTable holds sessions and transaction tokens, with their transaction outcomes. It also opens and ends
// connections, because that is when sessions move from one connection to another.
type sessionTable struct {
	writer        *writer
	entry         *entry
	cluster       *clusterState
	totals        *totals
	access        *accessControl
	clients       *clientTable
	branches      *branchTable
	temporaries   *temporaryTable
	subscriptions *subscriptionTable
	dispatcher    *dispatcher
	senders       *senderTable
	jobs          *jobs
	endpoints     *endpoints

	byID        map[command.SessionID]*session
	ledgers     map[[16]byte]*session // by openNonce, for View.Ledger only
	countByUser map[string]int        // the number of sessions, by principal
	maxPerUser  int                   // limit on the sessions and tokens of one user
	grace       timers.Heap[*session] // sessions, ordered by graceUntil
	retain      timers.Heap[*session] // sessions, ordered by retainUntil
	// retired lists the sessions of earlier timelines that a background job still has to remove, sorted by ID.
	// They are not in byID.
	retired []*session

	dirty dirtySessions
}

// dirtySessions lists what the current entry has changed in sessionTable, for flush to write.
type dirtySessions struct {
	sessions []*session
	progress []*session
	outcomes []outcomeRef
}

// session gives transactions and numbered sends an identity that survives a failover (rules C1 and C9 in
// internal/rules.md). It is either the session of a client that can resume, or a transaction token. A token
// has no links or connection, and only lets any AMQP client give its transactions IDs
// (docs/reference/amqp-extensions.md).
type session struct {
	persistence
	// bookkeeping of a second stored record, which holds knownThrough, unknown, last and retainUntil
	progress       persistence
	id             command.SessionID
	principal      string
	client         *client  // nil for tokens
	processNonce   [16]byte // identifies the client process that opened it
	openNonce      [16]byte // identifies the request that opened it
	rollBackOnLoss bool     // its deliveries return at once if the connection is lost
	token          bool
	// ended is true once the session accepts no more sends or commits. It is then kept only for its outcomes.
	ended   bool
	retired bool  // belongs to an earlier timeline, so lookups no longer find it
	conn    *conn // nil while the client is disconnected, and for tokens
	// graceUntil is the cluster uptime at which the deliveries reserved for the client return to their queues,
	// or 0 if no grace period is running.
	graceUntil int64
	// retainUntil is the steady time at which the session is forgotten, or 0 while it is on a connection. A
	// token that has outcomes first ends at that time, and is forgotten one retention period later.
	retainUntil int64
	timer       [3]int // its index + 1 in each heap; see HeapKey
	// leftoverBytes is what it adds to its user's leftovers.
	leftoverBytes uint64

	links   map[string]*link    // resumable consumer links, by name
	streams map[string]*stream  // results of numbered sends, by link name
	results map[string]*results // results of settlements, by link name
	// attached holds the sorted numbers of its links on conn, including those that have lost their names.
	attached []uint32

	// the client knows the outcomes of all transactions up to this number, except for unknown
	knownThrough uint64
	unknown      []uint64          // sorted numbers up to knownThrough whose outcomes the client still needs
	last         uint64            // highest decided transaction number
	outcomes     []outcomeRecord   // sorted by transaction number
	reasons      map[uint64]string // rollback reasons that have no code, and commits' notes, by transaction number
}

// checkSessionOpen checks a request to open or resume a session, and sets p.session if it resumes one. It finds
// the session by its ID. If the reply to the first request was lost, the client has no ID, and the session is
// found by that request's nonce instead. Only the process that opened a session can resume it.
func (ss *sessionTable) checkSessionOpen(c *command.SessionOpen, p *plan) checkResult {
	if p.conn.nonce == noNonce {
		return p.refuse(refusal(command.CondNotAllowed, "a client without a nonce can't have resumable sessions"))
	}
	if !c.Session.IsZero() {
		s := ss.byID[c.Session]
		if s == nil || !s.isResumableOn(p.conn) {
			return p.refuse(refusal(command.CondNotFound, "session %s is gone; open a new one", c.Session))
		}
		p.session = s
	} else if s := p.conn.client.sessions[clientNonce{p.conn.nonce, c.Nonce}]; s != nil {
		if s.ended {
			return p.refuse(refusal(command.CondNotFound, "session %s has ended; open a new one with another nonce", s.id))
		}
		p.session = s
	} else if len(p.conn.sessions) >= maxSessions {
		return p.refuse(refusal(command.CondLimit, "%d sessions are open on this connection; end some", maxSessions))
	} else if refused := ss.checkSessionLimit(p.conn); refused != nil {
		return p.refuse(refused)
	} else if ss.entry.position > maxIDPosition || !ss.cluster.bootstrapped {
		return p.refuse(refusal(command.CondLimit, "no session can be opened in this entry; try again"))
	}
	return proceed
}

func (ss *sessionTable) changeSessionOpen(c *command.SessionOpen, p *plan) {
	s := p.session
	resumed := s != nil
	if s == nil {
		ss.dropExcess(p.conn.client.key.principal)
		s = &session{
			id: command.NewSessionID(ss.cluster.timeline, ss.writer.group, ss.entry.index, ss.entry.position,
				[4]byte(c.Nonce[:4])),
			principal: p.conn.client.key.principal, client: p.conn.client,
			processNonce: p.conn.nonce, openNonce: c.Nonce, rollBackOnLoss: c.Rollback,
		}
		ss.addSession(s)
	}
	if s.conn != p.conn {
		ss.attachSession(s, p.conn)
	}
	e := ss.entry.emit(p.conn, command.EffectSessionOpened)
	e.Request = c.Request
	e.Detail = &command.SessionOpened{Session: s.id, Resumed: resumed, LastNumber: s.last, LastOutcome: s.lastOutcome()}
}

// addSession registers a new or loaded session.
func (ss *sessionTable) addSession(s *session) {
	s.links = make(map[string]*link)
	s.streams = make(map[string]*stream)
	s.results = make(map[string]*results)
	ss.byID[s.id] = s
	ss.listLedger(s)
	ss.countByUser[s.principal]++
	if s.client != nil {
		if s.client.sessions == nil {
			s.client.sessions = make(map[clientNonce]*session)
		}
		s.client.sessions[clientNonce{s.processNonce, s.openNonce}] = s
	}
	ss.markSession(s)
	ss.markProgress(s)
}

func compareSessions(a, b *session) int { return bytes.Compare(a.id[:], b.id[:]) }

// attachSession puts a session on a connection. That stops its retention timer, and gives the client a full
// grace period to attach the session's links again.
func (ss *sessionTable) attachSession(s *session, c *conn) {
	if s.conn != nil { // cannot happen: a new connection of the same process first ends the old one
		panic("state: a session is open on two connections")
	}
	s.conn = c
	c.sessions = insertSorted(c.sessions, s, compareSessions)
	if len(s.links) > 0 {
		ss.setGrace(s, ss.cluster.uptime+graceLost)
	}
	ss.setRetain(s, 0)
	ss.markSession(s)
}

// leaveConn takes a session off its connection.
func (ss *sessionTable) leaveConn(s *session) {
	c := s.conn
	c.sessions = deleteSorted(c.sessions, s, compareSessions)
	s.conn = nil
	ss.markSession(s)
}

// setGrace sets the uptime at which the session's reserved deliveries return to their queues. Zero cancels the
// timer.
func (ss *sessionTable) setGrace(s *session, until int64) {
	if s.graceUntil == until {
		return
	}
	switch {
	case s.client == nil:
	case until == 0:
		s.client.grace = deleteSorted(s.client.grace, s, compareSessions)
	default:
		s.client.grace = insertSorted(s.client.grace, s, compareSessions)
	}
	s.graceUntil = until
	ss.grace.Update(s, s.gone)
	ss.markSession(s)
}

// setRetain sets the steady time at which the session is forgotten. Zero cancels the timer.
func (ss *sessionTable) setRetain(s *session, until int64) {
	if s.retainUntil == until {
		return
	}
	s.retainUntil = until
	ss.retain.Update(s, s.gone)
	ss.recount(s)
	ss.markProgress(s)
}

// loseSession handles the end of a session's connection. A clean close ends the session. After any other cause
// the client may resume it, and its deliveries stay reserved for a grace period (C6).
func (ss *sessionTable) loseSession(s *session, cause endCause) {
	ss.leaveConn(s)
	if cause == endClosed {
		ss.finishSession(s)
		return
	}
	if len(s.links) > 0 {
		ss.setGrace(s, ss.cluster.uptime+cause.grace())
	}
	ss.setRetain(s, ss.cluster.wall.steady()+retention)
}

// endGrace ends the session's detached links, which returns their deliveries. The session can still be resumed
// without them.
func (ss *sessionTable) endGrace(s *session) {
	ss.setGrace(s, 0)
	for _, name := range sortedKeys(s.links) {
		if l := s.links[name]; l.conn == nil {
			ss.endpoints.endLink(l, l.graceRule)
		}
	}
}

// isResumableOn reports whether s belongs to the client process of a connection, and has not ended.
func (s *session) isResumableOn(c *conn) bool {
	return !s.token && !s.ended && s.client == c.client && s.processNonce == c.nonce
}

func (ss *sessionTable) checkLinkAbandon(c *command.LinkAbandon, p *plan) checkResult {
	p.session = ss.byID[c.Session]
	return ignoredIf(p.session == nil || p.session.conn != nil || !p.session.isResumableOn(p.conn))
}

// changeLinkAbandon ends a link before its grace period does.
func (ss *sessionTable) changeLinkAbandon(c *command.LinkAbandon, p *plan) {
	if kept := p.session.results[c.Name]; kept != nil {
		ss.dispatcher.dropResults(kept)
	}
	if l := p.session.links[c.Name]; l != nil {
		ss.endpoints.endLink(l, ruleClosed)
	}
}

func (ss *sessionTable) checkSessionEnd(c *command.SessionEnd, p *plan) checkResult {
	p.session = ss.byID[c.Session]
	return ignoredIf(p.session == nil || p.session.conn != p.conn)
}

// changeSessionEnd ends a session and its links at the client's request.
func (ss *sessionTable) changeSessionEnd(c *command.SessionEnd, p *plan) {
	s := p.session
	ss.acknowledge(s, &c.Known)
	for _, number := range slices.Clone(s.attached) {
		if l := s.conn.links[number]; l != nil {
			// l is nil if the link was removed with a temporary queue that an earlier link had created.
			ss.jobs.endCreatorLink(s.conn, number)
			if !l.gone {
				ss.endpoints.endLink(l, ruleClosed)
			}
		}
	}
	for _, x := range s.numberedSenders() {
		ss.jobs.endCreatorLink(s.conn, x.number)
		ss.senders.dropSender(s.conn, x)
	}
	ss.leaveConn(s)
	ss.finishSession(s)
}

// finishSession ends a session permanently. The session is kept for 24 hours with its outcomes, unless the
// client acknowledged everything when it closed, which it does with the highest possible number (C2). The
// session is kept even if it has no outcomes: a client may still ask about a commit that never reached the log,
// and can then be told that it was rolled back.
func (ss *sessionTable) finishSession(s *session) {
	for _, name := range sortedKeys(s.links) {
		ss.endpoints.endLink(s.links[name], ruleClosed)
	}
	for _, name := range sortedKeys(s.streams) {
		ss.senders.dropStream(s.streams[name])
	}
	for _, name := range sortedKeys(s.results) {
		ss.dispatcher.dropResults(s.results[name])
	}
	ss.setGrace(s, 0)
	s.ended = true
	ss.recount(s)
	ss.markSession(s)
	if s.knownThrough == math.MaxUint64 {
		ss.forgetSession(s)
		return
	}
	ss.setRetain(s, ss.cluster.wall.steady()+retention)
}

// forgetSession removes a session. From then on, queries about its transactions are answered with TxExpired,
// which means that the outcome is no longer known (C5).
func (ss *sessionTable) forgetSession(s *session) {
	for _, name := range sortedKeys(s.links) {
		ss.endpoints.endLink(s.links[name], s.links[name].graceRule)
	}
	for _, name := range sortedKeys(s.streams) {
		ss.senders.dropStream(s.streams[name])
	}
	for _, name := range sortedKeys(s.results) {
		ss.dispatcher.dropResults(s.results[name])
	}
	for i := range s.outcomes {
		ss.deleteOutcome(s, &s.outcomes[i])
	}
	ss.setGrace(s, 0)
	s.gone = true
	ss.retain.Update(s, s.gone)
	ss.recount(s)
	ss.markSession(s)
	ss.markProgress(s)
	ss.unlist(s)
	if ss.countByUser[s.principal]--; ss.countByUser[s.principal] == 0 {
		delete(ss.countByUser, s.principal)
	}
	if cl := s.client; cl != nil && !s.retired {
		delete(cl.sessions, clientNonce{s.processNonce, s.openNonce})
		ss.clients.releaseClient(cl)
	}
}

func (ss *sessionTable) checkTokenOpen(_ *command.TokenOpen, p *plan) checkResult {
	if refused := ss.checkSessionLimit(p.conn); refused != nil {
		return p.refuse(refused)
	}
	if ss.entry.position > maxIDPosition || !ss.cluster.bootstrapped {
		return p.refuse(refusal(command.CondLimit, "no token can be opened in this entry; try again"))
	}
	return proceed
}

func (ss *sessionTable) changeTokenOpen(c *command.TokenOpen, p *plan) {
	ss.dropExcess(p.conn.client.key.principal)
	s := &session{
		id:        command.NewSessionID(ss.cluster.timeline, ss.writer.group, ss.entry.index, ss.entry.position, c.Nonce),
		principal: p.conn.client.key.principal, token: true,
	}
	ss.addSession(s)
	ss.setRetain(s, ss.cluster.wall.steady()+retention)
	e := ss.entry.emit(p.conn, command.EffectTokenOpened)
	e.Request = c.Request
	e.Tx = command.NewTxID(s.id, 0)
}

// Limits on the open sessions of one connection, and on the sessions and tokens of one user. The user's limit
// includes disconnected and ended sessions, which are retained for a day.
const (
	maxSessions     = 2048
	maxUserSessions = 1_000_000
)

// checkSessionLimit refuses a new session or token if the connection's user has too many.
func (ss *sessionTable) checkSessionLimit(c *conn) *command.Refusal {
	if ss.countByUser[c.client.key.principal] < ss.maxPerUser {
		return nil
	}
	return refusal(command.CondLimit, "this user has %d sessions and transaction tokens, which is the limit; "+
		"those of disconnected clients expire after a day", ss.maxPerUser)
}

// expireSessions handles the grace and retention periods that have run out. It stops when the log entry's work
// count, entry.steps, reaches limit.
func (ss *sessionTable) expireSessions(limit int) {
	for ss.grace.Next() <= ss.cluster.uptime && ss.entry.steps < limit {
		ss.entry.steps++
		ss.endGrace(ss.grace.Items[0])
	}
	for ss.retain.Next() <= ss.cluster.wall.steady() && ss.entry.steps < limit {
		ss.entry.steps++
		s := ss.retain.Items[0]
		if s.token && !s.ended && len(s.outcomes) > 0 {
			s.ended = true // the token was unused for 24 hours; its outcomes stay for another 24 (C2)
			ss.markSession(s)
			ss.setRetain(s, s.retainUntil+retention)
			continue
		}
		ss.totals.counters.Expired++
		ss.forgetSession(s)
	}
}

func (ss *sessionTable) markSession(s *session) { markDirty(&ss.dirty.sessions, s, &s.persistence) }

func (ss *sessionTable) markProgress(s *session) { markDirty(&ss.dirty.progress, s, &s.progress) }

func (ss *sessionTable) flushSessions() {
	d := &ss.dirty
	for _, s := range d.sessions {
		ss.writer.write(&s.persistence, append(ss.writer.key(keys.Session), s.id[:]...), s.encode)
	}
	for _, s := range d.progress {
		s.progress.gone = s.gone
		ss.writer.write(&s.progress, append(ss.writer.key(keys.Progress), s.id[:]...), s.encodeProgress)
	}
	for _, o := range d.outcomes {
		at, found := o.session.findOutcome(o.number)
		if !found || o.session.gone {
			continue
		}
		r := &o.session.outcomes[at]
		ss.writer.valueBuf = append(ss.writer.valueBuf[:0], byte(r.outcome), r.reason)
		ss.writer.valueBuf = putInt(ss.writer.valueBuf, r.decidedAt)
		if r.reason == reasonOther {
			ss.writer.valueBuf = putString(ss.writer.valueBuf, o.session.reasons[r.number])
		}
		ss.writer.keyBuf = keys.AppendOutcome(ss.writer.keyBuf[:0], ss.writer.group, o.session.id, o.number)
		ss.writer.save(r.stored, ss.writer.keyBuf, ss.writer.valueBuf)
		r.stored = true
	}
	d.sessions = resetList(d.sessions)
	d.progress = resetList(d.progress)
	d.outcomes = resetList(d.outcomes)
}

// The heaps in which a session can be.
const (
	byGrace     = iota // sessionTable.grace
	byRetention        // sessionTable.retain
	byLastUse          // leftovers.heapOf
)

// HeapKey returns the end of the session's grace period or of its retention. For byLastUse, it leaves out the second
// retention period of a token that has ended.
func (s *session) HeapKey(which int) int64 {
	switch {
	case which == byGrace:
		return s.graceUntil
	case which == byLastUse && s.token && s.ended:
		return s.retainUntil - retention
	}
	return s.retainUntil
}

func (s *session) Before(other *session) bool { return compareSessions(s, other) < 0 }
func (s *session) HeapIndex(which int) *int   { return &s.timer[which] }
