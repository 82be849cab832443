package history

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// beforeReplays is the last release whose clients know nothing of replays.
const beforeReplays = "78410a60"

// books is a database with a table of payments. The table has no unique key, so duplicate work shows.
type books struct {
	*site
	db        *sql.DB
	name, url string // name is also that of the queue
}

// worker starts to consume a queue.
type worker func(b *books, queue string) (stop func())

func TestReplayThroughAnInbox(t *testing.T) {
	cluster.NeedSetup(t, "/usr/lib/postgresql")
	cluster.NeedSetup(t, "../../../.cache/proton/libraries")
	s := newSite(t, 1)
	server := must(localcluster.StartPostgres(s.ctx, "fsync=off", "autovacuum=off", "jit=off"))
	defer func() { check(server.Close()) }()
	play := func(name string, story func(*books, worker), w worker) {
		s.scenario(name, func(s *site) {
			b := &books{site: s, name: name, url: strings.Replace(server.URL, "/postgres?", "/"+name+"?", 1)}
			b.postgres("psql", server.URL, "-c", "CREATE DATABASE "+name)
			b.db = must(sql.Open("pgx", b.url))
			defer func() { check(b.db.Close()) }()
			must(b.db.Exec("CREATE TABLE booked (n BIGINT)"))
			story(b, w)
		})
	}
	play("restore_go", restoreAndRedo, bookInGo)
	for _, way := range []string{"outbox", "recorded"} {
		play(way+"_go", restoreAnOutbox, passOnInGo)
		play(way+"_python", restoreAnOutbox, func(b *books, queue string) func() {
			return b.spawn(cluster.Python(b.t, "worker.py", "pass-on", b.URLs(), queue, b.url))
		})
	}
	play("second_database_go", redeliverToASecondDatabase, nil)
	play("forward_go", forwardAgain, splitInGo)
	play("forward_python", forwardAgain, func(b *books, queue string) func() {
		return b.spawn(cluster.Python(b.t, "worker.py", "split", b.URLs(), queue, b.name))
	})
	play("put_off_go", restoreWhatWasPutOff, putOffInGo)
	play("put_off_python", restoreWhatWasPutOff, putOffInPython)
	play("recipe_bad_release", afterABadRelease(false), nil)
	if !testkit.Long() {
		return
	}
	play("recipe_bad_release_in_order", afterABadRelease(true), nil)
	play("recipe_restore", afterARestore(false), nil)
	play("recipe_restore_in_order", afterARestore(true), nil)
	play("recipe_put_off_go", redoInAnotherQueue, putOffInGo)
	play("recipe_put_off_python", redoInAnotherQueue, putOffInPython)
	tree := oldversions.Tree(t, beforeReplays)
	play("restore_python", restoreAndRedo, bookInPython())
	play("restore_released_python", restoreAndRedo, bookInPython("PYTHONPATH="+tree+"/python"))
	play("restore_released_go", restoreAndRedo, bookInReleasedGo(t, tree))
}

// payment has each kind of ID in turn, and sometimes a high priority.
func payment(n int) *oncemq.Message {
	m := order(n)
	switch n % 5 {
	case 0:
		m.DuplicateID = fmt.Sprint("payment-", n)
	case 1:
		m.ID = uint64(n)
	case 2:
		m.ID = oncemq.UUID{byte(n), byte(n >> 8), 1}
	case 3:
		m.ID = fmt.Append(nil, n)
	}
	if n%3 == 0 {
		m.Priority = 7
	}
	return m
}

func restoreAndRedo(b *books, book worker) {
	payments := testkit.Count(30, 100, 2000)
	dump := filepath.Join(b.t.TempDir(), "books.dump")
	b.send(b.name, 1, payments/2, payment)
	b.drain(b.name, book)
	b.postgres("pg_dump", "--format=custom", "--file", dump, b.url)
	b.send(b.name, payments/2+1, payments, payment)
	b.send(b.name, payments-1, payments-1, payment) // a sender's repeat, which only the inbox can tell
	b.drain(b.name, book)
	b.wantBooked(payments, 1)

	b.postgres("pg_restore", "--clean", "--dbname", b.url, dump)
	b.wantBooked(payments/2, 1)
	b.run("msg replay --same-work --since 1h "+b.name, fmt.Sprintf("^%d messages were", payments+1))
	b.drain(b.name, book)
	b.wantBooked(payments, 1)
	b.t.Logf("restored to %d of %d payments; after the replay, each is booked once", payments/2, payments)

	b.run("msg replay --since 1h --new-work --name bad-release "+b.name, "")
	b.drain(b.name, book)
	b.wantBooked(payments, 2)
}

