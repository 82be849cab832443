package oncesql

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// workIDs gives duplicate IDs to the messages that the work for one received message adds to outboxes. If a database is
// restored and the work is done again, the same messages get the same IDs. Other content always gets another ID, so it
// is never skipped.
type workIDs struct {
	work string // identifies the inbox and its message
	job  *received.Work

	mu    sync.Mutex
	added map[string]int // by the hash of their content
}

// newWorkIDs gives no two deliveries of a message the same IDs, except through a replay. An earlier one may have
// committed equal messages in another database, or after a rollback to a savepoint, and those are no repeats.
func newWorkIDs(e *entry, place received.Place, call int) *workIDs {
	work := fmt.Sprintf("%s %q %q %q %d %d %s", e.name, e.consumer, e.id, place.First, place.Position, call, place.Deaths)
	if place.Redelivered || place.Unfinished {
		work = rand.Text()
	}
	return &workIDs{work: work, job: e.job, added: map[string]int{}}
}

// recordedWorkOf returns the work that has recorded the received message of which m is a copy, or nil.
func recordedWorkOf(m *oncemq.Message) *received.Work {
	_, recorded := cmp.Or(received.OriginOf(m.DuplicateID).Uses, received.OriginOfValue(m.ID).Uses).Work()
	return recorded
}

// identify gives m its lineage, its cause, and a duplicate ID if it has none. work is the result of recordedWorkOf.
func identify(ctx context.Context, tx querier, m *oncemq.Message, work *received.Work) (err error) {
	hasID := m.DuplicateID != ""
	ids, err := lenderOf(tx).idsFor(ctx)
	if err != nil {
		return err
	}
	inInbox := ids != nil
	var record *recordedWork
	if inInbox {
		work = ids.job
	} else {
		record, _ = memoOf(tx.Owner()).Load().(*recordedWork)
	}
	switch {
	case hasID:
	case inInbox:
		m.DuplicateID, err = ids.derive(*m)
	default:
		m.DuplicateID, work, err = idAfterRecord(ctx, tx, record, m, work)
	}
	if err != nil {
		return err
	}
	if !hasID {
		annotate(m, received.InventedAnnotation, m.DuplicateID)
	}
	if inInbox {
		annotate(m, received.CauseAnnotation, ids.job.Cause)
	} else if record != nil {
		annotate(m, received.CauseAnnotation, record.entry.job.Cause)
	}
	setNotes(m, work.Sends(m.DuplicateID, hasID, received.NotesOf(m.Annotations)))
	return nil
}

// derive returns the duplicate ID of the next message that the work adds.
func (w *workIDs) derive(m oncemq.Message) (string, error) {
	// These differ if m is a changed copy of a replayed message.
	m.TTL = 0
	m.ExpiresAt = time.Time{}
	m.Properties = maps.Clone(m.Properties)
	delete(m.Properties, forward.ReplayProperty)
	if len(m.Properties) == 0 {
		m.Properties = nil
	}
	content, err := received.ContentOf(&m)
	if err != nil {
		return "", err
	}
	return w.next(received.Hash(string(content), 32)), nil
}

func (w *workIDs) next(content string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.added[content]++
	return received.Hash(fmt.Sprintf("%s %s %d", w.work, content, w.added[content]), 32)
}
