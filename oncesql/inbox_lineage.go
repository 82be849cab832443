package oncesql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// This file keeps work that is done again after a restore in agreement with the messages that it sent before. Whichever
// the inbox handles first counts. Python's oncemq.sql reads and writes the same rows, beside the place rows:
//
//	work.NAME       is the lock of a received.Work, and has its marker while it runs for a replayed message
//	work.NAME.KEY   says that a message of that work counts, because the work has sent it or the inbox has handled it
//	work.NAME.done  says that the work is committed, and that none of its earlier messages counts without such a row
//	work.NAME.cut   says that a message has counted although the steps between that work and it are unknown
//	early.NAME      says that a message with that root was handled by a function that may commit by itself
//
// A message is never skipped only because rows are missing: Clean may have deleted them.
const (
	workRow  = "work."
	doneRow  = ".done"
	cutRow   = ".cut"
	earlyRow = "early."
)

// addRow reports whether the row is new.
func (e *entry) addRow(ctx context.Context, q querier, id string, at int64) (bool, error) {
	n, err := e.exec(ctx, q, insertRow, placesOf(e.consumer), id, at)
	return n == 1, err
}

// followLineage reports whether the message is obsolete, because work that led to it was done again without sending it.
// Otherwise it commits that work to the message. If it cannot tell, the error matches oncemq.ErrRejected.
func (e *entry) followLineage(ctx context.Context, q querier, l received.Lineage) (obsolete bool, err error) {
	var missing []string
	for i, step := range slices.Backward(l.Steps) {
		counts, undone, err := e.lookUpStep(ctx, q, step, l.Time)
		if err == nil && i == 0 {
			step, err = e.firstStep(ctx, q, l, counts || undone)
		}
		if err != nil {
			return false, err
		}
		if undone && l.OwnID {
			return false, oncemq.Reject(fmt.Errorf("oncesql: the work that sent the ID %q was done again after a "+
				"restore: if this message is still needed, send it again with a new ID", e.id))
		}
		if undone {
			return true, nil
		}
		if counts && i > 0 && e.place.Replay != "" { // a cut lineage meets this one only in its first step
			if step, err = e.firstStep(ctx, q, received.Lineage{Steps: l.Steps}, true); err != nil {
				return false, err
			}
			root, _, _ := strings.Cut(step, ".")
			missing = append(missing, root, step)
		}
		if counts {
			break
		}
		missing = append(missing, step)
	}
	return false, e.addSteps(ctx, q, missing, time.Now().UnixMilli())
}

// firstStep returns what to record as the first step of a lineage whose other steps have no rows. known is set if the
// first has some. If steps are cut out, a restore may have undone them, so the error matches oncemq.ErrRejected. The
// exceptions are work that left no rows, and an inbox that Clean has emptied, as between the runs of a monthly job.
func (e *entry) firstStep(ctx context.Context, q querier, l received.Lineage, known bool) (step string, err error) {
	step = l.Steps[0]
	name, _, _ := strings.Cut(step, ".")
	doubt, err := e.probe(ctx, q, workRow+name+cutRow)
	if l.IsCut {
		step = name + cutRow
	}
	switch {
	case doubt, err != nil:
	case l.IsCut && (known || e.place.Replay != ""):
		doubt = true
	case l.HadRows && e.rights.read:
		const older = "SELECT 1 FROM {table} WHERE consumer = ? AND handled_at < ? LIMIT 1"
		doubt, err = hasRow(ctx, q, e.sql(older), placesOf(e.consumer), l.Time)
		err = classifyOwn(ctx, e.wrap(err))
	}
	if doubt {
		err = oncemq.Reject(fmt.Errorf("oncesql: the inbox lacks the work that led to the ID %q: after a "+
			"restore, retry once the replay is handled; otherwise send it again with a new ID", e.id))
	}
	return step, err
}

func (e *entry) addSteps(ctx context.Context, q querier, steps []string, at int64) error {
	for _, step := range steps {
		if _, err := e.addRow(ctx, q, workRow+step, at); err != nil {
			return err
		}
	}
	return nil
}

// lookUpStep locks the work of a step that was taken no later than sent, in ms since 1970.
func (e *entry) lookUpStep(ctx context.Context, q querier, step string, sent int64) (counts, undone bool, err error) {
	name, _, _ := strings.Cut(step, ".")
	if isNew, err := e.addRow(ctx, q, workRow+name, time.Now().UnixMilli()); isNew || err != nil {
		return false, false, err
	}
	if e.dialect == postgres && e.rights == allRights { // elsewhere the insert has taken a lock
		const lock = "SELECT 1 FROM {table}" + idRow + " FOR SHARE"
		if _, err := e.exec(ctx, q, lock, placesOf(e.consumer), workRow+name); err != nil {
			return false, false, err
		}
	}
	if err := e.checkNotRunning(ctx, q, name); err != nil {
		return false, false, err
	}
	// A query for a missing row would make MariaDB lock a gap until the commit.
	if counts, err = e.probe(ctx, q, workRow+step); counts || err != nil {
		return counts, false, err
	}
	if done, err := e.probe(ctx, q, workRow+name+doneRow); !done {
		return false, false, err
	}
	if !e.rights.read {
		return false, false, e.needsRights()
	}
	// An older row is left over from another message with the same ID.
	query := e.sql("SELECT 1 FROM {table}" + idRow + " AND handled_at > ?" + shared[e.dialect])
	undone, err = hasRow(ctx, q, query, placesOf(e.consumer), workRow+name+doneRow, sent)
	return false, undone, classifyOwn(ctx, e.wrap(err))
}

