package state

import "github.com/oncemq/oncemq/internal/broker/command"

// A ledger is a session that belongs to one connection, and whose outcomes have the notes of their commits. A session
// commits only while it is on a connection, so the notes of a ledger without one are final.

// Ledger describes the client whose ledger a token names. It returns the zero value if there is none.
func (v *View) Ledger(token command.LedgerToken) command.Ledger {
	s := v.sessions.ledgers[token.Nonce()]
	if s == nil {
		return command.Ledger{}
	}
	sends := s.client.sessions[clientNonce{s.processNonce, command.LedgerClientNonce}]
	if sends == nil {
		return command.Ledger{}
	}
	l := command.Ledger{Session: sends.id, Fences: sends.last}
	l.Pending = sends.conn != nil && sends.conn.fenced < sends.last
	for _, x := range s.client.ledgerSessions() {
		l.Notes = append(l.Notes, x.Notes...)
	}
	return l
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

// earlierLedgers describes the sessions that the client of a new OpenWire connection has left behind, oldest first.
func (ss *sessionTable) earlierLedgers(c *conn) []command.EarlierSession {
	if c.protocol != command.ProtocolOpenWire || c.nonce != command.LedgerClientNonce {
		return nil
	}
	ss.entry.steps += len(c.client.sessions)
	return c.client.ledgerSessions()
}

func (cl *client) ledgerSessions() (list []command.EarlierSession) {
	for _, s := range sortedSessions(cl.sessions) {
		if s.processNonce == command.LedgerClientNonce {
			list = append(list, command.EarlierSession{Session: s.id, Notes: s.notes(), Senders: sortedKeys(s.streams)})
		}
	}
	return list
}

func (s *session) notes() (notes []string) {
	for _, r := range s.outcomes {
		if r.outcome == command.TxCommitted && r.reason == reasonOther {
			notes = append(notes, s.reasonOf(r))
		}
	}
	return notes
}

func (ss *sessionTable) changeFence(c *command.Fence, p *plan) command.Effect {
	switch s := ss.byID[c.Session]; {
	case s == nil:
	case c.Step == command.FenceAsk && p.conn == nil:
		s.last++ // a connection whose login is still on its way finds this when it opens the session
		ss.markProgress(s)
		if s.conn != nil {
			ss.entry.emit(s.conn, command.EffectProbe).Tx = command.NewTxID(s.id, s.last)
		}
	case s.conn == nil:
	case c.Step == command.FenceDone && p.conn == s.conn:
		s.conn.fenced = c.Number
	case c.Step == command.FenceClose && p.conn == nil:
		ss.forceClose(s.conn, refusal(command.CondForced, "the client is opening a newer connection"))
	}
	return command.Effect{}
}
