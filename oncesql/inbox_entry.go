package oncesql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// entry is the rows of one message in an inbox. docs/format/sql.md describes them for all languages.
//
// The ID row has the consumer's name and the ID, and is all that earlier releases know. It is also the lock of that ID.
// The place row, under another consumer, says where the message came from, and so tells apart the messages that share
// an ID. While work is unfinished, the rows that the message has added hold a marker instead of a time.
type entry struct {
	*table
	consumer, id string
	place        received.Place // zero if only the ID is known
	body         string         // its hash, if there is a place
	knownPlaceID string         // the result of placeID, which takes four hashes
	notes        received.Notes
	rights       rights
	otherKey     bool           // on PostgreSQL, the primary key is not that of CreateTable
	job          *received.Work // empty if the ID is not that of a delivery
	handledAt    int64          // of the rows that it adds: a marker, or the time
	limits       []string       // as in txOptions; PostgreSQL gets them with the claim

	// These are for an attempt. The first fresh entry finishes the others, which have the same marker.
	uses    *received.Uses
	call    int // from CountInboxCall
	isFresh bool
	others  []*entry

	addedID bool     // the ID row is this message's
	scope   scope    // on PostgreSQL, as it was before the work
	owed    []string // see openWork
}

// The clauses that lock what a query reads. MariaDB needs a lock to read what was committed after its snapshot.
var (
	shared    = [...]string{postgres: "", mysql: " LOCK IN SHARE MODE", sqlite: ""}
	exclusive = [...]string{postgres: " FOR UPDATE", mysql: " FOR UPDATE", sqlite: ""}
)

func newEntry(t *table, consumer, id string) *entry {
	return &entry{table: t, consumer: consumer, id: id, job: new(received.Work), handledAt: time.Now().UnixMilli()}
}

// placesOf returns the value of the column consumer in place rows.
func placesOf(consumer string) string { return key(consumer + "#places") }

// claim locks the ID and adds the message's rows and more, unless the message was handled before. If that is unknown,
// the error matches oncemq.ErrRejected. It can also be errObsolete.
func (e *entry) claim(ctx context.Context, q querier, more []sideRow) (fresh bool, err error) {
	if err := e.checkReturn(ctx, q, e.id); err != nil {
		return false, err
	}
	rows := slices.Concat(e.placeRows(), e.openingRows(), more)
	fresh, added, err := e.addID(ctx, q, rows)
	e.addedID = fresh
	if err == nil && !fresh {
		if fresh, err = e.claimUsedID(ctx, q); fresh {
			added, err = e.addRows(ctx, q, rows...)
		}
	}
	if err != nil || !fresh {
		return false, err
	}
	err = e.checkClaim(ctx, q, added)
	return err == nil, err
}

// checkClaim follows the insert of a message's rows. It runs a statement only for a replayed message, or if added is
// not as usual.
func (e *entry) checkClaim(ctx context.Context, q querier, added rowSet) error {
	for _, check := range []func(context.Context, querier, rowSet) error{
		e.followLineage, e.checkOrder, e.renewPlace, e.openWork,
	} {
		if err := check(ctx, q, added); err != nil {
			return err
		}
	}
	return nil
}

// placeRows returns the rows that say where the message came from.
func (e *entry) placeRows() []sideRow {
	if !e.hasPlace() {
		return nil
	}
	rows := []sideRow{{e.placeID(), e.handledAt}}
	if e.place.MayBeBack(e.id) {
		rows = append(rows, sideRow{e.backRow(), time.Now().UnixMilli()})
	}
	if !e.rights.read {
		rows = append(rows, sideRow{e.hint(""), e.handledAt}, sideRow{e.hint(e.source()), e.handledAt})
	}
	return rows
}

func (e *entry) backRow() string {
	return "back." + received.Hash(received.WithoutSuffixes(e.id)+" "+e.place.Here, 32)
}

// checkOrder rejects a replayed message whose ID has already come back through a retry queue. Only a replay can bring
// the two in that order.
func (e *entry) checkOrder(ctx context.Context, q querier, added rowSet) error {
	if e.place.Replay == "" || added[e.backRow()] {
		return nil
	}
	if found, err := e.probe(ctx, q, e.backRow()); !found {
		return err
	}
	return e.mayBeRepeat()
}

// renewPlace takes over a place row of which Clean has deleted only the ID row so far.
func (e *entry) renewPlace(ctx context.Context, q querier, added rowSet) error {
	if !e.hasPlace() || added[e.placeID()] || e.rights != allRights {
		return nil
	}
	_, err := e.wasHandled(ctx, q, "")
	if err == nil {
		_, err = e.exec(ctx, q, updateRow, e.handledAt, placesOf(e.consumer), e.placeID())
	}
	return err
}

