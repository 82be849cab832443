package frontend

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

const (
	// maxSessions limits the sessions of a connection, and maxLinks its producers and its consumers.
	maxSessions = 2000
	maxLinks    = 65_536
	// rollbackWait is how long a session stays paused for a ROLLBACK that does not come.
	rollbackWait = 2 * time.Second
)

// sessionTable holds a connection's sessions.
type sessionTable struct {
	c    *conn
	byID map[int64]*session
	all  []*session // oldest first, including common
	// common has what belongs to no JMS session: connection consumers and XA transactions.
	common  *session
	started bool // the JMS connection is started
}

// session is a JMS session. It implements gateway.SessionPort.
type session struct {
	c         *conn
	gw        *gateway.Session
	id        int64
	stopped   bool
	producers []*producer
	// consumers includes the closed ones whose messages the session can still acknowledge.
	consumers []*consumer
	// rollback, if not 0, is the transaction whose ROLLBACK the session has awaited since pausedAt.
	rollback int64
	pausedAt time.Time
}

func (*session) Opened(*command.SessionOpened) {}
func (*session) Refused(*gateway.Refusal)      {}
func (s *session) Channel() uint16             { return uint16(s.id) }

func (t *sessionTable) add() *session {
	s := &session{c: t.c, id: t.c.nextID()}
	s.gw = t.c.gw.NewSession(s)
	t.all = append(t.all, s)
	return s
}

// shared returns the session that lasts as long as the connection.
func (t *sessionTable) shared() *session {
	if t.common == nil {
		t.common = t.add()
	}
	return t.common
}

// of returns the session that a request names, or the shared one if it names none.
func (t *sessionTable) of(p *openmq.Packet) (*session, *gateway.Refusal) {
	id, named := p.Properties.Long("JMQSessionID")
	if !named {
		return t.shared(), nil
	}
	if s := t.byID[id]; s != nil {
		return s, nil
	}
	return nil, refusal(command.CondIllegalState, "the session is closed, or the connection has failed over: try again")
}

func (t *sessionTable) onCreate(r *request) {
	if len(t.byID) >= maxSessions {
		r.refuse(tooMany(maxSessions, "sessions"))
		return
	}
	s := t.add()
	t.byID[s.id] = s
	r.okWith("JMQSessionID", s.id)
}

func tooMany(limit int, what string) *gateway.Refusal {
	return refusal(command.CondLimit, fmt.Sprintf("a connection may have %d %s: close some", limit, what))
}

func (t *sessionTable) onDestroy(r *request, p *openmq.Packet) {
	id, _ := p.Properties.Long("JMQSessionID")
	t.c.txs.releaseSlot(id)
	s := t.byID[id]
	if s == nil {
		r.ok()
		return
	}
	returns := len(s.consumers) > 0
	s.end()
	delete(t.byID, id)
	t.all = slices.DeleteFunc(t.all, func(other *session) bool { return other == s })
	if returns {
		t.c.gw.Sync(r.ok) // a consumer that the application opens next, on any node, must get them first
		return
	}
	r.ok()
}

func (t *sessionTable) endAll() {
	for _, s := range t.all {
		s.end()
	}
	clear(t.byID)
	t.all, t.common = nil, nil
}

// end closes the session. Messages that the application has seen and not acknowledged return as redelivered.
func (s *session) end() {
	for _, k := range slices.Clone(s.consumers) {
		k.end()
	}
	for _, p := range slices.Clone(s.producers) {
		p.close()
	}
	s.gw.End(gateway.SessionEnding{})
}

// onStartOrStop starts or stops a session, or the connection if the packet names none.
func (t *sessionTable) onStartOrStop(r *request, p *openmq.Packet) {
	start := p.Type == openmq.Start
	if id, named := p.Properties.Long("JMQSessionID"); !named {
		t.started, t.c.recovering = start, false
		for _, s := range t.all {
			s.review()
		}
	} else if s := t.byID[id]; s != nil {
		s.stopped = !start
		s.review()
	}
	r.ok()
}

// running reports whether the session's consumers may get messages.
func (s *session) running() bool { return s.c.sessions.started && !s.stopped && s.rollback == 0 }

// review lets the consumers get messages, or takes back those on their way. The latter must precede any message that
// the client returns, or they would overtake it.
func (s *session) review() {
	for _, k := range s.consumers {
		if s.running() {
			k.gw.Flow(false)
		} else if k.flowing {
			k.gw.Withdraw()
		}
		k.flowing = s.running()
	}
}

// awaitRollback keeps the session from getting messages until the client rolls a transaction back, or for rollbackWait.
func (s *session) awaitRollback(tx int64) {
	s.rollback, s.pausedAt = tx, s.c.gw.Now()
	s.c.gw.WakeBy(s.pausedAt.Add(rollbackWait))
	s.review()
}

// rolledBack ends the wait of awaitRollback.
func (t *sessionTable) rolledBack(tx int64) {
	for _, s := range t.all {
		if s.rollback == tx && tx != 0 {
			s.rollback = 0
			s.review()
		}
	}
}

func (t *sessionTable) tick(now time.Time) {
	for _, s := range t.all {
		if s.rollback != 0 && now.Sub(s.pausedAt) >= rollbackWait {
			t.rolledBack(s.rollback)
		}
		s.releaseDoubted(doubtWait)
		if s.rollback != 0 || slices.ContainsFunc(s.consumers, func(k *consumer) bool { return !k.doubtedAt.IsZero() }) {
			t.c.gw.WakeBy(now.Add(pollTime))
		}
	}
}