// A worker passes each payment on three times through an outbox: as it came, and as two equal new messages.
// It then loses its inbox's rows, while the next worker keeps its own.
func restoreAnOutbox(b *books, passOn worker) {
	const payments = 10
	source := b.name + ".first"
	outbox := &oncesql.Outbox{DB: b.db}
	check(outbox.CreateTable(b.ctx))
	defer b.relay(outbox)()
	wantBooked := func(times int) {
		b.t.Helper()
		b.drain(source, passOn)
		testkit.AwaitWithin(b.t, testkit.Patience, "the outbox is empty", func() bool {
			return must(outbox.Status(b.ctx)).Rows == 0
		})
		b.drain(b.name, bookInGo)
		b.wantBooked(payments, times)
	}
	b.send(source, 1, payments, payment)
	wantBooked(3)
	must(b.db.Exec("DELETE FROM oncemq_inbox WHERE consumer LIKE 'pass-on%'"))
	b.run("queue dedup clear "+b.name, "")
	b.run("msg replay --same-work "+source, "")
	wantBooked(3)
	b.run("msg replay --new-work --name again "+source, "")
	wantBooked(6)
}

// Each delivery of one message finds an empty inbox, as if it had gone to another database first. Its messages are new.
func redeliverToASecondDatabase(b *books, _ worker) {
	inbox, outbox := &oncesql.Inbox{DB: b.db, Consumer: "shards"}, &oncesql.Outbox{DB: b.db}
	check(errors.Join(inbox.CreateTable(b.ctx), outbox.CreateTable(b.ctx)))
	work := func(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
		must(b.db.Exec("DELETE FROM oncemq_inbox"))
		check(oncesql.InTx(ctx, b.db, func(ctx context.Context, tx *sql.Tx) error {
			must(inbox.RecordDelivery(ctx, tx, d))
			return outbox.Add(ctx, tx, &oncemq.Message{To: b.name + ".done"})
		}))
		if !d.Redelivered() {
			return d.Release(ctx)
		}
		return d.Reject(ctx, "closed")
	}
	awaitRejection := func() {
		testkit.AwaitWithin(b.t, testkit.Patience, "the message is a dead letter", func() bool {
			return b.depth("DLQ."+b.name) == 1
		})
	}
	b.send(b.name, 5, 5, payment)
	stop := b.handle(b.name, 1, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		if d.Redelivered() {
			return oncemq.RetryLater(errors.New("closed"))
		}
		return work(ctx, tx, d)
	})
	testkit.AwaitWithin(b.t, testkit.Patience, "the first delivery is handled", func() bool {
		return must(outbox.Status(b.ctx)).Rows == 1
	})
	stop()
	b.run("queue purge --yes "+b.name, "")
	b.run("msg replay --reason purged "+b.name, "^1 ")
	defer b.handle(b.name, 1, work)()
	awaitRejection()
	b.run("dlq retry --limit 1 DLQ."+b.name, "^1 ")
	awaitRejection()
	defer b.relay(outbox)()
	testkit.AwaitWithin(b.t, testkit.Patience, "the outbox is empty", func() bool {
		return must(outbox.Status(b.ctx)).Rows == 0
	})
	b.run("msg count "+b.name+".done", `^5\b`)
}

// A worker without an inbox splits each payment, and the inbox is at the next queue.
func forwardAgain(b *books, split worker) {
	const payments = 10
	source := b.name + ".whole"
	wantBooked := func(times int) {
		b.t.Helper()
		b.drain(source, split)
		b.drain(b.name, bookInGo)
		b.wantBooked(2*payments, times)
	}
	b.send(source, 1, payments, payment)
	wantBooked(1)
	b.run("queue dedup clear "+b.name, "")
	b.run("msg replay --same-work "+source, "")
	wantBooked(1)
	b.run("msg replay --new-work --name whole "+source, "")
	wantBooked(2)
	b.run("msg replay --new-work "+b.name, "")
	b.drain(b.name, bookInGo)
	b.wantBooked(2*payments, 4) // the parts of both works
}

func (b *books) relay(outbox *oncesql.Outbox) (stop func()) {
	ctx, cancel := context.WithCancel(b.ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = outbox.Relay(ctx, b.client) }) // it ends with ctx
	return func() {
		cancel()
		running.Wait()
	}
}

