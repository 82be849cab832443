package oncesql

import (
	"context"
	"errors"
	"time"
)

// OutboxStatus describes the rows of an outbox table.
type OutboxStatus struct {
	// Rows is the number of all rows, and BlockedRows of those that a relay could not send.
	Rows, BlockedRows int64
	// OldestAge is how long ago the oldest row was added, or zero if there is none. If it grows while no row is blocked,
	// no relay is running, or none reaches the broker.
	OldestAge time.Duration
	// Blocked describes the blocked rows, oldest first. It has at most 100 entries.
	Blocked []Blockage
}

// Blockage is a set of outbox rows that wait for the same reason.
type Blockage struct {
	// Address is where the rows go, or "?" if their messages are unreadable. Reason is the broker's refusal, or says that
	// they wait for an earlier row. Both have at most 255 characters, with %XX for each byte that is not printable ASCII.
	Address, Reason string
	// Rows is their number, and FirstSeq the seq of the first.
	Rows, FirstSeq int64
}

var errOldTable = errors.New("the table has the form of v0.5.0, or is missing: call CreateTable as its owner")

// Status reports on the table. Any process can call it, whether or not it runs a relay. It reads every row, so call it
// at the pace of a metrics scrape. It fails for a table that CreateTable has not upgraded.
func (o *Outbox) Status(ctx context.Context) (s OutboxStatus, err error) {
	t, err := o.table(ctx, std{o.DB})
	if err != nil {
		return s, err
	}
	upgraded, err := t.isUpgraded(ctx, std{o.DB})
	if err != nil {
		return s, t.wrap(err)
	}
	if !upgraded {
		return s, t.wrap(errOldTable)
	}
	var ageMillis int64
	totals := t.outboxSQL("SELECT count(*), count(blocked_group), COALESCE({now} - MIN(added_at), 0) FROM {table}")
	if err := queryRow(ctx, std{o.DB}, totals)(&s.Rows, &s.BlockedRows, &ageMillis); err != nil {
		return s, t.wrap(err)
	}
	s.OldestAge = time.Duration(max(ageMillis, 0)) * time.Millisecond
	s.Blocked, err = queryAll(ctx, std{o.DB},
		func(b *Blockage) []any { return []any{&b.Address, &b.Reason, &b.Rows, &b.FirstSeq} },
		t.sql("SELECT blocked_address, blocked_reason, count(*), MIN(seq) FROM {table} WHERE blocked_address > '' "+
			"GROUP BY blocked_address, blocked_reason ORDER BY MIN(seq) LIMIT 100"))
	return s, t.wrap(err)
}
