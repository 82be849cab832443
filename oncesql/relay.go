package oncesql

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// retryRest is how many times as long as an unsuccessful retry took the relay then keeps to other rows.
const retryRest = 4

const (
	// gatherFor is how long a relay rests after a batch that several senders may have filled in part, so that the next
	// is larger. A service leaves as much time between its notifications.
	gatherFor = 5 * time.Millisecond
	// gatherAloneFor replaces it outside a service, where smaller batches take too much CPU time from the workers.
	gatherAloneFor = 15 * time.Millisecond
	// idlePassAfter is how long an idle relay without a floor only polls.
	idlePassAfter = 30 * time.Second
)

// relay is one call of Relay. Python's relay has the same rules.
//
// It marks a row that cannot go, which takes that row out of the range of the index from which it reads new ones. It
// retries the marked rows in rounds, with one batch for each address.
//
// Invariant: the earlier rows of a marked row's group are marked too.
type relay struct {
	*Outbox
	courier  courier
	reporter reporter
	waited   time.Duration // for the database's first answers, since the last prompt one

	claim          *claim    // nil if no table can hold it
	claimCheckedAt time.Time // zero before the first check, and after an error

	passAt   time.Time // when a pass is due even if the poll finds nothing
	isBehind bool      // new rows are known to be left
	// listed has the seqs that the last lease has read and not sent. Its commit has confirmed them.
	listed  map[int64]bool
	floor   floor     // for the new rows on PostgreSQL
	checked *table    // nil until it is checked
	blocked bool      // there may be blocked rows
	retryAt time.Time // when the round goes on, or the next begins
	turn    string    // the address that was retried last in this round
	flowing []string  // the addresses that take their blocked rows again
	// resume has the seq after which an address's rows are tried if its first ones are still refused.
	resume map[string]int64
}

