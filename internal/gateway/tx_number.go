package gateway

import "github.com/oncemq/oncemq/internal/broker/command"

// Number gives a transaction from Session.Begin a number in its resumable session, so that its outcome is
// recorded. It is for protocols whose clients name a transaction only in its commit. known is as for
// Session.BeginNumbered.
//
// It changes nothing if the session cannot use the number, as when it has decided a higher one. The transaction
// can still commit, but its outcome cannot be queried.
func (t *Tx) Number(number uint64, known command.Known) {
	if t.s == nil || !t.s.Resumable() || number <= t.s.lastDecided || t.numbered || t.named || t.Deciding() {
		return
	}
	all, id := t.c.txs.byID, command.NewTxID(t.s.id, number)
	if t.listed() && all[id] == nil {
		delete(all, t.id)
		t.id = id
		t.numbered = true
		t.known = known
		all[id] = t
	}
}

// Fail makes the transaction rollback-only because the adapter could not add some of its work. The commit reports r,
// unless there was an earlier cause.
func (t *Tx) Fail(r *Refusal) {
	if !t.Deciding() {
		t.doom(Cause{Reason: command.ReasonRefused, Refusal: r})
	}
}
