package state

import (
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A ledger is a session that belongs to one connection, and whose outcomes have the notes of their commits. A session
// commits only while it is on a connection, so the notes of a ledger without one are final.

// Ledger describes the ledger that a token names. It returns the zero value if there is none.
func (m *Machine) Ledger(token command.LedgerToken) command.Ledger {
	s := m.sessions.ledgers[token.Nonce()]
	if s == nil {
		return command.Ledger{}
	}
	return s.ledger()
}

// listLedger lets a token find a session that is a ledger. A later session with the same nonce does not replace it,
// because any AMQP client that has seen the token can open one.
func (ss *sessionTable) listLedger(s *session) {
	if s.processNonce == command.LedgerClientNonce && ss.ledgers[s.openNonce] == nil {
		ss.ledgers[s.openNonce] = s
	}
}

// unlist hides a session from the lookups by ID and by token.
func (ss *sessionTable) unlist(s *session) {
	delete(ss.byID, s.id)
	if ss.ledgers[s.openNonce] == s {
		delete(ss.ledgers, s.openNonce)
	}
}

func (s *session) ledger() command.Ledger {
	l := command.Ledger{Session: s.id, Senders: sortedKeys(s.streams), Connected: s.conn != nil}
	if l.Connected {
		l.SignsOfLife = s.conn.signsOfLife
	}
	for _, r := range s.outcomes {
		if r.outcome == command.TxCommitted && r.reason == reasonOther {
			l.Notes = append(l.Notes, s.reasonOf(r))
		}
	}
	return l
}

// earlierLedgers describes the sessions that the client of a new OpenWire connection has left behind, oldest first.
func (ss *sessionTable) earlierLedgers(c *conn) (list []command.Ledger) {
	if c.protocol != command.ProtocolOpenWire {
		return nil
	}
	ss.entry.steps += len(c.client.sessions)
	for _, s := range slices.SortedFunc(maps.Values(c.client.sessions), compareSessions) {
		if s.processNonce == c.nonce {
			list = append(list, s.ledger())
		}
	}
	return list
}

func (ss *sessionTable) changeFence(c *command.Fence, p *plan) command.Effect {
	switch s := ss.byID[c.Session]; {
	case s == nil || s.conn == nil:
	case c.Step == command.FenceAlive && p.conn == s.conn:
		s.conn.signsOfLife++
	case c.Step == command.FenceProbe && p.conn == nil:
		ss.entry.emit(s.conn, command.EffectProbe)
	case c.Step == command.FenceClose && p.conn == nil:
		ss.forceClose(s.conn, refusal(command.CondForced, "the client is opening a newer connection"))
	}
	return command.Effect{}
}
