package oncesql

import (
	"context"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client/received"
)

// A relay tells the broker of a change after at least reportGap, and repeats its report after reportEvery.
const (
	reportGap   = time.Second
	reportEvery = time.Minute
)

// blockedSQL lists the addresses that have been blocked for longest, each with its first row.
const blockedSQL = `SELECT f.blocked_address, b.total, f.seq, {now} - f.added_at, f.blocked_reason
FROM (SELECT blocked_address, count(*) AS total, MIN(seq) AS first_seq FROM {table} {by address}
	WHERE blocked_address > '' GROUP BY blocked_address ORDER BY MIN(seq) LIMIT 20) AS b
JOIN {table} AS f ON f.seq = b.first_seq ORDER BY f.seq`

// reportLine is a row of blockedSQL.
type reportLine struct {
	Blockage
	ageMillis int64
}

// reporter remembers what a relay has told the broker about blocked rows.
type reporter struct {
	id         string
	at         time.Time
	wasBlocked bool
	hasNews    bool // another address has been blocked since
}

// tellBroker reports the blocked rows (docs/reference/amqp-extensions.md), if that is due.
func (r *relay) tellBroker(ctx context.Context, t *table) error {
	last := &r.reporter
	since := time.Since(last.at)
	isDue := last.hasNews || r.blocked != last.wasBlocked || (r.blocked && since >= reportEvery)
	if !isDue || since < reportGap {
		return nil
	}
	*last = reporter{id: last.id, at: time.Now(), wasBlocked: r.blocked}
	read := func(ctx context.Context) ([]reportLine, error) {
		fields := func(l *reportLine) []any { return []any{&l.Address, &l.Rows, &l.FirstSeq, &l.ageMillis, &l.Reason} }
		return queryAll(ctx, r.pool(), fields, t.outboxSQL(blockedSQL))
	}
	lines, err := askForRelay(ctx, r, read, nil)
	if err != nil {
		return t.wrap(err)
	}
	text := fmt.Appendf(nil, "%s\t%s\n", last.id, t.name)
	for _, l := range lines {
		text = fmt.Appendf(text, "%s\t%d\t%d\t%d\t%s\n", l.Address, l.Rows, l.FirstSeq, l.ageMillis, l.Reason)
	}
	received.ReportBlocked(r.courier.client, string(text))
	return nil
}
