package oncesql

import (
	"cmp"
	"context"
	"database/sql"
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
	branches, listErr := x.prepared(ctx, x.list) // continue with the other databases if one is unreachable
	failures := map[Branch]error{}
	for _, b := range branches {
		if b.Coordinator == x.Name && x.Databases[b.Database] != nil {
			failures[b] = x.resolve(ctx, s, b, b.Began.Before(old))
		}
	}
	left, err := x.prepared(ctx, x.list)
	if err = cmp.Or(listErr, err); err == nil {
		err = x.trim(ctx, s)
	}
	for _, b := range left { // a branch that failed above but is now gone was finished by another process
		if b.Began.Before(old) && slices.Contains(branches, b) {
			orphans, err = append(orphans, b), errors.Join(err, failures[b])
		}
	}
	return orphans, err
}

// prepared lists the prepared branches of all coordinators, in all databases that answer.
func (x *XA) prepared(
	ctx context.Context, list func(context.Context, string, dialect) ([]string, error),
) (all []Branch, failed error) {
	for _, name := range x.names() {
		d, err := x.dialect(ctx, name)
		var xids []string
		if err == nil {
			xids, err = list(ctx, name, d)
		}
		if err != nil {
			failed = errors.Join(failed,
				fmt.Errorf("oncesql: listing the prepared transactions in database %s: %w", name, err))
		}
		for _, xid := range xids {
			if b, ok := parseBranch(xid, d); ok && !slices.Contains(all, b) {
				// MariaDB lists the branches of the whole server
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
	return x.listOn(ctx, std{conn}, name, d)
}

// listConfirmed is list, but returns only once no failover can bring back a branch that is missing from the result.
// Without its record, such a branch would be rolled back.
//
// A coordinator has no table. So it prepares an empty branch, which waits for the standby and needs no grant.
func (x *XA) listConfirmed(ctx context.Context, s *oncemq.Session, name string, d dialect) (xids []string, err error) {
	if d != postgres {
		return x.list(ctx, name, d)
	}
	id, err := rolledBackID(ctx, s)
	if err != nil {
		return nil, err
	}
	conn, err := x.Databases[name].Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			discard(conn) // its transaction may be open
		}
		_ = conn.Close()
	}()
	if _, err := conn.ExecContext(ctx, "BEGIN"); err != nil {
		return nil, err
	}
	if xids, err = x.listOn(ctx, std{conn}, name, d); err != nil {
		return nil, err
	}
	empty := Branch{Coordinator: x.Name, Database: name, ID: id, Began: time.Now(), dialect: d}
	return xids, empty.awaitStandby(ctx, conn)
}

// awaitStandby ends the transaction of conn. If there is a synchronous standby, it first prepares it as branch b.
func (b Branch) awaitStandby(ctx context.Context, conn *sql.Conn) error {
	hasStandby, err := hasRow(ctx, std{conn}, "SELECT 1 WHERE "+hasStandbySQL)
	if err != nil {
		return err
	}
	if !hasStandby {
		_, err := conn.ExecContext(ctx, "ROLLBACK")
		return err
	}
	err = b.dialect.confirmCommit(ctx, (&stdConn{conn: conn}).TakeWarning, func() error {
		_, err := conn.ExecContext(ctx, "PREPARE TRANSACTION "+b.XID())
		return classifyOwn(ctx, err)
	})
	if err == nil {
		_ = b.runStep(ctx, std{conn}, stepRollback) // any Recover rolls it back too, and another may have been faster
	}
	return err
}

// rolledBackID returns the ID of a new transaction that can never commit.
func rolledBackID(ctx context.Context, s *oncemq.Session) (oncemq.TxID, error) {
	tx, err := s.Begin(ctx)
	if err != nil {
		return oncemq.TxID{}, err
	}
	return tx.ID(), tx.Rollback(ctx)
}

func (x *XA) listOn(ctx context.Context, conn querier, name string, d dialect) ([]string, error) {
	if err := x.checkServer(ctx, name, conn, d); err != nil {
		return nil, err
	}
	if d == postgres {
		return queryAll(ctx, conn, oneText, "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()")
	}
	columns := func(data *string) []any { return []any{new(int64), new(int64), new(int64), data} }
	return queryAll(ctx, conn, columns, "XA RECOVER")
}

// parseBranch parses the output of Branch.XID. It returns false for the XID of another transaction manager.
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

// resolve gives a branch the outcome of the broker's transaction. If that transaction is open and overdue, the
// query rolls it back, so that no late commit can apply (C3).
func (x *XA) resolve(ctx context.Context, s *oncemq.Session, b Branch, overdue bool) error {
	if st, err := x.Client.Peek(ctx, b.ID); err != nil || (st.State == oncemq.TxOpen && !overdue) {
		return err
	}
	outcome, err := x.Client.Outcome(ctx, b.ID)
	if errors.Is(err, oncemq.ErrExpired) {
		outcome, err = x.outcomeFromLog(ctx, s, b.ID)
	}
	if err != nil || outcome == oncemq.Unknown {
		return err
	}
	return b.runStep(ctx, std{x.Databases[b.Database]}, stepFor(outcome))
}

// outcomeFromLog returns the outcome of a transaction that the broker has forgotten, and that therefore cannot
// commit any more. A committed transaction's record stays in the log for as long as it has a branch, so a
// missing record means a rollback. That does not hold for a transaction from another timeline, because a
// restore may have lost its record.
func (x *XA) outcomeFromLog(ctx context.Context, s *oncemq.Session, id oncemq.TxID) (oncemq.Outcome, error) {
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
	if now, err := rolledBackID(ctx, s); err != nil || now.History() != id.History() {
		return oncemq.Unknown, err
	}
	return oncemq.RolledBack, nil
}

// openLog opens a receiver for the log records of the given transactions, or of all if ids is empty.
func (x *XA) openLog(ctx context.Context, s *oncemq.Session, browse bool, ids ...string) (*oncemq.Receiver, error) {
	opts := &oncemq.ReceiverOptions{Browse: browse}
	if len(ids) > 0 {
		opts.Selector = "tx IN ('" + strings.Join(ids, "','") + "')"
	}
	return s.NewReceiver(ctx, x.log(), opts)
}

// trimBatch is how many log records trim handles at once.
const trimBatch = 64

// trim removes the log records that no branch needs any more. It only browses the others. If it held them,
// crashes of this process could turn them into dead letters (C13).
func (x *XA) trim(ctx context.Context, s *oncemq.Session) error {
	log, err := x.openLog(ctx, s, true)
	if err != nil {
		return err
	}
	for {
		records, err := receiveAvailable(ctx, log, trimBatch)
		if err != nil || len(records) == 0 {
			return err
		}
		// List after reading the records, whose branches were all prepared before then.
		branches, err := x.prepared(ctx, func(ctx context.Context, name string, d dialect) ([]string, error) {
			return x.listConfirmed(ctx, s, name, d)
		})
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
	records, err := receiveAvailable(ctx, log, len(ids))
	if len(records) > 0 && err == nil {
		err = log.AcceptThrough(ctx, records[len(records)-1])
	}
	return errors.Join(err, log.Close(ctx))
}

// receiveAvailable receives up to limit messages, without waiting for new ones.
func receiveAvailable(ctx context.Context, r *oncemq.Receiver, limit int) (all []*oncemq.Delivery, err error) {
	for len(all) < limit {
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
