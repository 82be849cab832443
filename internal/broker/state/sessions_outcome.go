package state

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file lets a client learn a transaction's outcome after a failover. A transaction's ID is its session's ID
// and a number. The log entry that decides the transaction also records the outcome in the session, and the record
// stays until the client acknowledges it. A token is a session without a connection, for clients that cannot
// acknowledge; it keeps its 1,000 newest outcomes.
//
// A branch is a prepared transaction. A timeline is the period between two restores or forced recoveries. A
// command's check step only reads, and leaves its findings in the plan p for the change step, which cannot fail.

// outcomeRecord is the outcome of one of a session's transactions. It has no pointers, so the garbage collector
// need not scan it.
type outcomeRecord struct {
	number    uint64
	decidedAt int64 // wall-clock time of the decision, in ms
	outcome   command.TxOutcome
	reason    uint8 // 0 for no reason, reasonOther, or else an index in reasonCodes + 1
	stored    bool  // has a key on disk
}

// reasonCodes lists the rollback reasons that are stored as one byte. The indexes are on disk, so only append
// to it.
var reasonCodes = []string{
	command.ReasonClient, command.ReasonIncomplete, command.ReasonTimeout, command.ReasonTooLarge,
	command.ReasonDeliveryLost,
	command.ReasonRefused, command.ReasonResolved, command.ReasonSessionEnded, command.ReasonReused, command.ReasonLimit,
	command.ReasonDuplicate, command.ReasonXIDInUse, command.ReasonHeuristic,
}

// reasonCode returns a reason's index in reasonCodes + 1, or 0 if it is not listed.
func reasonCode(reason string) uint8 { return uint8(slices.Index(reasonCodes, reason) + 1) }

// reasonOther is the code of a reason whose text is in session.reasons.
const reasonOther = 255

// maxOutcomes limits a session's outcome records. It allows for the 1,000 older outcomes that the client may list
// as still unknown, and for 1,000 newer ones that it has not acknowledged yet (rule C2 in internal/rules.md).
const maxOutcomes = 2 * command.MaxUnknown

// txStatus is what the state knows about a transaction ID before a command acts on it.
type txStatus uint8

const (
	txUndecided    txStatus = 1 + iota
	txDecided               // plan.outcome is its record
	txExpired               // its record was dropped, or its session is unknown
	txSessionEnded          // undecided, but its session has ended, so it can never commit
	txRefused               // the lookup was refused; see plan.refusal
)

// statusOf looks up a transaction ID, and stores its session and outcome record in p. A missing record means
// "undecided" only if the session is known and the client has not acknowledged that number. Otherwise the
// record may have been dropped, and the status is txExpired (C5). The lookup is refused for another user's
// session, unless p.anyUser is set.
func (ss *sessionTable) statusOf(tx command.TxID, p *plan) txStatus {
	id := tx.Session()
	s := ss.byID[id]
	if s == nil || id.Timeline() != ss.cluster.timeline || id.Group() != ss.writer.group {
		return txExpired
	}
	if p.conn != nil && !p.anyUser && s.principal != p.conn.client.key.principal {
		p.refusal = refusal(command.CondUnauthorized, "session %s belongs to another user", id)
		return txRefused
	}
	n := tx.Number()
	if n == 0 {
		p.refusal = refusal(command.CondInvalid, "transactions are numbered from 1")
		return txRefused
	}
	p.session = s
	if at, found := s.findOutcome(n); found {
		p.outcome = s.outcomes[at]
		return txDecided
	}
	if n <= s.knownThrough {
		if _, kept := slices.BinarySearch(s.unknown, n); !kept {
			return txExpired
		}
	}
	if s.ended {
		return txSessionEnded
	}
	return txUndecided
}

func (s *session) findOutcome(n uint64) (int, bool) {
	return slices.BinarySearchFunc(s.outcomes, n, func(r outcomeRecord, n uint64) int { return cmp.Compare(r.number, n) })
}

