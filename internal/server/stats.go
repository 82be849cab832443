package server

import (
	"maps"

	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/refused"
)

// Stats holds the server's counters. The caller owns its maps.
type Stats struct {
	Connections int    // open now
	Accepted    uint64 // since the start
	Panics      uint64 // connections closed by a recovered panic
	// Closed counts the closed connections as "refused", "unopened" or "ended". Logins counts the login
	// attempts.
	Closed map[string]uint64
	Logins map[Login]uint64
	// Protocols counts the connections that are logged in now, and Faults those that were closed for bad input,
	// by protocol name.
	Protocols, Faults map[string]uint64
	// Refusals counts the refusals of clients, by their refused.Reason.
	Refusals map[string]uint64
	// Blocked is the result of Server.Blocked.
	Blocked []refused.Blocked
	// Memory describes the clients' budget.
	Memory []budget.Usage
	gateway.Stats
}

// Login classifies a login attempt. Mechanism is an offered mechanism or "none", and Result is "ok", "denied"
// or "later".
type Login struct{ Mechanism, Result string }

// Stats returns the current counters. It is safe for concurrent use.
func (s *Server) Stats() Stats {
	refusals, blocked := s.refusals.Counts(), s.Blocked()
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Stats{
		Connections: s.sockets, Accepted: s.accepted.Load(), Panics: s.panics.Load(),
		Closed: maps.Clone(s.closed), Logins: maps.Clone(s.logins), Refusals: refusals, Blocked: blocked,
	}
	st.Protocols, st.Faults = maps.Clone(s.byProtocol), maps.Clone(s.faults)
	if s.node != nil {
		st.Stats = s.node.Stats()
		st.Memory = s.node.Budget().Usage()
	}
	return st
}