// closeWork records which messages of w count. The error matches oncemq.ErrRejected if the inbox has handled another.
func (e *entry) closeWork(ctx context.Context, q querier, w *received.Work) error {
	if !w.MayRepeat {
		return nil
	}
	now := time.Now().UnixMilli()
	isNew, err := e.addRow(ctx, q, workRow+w.Name, now)
	if err == nil && !isNew {
		err = e.checkSteps(ctx, q, w, now)
	}
	if err == nil {
		_, err = e.addRow(ctx, q, workRow+w.Name+doneRow, now)
	}
	if err != nil {
		return err
	}
	return e.addSteps(ctx, q, w.Steps(), now+1) // so that Clean deletes them last
}

// errOvertaken rejects work that contradicts a message of an earlier attempt.
var errOvertaken = errors.New("oncesql: a message that this work sent before a restore or replay has been handled, " +
	"and the work would now do something else: if it had only put this message off, remove the dead letter")

func (e *entry) checkSteps(ctx context.Context, q querier, w *received.Work, now int64) error {
	if e.rights != allRights {
		return e.needsRights()
	}
	places, row := placesOf(e.consumer), workRow+w.Name
	ids, err := e.lockSteps(ctx, q, row, now)
	if err != nil {
		return err
	}
	if slices.Contains(ids, row+doneRow) { // they are left over from another message with the same ID
		_, err = e.exec(ctx, q, "UPDATE {table} SET handled_at = ?"+stepRows, now, places, row+".", row+"/")
		return err
	}
	steps := w.Steps()
	for _, id := range ids {
		if !slices.Contains(steps, strings.TrimPrefix(id, workRow)) {
			return oncemq.Reject(errOvertaken)
		}
	}
	return nil
}

const stepRows = " WHERE consumer = ? AND id >= ? AND id < ?"

// lockSteps sets handled_at in the existing lock of some work, and returns the ids of that work's other rows.
func (e *entry) lockSteps(ctx context.Context, q querier, lock string, at int64) ([]string, error) {
	places := placesOf(e.consumer)
	if _, err := e.exec(ctx, q, updateRow, at, places, lock); err != nil {
		return nil, err
	}
	ids, err := queryAll(ctx, q, func(id *string) []any { return []any{id} },
		e.sql("SELECT id FROM {table}"+stepRows+shared[e.dialect]), places, lock+".", lock+"/")
	return ids, classifyOwn(ctx, e.wrap(err))
}

// openWork locks the work for a replayed message. If a message of that work has been handled, closeWork may have to
// roll the work back. So the error matches oncemq.ErrRejected if the function may commit by itself.
func (e *entry) openWork(ctx context.Context, q querier, w *received.Work) error {
	if e.place.Replay == "" {
		return nil
	}
	lock := workRow + w.Name
	if isNew, err := e.addRow(ctx, q, lock, e.marker); isNew || err != nil {
		return err
	}
	ids, err := e.lockSteps(ctx, q, lock, e.marker)
	if err != nil || len(ids) == 0 || slices.Contains(ids, lock+doneRow) {
		return err
	}
	// Between the function's commit and its earlyRow, its marker is visible.
	const others = "SELECT 1 FROM {table} WHERE consumer = ? AND handled_at >= ? AND handled_at <> ? LIMIT 1"
	early, err := hasRow(ctx, q, e.sql(others+shared[e.dialect]), placesOf(e.consumer), unfinished, e.marker)
	if err != nil {
		return classifyOwn(ctx, e.wrap(err))
	}
	if !early {
		early, err = e.probe(ctx, q, earlyRow+w.Root())
	}
	if !early {
		return err
	}
	return oncemq.Reject(fmt.Errorf("oncesql: a message that the work for the ID %q sent before a restore has been "+
		"handled, and the function may commit by itself: if the work had only put this message off, remove the dead "+
		"letter; otherwise send it again with a new ID", e.id))
}

// checkNotRunning rejects a message if the work that sent it is being done again, and has committed before its end.
func (e *entry) checkNotRunning(ctx context.Context, q querier, name string) error {
	if !e.rights.read {
		return nil
	}
	query := e.sql("SELECT 1 FROM {table}" + idRow + " AND handled_at >= ?" + shared[e.dialect])
	running, err := hasRow(ctx, q, query, placesOf(e.consumer), workRow+name, unfinished)
	if !running {
		return classifyOwn(ctx, e.wrap(err))
	}
	return oncemq.Reject(fmt.Errorf("oncesql: the work that sent the ID %q is being done again, and is committed "+
		"in part: retry once the replay is handled", e.id))
}

// checkOrder rejects a replayed message whose ID has already come back through a retry queue. Only a replay can bring
// the two in that order.
func (e *entry) checkOrder(ctx context.Context, q querier) error {
	row := "back." + received.Hash(received.WithoutSuffixes(e.id)+" "+e.place.Here, 32)
	if e.place.Replay != "" {
		switch found, err := e.probe(ctx, q, row); {
		case err != nil:
			return err
		case found:
			return e.inDoubt()
		}
	}
	if !e.place.MayBeBack(e.id) {
		return nil
	}
	_, err := e.addRow(ctx, q, row, time.Now().UnixMilli())
	return err
}
