package state

import (
	"slices"
)

// A timeline is a period in which the log is known to be complete. A new timeline begins when the log may lack
// entries that were acknowledged: after a restore from backup, and after a forced recovery. In both cases one entry
// ends every connection, resets every node's state and retires every session. A missing outcome record no longer
// proves anything, so queries about transactions of the old timeline are answered with TxExpired (rules C1 and C5
// in internal/rules.md). Queues, messages and users are kept.

// sortedSessions returns the sessions in order of ID.
func sortedSessions[K comparable](in map[K]*session) []*session {
	all := make([]*session, 0, len(in))
	for _, s := range in {
		all = append(all, s)
	}
	slices.SortFunc(all, compareSessions)
	return all
}

// unlistRetired hides the retired sessions from all lookups. It does not remove them, because there may be a
// million. forgetRetired does that over several entries, and only then do their reserved deliveries return to
// the queues.
func (ss *sessionTable) unlistRetired() {
	for _, s := range ss.retired {
		if s.retired {
			continue
		}
		s.retired = true
		ss.unlist(s)
		if cl := s.client; cl != nil {
			delete(cl.sessions, clientNonce{s.processNonce, s.openNonce})
			ss.clients.releaseClient(cl)
		}
	}
}

// forgetRetired removes sessions of earlier timelines. It stops when the log entry's work count, entry.steps,
// reaches limit.
func (ss *sessionTable) forgetRetired(limit int) {
	n := 0
	for ; n < len(ss.retired) && ss.entry.steps < limit; n++ {
		s := ss.retired[n]
		if s.gone { // its retention timer has already removed it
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
	// ss.retired may still have sessions of an even earlier timeline
	ss.retired = append(ss.retired, sortedSessions(ss.byID)...)
	slices.SortFunc(ss.retired, compareSessions)
	ss.unlistRetired()
}
