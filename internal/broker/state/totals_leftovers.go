package state

import "github.com/oncemq/oncemq/internal/broker/state/timers"

// A leftover is a record that waits for a client which may never come back: a session or a resend window without a
// connection, or a transaction token, which never has one. This file adds up their memory for each user. The sums are
// not stored, but they decide what an entry does, so loading must give the same ones.

// leftoverTotals holds the sums of all users.
type leftoverTotals struct {
	bytes   uint64
	byUser  map[string]*leftovers // omits the users that have none
	largest timers.Heap[*leftovers]
}

// leftovers are those of one user. Its resend windows are listed in senderTable.lostOf.
type leftovers struct {
	user  string
	bytes uint64
	// Each heap has the longest unused first. See heapOf.
	tokens, sessions, unasked timers.Heap[*session]
	index                     int // its index + 1 in leftoverTotals.largest
}

// heapOf returns the heap for a session. One that rolls back on a loss may be that of an Artemis, ActiveMQ or Open MQ
// client. Those cannot all be told that an outcome has expired, and would guess.
func (l *leftovers) heapOf(s *session) *timers.Heap[*session] {
	switch {
	case s.token:
		return &l.tokens
	case s.rollBackOnLoss:
		return &l.unasked
	}
	return &l.sessions
}

func (l *leftovers) HeapKey(int) int64            { return -int64(l.bytes) }
func (l *leftovers) Before(other *leftovers) bool { return l.user < other.user }
func (l *leftovers) HeapIndex(int) *int           { return &l.index }

// count makes one record count with that many bytes against a user. counted is the record's own note of its share.
// count returns the user's leftovers, or nil if the record counts neither before nor after.
func (t *leftoverTotals) count(user string, counted *uint64, bytes uint64) *leftovers {
	if *counted == 0 && bytes == 0 {
		return nil
	}
	l := t.byUser[user]
	if l == nil {
		l = &leftovers{user: user}
		l.tokens.Which, l.sessions.Which, l.unasked.Which = byLastUse, byLastUse, byLastUse
		t.byUser[user] = l
	}
	l.bytes = l.bytes - *counted + bytes
	t.bytes = t.bytes - *counted + bytes
	*counted = bytes
	t.largest.Update(l, false)
	if l.bytes == 0 {
		delete(t.byUser, user)
	}
	return l
}

// bytesOf returns the memory cost of a user's leftovers.
func (t *leftoverTotals) bytesOf(user string) uint64 {
	if l := t.byUser[user]; l != nil {
		return l.bytes
	}
	return 0
}

// A user's leftovers have an allowance of a quarter of the memory budget, and of at least minLeftoverAllowance bytes.
const (
	leftoverAllowanceDivisor = 4
	minLeftoverAllowance     = 8 << 20
)

// overAllowance reports whether a user's leftovers take more memory than they may.
func (tt *totals) overAllowance(user string) bool {
	allowance := max(tt.capacity.budget/leftoverAllowanceDivisor, minLeftoverAllowance)
	return tt.capacity.budget != 0 && tt.leftovers.bytesOf(user) > allowance
}

// blamesLeftovers reports whether leftovers take enough of the memory in use to be named as a cause of a shortage.
func (tt *totals) blamesLeftovers() bool { return tt.leftovers.bytes > tt.meter.memoryUsed()/10 }

// LeftoverCause describes leftovers that take more than a tenth of the memory in use.
type LeftoverCause struct {
	// Bytes is the memory cost of all of them. User has the most.
	Bytes uint64
	User  string
}

// leftoverCause returns the zero value if leftovers are not to blame.
func (tt *totals) leftoverCause() LeftoverCause {
	if !tt.blamesLeftovers() {
		return LeftoverCause{}
	}
	return LeftoverCause{Bytes: tt.leftovers.bytes, User: tt.leftovers.largest.Items[0].user}
}

// LeftoverInfo describes the leftovers of one user.
type LeftoverInfo struct {
	User                            string
	Tokens, Sessions, ResendWindows int
	// Bytes is their memory cost. Idle is the time in ms for which the oldest has not been used.
	Bytes uint64
	Idle  int64
}

// Leftovers describes the leftovers of each user that has any, in no particular order. now is as for Watch.
func (v *View) Leftovers(now int64) (all []LeftoverInfo) {
	steady := v.cluster.wall.steady() + max(0, now-v.cluster.wall.now)
	for _, l := range v.totals.leftovers.largest.Items {
		x := LeftoverInfo{User: l.user, Tokens: len(l.tokens.Items), Bytes: l.bytes}
		x.Sessions = len(l.sessions.Items) + len(l.unasked.Items)
		oldest := min(l.tokens.Next(), l.sessions.Next(), l.unasked.Next())
		if windows := v.senders.lostOf[l.user]; windows != nil {
			x.ResendWindows = len(windows.Items)
			oldest = min(oldest, windows.Next())
		}
		x.Idle = max(0, steady+retention-oldest)
		all = append(all, x)
	}
	return all
}
