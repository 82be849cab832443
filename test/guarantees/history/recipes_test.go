package history

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

// This file follows the recipes of replay.md, with that page's own commands.

const (
	customers = 3
	// stride is how many orders the business must get on by between two steps of a recipe.
	stride = 2 * customers
)

// business is a shop that sends orders until the audit. Its workers book each order, and send a receipt for it.
type business struct {
	*books
	dir      string
	inbox    *oncesql.Inbox
	outbox   *oncesql.Outbox
	sent     atomic.Int64
	isBad    atomic.Bool // whether the workers run the bad release
	fails    bool        // whether the bad release also rejects some orders
	stopShop func()
}

func openBusiness(b *books) *business {
	x := &business{
		books: b, dir: b.t.TempDir(), inbox: &oncesql.Inbox{DB: b.db, Consumer: "shop"}, outbox: &oncesql.Outbox{DB: b.db},
	}
	check(errors.Join(x.inbox.CreateTable(b.ctx), x.outbox.CreateTable(b.ctx)))
	must(b.db.Exec("ALTER TABLE booked ADD line SERIAL, ADD wrong BOOLEAN"))
	orders := must(b.session.Sender(b.ctx, b.name))
	open, closeShop := context.WithCancel(b.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for n := 1; open.Err() == nil; n++ {
			m := order(n)
			m.To = b.name
			m.GroupID = fmt.Sprint("customer-", n%customers)
			check(orders.Send(b.ctx, m))
			x.sent.Add(1)
			cluster.Hold(20 * time.Millisecond)
		}
	})
	x.stopShop = func() {
		closeShop()
		running.Wait()
	}
	b.t.Cleanup(x.stopShop)
	return x
}

var replaySuffix = regexp.MustCompile(`#replay-\w+`)

// work is a worker, with its relay.
func (x *business) work(_ *books, queue string) (stop func()) {
	stopRelay := x.relay(x.outbox)
	stopWorkers := x.handle(queue, 2, func(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
		if x.fails && x.isBad.Load() && numberOf(d.Message)%4 == 1 {
			return oncemq.Reject(errors.New("the bad release fails"))
		}
		return x.inbox.Handle(ctx, d, func(ctx context.Context, tx *sql.Tx) error {
			m, wrong := d.Message, x.isBad.Load()
			if _, err := tx.ExecContext(ctx, "INSERT INTO booked (n, wrong) VALUES ($1, $2)", m.Value, wrong); err != nil {
				return err
			}
			return x.outbox.Add(ctx, tx, &oncemq.Message{
				To: x.name + ".receipts", Value: m.Value, Properties: map[string]any{"wrong": wrong},
				DuplicateID: fmt.Sprint("receipt-", m.Value, replaySuffix.FindString(fmt.Sprint(m.ID))),
			})
		})
	})
	stop = func() {
		stopWorkers()
		stopRelay()
	}
	x.t.Cleanup(stop)
	return stop
}

// recipe returns the blocks of commands below a heading.
func recipe(heading string) (steps []string) {
	const page = "docs/operations/replay.md"
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../../"+page))), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, block := range manual.Parse(page, section).Blocks {
		steps = append(steps, block.Code)
	}
	return steps
}

// follow runs commands of the manual, once some more orders have arrived.
func (x *business) follow(commands string) {
	x.t.Helper()
	x.awaitMore("orders", x.sent.Load)
	const prelude = `program=$1 node=$2; oncemq() { "$program" "$@" --admin "$node"; }` + "\n"
	script := prelude + strings.ReplaceAll(commands, "purchases", x.name)
	cmd := exec.CommandContext(x.ctx, "bash", "-ec", script, "recipe", cluster.Binary(x.t), x.Nodes[0].Admin)
	cmd.Dir = x.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		x.t.Fatalf("%s%v: %s", commands, err, out)
	}
}

func (x *business) awaitMore(what string, count func() int64) {
	before := count()
	testkit.AwaitWithin(x.t, testkit.Patience, "there are more "+what, func() bool { return count() >= before+stride })
}

