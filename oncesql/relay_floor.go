package oncesql

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// costlyPages is the number of pages from which a poll is worth shortening.
	costlyPages = 1000
	// A poll starts at the beginning after recheckReviews reviews, and one more for each recheckPages that it has cost.
	recheckReviews = 5
	recheckPages   = 1000
)

// firstNewSQL reads as a poll does, up to the first new row after a seq.
const firstNewSQL = "SELECT seq FROM {table} WHERE (blocked_address, seq) > ('', ?) AND blocked_address <= '' " +
	"ORDER BY blocked_address, seq LIMIT 1"

// drawSQL draws a seq by an insert that it undoes, because the user needs no right on the sequence. If the table
// refuses the row, the number is 0.
const drawSQL = `DO $$ DECLARE drawn bigint; BEGIN
	BEGIN INSERT INTO {table} (order_key, message) VALUES (0, '') RETURNING seq INTO drawn; RAISE 'undo';
	EXCEPTION WHEN OTHERS THEN END;
	PERFORM set_config('oncesql.drawn', COALESCE(drawn, 0)::text, true); END $$`

// writersSQL lists the other transactions that may write to what this one has read, which includes the table behind a
// view. A transaction can change its name when it is prepared, so all prepared ones are called "".
const writersSQL = `SELECT CASE WHEN pid IS NULL THEN '' ELSE virtualtransaction END FROM pg_locks
	WHERE mode = 'RowExclusiveLock' AND pid IS DISTINCT FROM pg_backend_pid()
	AND (database, relation) IN (SELECT database, relation FROM pg_locks WHERE pid = pg_backend_pid())`

// floor lets a relay's polls skip the deleted rows that PostgreSQL keeps for an old snapshot. docs/format/sql.md has
// the rules. The zero value skips nothing, and must replace it after an error.
//
// Invariant: seq <= settled <= drawn.
type floor struct {
	seq     int64    // no new row is at or below it
	settled int64    // no open transaction has a number at or below it
	drawn   int64    // it is settled once the writers have ended
	writers []string // as from writersSQL

	reviewAt  time.Time
	recheckIn int // reviews
}

func (f *floor) isInUse() bool { return f.recheckIn > 0 }

// review moves the floor, about once a second. q is the transaction that has the relay's lock.
func (f *floor) review(ctx context.Context, t *table, q querier) error {
	if time.Now().Before(f.reviewAt) {
		return nil
	}
	f.reviewAt = time.Now().Add(time.Second)
	start := f.seq
	if f.recheckIn--; f.recheckIn <= 0 {
		start = 0
	}
	plan, err := queryAll(ctx, q, oneText, t.sql("EXPLAIN (ANALYZE, BUFFERS, TIMING OFF) "+firstNewSQL), start)
	if err != nil {
		return err
	}
	pages := pagesOf(plan)
	if start == 0 {
		if pages < costlyPages {
			*f = floor{reviewAt: f.reviewAt}
			return nil
		}
		f.recheckIn = recheckReviews + pages/recheckPages
	}
	switch {
	case start < f.settled && strings.Contains(plan[0], "actual rows=0"):
		f.seq = f.settled
	case start < f.settled:
		err = queryRow(ctx, q, t.sql("SELECT LEAST(("+firstNewSQL+") - 1, ?)"), start, f.settled)(&f.seq)
	case pages >= costlyPages && f.settled == f.drawn:
		err = f.draw(ctx, t, q)
	}
	if err != nil || f.settled == f.drawn {
		return err
	}
	return f.settle(ctx, q) // it comes last, so that a later transaction reads what the writers have committed
}

var pageCount = regexp.MustCompile(`(?:hit|read)=(\d+)`)

// pagesOf returns the pages that a plan's outermost step has used, which include those of the others.
func pagesOf(plan []string) (pages int) {
	_, buffers, _ := strings.Cut(strings.Join(plan, "\n"), "Buffers:")
	buffers, _, _ = strings.Cut(buffers, "\n")
	for _, match := range pageCount.FindAllStringSubmatch(buffers, -1) {
		n, _ := strconv.Atoi(match[1])
		pages += n
	}
	return pages
}

// draw notes a new number, and then who may have a lower one. An insert locks the table before it draws.
func (f *floor) draw(ctx context.Context, t *table, q querier) (err error) {
	if _, err := q.Exec(ctx, t.sql(drawSQL)); err != nil {
		return err
	}
	if f.writers, err = queryAll(ctx, q, oneText, writersSQL); err != nil {
		return err
	}
	return queryRow(ctx, q, "SELECT GREATEST(current_setting('oncesql.drawn')::bigint, $1)", f.drawn)(&f.drawn)
}

func (f *floor) settle(ctx context.Context, q querier) error {
	open, err := queryAll(ctx, q, oneText, writersSQL)
	if err == nil && !slices.ContainsFunc(open, func(w string) bool { return w == "" || slices.Contains(f.writers, w) }) {
		f.settled, f.reviewAt = f.drawn, time.Time{} // each poll is costly until the next review
	}
	return err
}
