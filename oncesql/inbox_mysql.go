package oncesql

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
)

// On MySQL and MariaDB, the usual entry takes one round trip before the work and one after it. These statements have
// no arguments, for which go-sql-driver would prepare them in a further round trip.

// addNewID adds the ID row and a side row, or neither. It fails without an error if one of them exists, or if the
// session's database is not that of the previous entry. Otherwise it also does the work of noteScope.
func (e *entry) addNewID(ctx context.Context, q querier, side sideRow) (added bool, err error) {
	scoped, condition := e.table, ""
	if e.hasMarker() && e.schema() == "" {
		if scoped = e.lastScoped.Load(); scoped == nil {
			return false, nil
		}
		condition = " WHERE CAST(DATABASE() AS BINARY) = " + e.literal(scoped.home)
	}
	const template = "INSERT INTO {table} (consumer, id, handled_at) " +
		"SELECT * FROM (SELECT %s AS consumer, %s AS id, %d AS handled_at UNION ALL SELECT %s, %s, %d) AS r"
	n, err := q.Exec(ctx, fmt.Sprintf(e.sql(template), e.literal(key(e.consumer)), e.literal(key(e.id)),
		e.handledAt, e.literal(placesOf(e.consumer)), e.literal(side.id), side.handledAt)+condition)
	if _, answered := codeOf(err); answered && !oncemq.IsRetryLater(Classify(err)) {
		return false, nil // only the statement is undone
	}
	if n == 0 {
		return false, classifyOwn(ctx, e.wrap(err))
	}
	e.table = scoped
	return true, nil
}

// in returns the table of that name in a database, and remembers it for addNewID.
func (t *table) in(database string) *table {
	scoped := newTable(t.database, t.name)
	scoped.home = database
	t.lastScoped.Store(scoped)
	return scoped
}

// qualifiedName is the table's name in statements.
func (t *table) qualifiedName() string {
	if t.home == "" {
		return t.name
	}
	return "`" + strings.ReplaceAll(t.home, "`", "``") + "`." + t.name
}

// unmarkAtOnce inserts the marked rows again, and sets the time in those that conflict. That always goes by the key.
// An UPDATE may go through the index of handled_at, whose gap locks make unrelated messages wait for each other.
func (e *entry) unmarkAtOnce(ctx context.Context, q querier) error {
	const template = "INSERT INTO {table} (consumer, id, handled_at) VALUES %s " +
		"ON DUPLICATE KEY UPDATE handled_at = IF(handled_at = %d, %d, handled_at)"
	rows := e.markedRows()
	n, err := q.Exec(ctx, fmt.Sprintf(e.sql(template), e.tuples(rows), e.handledAt, time.Now().UnixMilli()))
	if err == nil && n < 2*int64(len(rows)) { // only an updated row counts twice
		return errNoMarker
	}
	return classifyOwn(ctx, e.wrap(err))
}
