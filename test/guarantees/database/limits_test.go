package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

// A worker starts while another is inside a transaction that has written to every table.
func TestCreateTableWaitsForNoWorker(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, b *broker, db database) {
		schema := map[string]string{"pgx": "public.", "mysql": db.DSN[strings.LastIndex(db.DSN, "/")+1:] + "."}
		for _, prefix := range []string{"plain_", schema[db.source.Driver] + strings.Repeat("x", 44)} {
			inbox := &oncesql.Inbox{DB: db.DB, Table: prefix + "inbox"}
			outbox := &oncesql.Outbox{DB: db.DB, Table: prefix + "outbox"}
			last := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n", Table: prefix + "last"}
			create := func(ctx context.Context) error {
				return errors.Join(inbox.CreateTable(ctx), outbox.CreateTable(ctx), last.CreateTable(ctx))
			}
			check(create(b.ctx))
			check(oncesql.InTx(b.ctx, db.DB, func(ctx context.Context, tx *sql.Tx) error {
				must(inbox.Record(ctx, tx, "1"))
				check(outbox.Add(ctx, tx, &oncemq.Message{To: "out", GroupID: "g"}))
				must(tx.Exec("INSERT INTO " + last.Table + " VALUES ('n', '1')"))
				ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
				defer cancel()
				return create(ctx)
			}))
		}
	})
}

// addGroups adds one message to each of n groups.
func addGroups(ctx context.Context, o *oncesql.Outbox, tx *sql.Tx, prefix string, n int) error {
	for i := range n {
		if err := o.Add(ctx, tx, &oncemq.Message{To: "out", GroupID: fmt.Sprint(prefix, i)}); err != nil {
			return err
		}
	}
	return nil
}

func TestOutboxGroupsDoNotFillTheLockTable(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), newDatabase(t, "pgx")
	o := &oncesql.Outbox{DB: db.DB}
	check(o.CreateTable(ctx))
	const here = "pg_locks WHERE locktype = 'advisory' AND " +
		"database = (SELECT oid FROM pg_database WHERE datname = current_database())"
	groups := testkit.Count(3600, 5000, 50_000)
	bulk := must(db.Begin())
	check(addGroups(ctx, o, bulk, "g", groups))
	if locks := db.count(here); locks > 3200 {
		t.Errorf("%d groups hold %d locks", groups, locks)
	}

	var late sync.WaitGroup // adds to a group that has no lock of its own, and still has to wait
	late.Go(func() { add(ctx, o, &oncemq.Message{To: "out", GroupID: fmt.Sprint("g", groups-1)}) })
	until("the late writer waits", func() bool { return db.count(here+" AND NOT granted") == 1 })
	check(bulk.Commit())
	late.Wait()
	want(t, "rows", db.count("oncemq_outbox"), groups+1)
}

// addTwice runs two overlapping transactions, which each add to n groups of their own, and returns their errors.
func addTwice(ctx context.Context, db database, n int) (errs [2]error) {
	o := &oncesql.Outbox{DB: db.DB}
	check(o.CreateTable(ctx))
	var begun, writers sync.WaitGroup
	begun.Add(2)
	for i, prefix := range []string{"a", "b"} {
		writers.Go(func() {
			errs[i] = oncesql.InTx(ctx, db.DB, func(ctx context.Context, tx *sql.Tx) error {
				check(addGroups(ctx, o, tx, prefix+"-first", 1))
				begun.Done()
				begun.Wait()
				return addGroups(ctx, o, tx, prefix, n-1)
			})
		})
	}
	writers.Wait()
	return errs
}

func TestOutboxLargeTransactionsDoNotDeadlock(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	db := newDatabase(t, "pgx")
	want(t, "errors", addTwice(t.Context(), db, 510), [2]error{})
	want(t, "rows", db.count("oncemq_outbox"), 2*510)
}

// Each transaction needs more than half of the lock table. One must give way before the table is full.
func TestOutboxOneOfTwoHugeTransactionsCommits(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	_, db := ownPostgres(t, "max_locks_per_transaction=10", "deadlock_timeout=10")
	errs := addTwice(t.Context(), db, 510)
	err := errors.Join(errs[:]...)
	wantError(t, err, oncemq.ErrRetryLater)
	want(t, "a deadlock in "+err.Error(), strings.Contains(err.Error(), "40P01"), true)
	want(t, "rows", db.count("oncemq_outbox"), 510)
}

// The message is all zeros, which a driver that interpolates arguments would escape to twice the size.
func TestOutboxChecksMariaDBsPacketSize(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "mysql")
	o := relayed(t, b, db.reopen(t, db.DSN+"?interpolateParams=true"), 10*time.Millisecond, 1)
	const packet = 16 << 20
	check(oncesql.InTx(b.ctx, o.DB, func(ctx context.Context, tx *sql.Tx) error {
		err := o.Add(ctx, tx, &oncemq.Message{To: "out", Data: make([]byte, packet)})
		if err == nil || !strings.Contains(err.Error(), "max_allowed_packet") || oncemq.IsRetryLater(err) {
			t.Errorf("a message of the packet's size: %v", err)
		}
		return o.Add(ctx, tx, &oncemq.Message{To: "out", Data: make([]byte, packet-1200)})
	}))
	want(t, "bytes", len(must(b.receiver("out").Receive(b.ctx)).Message.Data), packet-1200)
}
