package oncesql

import (
	"context"
	"strings"

	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

type statement = backend.Statement

// pipelineOf returns nil unless q can hold a statement back now.
func pipelineOf(q querier) backend.Pipeline {
	if tx, ok := q.(*transaction); ok {
		q = tx.Conn
	}
	if p, ok := q.(backend.Pipeline); ok && p.CanHold() {
		return p
	}
	return nil
}

// runSoon holds statements back until the next round trip if it can, and otherwise runs them.
func runSoon(ctx context.Context, q querier, all ...statement) (err error) {
	if p := pipelineOf(q); p != nil {
		p.Hold(func() []statement { return all })
		return nil
	}
	for _, s := range all {
		if s.Into != nil {
			err = queryRow(ctx, q, s.Text, s.Args...)(s.Into...)
		} else {
			_, err = q.Exec(ctx, s.Text, s.Args...)
		}
		if err != nil {
			return s.Fail(err)
		}
	}
	return nil
}

// execSoon is runSoon for PostgreSQL's statements without arguments, which any driver can send together.
func execSoon(ctx context.Context, q querier, texts ...string) error {
	if pipelineOf(q) == nil {
		texts = []string{strings.Join(texts, "; ")}
	}
	var all []statement
	for _, text := range texts {
		all = append(all, statement{Text: text})
	}
	return runSoon(ctx, q, all...)
}