// lastOutcome returns the outcome of the session's highest decided transaction. It returns TxUnknown if none
// was decided, and TxExpired if the record has been dropped.
func (s *session) lastOutcome() command.TxOutcome {
	if at, found := s.findOutcome(s.last); found {
		return s.outcomes[at].outcome
	}
	if s.last == 0 {
		return command.TxUnknown
	}
	return command.TxExpired
}

// queriedTx returns the transaction that an Outcome command asks about. A client that does not know its
// session's ID can name the session by the nonce with which it opened it. If that nonce is unknown, the result
// has a zero session ID, and so has the status txExpired.
func queriedTx(c *command.Outcome, from *conn) command.TxID {
	if !c.ByNonce || from == nil {
		return c.Tx
	}
	var id command.SessionID
	if s := from.client.sessions[clientNonce{from.nonce, c.SessionNonce}]; s != nil {
		id = s.id
	}
	return command.NewTxID(id, c.Tx.Number())
}

func (s *session) reasonOf(r outcomeRecord) string {
	switch {
	case r.reason == 0:
		return ""
	case r.reason == reasonOther:
		return s.reasons[r.number]
	}
	return reasonCodes[r.reason-1]
}

// decide records the outcome of transaction n, which must not have one yet.
func (ss *sessionTable) decide(s *session, n uint64, outcome command.TxOutcome, reason string) outcomeRecord {
	r := outcomeRecord{number: n, decidedAt: ss.cluster.wall.now, outcome: outcome}
	if reason != "" {
		if r.reason = reasonCode(reason); r.reason == 0 {
			r.reason = reasonOther
			if s.reasons == nil {
				s.reasons = make(map[uint64]string)
			}
			s.reasons[n] = truncate(reason, 1024)
		}
	}
	at, found := s.findOutcome(n)
	if found {
		panic("state: a transaction is decided twice")
	}
	s.outcomes = slices.Insert(s.outcomes, at, r)
	ss.totals.recordBytes += s.outcomeBytes(&r)
	ss.recount(s)
	if n > s.last {
		s.last = n
		ss.markProgress(s)
	}
	ss.dirty.outcomes = append(ss.dirty.outcomes, outcomeRef{s, n})
	ss.entry.steps++
	return r
}

// truncate shortens s to at most limit bytes without splitting a rune.
func truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit]
}

// acknowledge drops the outcomes that the client no longer needs: all up to k.Through, except for those in
// k.Unknown (C2). Acknowledgements only move forward: knownThrough never falls, and an acknowledged number
// cannot become unknown again.
func (ss *sessionTable) acknowledge(s *session, k *command.Known) {
	if k.Through < s.knownThrough || k.Through == 0 {
		return
	}
	unknown := ss.entry.scratch[:0]
	for _, n := range k.Unknown {
		if n > k.Through || (len(unknown) > 0 && n <= unknown[len(unknown)-1]) || n == 0 {
			continue
		}
		if n <= s.knownThrough {
			if _, kept := slices.BinarySearch(s.unknown, n); !kept {
				continue
			}
		}
		unknown = append(unknown, n)
	}
	ss.entry.scratch = unknown
	if len(unknown) > command.MaxUnknown { // keep the newest, and treat the older ones as acknowledged
		unknown = unknown[len(unknown)-command.MaxUnknown:]
	}
	if k.Through == s.knownThrough && slices.Equal(unknown, s.unknown) {
		return
	}
	s.knownThrough = k.Through
	s.unknown = append(s.unknown[:0], unknown...)
	ss.markProgress(s)
	ss.prune(s)
}

// prune drops the outcome records that have been acknowledged.
func (ss *sessionTable) prune(s *session) {
	keep := s.outcomes[:0]
	for i := range s.outcomes {
		r := &s.outcomes[i]
		if r.number <= s.knownThrough {
			if _, kept := slices.BinarySearch(s.unknown, r.number); !kept {
				ss.deleteOutcome(s, r)
				continue
			}
		}
		keep = append(keep, *r)
	}
	s.outcomes = keep
	ss.recount(s)
}

func (ss *sessionTable) deleteOutcome(s *session, r *outcomeRecord) {
	if r.stored {
		ss.writer.deleteOutcomeKey(s.id, r.number)
	}
	ss.totals.recordBytes -= s.outcomeBytes(r)
	delete(s.reasons, r.number)
	ss.entry.steps++
}

