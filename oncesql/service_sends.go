package oncesql

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// sends is what one transaction of a service has sent. The methods for its end do nothing if it is nil.
type sends struct {
	service *service
	hasSent atomic.Bool
	isTest  bool     // it is that of Deliver
	tested  []newRow // only then
	isOver  bool     // the function has returned; guarded by takeTurn

	isBatch  bool
	deferred deferredRows // only then; guarded by takeTurn

	// These are for a pipeline.
	mu       sync.Mutex // guards held against a statement that the program runs during a send
	held     *heldRows  // nil once they are sent
	locks    int        // as counted by lockGroupsSQL
	inserts  []*insertedRows
	isProven bool // the result of proofSQL
}

// heldRows are consecutive sends. One statement locks their groups in the program's order, and the next inserts them.
type heldRows struct {
	groups []int64
	rows   []newRow
	size   int
}

// insertedRows are the rows of one statement.
type insertedRows struct {
	addedAt int64
	hashes  []uint64
}

func (s *sends) note(rows []newRow) {
	s.hasSent.Store(true)
	if s.isTest {
		s.tested = append(s.tested, rows...)
	}
}

// hold makes a round trip only for a check of the lock table, or to limit its memory.
func (s *sends) hold(ctx context.Context, t *table, tx *transaction, groups []int64, rows []newRow) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.locks += len(groups); reachesCheck(s.locks, len(groups)) {
		if err := t.lockGroups(ctx, tx, groups); err != nil {
			return err
		}
		groups = nil
	}
	pipeline := tx.Conn.(backend.Pipeline)
	s.mu.Lock()
	if s.held == nil {
		s.held = new(heldRows)
		pipeline.Hold(func() []statement { return s.render(t) })
	}
	h := s.held
	h.groups, h.rows, h.size = append(h.groups, groups...), append(h.rows, rows...), h.size+sizeOf(rows)
	s.mu.Unlock()
	if h.size < batchBytes {
		return nil
	}
	return pipeline.Flush(ctx)
}

// finish follows a function that has returned err. Unless that has failed, it waits for the groups of the held rows. In
// the commit, that wait would escape the function's time limit, and could end with an unknown outcome.
func (s *sends) finish(ctx context.Context, tx *transaction, err error) error {
	defer takeTurn(tx)()
	s.isOver = true
	if err == nil && len(s.deferred.rows) > 0 {
		err = s.deferred.store(ctx, tx)
	}
	if err == nil && s.held != nil && len(s.held.groups) > 0 && ctx.Err() == nil {
		return tx.Conn.(backend.Pipeline).Flush(ctx)
	}
	return err
}

func (s *sends) take() (h *heldRows) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h, s.held = s.held, nil
	return h
}

// render takes the held rows, and returns their statements.
func (s *sends) render(t *table) (all []statement) {
	h := s.take()
	if h == nil {
		return nil
	}
	if len(h.groups) > 0 {
		all = append(all, t.lockOf(h.groups))
	}
	for _, rows := range t.splitForInsert(h.rows, batchBytes) {
		insert := t.insertOf(rows)
		if s.service.news.isWanted.Load() && !s.isTest {
			inserted := new(insertedRows)
			for _, x := range rows {
				inserted.hashes = append(inserted.hashes, hashOf(x.encoded))
			}
			s.inserts = append(s.inserts, inserted)
			insert.Text, insert.Into = insert.Text+t.outboxSQL(", {now}"), []any{nil, &inserted.addedAt}
		}
		all = append(all, insert)
	}
	for i := range all {
		all[i].Explain = func(err error) error { return classifyDatabaseError(t.wrap(err), false) }
	}
	return all
}

// proofSQL is true if the commit will wait for the standby, and warn if that wait is cancelled.
const proofSQL = "SELECT " + hasStandbySQL + " AND current_setting('synchronous_commit') NOT IN ('off', 'local') " +
	"AND current_setting('client_min_messages') <> 'error'"

// askForProof must directly precede the commit, because the function can change those settings.
func (s *sends) askForProof(tx *transaction) {
	if s == nil || !s.hasSent.Load() || !s.service.news.isWanted.Load() {
		return
	}
	if p := pipelineOf(tx); p != nil {
		p.Hold(func() []statement { return []statement{{Text: proofSQL, Into: []any{&s.isProven}}} })
	}
}

// noteCommit follows a commit without an error or a warning.
func (s *sends) noteCommit() {
	if s != nil && s.isProven {
		s.service.news.add(s.inserts)
	}
}

// announce follows the end of a transaction that may have committed.
func (s *sends) announce() {
	if s != nil && s.hasSent.Load() && !s.isTest {
		s.service.announce()
	}
}
