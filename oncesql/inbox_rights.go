package oncesql

import (
	"cmp"
	"context"
	"fmt"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// rights is what a database user may do with an inbox's table, besides INSERT. Without both rights an entry has no
// marker: its rows are complete from the start.
type rights struct{ read, update bool }

var allRights = rights{read: true, update: true}

// rightsOn asks PostgreSQL in advance, because a refused statement would abort the transaction. It asks each time
// until it finds all rights, so that a GRANT takes effect at once.
func (b *Inbox) rightsOn(ctx context.Context, t *table, q querier) (r rights, err error) {
	if t.dialect != postgres || b.hasAllRights.Load() {
		return allRights, nil
	}
	const query = `SELECT has_column_privilege('{table}', 'handled_at', 'SELECT'),
		has_column_privilege('{table}', 'handled_at', 'UPDATE')`
	err = queryRow(ctx, q, t.sql(query))(&r.read, &r.update)
	if r == allRights {
		b.hasAllRights.Store(true)
	}
	return r, classifyOwn(ctx, t.wrap(err))
}

// acceptUnread returns nil if an ID row that the user may not read stands for this message.
func (e *entry) acceptUnread(ctx context.Context, q querier) error {
	if !e.notes.NameARow() && !e.hasPlace() {
		return nil
	}
	if !e.notes.NameARow() && e.source() != "" {
		if found, err := e.probe(ctx, q, e.hint(e.source())); err != nil || found {
			return err
		}
	}
	if !e.notes.NameARow() && e.place.IsDirect() {
		if found, err := e.probe(ctx, q, e.hint("")); err != nil || !found { // an earlier release leaves no hints
			return err
		}
	}
	if found, err := e.probe(ctx, q, e.placeID()); err != nil || found {
		return err
	}
	return e.needsRights()
}

// source returns the address and the first queue of the message, or "" if the address is unknown.
func (e *entry) source() string {
	if e.place.Address == "" && !e.place.IsDirect() {
		return ""
	}
	return cmp.Or(e.place.Address, e.place.Here) + " " + e.place.First
}

// hint returns the id of a row which says that the ID has come from that source, or with "" that it has hints. A user
// who may not read needs them to tell a repeat from another message with this ID.
func (e *entry) hint(source string) string { return "hint." + received.Hash(e.id+" "+source, 32) }

// probe reports whether a row with that id is among the places, by trying to insert it.
// q must be a transaction.
func (e *entry) probe(ctx context.Context, q querier, id string) (found bool, err error) {
	if _, err := e.exec(ctx, q, "SAVEPOINT oncesql_probe"); err != nil {
		return false, err
	}
	n, err := e.exec(ctx, q, insertRow, placesOf(e.consumer), id, 0)
	if err == nil {
		_, err = e.exec(ctx, q, "ROLLBACK TO SAVEPOINT oncesql_probe")
	}
	return n == 0 && err == nil, err
}

func (e *entry) needsRights() error {
	return oncemq.Reject(fmt.Errorf("oncesql: the ID %q was used before, perhaps by another message: "+
		"GRANT SELECT, UPDATE ON %s to the inbox's user, and retry", e.id, e.name))
}
