// Package otherdb lets package oncepgx run one call of an inbox on a sql.DB of its own, report a warning, and give a
// service its pool.
package otherdb

import (
	"cmp"
	"context"
	"database/sql"
)

type key struct{}

// With returns a context in which an inbox uses db instead of its own. With nil, it uses its own again.
func With(ctx context.Context, db *sql.DB) context.Context { return context.WithValue(ctx, key{}, db) }

// Or returns the database of With, or else own.
func Or(ctx context.Context, own *sql.DB) *sql.DB {
	db, _ := ctx.Value(key{}).(*sql.DB)
	return cmp.Or(db, own)
}

// CancelledCommit is the key in a pgx connection's custom data by which oncepgx reports the warning of such a commit.
const CancelledCommit = "oncesql.cancelled-commit"
