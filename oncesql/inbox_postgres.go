package oncesql

import (
	"context"
	"fmt"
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
	hasOtherKey = "NOT EXISTS (SELECT FROM pg_constraint " +
		"WHERE conrelid = to_regclass('{table}') AND pg_get_constraintdef(oid) = 'PRIMARY KEY (consumer, id)') " +
		"AND NOT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('{table}') AND relkind = 'v' " +
		"AND relname = '" + inboxTable + "')"
	claimSQL = "WITH own AS (" + insertRow + "), " +
		"side AS (" + insertLists + ", own {if new} RETURNING id) " +
		"SELECT EXISTS (SELECT 1 FROM own), COALESCE(string_agg(id, ' '), ''), " +
		scopeColumns + ", " + hasOtherKey + ", " + waitForDisk + ", " + setLimits + " FROM side"
	// claimManySQL takes arrays as text, because not every driver takes slices.
	claimManySQL = "WITH added AS (" + insertInto + "SELECT * FROM " +
		"unnest(?::text::text[], ?::text::text[], string_to_array(?, ' ')::bigint[]) {if new} RETURNING 1) " +
		"SELECT count(*), " + scopeColumns + ", " + hasOtherKey + ", " + waitForDisk + ", " + setLimits + " FROM added"
	setLimits = "(SELECT count(set_config(split_part(s, '=', 1), split_part(s, '=', 2), true)) " +
		"FROM unnest(string_to_array(?, ' ')) AS s)"
)

func (e *entry) addsAtOnce(rows []sideRow) bool {
	return e.dialect == postgres && e.rights.read && len(rows) > 0
}

// addIDAtOnce also notes the scope and the table's key.
func (e *entry) addIDAtOnce(ctx context.Context, q querier, rows []sideRow) (isNew bool, added rowSet, err error) {
	var ids string
	args := append([]any{key(e.consumer), key(e.id), e.handledAt}, e.lists(rows)...)
	scan := queryRow(ctx, q, e.sql(claimSQL), append(args, strings.Join(e.limits, " "))...)
	err = scan(&isNew, &ids, &e.scope.role, &e.scope.searchPath, &e.otherKey, new(any), new(any))
	return isNew, setOf(strings.Fields(ids)), classifyOwn(ctx, e.wrap(err))
}

// addManyAtOnce is addMany, and also notes what addIDAtOnce does.
func (e *entry) addManyAtOnce(ctx context.Context, q querier, rows []inboxRow) (added int64, err error) {
	consumers, ids, times := columnsOf(rows)
	scan := queryRow(ctx, q, e.sql(claimManySQL),
		arrayOf(consumers), arrayOf(ids), joined(times, " "), strings.Join(e.limits, " "))
	err = scan(&added, &e.scope.role, &e.scope.searchPath, &e.otherKey, new(any), new(any))
	return added, classifyOwn(ctx, e.wrap(err))
}

func columnsOf(rows []inboxRow) (consumers, ids []string, times []int64) {
	for _, row := range rows {
		consumers, ids, times = append(consumers, row.consumer), append(ids, row.id), append(times, row.handledAt)
	}
	return consumers, ids, times
}

var arrayEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// arrayOf returns the text form of an array with at least one element. It changes texts.
func arrayOf(texts []string) string {
	for i, text := range texts {
		texts[i] = arrayEscaper.Replace(text)
	}
	return `{"` + strings.Join(texts, `","`) + `"}`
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

// finishAtOnce is finish in one round trip.
func (e *entry) finishAtOnce(ctx context.Context, q querier, rows []sideRow) error {
	// The aggregate makes the write end before the scope does. The function may have begun another transaction.
	const template = "%s " + leaveScope + ", " + waitForDisk + " FROM written HAVING bool_or(id = %s AND handled_at = %d)"
	write := e.upsertMarked
	if e.otherKey {
		write = e.updateMarked
	}
	now := time.Now().UnixMilli()
	statement := fmt.Sprintf(template, write(rows, now), e.literal(e.placeID()), now)
	if found, err := e.scope.find(ctx, q, statement); err != nil || found {
		return err
	}
	return errNoMarker
}

// finishSQL is finishAtOnce with arguments. It divides by zero if the marker is gone, so that the server skips a COMMIT
// in the same round trip.
const finishSQL = "WITH written AS (" + insertInto + "SELECT * FROM unnest($1::text[], $2::text[], $3::bigint[]) " +
	"ON CONFLICT (consumer, id) DO UPDATE SET handled_at = $4 WHERE t.handled_at = $5 RETURNING id, handled_at) " +
	leaveScope + ", " + waitForDisk + ", 1 / COALESCE(bool_or(id = $6 AND handled_at = $4), false)::int FROM written"

// prepareFinish reports whether finishing can be used. It must precede the function, which may hide the table.
func (e *entry) prepareFinish(ctx context.Context, q querier) (bool, error) {
	p := pipelineOf(q)
	if p == nil || e.otherKey {
		return false, nil
	}
	isPrepared, err := p.Prepare(ctx, e.sql(finishSQL))
	return isPrepared, e.wrap(err)
}

// finishing returns the statements of finish for a pipeline.
func (e *entry) finishing(rows []sideRow) []statement {
	consumers, ids, times := columnsOf(append(e.markedRows(), e.amongPlaces(rows)...))
	args := []any{consumers, ids, times, time.Now().UnixMilli(), e.handledAt, e.placeID()}
	return []statement{
		{Text: fmt.Sprintf(enterScope, "$1", "$2"), Args: []any{e.scope.role, e.scope.searchPath}},
		{Text: e.sql(finishSQL), Args: args, Explain: inDoubtAt(postgresDivisionByZero)},
	}
}

// upsertMarked returns SQL that adds rows, inserts the marked rows again, and sets the time in those that conflict.
func (e *entry) upsertMarked(rows []sideRow, now int64) string {
	const template = `WITH written AS (%s ON CONFLICT (consumer, id)
		DO UPDATE SET handled_at = %d WHERE t.handled_at = %d RETURNING id, handled_at)`
	return fmt.Sprintf(template, e.insertValues(append(e.markedRows(), e.amongPlaces(rows)...)), now, e.handledAt)
}

// updateMarked is upsertMarked for a table whose key may have further columns, which ON CONFLICT would have to name.
func (e *entry) updateMarked(rows []sideRow, now int64) string {
	const template = `WITH written AS (UPDATE {table} SET handled_at = %d
		WHERE (consumer, id, handled_at) IN (%s) RETURNING id, handled_at)`
	update := fmt.Sprintf(e.sql(template), now, e.tuples(e.markedRows()))
	if len(rows) == 0 {
		return update
	}
	return e.insertValues(e.amongPlaces(rows)) + " ON CONFLICT DO NOTHING; " + update
}

// addInScope adds at least one row after the work, for a user who may only insert.
func (e *entry) addInScope(ctx context.Context, q querier, rows []sideRow) error {
	_, err := e.scope.find(ctx, q, e.insertValues(e.amongPlaces(rows))+" ON CONFLICT DO NOTHING; "+leaveScope)
	return classifyOwn(ctx, e.wrap(err))
}

func (e *entry) insertValues(rows []inboxRow) string {
	return e.sql(insertInto) + "VALUES " + e.tuples(rows)
}

func (d dialect) tuples(rows []inboxRow) string {
	var tuples []string
	for _, row := range rows {
		tuples = append(tuples, fmt.Sprintf("(%s, %s, %d)", d.literal(row.consumer), d.literal(row.id), row.handledAt))
	}
	return strings.Join(tuples, ", ")
}

// scope is the settings by which PostgreSQL finds a table and allows its use. An inbox's function may change them.
type scope struct{ role, searchPath string }

const (
	scopeColumns = "current_setting('role'), current_setting('search_path')"
	enterScope   = "SELECT set_config('oncesql.role', current_setting('role'), true), " +
		"set_config('oncesql.search_path', current_setting('search_path'), true), " +
		"set_config('role', %s, true), set_config('search_path', %s, true)"
	// leaveScope returns to the function's settings, which its deferred triggers need.
	leaveScope = "SELECT set_config('role', current_setting('oncesql.role'), true), " +
		"set_config('search_path', current_setting('oncesql.search_path'), true)"
)

// find enters s until the end of the transaction, and reports whether a query then returns a row. Only statements
// without arguments can share a round trip.
func (s scope) find(ctx context.Context, q querier, query string) (bool, error) {
	enter := fmt.Sprintf(enterScope, postgres.literal(s.role), postgres.literal(s.searchPath))
	n, err := q.Exec(ctx, enter+"; "+query)
	return n > 0, err
}
