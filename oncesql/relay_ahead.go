package oncesql

import (
	"cmp"
	"context"
	"slices"
)

// maxTurns is how many batches a relay sends in one lease, before blocked rows and other relays have their turn.
const maxTurns = 4

// sendBacklog sends a large batch of new rows on PostgreSQL, and the batches that follow it. While the broker stores
// one, the database deletes it and reads the next. It returns the last batch that it has tried, and one that it has
// only read.
//
// The next batch is not "the rows after the last seq". A lower number may have committed meanwhile, and its group's
// next row too.
func (r *relay) sendBacklog(
	ctx context.Context, t *table, l *lease, s selection, batch []*row,
) (tried, next []*row, err error) {
	s.limit = backlogRows
	for turn := 1; ; turn++ {
		remove := t.withSeqs(deleteWhere, s, batch)
		ahead := func(ctx context.Context, q querier) (err error) {
			if _, err = q.Exec(ctx, "SAVEPOINT oncesql_turn"); err == nil {
				_, err = q.Exec(ctx, remove.Text, remove.Args...)
			}
			if next = nil; err == nil && r.isBehind {
				next, r.isBehind, err = t.readBatch(ctx, q, s)
			}
			return t.wrap(err)
		}
		prepared := make(chan error, 1)
		go func() { prepared <- l.doInTurn(ctx, ahead) }()
		err := r.deliver(ctx, l, batch, backlogRows)
		if err = cmp.Or(<-prepared, err); err != nil {
			return nil, nil, err
		}
		if slices.ContainsFunc(batch, func(x *row) bool { return x.fate != done }) {
			r.isBehind = r.isBehind || len(next) > 0
			return batch, nil, l.do(ctx, func(ctx context.Context, q querier) error {
				if _, err := q.Exec(ctx, "ROLLBACK TO SAVEPOINT oncesql_turn"); err != nil {
					return t.wrap(err)
				}
				return t.wrap(t.settleBatch(ctx, q, s, batch))
			})
		}
		known := 0
		if turn < maxTurns {
			known = r.countConfirmed(next, l.hasStandby, nil)
		}
		if r.isBehind = r.isBehind || known < len(next); known == 0 {
			return batch, next, nil
		}
		batch = next[:known]
	}
}

// deliver gives each row a fate, as courier.deliver does, for as long as the relay has the lease.
func (r *relay) deliver(ctx context.Context, l *lease, batch []*row, step int) error {
	return l.keepDuring(ctx, func(held context.Context) error {
		return r.courier.deliver(held, batch, step, func() error { return l.confirm(ctx) })
	})
}

func seqsOf(rows []*row) map[int64]bool {
	seqs := make(map[int64]bool, len(rows))
	for _, x := range rows {
		seqs[x.seq] = true
	}
	return seqs
}
