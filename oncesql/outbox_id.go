package oncesql

import (
	"cmp"
	"crypto/rand"
	"database/sql"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// workIDs gives duplicate IDs to the messages that one call of an inbox's function adds to outboxes. If a database is
// restored and the work is done again, the same messages get the same IDs. Other content always gets another ID, so it
// is never skipped.
type workIDs struct {
	work string // identifies the inbox and its message
	job  *received.Work

	mu    sync.Mutex
	added map[string]int // by the hash of their content
}

// inboxWork maps the *sql.Tx of each running function of an inbox to its *workIDs.
var inboxWork sync.Map

func (a attempt) newWorkIDs() *workIDs {
	work := fmt.Sprintf("%s %q %q %q %d %d", a.name, a.consumer, a.id, a.place.First, a.place.Position, a.call)
	return &workIDs{work: work, job: a.job, added: map[string]int{}}
}

// workOf returns the work of an inbox that adds m in tx, or nil.
func workOf(tx *sql.Tx, m *oncemq.Message) *received.Work {
	if found, ok := inboxWork.Load(tx); ok {
		return found.(*workIDs).job
	}
	_, recorded := cmp.Or(received.OriginOf(m.DuplicateID).Uses, received.OriginOfValue(m.ID).Uses).Work()
	return recorded
}

// identify gives m its lineage, and a duplicate ID if it has none. work may be nil.
func identify(tx *sql.Tx, m *oncemq.Message, work *received.Work) (err error) {
	hasID := m.DuplicateID != ""
	if !hasID {
		if m.DuplicateID, err = defaultID(tx, *m); err != nil {
			return err
		}
	}
	setNotes(m, work.Sends(m.DuplicateID, hasID, received.NotesOf(m.Annotations)))
	return nil
}

// defaultID returns a duplicate ID for a message that is added in tx without one.
func defaultID(tx *sql.Tx, m oncemq.Message) (string, error) {
	found, ok := inboxWork.Load(tx)
	if !ok {
		return rand.Text(), nil
	}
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
	return found.(*workIDs).next(received.Hash(string(content), 32)), nil
}

func (w *workIDs) next(content string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.added[content]++
	return received.Hash(fmt.Sprintf("%s %s %d", w.work, content, w.added[content]), 32)
}
