package oncesql

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// This file writes an entry's rows. inbox_postgres.go and inbox_mysql.go do the same in fewer round trips.

const (
	idRow     = " WHERE consumer = ? AND id = ?"
	insertRow = "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES (?, ?, ?) {if new} {to disk}"
	updateRow = "UPDATE {table} SET handled_at = ?" + idRow
)

// unfinished is the lowest marker.
const unfinished int64 = 1 << 62

func newMarker() int64 { return unfinished + rand.Int64N(unfinished) }

func (e *entry) hasMarker() bool { return e.handledAt >= unfinished }

// sideRow is any row but an ID row. Its consumer is that of placesOf, and its id is ASCII without spaces.
type sideRow struct {
	id        string
	handledAt int64
}

// inboxRow is any row of an inbox.
type inboxRow struct {
	consumer string
	sideRow
}

// rowSet has the ids of the side rows that an insert has added. The others were there before.
type rowSet map[string]bool

// addID adds the ID row, and if that is new, the side rows.
func (e *entry) addID(ctx context.Context, q querier, rows []sideRow) (isNew bool, added rowSet, err error) {
	if e.addsAtOnce(rows) {
		return e.addIDAtOnce(ctx, q, rows)
	}
	if e.dialect == mysql && len(rows) > 0 {
		if isNew, err = e.addNewID(ctx, q, rows[0]); err != nil {
			return false, nil, err
		}
	}
	if isNew {
		if added, err = e.addRows(ctx, q, rows[1:]...); err == nil {
			added[rows[0].id] = true
		}
		return true, added, err
	}
	if n, err := e.exec(ctx, q, insertRow, key(e.consumer), key(e.id), e.handledAt); n == 0 {
		return false, nil, err
	}
	added, err = e.addRows(ctx, q, rows...)
	return true, added, err
}

// addRows adds the rows that are missing.
func (e *entry) addRows(ctx context.Context, q querier, rows ...sideRow) (rowSet, error) {
	if e.addsAtOnce(rows) {
		return e.addRowsAtOnce(ctx, q, rows)
	}
	added := rowSet{}
	for _, row := range rows {
		n, err := e.exec(ctx, q, insertRow, placesOf(e.consumer), row.id, row.handledAt)
		if err != nil {
			return nil, err
		}
		if n == 1 {
			added[row.id] = true
		}
	}
	return added, nil
}

// confirmRepeat makes the commit for a skipped message wait for a standby; see standby.go.
// On PostgreSQL, a lock would do that too, but needs the right to update. It writes an ID row there, because Record may
// store no other kind, and a row-level policy or a partition may rely on that. MySQL's row stays until it is cleaned.
func (e *entry) confirmRepeat(ctx context.Context, q querier) error {
	if e.dialect == postgres {
		const values = "VALUES (%s, 'repeat.' || md5(concat(pg_backend_pid(), clock_timestamp(), random())), {now})"
		insert := fmt.Sprintf(e.outboxSQL(insertInto+values), e.literal(key(e.consumer)))
		return classifyOwn(ctx, e.wrap(execSoon(ctx, q, undoing(insert)...)))
	}
	if hasReplica, err := e.dialect.hasReplica(ctx, q); !hasReplica {
		return e.wrap(err)
	}
	id := fmt.Sprintf("repeat.%016x%016x", rand.Uint64(), rand.Uint64())
	_, err := e.addRows(ctx, q, sideRow{id, time.Now().UnixMilli()})
	return err
}

// noteScope lets the entry find its table after the function has changed to a tenant's role, schema or database.
func (e *entry) noteScope(ctx context.Context, q querier) (err error) {
	switch {
	case e.dialect == postgres && e.scope == scope{}:
		err = queryRow(ctx, q, "SELECT "+scopeColumns)(&e.scope.role, &e.scope.searchPath)
	case e.dialect == mysql && e.schema() == "" && e.home == "":
		var database string
		err = queryRow(ctx, q, "SELECT DATABASE()")(&database)
		e.table = e.in(database)
	}
	return e.wrap(err)
}

// errNoMarker means that the marker has disappeared with its transaction.
var errNoMarker = errors.New("oncesql: the inbox's row is gone")

// finish replaces the marker, which proves that none of the work is lost, and adds rows.
func (e *entry) finish(ctx context.Context, q querier, rows []sideRow) error {
	if e.dialect == postgres {
		return e.finishAtOnce(ctx, q, rows)
	}
	unmark := e.unmarkByIndex
	if e.dialect == mysql {
		unmark = e.unmarkAtOnce
	}
	if err := unmark(ctx, q); err != nil {
		return err
	}
	_, err := e.addRows(ctx, q, rows...)
	return err
}

// unmarkByIndex finds the rows by the index that Clean uses.
func (e *entry) unmarkByIndex(ctx context.Context, q querier) error {
	const unmark = "UPDATE {table} SET handled_at = ? WHERE consumer IN (?, ?) AND handled_at = ?"
	n, err := e.exec(ctx, q, unmark, time.Now().UnixMilli(), key(e.consumer), placesOf(e.consumer), e.handledAt)
	if err == nil && n == 0 {
		return errNoMarker
	}
	return err
}

func (e *entry) withOthers() []*entry { return append([]*entry{e}, e.others...) }

// markedRows returns the rows that have the marker. An ID row lacks it if another message has added that.
func (e *entry) markedRows() (rows []inboxRow) {
	own, places := key(e.consumer), placesOf(e.consumer)
	for _, x := range e.withOthers() {
		if x.addedID {
			rows = append(rows, inboxRow{own, sideRow{key(x.id), e.handledAt}})
		}
		rows = append(rows, inboxRow{places, sideRow{x.placeID(), e.handledAt}})
		if x.place.Replay != "" {
			rows = append(rows, inboxRow{places, x.ownLock()})
		}
	}
	return rows
}

// amongPlaces gives side rows their consumer.
func (e *entry) amongPlaces(sides []sideRow) (rows []inboxRow) {
	for _, side := range sides {
		rows = append(rows, inboxRow{placesOf(e.consumer), side})
	}
	return rows
}

// markerQuery returns a query without arguments that finds a row if the marker is there.
func (e *entry) markerQuery() string {
	return e.sql("SELECT 1 FROM {table}") + fmt.Sprintf(" WHERE consumer = %s AND id = %s AND handled_at = %d",
		e.literal(placesOf(e.consumer)), e.literal(e.placeID()), e.handledAt)
}

// markerIsGone is for a transaction that is about to be rolled back. It returns false if that takes no more statements.
func (e *entry) markerIsGone(ctx context.Context, q querier) bool {
	if e.dialect == postgres {
		found, err := e.scope.find(ctx, q, e.markerQuery())
		return err == nil && !found
	}
	found, err := hasRow(ctx, q, e.markerQuery())
	return err == nil && !found
}

// commitRule lets a function commit together with the marker, which keeps the message from being tried again.
func (e *entry) commitRule() commitRule {
	rule := commitRule{atEnd: true, anyTime: true, proof: "SELECT 1"} // PostgreSQL refuses that after any error
	if e.dialect != postgres {
		rule.proof = e.markerQuery()
	}
	return rule
}

// block leaves a marker, so that no inbox tries the message again, even if it comes back from a retry queue.
func (e *entry) block(ctx context.Context, q querier) error {
	for _, x := range e.withOthers() {
		if _, err := e.exec(ctx, q, insertRow, key(e.consumer), key(x.id), e.handledAt); err != nil {
			return err
		}
		if _, err := e.addRows(ctx, q, sideRow{x.placeID(), e.handledAt}); err != nil {
			return err
		}
	}
	return nil
}
