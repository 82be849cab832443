package state

import (
	"bytes"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// sessionTable holds sessions and transaction tokens with their outcomes. It also opens and ends connections, because
// that is when sessions change hands.
type sessionTable struct {
	writer     *writer
	entry      *entry
	cluster    *clusterState
	totals     *totals
	access     *accessControl
	clients    *clientTable
	branches   *branchTable
	addresses  *addressTable
	dispatcher *dispatcher
	senders    *senderTable
	jobs       *jobs
	endpoints  *endpoints

	byID      map[command.SessionID]*session
	ofUser    map[string]int // the number of sessions, by principal
	maxOfUser int            // sessions and tokens of one user
	grace     timers[*session]
	retain    timers[*session]
	// former are the sessions of earlier timelines that are still to be forgotten, by id. byID does not have them.
	former []*session

	dirty dirtySessions
}

// dirtySessions lists what the current entry has changed in sessionTable, for flush to write.
type dirtySessions struct {
	sessions []*session
	progress []*session
	outcomes []outcomeAt
}

// session is what gives transactions and numbered sends their identity (C1, C9): of a
// client that can resume, or a token of amqp-extensions.md.
type session struct {
	object
	progress  object // the second record: through, unknown, last, retainUntil
	id        command.SessionID
	principal string
	client    *client // nil for tokens
	process   [16]byte
	open      [16]byte
	rollback  bool
	token     bool
	// ended: takes no new number and no commit; kept for its outcomes alone [1.6].
	ended  bool
	former bool // of an earlier history: nothing finds it any more
	conn   *conn
	// graceUntil is when reserved deliveries go back, in running time; 0: none.
	graceUntil int64
	// retainUntil is when the session is forgotten (a token: ended, then forgotten), in
	// civil time; 0 while it is open.
	retainUntil int64
	timer       [2]int // places in the timers' heaps, from 1

	links   map[string]*link // of sessions that resume, by name
	streams map[string]*stream
	results map[string]*results

	through  uint64   // outcomes up to this are known to the client …
	unknown  []uint64 // … but for these
	last     uint64   // highest decided number
	outcomes []outcomeRecord
	reasons  map[uint64]string // of outcomes whose reason has no code
}

func (ss *sessionTable) checkSessionOpen(c *command.SessionOpen, p *plan) verdict {
	if p.conn.nonce == noNonce {
		return p.refuse(refusal(command.CondNotAllowed, "a client without a nonce can't have resumable sessions"))
	}
	if !c.Session.IsZero() {
		s := ss.byID[c.Session]
		if s == nil || s.token || s.ended || s.client != p.conn.client || s.process != p.conn.nonce {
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
	} else if no := ss.sessionAllowed(p.conn); no != nil {
		return p.refuse(no)
	} else if ss.entry.place > lastPlace || !ss.cluster.founded {
		return p.refuse(refusal(command.CondLimit, "no session can be opened in this entry; try again"))
	}
	return act
}

func (ss *sessionTable) changeSessionOpen(c *command.SessionOpen, p *plan) {
	s := p.session
	resumed := s != nil
	if s == nil {
		s = &session{
			id: command.NewSessionID(ss.cluster.history, ss.writer.group, ss.entry.index, ss.entry.place,
				[4]byte(c.Nonce[:4])),
			principal: p.conn.client.key.principal, client: p.conn.client,
			process: p.conn.nonce, open: c.Nonce, rollback: c.Rollback,
		}
		ss.addSession(s)
	}
	if s.conn != p.conn {
		ss.attachSession(s, p.conn)
	}
	e := ss.entry.tell(p.conn, command.EffectSessionOpened)
	e.Request = c.Request
	e.Detail = &command.SessionOpened{Session: s.id, Resumed: resumed, LastNumber: s.last, LastOutcome: s.lastOutcome()}
}

// addSession puts a new or loaded session into the tables.
func (ss *sessionTable) addSession(s *session) {
	s.links, s.streams, s.results = make(map[string]*link), make(map[string]*stream), make(map[string]*results)
	ss.byID[s.id] = s
	ss.ofUser[s.principal]++
	if s.client != nil {
		if s.client.sessions == nil {
			s.client.sessions = make(map[clientNonce]*session)
		}
		s.client.sessions[clientNonce{s.process, s.open}] = s
	}
	ss.markSession(s)
	ss.markProgress(s)
}

func compareSessions(a, b *session) int { return bytes.Compare(a.id[:], b.id[:]) }

// attachSession puts a session on a connection: retention stops, and links that wait
// for their client have the full grace once more to be attached again.
func (ss *sessionTable) attachSession(s *session, c *conn) {
	if s.conn != nil { // a client process has one live connection, so this is none
		panic("state: a session is open on two connections")
	}
	s.conn = c
	at, _ := slices.BinarySearchFunc(c.sessions, s, compareSessions)
	c.sessions = slices.Insert(c.sessions, at, s)
	if len(s.links) > 0 {
		ss.setGrace(s, ss.cluster.running+graceLost)
	}
	ss.setRetain(s, 0)
	ss.markSession(s)
}

// leaveConn takes a session off its connection.
func (ss *sessionTable) leaveConn(s *session) {
	c := s.conn
	c.sessions = slices.DeleteFunc(c.sessions, func(x *session) bool { return x == s })
	s.conn = nil
	ss.markSession(s)
}

// setGrace sets when reserved deliveries go back.
func (ss *sessionTable) setGrace(s *session, until int64) {
	if s.graceUntil == until {
		return
	}
	if s.client != nil {
		at, found := slices.BinarySearchFunc(s.client.grace, s, compareSessions)
		switch {
		case until == 0 && found:
			s.client.grace = slices.Delete(s.client.grace, at, at+1)
		case until != 0 && !found:
			s.client.grace = slices.Insert(s.client.grace, at, s)
		}
	}
	s.graceUntil = until
	ss.grace.update(s, s.gone)
	ss.markSession(s)
}

// setRetain sets when the session is forgotten.
func (ss *sessionTable) setRetain(s *session, until int64) {
	if s.retainUntil == until {
		return
	}
	s.retainUntil = until
	ss.retain.update(s, s.gone)
	ss.markProgress(s)
}

// loseSession is what the end of its connection means for a session (C6).
func (ss *sessionTable) loseSession(s *session, cause endCause) {
	ss.leaveConn(s)
	if cause == endClosed {
		ss.finishSession(s)
		return
	}
	if len(s.links) > 0 {
		ss.setGrace(s, ss.cluster.running+cause.grace())
	}
	ss.setRetain(s, ss.cluster.civil.kept()+retention)
}

// endGrace gives back what is reserved for links that wait for their client. The
// session can still resume, without them.
func (ss *sessionTable) endGrace(s *session) {
	ss.setGrace(s, 0)
	for _, name := range sortedKeys(s.links) {
		if l := s.links[name]; l.conn == nil {
			ss.endpoints.endLink(l, l.lost)
		}
	}
}

func (ss *sessionTable) changeSessionEnd(c *command.SessionEnd, p *plan) {
	s := p.session
	ss.acknowledge(s, &c.Known)
	for _, number := range sortedKeys(s.conn.links) {
		if l := s.conn.links[number]; l != nil && l.session == s { // nil: it went with the temporary queue of one before
			if ss.jobs.endMaker(s.conn, number); !l.gone {
				ss.endpoints.endLink(l, ruleClosed)
			}
		}
	}
	for _, number := range sortedKeys(s.conn.senders) {
		if x := s.conn.senders[number]; x != nil && x.stream != nil && x.stream.session == s {
			if ss.jobs.endMaker(s.conn, number); !x.gone {
				ss.senders.dropSender(s.conn, x)
			}
		}
	}
	ss.leaveConn(s)
	ss.finishSession(s)
}

// finishSession ends a session for good: it stays for 24 h with its outcomes, and nothing at
// all stays where a clean close acknowledged everything (C2). That there are no outcomes is no reason to
// forget it: a transaction that never came here may be one that somebody will ask for, and didn't happen.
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
	ss.markSession(s)
	if s.through == math.MaxUint64 {
		ss.forgetSession(s)
		return
	}
	ss.setRetain(s, ss.cluster.civil.kept()+retention)
}

// forgetSession takes a session out of the tables: from now on its transactions are
// Expired (C5).
func (ss *sessionTable) forgetSession(s *session) {
	for _, name := range sortedKeys(s.links) {
		ss.endpoints.endLink(s.links[name], s.links[name].lost)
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
	ss.retain.update(s, s.gone)
	ss.markSession(s)
	ss.markProgress(s)
	delete(ss.byID, s.id)
	if ss.ofUser[s.principal]--; ss.ofUser[s.principal] == 0 {
		delete(ss.ofUser, s.principal)
	}
	if cl := s.client; cl != nil && !s.former {
		delete(cl.sessions, clientNonce{s.process, s.open})
		ss.clients.releaseClient(cl)
	}
}

func (ss *sessionTable) checkTokenOpen(p *plan) verdict {
	if no := ss.sessionAllowed(p.conn); no != nil {
		return p.refuse(no)
	}
	if ss.entry.place > lastPlace || !ss.cluster.founded {
		return p.refuse(refusal(command.CondLimit, "no token can be opened in this entry; try again"))
	}
	return act
}

func (ss *sessionTable) changeTokenOpen(c *command.TokenOpen, p *plan) {
	s := &session{
		id:        command.NewSessionID(ss.cluster.history, ss.writer.group, ss.entry.index, ss.entry.place, c.Nonce),
		principal: p.conn.client.key.principal, token: true,
	}
	ss.addSession(s)
	ss.setRetain(s, ss.cluster.civil.kept()+retention)
	e := ss.entry.tell(p.conn, command.EffectTokenOpened)
	e.Request = c.Request
	e.Tx = command.NewTxID(s.id, 0)
}

// Bounds: sessions open on one connection, and sessions and tokens of one user, lost and
// ended ones that are kept for a day included.
const (
	maxSessions     = 2048
	maxUserSessions = 1_000_000
)

// sessionAllowed says that the connection's user may have one more session or token, or
// why not.
func (ss *sessionTable) sessionAllowed(c *conn) *command.Refusal {
	if ss.ofUser[c.client.key.principal] < ss.maxOfUser {
		return nil
	}
	return refusal(command.CondLimit, "this user has %d sessions and transaction tokens, which is the limit; "+
		"those of disconnected clients expire after a day", ss.maxOfUser)
}

// expireSessions ends grace periods and retentions that are over, until the entry has taken limit steps.
func (ss *sessionTable) expireSessions(limit int) {
	for ss.grace.next() <= ss.cluster.running && ss.entry.steps < limit && !mutant.On(mutant.GraceForever) {
		ss.entry.steps++
		ss.endGrace(ss.grace.heap[0])
	}
	for ss.retain.next() <= ss.cluster.civil.kept() && ss.entry.steps < limit {
		ss.entry.steps++
		s := ss.retain.heap[0]
		if s.token && !s.ended && len(s.outcomes) > 0 {
			s.ended = true // unused for 24 h; its outcomes stay as long again (C2)
			ss.markSession(s)
			ss.setRetain(s, s.retainUntil+retention)
			continue
		}
		ss.totals.counters.Expired++
		ss.forgetSession(s)
	}
}

func (ss *sessionTable) markSession(s *session) {
	if s.mark() {
		ss.dirty.sessions = append(ss.dirty.sessions, s)
	}
}

func (ss *sessionTable) markProgress(s *session) {
	if s.progress.mark() {
		ss.dirty.progress = append(ss.dirty.progress, s)
	}
}

func (ss *sessionTable) flushSessions() {
	d := &ss.dirty
	for _, s := range d.sessions {
		ss.writer.write(&s.object, append(appendKey(ss.writer.keyBuf[:0], ss.writer.group, keySession), s.id[:]...), s.encode)
	}
	for _, s := range d.progress {
		s.progress.gone = s.gone
		ss.writer.write(&s.progress, append(appendKey(ss.writer.keyBuf[:0], ss.writer.group, keyProgress), s.id[:]...),
			s.encodeProgress)
	}
	for _, o := range d.outcomes {
		at, found := o.session.findOutcome(o.number)
		if !found || o.session.gone || mutant.On(mutant.OutcomeNotStored) {
			continue
		}
		r := &o.session.outcomes[at]
		ss.writer.valueBuf = append(ss.writer.valueBuf[:0], byte(r.outcome), r.reason)
		ss.writer.valueBuf = putInt(ss.writer.valueBuf, r.civil)
		if r.reason == reasonOther {
			ss.writer.valueBuf = putString(ss.writer.valueBuf, o.session.reasons[r.number])
		}
		ss.writer.keyBuf = appendOutcomeKey(ss.writer.keyBuf[:0], ss.writer.group, o.session.id, o.number)
		ss.writer.save(r.stored, ss.writer.keyBuf, ss.writer.valueBuf)
		r.stored = true
	}
	d.sessions, d.progress, d.outcomes = emptied(d.sessions), emptied(d.progress), emptied(d.outcomes)
}