func (b *books) drain(queue string, w worker) {
	stop := w(b, queue)
	defer stop()
	testkit.AwaitWithin(b.t, testkit.ByForm(testkit.Patience, 10*time.Minute), "the queue is empty", func() bool {
		q, _, err := b.Nodes[0].Queue(b.ctx, queue)
		return err == nil && q.Depth == 0
	})
	if _, dead, _ := b.Nodes[0].Queue(b.ctx, "DLQ."+queue); dead {
		b.t.Fatal("dead letters:\n", b.run("msg browse -o json --limit 1 DLQ."+queue, ".*")[0])
	}
}

func (b *books) depth(queue string) int {
	q, _, err := b.Nodes[0].Queue(b.ctx, queue)
	check(err)
	return int(q.Depth)
}

func (b *books) wantBooked(payments, times int) {
	b.t.Helper()
	var got, least, most int
	const query = "SELECT count(*), min(times), max(times) FROM (SELECT count(*) AS times FROM booked GROUP BY n) AS t"
	check(b.db.QueryRow(query).Scan(&got, &least, &most))
	if got != payments || least != times || most != times {
		b.t.Fatalf("%d payments are booked %d to %d times; want %d, %d times each", got, least, most, payments, times)
	}
}

func (b *books) postgres(program string, args ...string) {
	found := must(filepath.Glob("/usr/lib/postgresql/*/bin/" + program))
	if out, err := exec.CommandContext(b.ctx, found[len(found)-1], args...).CombinedOutput(); err != nil {
		b.t.Fatalf("%s: %v: %s", program, err, out)
	}
}

func (b *books) spawn(cmd *exec.Cmd) (stop func()) {
	cmd.Stderr = b.t.Output()
	check(cmd.Start())
	return func() {
		check(cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
	}
}

func (b *books) handle(queue string, workers int, fn oncemq.Handler) (stop func()) {
	ctx, cancel := context.WithCancel(b.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := oncemq.Consume(ctx, b.client, queue, workers, fn); ctx.Err() == nil {
			b.t.Error(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func bookInGo(b *books, queue string) func() {
	inbox := &oncesql.Inbox{DB: b.db, Consumer: "books"}
	check(inbox.CreateTable(b.ctx))
	return b.handle(queue, 4, func(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
		return inbox.Handle(ctx, d, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO booked VALUES ($1)", d.Message.Value)
			return err
		})
	})
}

func passOnInGo(b *books, queue string) func() {
	inbox, outbox := &oncesql.Inbox{DB: b.db, Consumer: "pass-on"}, &oncesql.Outbox{DB: b.db}
	check(inbox.CreateTable(b.ctx))
	return b.handle(queue, 4, func(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
		passOn := func(ctx context.Context, tx *sql.Tx) error {
			same := *d.Message
			same.To = b.name
			fresh := &oncemq.Message{To: b.name, Value: same.Value, Properties: map[string]any{"a": 1, "b": 2}}
			return errors.Join(outbox.Add(ctx, tx, &same), outbox.Add(ctx, tx, fresh), outbox.Add(ctx, tx, fresh))
		}
		if !strings.HasPrefix(queue, "recorded") {
			return inbox.Handle(ctx, d, passOn)
		}
		return oncesql.InTx(ctx, b.db, func(ctx context.Context, tx *sql.Tx) error {
			if fresh, err := inbox.RecordDelivery(ctx, tx, d); !fresh {
				return err
			}
			return passOn(ctx, tx)
		})
	})
}

func splitInGo(b *books, queue string) func() {
	return b.handle(queue, 4, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		to := must(tx.Session().Sender(ctx, b.name))
		part := *d.Message
		part.Value = -numberOf(d.Message)
		return errors.Join(tx.Send(ctx, to, d.Message), tx.Send(ctx, to, &part))
	})
}

func bookInPython(env ...string) worker {
	return func(b *books, queue string) func() {
		cmd := cluster.Python(b.t, "worker.py", "book", b.URLs(), queue, b.url)
		cmd.Env = append(cmd.Env, env...)
		return b.spawn(cmd)
	}
}

func bookInReleasedGo(t *testing.T, tree string) worker {
	binary := filepath.Join(t.TempDir(), "bookkeeper")
	build := exec.Command("go", "build", "-trimpath", "-o", binary, must(filepath.Abs("testdata/bookkeeper/main.go")))
	build.Dir = tree + "/test"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return func(b *books, queue string) func() { return b.spawn(exec.Command(binary, b.URLs(), queue, b.url)) }
}