// claimUsedID locks an ID row that exists, if it stands only for other messages.
func (e *entry) claimUsedID(ctx context.Context, q querier) (fresh bool, err error) {
	if !e.rights.read {
		return false, e.acceptUnread(ctx, q)
	}
	// A repeat needs no exclusive lock, for which MariaDB's waiting inserts would deadlock.
	handled, err := e.wasHandled(ctx, q, shared[e.dialect])
	switch code, _ := codeOf(err); {
	case code.number == mysqlAccessDenied:
		return false, e.acceptUnread(ctx, q)
	case err != nil || handled:
		return false, err
	case !e.rights.update:
		return false, e.needsRights()
	}
	if handled, err := e.wasHandled(ctx, q, exclusive[e.dialect]); err != nil || handled {
		return false, err
	}
	_, err = e.exec(ctx, q, updateRow, time.Now().UnixMilli(), key(e.consumer), key(e.id))
	return err == nil, err
}

// mysqlAccessDenied is the error for a missing right on a table. It leaves the transaction usable.
const mysqlAccessDenied = 1142

func (e *entry) hasPlace() bool { return e.place != received.Place{} }

func (e *entry) wasHandled(ctx context.Context, q querier, lock string) (bool, error) {
	times, err := queryAll(ctx, q, oneNumber,
		e.sql("SELECT handled_at FROM {table}"+idRow+lock), key(e.consumer), key(e.id))
	var places []sideRow
	if err == nil && e.hasPlace() {
		places, err = e.placesWith(ctx, q, e.id)
	}
	switch {
	case err != nil:
		return false, classifyOwn(ctx, e.wrap(err))
	case len(places) > 0:
		return e.isAmong(ctx, q, places)
	case len(times) > 0 && times[0] >= unfinished:
		return false, e.inPart(times[0], nil)
	case len(times) > 0 && e.notes.Has(e.bareNote(times[0])):
		return false, e.sentBack()
	case e.hasPlace():
		return true, e.acceptBareID()
	}
	return true, nil
}

// note returns the note that names the message's own row.
func (e *entry) note() string {
	if e.hasPlace() {
		return received.RowNote(placesOf(e.consumer), e.placeID())
	}
	return e.bareNote(e.handledAt)
}

// bareNote names an ID row without places. Only its time tells it from the row of a later attempt.
func (e *entry) bareNote(handledAt int64) string {
	return received.RowNote(key(e.consumer), key(e.id), strconv.FormatInt(handledAt, 10))
}

// sentBack returns the error for a message that was sent back after a row was added. The row may stand for no work.
func (e *entry) sentBack() error {
	return oncemq.Reject(fmt.Errorf("oncesql: the ID %q was recorded and committed by the handler that sent the "+
		"message back: if its work is not done, send it again with a new ID; to postpone a message, roll back or use "+
		"an outbox", e.id))
}

func (e *entry) placesWith(ctx context.Context, q querier, id string) ([]sideRow, error) {
	return e.rowsBelow(ctx, q, received.Hash(id, 32))
}

// rowsBelow returns the side rows whose id starts with the prefix and a dot.
func (e *entry) rowsBelow(ctx context.Context, q querier, prefix string) ([]sideRow, error) {
	const query = "SELECT id, handled_at FROM {table} WHERE consumer = ? AND id > ? AND id < ?"
	return queryAll(ctx, q, func(p *sideRow) []any { return []any{&p.id, &p.handledAt} },
		e.sql(query+shared[e.dialect]), placesOf(e.consumer), prefix+".", prefix+"/")
}

// checkReturn rejects a message that was handled here, and that a program has sent back with a suffix on its ID.
func (e *entry) checkReturn(ctx context.Context, q querier, id string) error {
	earlier, source, found := received.CutOnward(id)
	switch {
	case !found || !e.hasPlace(), !e.rights.read && !e.place.Expired:
		return nil
	case !e.rights.read:
		return e.needsRights()
	}
	places, err := e.placesWith(ctx, q, earlier)
	if err != nil {
		return classifyOwn(ctx, e.wrap(err))
	}
	own := e.placeFields()
	for _, place := range places {
		other := strings.Split(place.id, ".")
		if len(other) != len(own) || other[fieldHere] != own[fieldHere] {
			continue
		}
		moved := e.place.First != e.place.Here
		if other[fieldFirst] == source || (moved && other[fieldAddress] == source) {
			return e.mayBeRepeat()
		}
	}
	return e.checkReturn(ctx, q, earlier)
}

func (e *entry) mayBeRepeat() error {
	return oncemq.Reject(fmt.Errorf("oncesql: the ID %q was handled, perhaps for another address: "+
		"if this message is no repeat, send it again with a new ID; senders should set To", e.id))
}

