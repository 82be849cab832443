package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A new timeline begins when the log may lack entries that were acknowledged: after a restore from backup, and
// after a forced recovery. In both cases one entry ends every connection, forgets every node and retires every
// session. Queries about transactions of the old timeline are then answered with TxExpired, and never with a
// guess (C1, C5). Queues, messages and users are kept.

// sortedSessions returns the sessions in order of ID.
func sortedSessions(in map[command.SessionID]*session) []*session {
	all := make([]*session, 0, len(in))
	for _, s := range in {
		all = append(all, s)
	}
	slices.SortFunc(all, compareSessions)
	return all
}

// unlistRetired hides the retired sessions from all lookups. There may be a million of them, so forgetRetired
// removes them over several entries. Their reserved deliveries return to the queues at that point.
func (ss *sessionTable) unlistRetired() {
	for _, s := range ss.retired {
		if s.retired {
			continue
		}
		s.retired = true
		delete(ss.byID, s.id)
		if cl := s.client; cl != nil {
			delete(cl.sessions, clientNonce{s.processNonce, s.openNonce})
			ss.clients.releaseClient(cl)
		}
	}
}

// forgetRetired removes sessions of earlier timelines until entry.steps reaches limit.
func (ss *sessionTable) forgetRetired(limit int) {
	n := 0
	for ; n < len(ss.retired) && ss.entry.steps < limit; n++ {
		s := ss.retired[n]
		if s.gone { // its retention ended first
			continue
		}
		ss.entry.steps += 1 + len(s.outcomes) + len(s.streams) + len(s.results)
		ss.forgetSession(s)
	}
	if ss.retired = ss.retired[n:]; len(ss.retired) == 0 {
		ss.retired = nil
	}
}

// retireSessions retires all sessions at the start of a new timeline.
func (ss *sessionTable) retireSessions() {
	ss.retired = append(ss.retired, sortedSessions(ss.byID)...) // some may be left from an even earlier timeline
	slices.SortFunc(ss.retired, compareSessions)
	ss.unlistRetired()
}
