package oncesql

import (
	"context"
	"database/sql"
	"maps"
	"sync/atomic"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// This file tells a repeated SQL transaction from one that adds a further part of a received message. Both add other
// content under the same ID. The repeat may have that ID, and the broker would skip the part.

// serverStart tells PostgreSQL's servers apart, which have transaction IDs of their own.
const serverStart = "CAST(extract(epoch FROM pg_postmaster_start_time()) AS BIGINT)"

// storedRow is the value of received.Row.Stored.
type storedRow struct {
	server, txid int64        // only on PostgreSQL
	undone       *atomic.Bool // only in InTx
}

// forOutbox returns a copy of m with the notes and the ID that received.Decide gives it, and its row or nil.
func forOutbox(m *oncemq.Message) (oncemq.Message, *received.Row, error) {
	own := *m
	uses := received.OriginOf(m.DuplicateID).Uses
	if uses == nil {
		return own, nil, nil
	}
	content, err := received.ContentOf(m)
	if err != nil {
		return own, nil, err
	}
	onward, row, err := uses.AddToOutbox(m.DuplicateID, m.To, content)
	if err != nil {
		return own, nil, oncemq.Reject(err)
	}
	own.DuplicateID = onward.ID
	setNotes(&own, onward.Notes)
	return own, row, nil
}

// setNotes changes a copy of a message, without changing the original. It ignores empty notes.
func setNotes(m *oncemq.Message, notes received.Notes) {
	if notes != "" {
		annotate(m, received.NotesAnnotation, string(notes))
	}
}

func annotate(m *oncemq.Message, key, value string) {
	annotations := map[string]any{}
	maps.Copy(annotations, m.Annotations)
	annotations[key] = value
	m.Annotations = annotations
}

// replaceRivals returns an error unless all rivals of row were rolled back. Call it before the insert. row may be nil.
func (t *table) replaceRivals(ctx context.Context, tx querier, row *received.Row) error {
	if row == nil {
		return nil
	}
	for _, rival := range row.Rivals() {
		stored, ok := rival.Stored.Load().(storedRow)
		if !ok { // another goroutine is adding it
			return oncemq.Reject(received.ErrLoosePart)
		}
		if err := t.checkRolledBack(ctx, tx, stored); err != nil {
			return err
		}
		rival.Forget()
	}
	var own storedRow
	if lender := lenderOf(tx); lender != nil {
		own.undone = lender.hasFailed
	}
	if t.dialect == postgres {
		err := queryRow(ctx, tx, "SELECT "+serverStart+", txid_current()")(&own.server, &own.txid)
		if err != nil {
			return classifyOwn(ctx, t.wrap(err))
		}
	}
	row.Stored.Store(own)
	return nil
}

// checkRolledBack rejects the message unless InTx or PostgreSQL knows that a row was rolled back.
// A row that is merely gone may have been relayed. Another attempt could then begin with the next part, and lose it.
func (t *table) checkRolledBack(ctx context.Context, tx querier, row storedRow) error {
	if row.undone != nil && row.undone.Load() {
		return nil
	}
	var status sql.NullString
	if t.dialect == postgres {
		query := t.sql("SELECT CASE WHEN " + serverStart + " = ? THEN txid_status(?) END")
		if err := queryRow(ctx, tx, query, row.server, row.txid)(&status); err != nil {
			return classifyOwn(ctx, t.wrap(err))
		}
	}
	if status.String != "aborted" {
		return oncemq.Reject(received.ErrLoosePart)
	}
	return nil
}