// Relay sends the table's messages, including new ones, until ctx ends or c is closed, and returns that error. A
// mistake in the program, such as an invalid Table, ends it too. It logs and retries all other errors. Several relays
// may run at once and take turns; with SQLite, one is enough.
//
// If a relay sends a message but cannot delete its row, it sends the message again, and the broker discards the repeat
// by its DuplicateID. The address must therefore remember IDs (by default for up to 24 h) until a relay runs again.
//
// A table serves the cluster of its first relay. A relay of another sends nothing, logs the cure, and makes Add fail.
// The exceptions are that a development node makes no such claim, and that any relay can take the empty outbox of a
// copied database. That check needs the inbox's table beside this one, such as oncemq_inbox for oncemq_outbox.
//
// If the database has a synchronous standby or a semi-synchronous replica, a relay sends a row only once that has it.
//
// A message that the broker refuses or holds back stays in the table, and blocks later messages with the same To and
// GroupID; see Status. Blocked rows do not slow down those for other addresses. A message for a temporary address that
// is gone is logged and deleted. A topic refuses the messages until it has a route or a durable subscription, unless
// it is temporary or has the policy live-only.
//
// A relay waits up to 30 s for an answer of PostgreSQL, MySQL or MariaDB, or 180 s at a pooler that stays busy, and
// replaces silent and read-only connections. If it is frozen or cut off for 30 s, the server frees its lock, and it
// sends no more of that batch.
//
// With PostgreSQL and the pgx driver, Relay keeps one of DB's connections to wait with LISTEN. Otherwise, and behind a
// pooler in transaction mode, it polls.
func (o *Outbox) Relay(ctx context.Context, c *oncemq.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	var listening sync.WaitGroup
	defer listening.Wait()
	defer cancel()
	r := &relay{
		Outbox: o, resume: make(map[string]int64), reporter: reporter{id: rand.Text()},
		courier: courier{client: c, warn: o.warn, closed: make(map[string]closure)},
	}
	wake, gather := make(chan struct{}, 1), gatherAloneFor
	if o.owner != nil {
		wake, gather = o.owner.news.wake, gatherFor
	}
	defer r.courier.close(ctx)
	listening.Go(func() { r.listen(ctx, wake) })
	for isWoken := false; ctx.Err() == nil; {
		rest := r.poll()
		switch moved, err := r.pass(ctx, isWoken); {
		case ctx.Err() != nil:
		case errors.Is(err, oncemq.ErrClosed), received.IsMistake(err):
			return err
		case err != nil:
			r.warn("the outbox relay will try again", err)
			r.courier.close(ctx)
			r.checked, r.floor, r.passAt = nil, floor{}, time.Time{} // the table or the permissions may have changed
			r.claimCheckedAt = time.Time{}
			_ = pause(ctx, rest, nil)
			continue
		case r.isBehind, len(r.flowing) > 0:
			isWoken = true
			continue
		case moved > 0 && !isWoken: // its writer may send more, and wakes nobody
			rest = 0
		case moved > 1:
			_ = pause(ctx, gather, nil)
		}
		if r.blocked {
			rest = min(rest, time.Until(r.retryAt))
		}
		select {
		case <-wake:
			isWoken = true
		case <-time.After(rest):
			isWoken = false
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (r *relay) poll() time.Duration { return cmp.Or(max(r.Poll, 0), 250*time.Millisecond) }

func (r *relay) pool() backend.Pool {
	if r.owner != nil {
		return r.owner.pool.Pool()
	}
	return poolOf(r.DB)
}

func (r *relay) nextRound() time.Time { return time.Now().Add(min(4*r.poll(), time.Second)) }

// pass moves one batch of new rows, and then blocked rows if it is their turn. It returns the number of new ones.
// Unless it expects rows, it first polls for them without a lock.
func (r *relay) pass(ctx context.Context, expectsRows bool) (moved int, err error) {
	if r.checked == nil {
		if r.checked, err = askForRelay(ctx, r, r.checkTable, nil); err != nil {
			return 0, err
		}
	}
	t, floor := r.checked, r.floor.seq // a late try may outlast this call
	if err := r.checkClaim(ctx, t); err != nil {
		return 0, err
	}
	r.courier.renew(ctx)
	if err := r.tellBroker(ctx, t); err != nil {
		return 0, err
	}
	if !expectsRows && time.Now().Before(r.passAt) {
		poll := func(ctx context.Context) (bool, error) { return t.mayHaveRows(ctx, r.pool(), floor) }
		if found, err := askForRelay(ctx, r, poll, nil); !found {
			r.blocked = false
			return 0, t.wrap(err)
		}
	}
	batch, err := r.move(ctx, t, selection{})
	if err != nil {
		return 0, err
	}
	if r.passAt = time.Now().Add(idlePassAfter); r.floor.isInUse() {
		r.passAt = r.floor.reviewAt
	}
	r.blocked = r.report(batch) || r.blocked
	if !time.Now().Before(r.retryAt) {
		if err := r.continueRound(ctx, t); err != nil {
			return 0, err
		}
	}
	if len(r.flowing) > 0 {
		address := r.flowing[0]
		r.flowing = r.flowing[1:]
		err = r.retry(ctx, t, address)
	}
	return len(batch), err
}

var errCannotMark = errors.New("it is missing, lacks columns, or may not be updated: " +
	"call CreateTable as its owner, and grant UPDATE to the relay's user")

// checkTable returns the table if the relay can mark its rows.
func (r *relay) checkTable(ctx context.Context) (*table, error) {
	t, err := r.table(ctx, std{r.DB})
	if err != nil {
		return nil, err
	}
	if marks, err := t.canMark(ctx, std{r.DB}); !marks {
		return nil, t.wrap(cmp.Or(err, errCannotMark))
	}
	return t, nil
}

// continueRound retries the next address that has blocked rows.
func (r *relay) continueRound(ctx context.Context, t *table) error {
	last := r.turn // a late try may outlast this call
	find := func(ctx context.Context) (string, error) { return t.nextBlocked(ctx, r.pool(), last) }
	next, err := askForRelay(ctx, r, find, nil)
	if err != nil {
		return err
	}
	r.blocked = next != "" || r.turn != ""
	if !r.blocked || len(r.resume) >= maxRemembered {
		clear(r.resume)
		clear(r.courier.closed)
	}
	r.turn = next
	if next == "" {
		r.retryAt = r.nextRound()
		return nil
	}
	if slices.Contains(r.flowing, next) {
		return nil
	}
	return r.retry(ctx, t, next)
}

// retry tries the first blocked rows of an address. If none of them goes, it tries later ones, and others the next
// time, because a refusal may have been meant for only one message.
func (r *relay) retry(ctx context.Context, t *table, address string) error {
	began := time.Now()
	delete(r.courier.closed, address)
	batch, err := r.move(ctx, t, selection{address: address})
	if err != nil || len(batch) == 0 {
		return err
	}
	if _, known := r.resume[address]; !known {
		r.resume[address] = 0
		r.reporter.hasNews = true
		r.report(batch)
	}
	if why, closed := r.courier.closed[address]; !anyDone(batch) && (!closed || why.size > 0) {
		after := max(r.resume[address], triedUpTo(batch))
		delete(r.courier.closed, address)
		if batch, err = r.move(ctx, t, selection{address: address, after: after}); err != nil {
			return err
		}
		r.resume[address] = triedUpTo(batch)
	}
	if _, closed := r.courier.closed[address]; !closed && anyDone(batch) {
		r.flowing = append(r.flowing, address)
	} else {
		r.retryAt = time.Now().Add(retryRest * time.Since(began))
	}
	return nil
}

func anyDone(batch []*row) bool {
	return slices.ContainsFunc(batch, func(x *row) bool { return x.fate == done })
}

// triedUpTo returns the seq of the row before the first untried one, or 0 for an empty batch.
func triedUpTo(batch []*row) (seq int64) {
	for _, x := range batch {
		if x.fate == untried {
			break
		}
		seq = x.seq
	}
	return seq
}

// report logs the refused rows of a batch, and reports whether any row stays.
func (r *relay) report(batch []*row) (blocked bool) {
	for _, x := range batch {
		if x.fate == refused {
			r.warn("a message stays in the outbox and blocks the rest of its group", fmt.Errorf("row %d: %s", x.seq, x.reason))
		}
		blocked = blocked || x.fate != done
	}
	return blocked
}

// move sends a batch, and records the fates of its rows in the table.
//
// With a synchronous standby, a first transaction only confirms that the standby has the batch; see standby.go. Its
// commit frees the lock, so the second reads again.
func (r *relay) move(ctx context.Context, t *table, s selection) (batch []*row, err error) {
	step := batchRows
	if s.address != "" {
		step = 1
	}
	mayOverlap := t.dialect == postgres && s.address == ""
	if mayOverlap && r.isBehind {
		s.limit = backlogRows
	}
	var listed map[int64]bool
	var next []*row
	listed, r.listed = r.listed, nil
	defer func() {
		if err == nil && len(next) > 0 {
			r.listed = seqsOf(next)
		}
	}()
	read := func(ctx context.Context, q querier) (err error) {
		if mayOverlap {
			if err := r.floor.review(ctx, t, q); err != nil {
				return t.wrap(err)
			}
			s.after = r.floor.seq
		}
		var isFull bool
		if batch, isFull, err = t.readBatch(ctx, q, s); s.address == "" {
			r.isBehind = isFull
		}
		return t.wrap(err)
	}
	settle := func(ctx context.Context, q querier) error { return t.wrap(t.settleBatch(ctx, q, s, batch)) }
	if t.dialect == sqlite { // a transaction would lock out all writers while the relay waits for the broker
		if err := read(ctx, std{r.DB}); err != nil || len(batch) == 0 {
			return nil, err
		}
		if err := r.courier.deliver(ctx, batch, step, func() error { return nil }); err != nil {
			return nil, err
		}
		return batch, inTx(ctx, r.DB, func(tx querier) error { return settle(ctx, tx) })
	}
	send := func(l *lease) (err error) {
		if mayOverlap && len(batch) >= batchRows {
			batch, next, err = r.sendBacklog(ctx, t, l, s, batch)
			return err
		}
		if err := r.deliver(ctx, l, batch, step); err != nil {
			return err
		}
		return l.do(ctx, settle)
	}
	var confirmed map[int64]bool // by seq
	err = r.withLease(ctx, t, read, func(l *lease) error {
		if len(batch) == 0 {
			return nil
		}
		mustConfirm, err := l.mustConfirm(ctx)
		if err != nil {
			return t.wrap(err)
		}
		if known := r.countConfirmed(batch, mustConfirm, listed); known > 0 {
			r.isBehind = r.isBehind || known < len(batch)
			batch = batch[:known]
			return send(l)
		}
		confirmed = seqsOf(batch)
		return l.do(ctx, func(ctx context.Context, q querier) error { return t.wrap(t.confirmBatch(ctx, q, s, batch)) })
	})
	if err != nil || len(confirmed) == 0 {
		return batch, err
	}
	err = r.withLease(ctx, t, read, func(l *lease) error {
		batch = slices.DeleteFunc(batch, func(x *row) bool { return !confirmed[x.seq] })
		return send(l)
	})
	return batch, err
}

// countConfirmed returns how many of a batch's first rows need no confirmation.
func (r *relay) countConfirmed(batch []*row, hasStandby bool, listed map[int64]bool) (count int) {
	if r.owner != nil {
		r.owner.news.isWanted.Store(hasStandby && r.owner.pool.ShowsWarnings())
	}
	if !hasStandby {
		return len(batch)
	}
	if r.owner != nil {
		count = r.owner.news.takeConfirmed(batch)
	}
	for count < len(batch) && listed[batch[count].seq] {
		count++
	}
	return count
}