// The fields of a place row's id, which has dots between them.
const (
	fieldAddress = 1 + iota
	fieldFirst
	fieldHere
	fieldPosition
)

func (e *entry) placeFields() []string {
	address := ""
	if e.place.Address != "" {
		address = received.HashName(e.place.Address)
	}
	first, here := received.HashName(e.place.First), received.HashName(e.place.Here)
	return []string{received.Hash(e.id, 32), address, first, here, strconv.FormatUint(e.place.Position, 16)}
}

// placeID has no hash of the body without an address. Such a row stands only for the message at its position.
func (e *entry) placeID() string {
	if e.knownPlaceID == "" {
		if e.knownPlaceID = strings.Join(e.placeFields(), "."); e.place.Address != "" {
			e.knownPlaceID += "-" + e.body
		}
	}
	return e.knownPlaceID
}

func (e *entry) isAmong(ctx context.Context, q querier, places []sideRow) (bool, error) {
	own, found, doubt := e.placeFields(), false, false
	for _, place := range places {
		if e.notes.Has(received.RowNote(placesOf(e.consumer), place.id)) {
			return false, e.sentBack()
		}
		fields, body, _ := strings.Cut(place.id, "-")
		same, sure := compare(own, strings.Split(fields, "."))
		if same && place.handledAt >= unfinished {
			return false, e.inPart(place.handledAt, nil)
		}
		switch {
		case same && (body == "" || body == e.body):
			found = true
		case same || !sure:
			doubt = true
		}
	}
	if found || !doubt {
		return found, nil
	}
	if isNew, err := e.probe(ctx, q, e.newRow()); isNew || err != nil {
		return false, err
	}
	return false, e.usedID()
}

// newRow returns the id of the row by which an operator says that this very message is no repeat.
func (e *entry) newRow() string {
	return "new." + received.Hash(fmt.Sprintf("%s %s %d", e.id, e.place.First, e.place.Position), 16)
}

// usedID puts the step first, because a dead letter keeps only the start of its reason.
func (e *entry) usedID() error {
	return oncemq.Reject(fmt.Errorf("oncesql: its ID was handled before: if it is no repeat, "+
		"INSERT INTO %s (consumer, id, handled_at) VALUES ('%s', '%s', %d), and retry; the ID is %q",
		e.name, strings.ReplaceAll(placesOf(e.consumer), "'", "''"), e.newRow(), time.Now().UnixMilli(), e.id))
}

// compare reports whether the fields of two places with one ID are those of the same message.
func compare(own, other []string) (same, sure bool) {
	switch {
	case len(other) != len(own):
		return false, true
	case own[fieldFirst] != other[fieldFirst] && own[fieldFirst] != other[fieldHere]:
		// A program may have sent the other on to a retry queue, from which it has come back.
		return false, own[fieldHere] != other[fieldHere]
	case own[fieldAddress] == "" || other[fieldAddress] == "":
		same = own[fieldPosition] == other[fieldPosition]
		return same, same
	}
	return own[fieldAddress] == other[fieldAddress], true
}

// acceptBareID returns nil if an ID row without places, which says nothing about its message, stands for this one. The
// ID alone identifies a message that was sent straight to a queue with an inbox name of its own.
func (e *entry) acceptBareID() error {
	if e.place.IsDirect() {
		return nil
	}
	return oncemq.Reject(fmt.Errorf("oncesql: an earlier release recorded the ID %q, perhaps for another address or "+
		"subscription: if this message is no repeat, send it again with a new ID", e.id))
}

// inPart returns the error for a message whose marker is committed. cause may be nil.
func (e *entry) inPart(marker int64, cause error) error {
	return oncemq.Reject(errors.Join(fmt.Errorf("oncesql: the work may be committed in part: repair it, DELETE FROM "+
		"%s WHERE handled_at = %d, and retry; the transaction of the ID %q ended early", e.name, marker, e.id), cause))
}

// idOf returns the ID by which a repeat of m is detected, or "" if it has none.
func idOf(m *oncemq.Message) string { return received.InboxID(received.IDOf(m), m.Annotations) }

func checkID(m *oncemq.Message) error {
	switch {
	case received.IDOf(m) == "":
		return ErrNoID
	case idOf(m) == "":
		return oncemq.Reject(errors.New("oncesql: the message shares its ID with other parts of a received message: " +
			"its sender must send all parts in one transaction, or give each an ID of its own"))
	}
	return nil
}

// key returns s if a key column can hold it, and otherwise its hash.
func key(s string) string {
	const hashed = "sha256:"
	if len(s) > 255 || !utf8.ValidString(s) || strings.Contains(s, "\x00") || strings.HasPrefix(s, hashed) {
		return hashed + received.Hash(s, 64)
	}
	return s
}