func (x *business) awaitBookings() {
	x.awaitMore("bookings", func() int64 { return x.count("booked") })
}

func (x *business) count(rows string) (n int64) {
	check(x.db.QueryRow("SELECT count(*) FROM " + rows).Scan(&n))
	return n
}

// audit closes the shop. Each order must then have one booking and one receipt that are right.
func (x *business) audit(inOrder bool) {
	x.awaitMore("orders", x.sent.Load)
	x.stopShop()
	testkit.AwaitWithin(x.t, testkit.Patience, "all work is done", func() bool {
		return x.depth(x.name) == 0 && must(x.outbox.Status(x.ctx)).Rows == 0
	})
	orders := int(x.sent.Load())
	x.wantBooked(orders, 1)
	receipts := map[int]int{}
	x.browse(x.name+".receipts", func(m *oncemq.Message, _ *adminapi.Message) {
		if !m.Properties["wrong"].(bool) {
			receipts[numberOf(m)]++
		}
	})
	for _, n := range numbers(1, orders) {
		if receipts[n] != 1 {
			x.t.Fatalf("order %d has %d right receipts", n, receipts[n])
		}
	}
	wrong, dead := x.count("booked WHERE wrong"), x.depth("DLQ."+x.name)
	late := x.count(fmt.Sprintf("(SELECT n, max(n) OVER (PARTITION BY n %% %d ORDER BY line) AS newest FROM booked) "+
		"AS t WHERE n < newest", customers))
	x.t.Logf("ledger: %d orders, each with one booking and one right receipt; %d wrong bookings, %d dead letters, "+
		"%d booked after a newer one of their group", orders, wrong, dead, late)
	if wrong > 0 || dead > 0 || (inOrder && late > 0) {
		x.t.Fail()
	}
}

// afterABadRelease stops neither the shop nor the workers.
func afterABadRelease(inOrder bool) func(*books, worker) {
	return func(b *books, _ worker) {
		x, steps := openBusiness(b), recipe("After a bad release")
		if inOrder {
			elsewhere := strings.NewReplacer("--new-work", "--new-work --to purchases.redo",
				"export purchases", "export purchases.redo")
			steps[1] = "oncemq queue create purchases.redo\n" + elsewhere.Replace(steps[1])
		}
		x.fails = !inOrder // a dead letter loses its place in its group
		x.isBad.Store(true)
		defer x.work(b, b.name)()
		x.awaitBookings()

		x.follow(steps[0])
		testkit.AwaitWithin(b.t, testkit.Patience, "nothing is in flight", func() bool {
			q, _, err := b.Nodes[0].Queue(b.ctx, b.name)
			return err == nil && q.InFlight == 0
		})
		x.isBad.Store(false)
		x.follow(steps[1])
		if x.fails {
			x.follow(steps[2])
		}
		exported := must(os.ReadFile(filepath.Join(x.dir, "undo.jsonl")))
		for _, id := range regexp.MustCompile(`order-(\d+)`).FindAllStringSubmatch(string(exported), -1) {
			must(b.db.Exec("DELETE FROM booked WHERE n = " + id[1]))
		}
		if inOrder {
			b.drain(b.name+".redo", x.work)
		}
		x.follow(steps[3])
		x.audit(inOrder)
	}
}

// afterARestore takes its backup while the workers run, and stops them only for the restore.
func afterARestore(inOrder bool) func(*books, worker) {
	return func(b *books, _ worker) {
		x := openBusiness(b)
		dump := filepath.Join(x.dir, "books.dump")
		stop := x.work(b, b.name)
		x.awaitBookings()
		b.postgres("pg_dump", "--format=custom", "--file", dump, b.url)
		x.awaitBookings()

		stop()
		b.postgres("pg_restore", "--clean", "--dbname", b.url, dump)
		if inOrder {
			x.follow(recipe("Keep a group's order")[0])
			b.drain(b.name+".redo", x.work)
		} else {
			x.follow(recipe("After a database restore")[0])
		}
		defer x.work(b, b.name)()
		x.audit(inOrder)
	}
}
