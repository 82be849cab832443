package frontend

import (
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	// maxSessions limits the sessions of a connection, each of which can await the answer to a commit.
	maxSessions = command.MaxUnknown
	// maxLinks limits its producers, and its consumers.
	maxLinks = 65_536
	// connectionSession is the session that a client never opens. Its consumers feed the other sessions.
	connectionSession = -1
)

// sessionTable holds a connection's sessions.
type sessionTable struct {
	c    *conn
	byID map[int64]*session
	// closing has the IDs of the closed sessions whose sends are not answered yet.
	closing map[int64]bool
	// peak is the highest number of sessions so far.
	peak int
}

// session is a JMS session. It implements gateway.SessionPort.
type session struct {
	gw        *gateway.Session
	id        int64
	sender    sender
	consumers []*consumer
	// producers says for each producer whether it has a window.
	producers map[int64]bool
	// consumes is set once the client has asked for a consumer in it.
	consumes bool
}

func (*session) Opened(*command.SessionOpened) {}
func (*session) Refused(*gateway.Refusal)      {}
func (s *session) Channel() uint16             { return uint16(s.id) }

func (t *sessionTable) add(id int64) *gateway.Refusal {
	if id == connectionSession || t.byID[id] != nil {
		return nil
	}
	if len(t.byID) >= maxSessions {
		return tooMany(maxSessions, "sessions")
	}
	t.create(id)
	return nil
}

func (t *sessionTable) create(id int64) *session {
	s := &session{id: id, producers: make(map[int64]bool)}
	s.gw = t.c.gw.NewSession(s)
	s.sender = sender{c: t.c, session: s, gap: t.c.replay.possible}
	t.byID[id] = s
	t.peak = min(max(t.peak, len(t.byID)), maxSessions)
	return s
}

func (t *sessionTable) find(id int64) (*session, *gateway.Refusal) {
	if s := t.byID[id]; s != nil {
		return s, nil
	}
	if id == connectionSession {
		return t.create(id), nil
	}
	return nil, refusal(command.CondIllegalState, "the session is closed, or exceeds the limit of %d", maxSessions)
}

// onlySends reports whether a session's transactions cannot have acknowledgements.
func (t *sessionTable) onlySends(s *session) bool {
	return s != nil && !s.consumes && t.byID[connectionSession] == nil
}

// isOpen reports whether a session's producer can still send.
func (t *sessionTable) isOpen(id int64) bool { return t.byID[id] != nil || t.closing[id] }

// remove closes a session, once its sends are answered.
func (t *sessionTable) remove(id int64, p *openwire.RemoveInfo) {
	s := t.byID[id]
	if s == nil {
		return
	}
	delete(t.byID, id)
	t.c.producers.count -= len(s.producers)
	for _, k := range slices.Clone(s.consumers) {
		k.close(p.LastDelivered)
	}
	t.c.temporaries.unwatchIn(id)
	commandID := p.CommandID
	t.closing[id] = true
	s.sender.unfinished.whenDone(func() {
		delete(t.closing, id)
		t.c.horizon.closeSession(s, commandID)
		s.gw.End(gateway.SessionEnding{})
	})
}

func (t *sessionTable) removeAll(p *openwire.RemoveInfo) {
	for _, id := range slices.Sorted(maps.Keys(t.byID)) {
		t.remove(id, p)
	}
}