// full reports whether s has reached maxOutcomes and k acknowledges none of them.
func (s *session) full(k *command.Known) bool {
	if len(s.outcomes) < maxOutcomes {
		return false
	}
	return k.Through < s.knownThrough || !slices.ContainsFunc(s.outcomes, func(r outcomeRecord) bool {
		return r.number <= k.Through && !slices.Contains(k.Unknown, r.number)
	})
}

// keepNewest drops all but the 1,000 newest outcomes of a token (C2).
func (ss *sessionTable) keepNewest(s *session) {
	if n := len(s.outcomes) - command.MaxUnknown; n > 0 {
		ss.acknowledge(s, &command.Known{Through: s.outcomes[n-1].number})
	}
}

// useToken notes that a transaction used number n of a token. That acknowledges the numbers up to n minus
// 1,000, and keeps the token alive for another 24 hours (C2).
func (ss *sessionTable) useToken(s *session, n uint64) {
	ss.setRetain(s, ss.cluster.wall.steady()+retention)
	if n > command.MaxUnknown {
		ss.acknowledge(s, &command.Known{Through: n - command.MaxUnknown})
	}
	ss.keepNewest(s)
}

func (ss *sessionTable) checkOutcome(c *command.Outcome, p *plan) checkResult {
	p.anyUser = p.conn == nil || ss.access.manages(p.conn)
	tx := queriedTx(c, p.conn)
	if b := ss.branches.byTx[tx]; b != nil && (p.anyUser || b.owner.principal == p.conn.client.key.principal) {
		p.branch = b // a branch knows the outcome even if its session is gone
		return proceed
	}
	p.status = ss.statusOf(tx, p)
	if p.status == txRefused {
		return refuse
	}
	if p.status == txUndecided && c.Decide && !p.session.token && len(p.session.outcomes) >= maxOutcomes {
		return p.refuse(refusal(command.CondLimit, "session %s has %d unacknowledged outcomes", p.session.id, maxOutcomes))
	}
	return proceed
}

// changeOutcome answers a query for a transaction's outcome. With c.Decide, an undecided transaction is first
// recorded as rolled back, so that a commit that arrives late cannot contradict the answer (C3).
func (ss *sessionTable) changeOutcome(c *command.Outcome, p *plan) {
	e := command.Effect{Tx: queriedTx(c, p.conn)}
	if p.branch != nil {
		p.branch.describe(&e)
	}
	switch p.status {
	case txDecided:
		e.Outcome = p.outcome.outcome
		e.Reason = p.session.reasonOf(p.outcome)
		e.Wall = p.outcome.decidedAt
	case txExpired:
		e.Outcome = command.TxExpired
	case txSessionEnded:
		e.Outcome, e.Reason = command.TxRolledBack, command.ReasonSessionEnded
	case txUndecided:
		if !c.Decide {
			e.Outcome = command.TxOpen
			break
		}
		r := ss.decide(p.session, c.Tx.Number(), command.TxRolledBack, command.ReasonResolved)
		if p.session.token {
			ss.keepNewest(p.session)
		}
		ss.totals.counters.RolledBack++
		e.Outcome = r.outcome
		e.Reason = command.ReasonResolved
		e.Wall = r.decidedAt
	case txRefused:
	}
	ss.entry.reply(p.conn, command.EffectOutcome, c.Request, &e)
}

type outcomeRef struct {
	session *session
	number  uint64
}

// updateFromBranch replaces the outcome TxPrepared in the session's record with the branch's decision. The
// record may outlive the branch, and must then give the right answer by itself.
func (ss *sessionTable) updateFromBranch(b *branch) {
	s := ss.byID[b.tx.Session()]
	if s == nil {
		return
	}
	if at, found := s.findOutcome(b.tx.Number()); found {
		r := &s.outcomes[at]
		r.outcome = b.outcome
		r.reason = reasonCode(b.reason())
		r.decidedAt = b.decided
		ss.dirty.outcomes = append(ss.dirty.outcomes, outcomeRef{s, r.number})
	}
}
