package oncesql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
)

// Recover completes the branches that were left prepared because a process died, or lost the broker or a database,
// during InTx. It also removes finished records from the coordinator's log. Call it at startup and then every few
// seconds, in any number of processes. Until it runs, prepared branches hold their locks and the log grows.
//
// orphans are the branches older than Grace that remain afterwards. They belong to another Name or to a database that
// is not in Databases, or the broker cannot know their outcome because it was restored from a backup, or err explains
// them. A branch that stays an orphan must be decided manually.
func (x *XA) Recover(ctx context.Context) (orphans []Branch, err error) {
	s, err := x.Client.OpenSession(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = s.Close(ctx) }()
	old := time.Now().Add(-cmp.Or(x.Grace, 10*time.Second))
	branches, listErr := x.prepared(ctx) // a database that is away doesn't keep the others waiting
	failures := map[Branch]error{}
	for _, b := range branches {
		if b.Coordinator == x.Name && x.Databases[b.Database] != nil {
			failures[b] = x.resolve(ctx, s, b, b.Began.Before(old))
		}
	}
	left, err := x.prepared(ctx)
	if err = cmp.Or(listErr, err); err == nil {
		err = x.trim(ctx, s)
	}
	for _, b := range left { // one that has failed, and is gone, was finished by another
		if b.Began.Before(old) && slices.Contains(branches, b) {
			orphans, err = append(orphans, b), errors.Join(err, failures[b])
		}
	}
	return orphans, err
}

// prepared lists the branches of any XA in all databases that answer.
func (x *XA) prepared(ctx context.Context) (all []Branch, failed error) {
	for _, name := range x.names() {
		d, err := x.dialect(ctx, name)
		var xids []string
		if err == nil {
			xids, err = x.list(ctx, name, d)
		}
		if err != nil {
			failed = errors.Join(failed,
				fmt.Errorf("oncesql: listing the prepared transactions in database %s: %w", name, err))
		}
		for _, xid := range xids {
			if b, ok := parseBranch(xid, d); ok && !slices.Contains(all, b) { // MariaDB lists a whole server's
				all = append(all, b)
			}
		}
	}
	return all, failed
}

// list returns the XIDs that are prepared in one database. It checks the server that it asks: another one might not
// list a branch, whose record would then be removed from the log.
func (x *XA) list(ctx context.Context, name string, d dialect) ([]string, error) {
	conn, err := x.Databases[name].Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if err := x.checkServer(ctx, name, conn, d); err != nil {
		return nil, err
	}
	if d == postgres {
		return queryAll(ctx, conn, oneText, "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()")
	}
	columns := func(data *string) []any { return []any{new(int64), new(int64), new(int64), data} }
	return queryAll(ctx, conn, columns, "XA RECOVER")
}

// parseBranch reads what Branch.XID wrote; false: it is somebody else's.
func parseBranch(xid string, d dialect) (Branch, bool) {
	parts := strings.Split(xid, ":")
	if len(parts) != 5 || parts[0] != "oncemq" {
		return Branch{}, false
	}
	id, idErr := oncemq.ParseTxID(parts[1])
	ms, msErr := strconv.ParseInt(parts[4], 10, 64)
	b := Branch{ID: id, Coordinator: parts[2], Database: parts[3], Began: time.UnixMilli(ms), dialect: d}
	return b, cmp.Or(idErr, msErr, checkName(b.Coordinator), checkName(b.Database)) == nil
}

// resolve makes a branch what the broker's transaction is. One that is overdue is decided by the asking, so that no late commit can apply (C3).
func (x *XA) resolve(ctx context.Context, s *oncemq.Session, b Branch, overdue bool) error {
	if st, err := x.Client.Peek(ctx, b.ID); err != nil || st.State == oncemq.TxOpen && !overdue {
		return err
	}
	outcome, err := x.Client.Outcome(ctx, b.ID)
	if errors.Is(err, oncemq.ErrExpired) {
		outcome, err = x.logged(ctx, s, b.ID)
	}
	if err != nil || outcome == oncemq.Unknown {
		return err
	}
	return b.take(ctx, x.Databases[b.Database], stepFor(outcome))
}

// logged is the outcome of a transaction that has expired, and so can't commit any more. Its record stays in the log while it has a branch: without one it was rolled back,
// unless it is of another history, whose end is lost.
func (x *XA) logged(ctx context.Context, s *oncemq.Session, id oncemq.TxID) (oncemq.Outcome, error) {
	log, err := x.openLog(ctx, s, true, id.String())
	if err != nil {
		return oncemq.Unknown, err
	}
	defer func() { _ = log.Close(ctx) }()
	if _, err = log.ReceiveNoWait(ctx); err == nil {
		return oncemq.Committed, nil
	} else if !errors.Is(err, oncemq.ErrNoMessage) {
		return oncemq.Unknown, err
	}
	now, err := s.Begin(ctx)
	if err != nil {
		return oncemq.Unknown, err
	}
	if err := now.Rollback(ctx); err != nil || now.ID().History() != id.History() {
		return oncemq.Unknown, err
	}
	return oncemq.RolledBack, nil
}

// openLog reads the records of some transactions, or of all.
func (x *XA) openLog(ctx context.Context, s *oncemq.Session, browse bool, ids ...string) (*oncemq.Receiver, error) {
	opts := &oncemq.ReceiverOptions{Browse: browse}
	if len(ids) > 0 {
		opts.Selector = "tx IN ('" + strings.Join(ids, "','") + "')"
	}
	return s.NewReceiver(ctx, x.log(), opts)
}

// trimBatch is how many records are taken from the log at once.
const trimBatch = 64

// trim takes the records from the log that no branch needs. The others it only looks at: held, they could become dead letters by this process's deaths (C13).
func (x *XA) trim(ctx context.Context, s *oncemq.Session) error {
	log, err := x.openLog(ctx, s, true)
	if err != nil {
		return err
	}
	for {
		records, err := take(ctx, log, trimBatch)
		if err != nil || len(records) == 0 {
			return err
		}
		branches, err := x.prepared(ctx) // behind the records: all their branches had been prepared
		if err != nil {
			return err
		}
		var done []string
		for _, d := range records {
			id, err := oncemq.ParseTxID(fmt.Sprint(d.Message.Properties["tx"]))
			elsewhere := slices.ContainsFunc(strings.Fields(fmt.Sprint(d.Message.Properties["databases"])), func(name string) bool { return x.Databases[name] == nil })
			if err == nil && !elsewhere && !slices.ContainsFunc(branches, func(b Branch) bool { return b.ID == id }) {
				done = append(done, id.String())
			}
		}
		if err := x.forget(ctx, s, done); err != nil || len(records) < trimBatch {
			return err
		}
	}
}

func (x *XA) forget(ctx context.Context, s *oncemq.Session, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	log, err := x.openLog(ctx, s, false, ids...)
	if err != nil {
		return err
	}
	records, err := take(ctx, log, len(ids))
	if len(records) > 0 && err == nil {
		err = log.AcceptThrough(ctx, records[len(records)-1])
	}
	return errors.Join(err, log.Close(ctx))
}

// take receives what there is now, up to so many.
func take(ctx context.Context, r *oncemq.Receiver, most int) (all []*oncemq.Delivery, err error) {
	for len(all) < most {
		d, err := r.ReceiveNoWait(ctx)
		if errors.Is(err, oncemq.ErrNoMessage) {
			break
		} else if err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	return all, nil
}
