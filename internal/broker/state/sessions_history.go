package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A new history begins where the log of the old one can't be believed to be all that was promised: behind the restore
// of a backup, and behind a forced recovery (C1, [2.2], [8.7]). What it means is one entry, the same for both: every
// home is lost, no node is known, and no session of the old history is found any more, so that whatever is asked of its
// transactions is answered Expired (C5). Queues, messages and users stay.

// sortedSessions is sortedKeys for sessions.
func sortedSessions(in map[command.SessionID]*session) []*session {
	all := make([]*session, 0, len(in))
	for _, s := range in {
		all = append(all, s)
	}
	slices.SortFunc(all, compareSessions)
	return all
}

// leaveTables takes the former sessions out of the tables. They may be a million, so forgetting them is a job [4.2];
// what they hold goes back to its queues with it.
func (ss *sessionTable) leaveTables() {
	for _, s := range ss.former {
		if s.former {
			continue
		}
		s.former = true
		delete(ss.byID, s.id)
		if cl := s.client; cl != nil {
			delete(cl.sessions, clientNonce{s.process, s.open})
			ss.clients.releaseClient(cl)
		}
	}
}

// forgetFormer goes on with the sessions of earlier histories until entry.steps reaches limit.
func (ss *sessionTable) forgetFormer(limit int) {
	n := 0
	for ; n < len(ss.former) && ss.entry.steps < limit; n++ {
		s := ss.former[n]
		if s.gone { // its time was over before its turn came
			continue
		}
		ss.entry.steps += 1 + len(s.outcomes) + len(s.streams) + len(s.results)
		ss.forgetSession(s)
	}
	if ss.former = ss.former[n:]; len(ss.former) == 0 {
		ss.former = nil
	}
}

// retireSessions makes all sessions former ones, because a new timeline begins.
func (ss *sessionTable) retireSessions() {
	ss.former = append(ss.former, sortedSessions(ss.byID)...) // some of a still earlier history may be left
	slices.SortFunc(ss.former, compareSessions)
	ss.leaveTables()
}
