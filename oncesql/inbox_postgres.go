package oncesql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// On PostgreSQL, an entry takes one round trip before the work and one after it. Both only insert. At SERIALIZABLE, an
// UPDATE or a SELECT would lock a page of the index, and so conflict with the inserts of unrelated messages.

const (
	insertInto  = "INSERT INTO {table} AS t (consumer, id, handled_at) "
	insertLists = insertInto + "SELECT ?::text, r.id, r.handled_at " +
		"FROM unnest(string_to_array(?, ' '), string_to_array(?, ' ')::bigint[]) AS r (id, handled_at)"
	claimSQL = "WITH own AS (" + insertRow + " RETURNING 1), " +
		"side AS (" + insertLists + ", own {if new} RETURNING id) " +
		"SELECT EXISTS (SELECT 1 FROM own), COALESCE(string_agg(id, ' '), ''), " + scopeColumns + " FROM side"
)

func (e *entry) addsAtOnce(rows []sideRow) bool {
	return e.dialect == postgres && e.rights.read && len(rows) > 0
}

// addIDAtOnce also notes the scope.
func (e *entry) addIDAtOnce(ctx context.Context, q querier, rows []sideRow) (isNew bool, added rowSet, err error) {
	var ids string
	args := append([]any{key(e.consumer), key(e.id), e.handledAt}, e.lists(rows)...)
	err = q.QueryRowContext(ctx, e.sql(claimSQL), args...).Scan(&isNew, &ids, &e.scope.role, &e.scope.searchPath)
	return isNew, setOf(strings.Fields(ids)), classifyOwn(ctx, e.wrap(err))
}

func (e *entry) addRowsAtOnce(ctx context.Context, q querier, rows []sideRow) (rowSet, error) {
	ids, err := queryAll(ctx, q, oneText, e.sql(insertLists+" {if new} RETURNING id"), e.lists(rows)...)
	return setOf(ids), classifyOwn(ctx, e.wrap(err))
}

// lists returns the arguments of insertLists. They are strings, because not every driver takes slices.
func (e *entry) lists(rows []sideRow) []any {
	var ids, times []string
	for _, row := range rows {
		ids = append(ids, row.id)
		times = append(times, strconv.FormatInt(row.handledAt, 10))
	}
	return []any{placesOf(e.consumer), strings.Join(ids, " "), strings.Join(times, " ")}
}

func setOf(ids []string) rowSet {
	set := rowSet{}
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// finishAtOnce inserts the marked rows again, and replaces the marker in those that conflict.
func (e *entry) finishAtOnce(ctx context.Context, q querier, rows []sideRow) error {
	// The aggregate makes the insert end before the scope does.
	const template = `WITH written AS (%[1]s, %[2]s ON CONFLICT (consumer, id)
		DO UPDATE SET handled_at = %[3]d WHERE t.handled_at = %[4]d RETURNING id, handled_at)
		` + leaveScope + ` FROM written HAVING bool_or(id = %[5]s AND handled_at = %[3]d)`
	insert := e.insertValues(slices.Concat(e.markedRows(), rows))
	own := tuple(key(e.consumer), key(e.id), e.handledAt)
	statement := fmt.Sprintf(template, insert, own, time.Now().UnixMilli(), e.handledAt, e.literal(e.placeID()))
	if found, err := e.scope.find(ctx, q, statement); err != nil || found {
		return err
	}
	return errNoMarker
}

// addInScope adds at least one row after the work, for a user who may only insert.
func (e *entry) addInScope(ctx context.Context, q querier, rows []sideRow) error {
	_, err := e.scope.find(ctx, q, e.insertValues(rows)+" ON CONFLICT DO NOTHING; "+leaveScope)
	return classifyOwn(ctx, e.wrap(err))
}

func (e *entry) insertValues(rows []sideRow) string {
	var tuples []string
	for _, row := range rows {
		tuples = append(tuples, tuple(placesOf(e.consumer), row.id, row.handledAt))
	}
	return e.sql(insertInto) + "VALUES " + strings.Join(tuples, ", ")
}

func tuple(consumer, id string, handledAt int64) string {
	return fmt.Sprintf("(%s, %s, %d)", postgres.literal(consumer), postgres.literal(id), handledAt)
}

// scope is the settings by which PostgreSQL finds a table and allows its use. An inbox's function may change them.
type scope struct{ role, searchPath string }

const (
	scopeColumns = "current_setting('role'), current_setting('search_path')"
	enterScope   = "SELECT set_config('oncesql.role', current_setting('role'), true), " +
		"set_config('oncesql.search_path', current_setting('search_path'), true), " +
		"set_config('role', %s, true), set_config('search_path', %s, true); "
	// leaveScope returns to the function's settings, which its deferred triggers need.
	leaveScope = "SELECT set_config('role', current_setting('oncesql.role'), true), " +
		"set_config('search_path', current_setting('oncesql.search_path'), true)"
)

// find enters s until the end of the transaction, and reports whether a query then returns a row. Only statements
// without arguments can share a round trip.
func (s scope) find(ctx context.Context, q querier, query string) (bool, error) {
	enter := fmt.Sprintf(enterScope, postgres.literal(s.role), postgres.literal(s.searchPath))
	result, err := q.ExecContext(ctx, enter+query)
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n > 0, err
}
