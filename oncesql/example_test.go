package oncesql_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncetest"
)

// The examples share these. The tests, which need more drivers, are in test/guarantees/database.
var (
	ctx     = context.Background()
	urls    string
	db      *sql.DB
	client  *oncemq.Client
	session *oncemq.Session
)

// noDatabase is why there is no database, or "".
var noDatabase string

func needDatabase(t *testing.T) {
	t.Helper()
	if noDatabase != "" {
		t.Skip(noDatabase)
	}
}

// An example cannot skip itself, so this test reports the skip for all of them.
func TestExamplesHaveADatabase(t *testing.T) {
	needDatabase(t)
	check(db.Ping())
}

func runWithoutDatabase(m *testing.M, reason string) {
	noDatabase = reason
	skip := flag.Lookup("test.skip").Value
	check(skip.Set(strings.TrimSuffix("^Example|"+skip.String(), "|")))
	m.Run()
}

func TestMain(m *testing.M) {
	if flag.Parse(); testing.Short() {
		runWithoutDatabase(m, "-short starts no PostgreSQL")
		return
	}
	server, err := localcluster.StartPostgres(ctx, "max_prepared_transactions=2")
	if errors.Is(err, localcluster.ErrNoPostgres) && os.Getenv("ONCEMQ_SETUP") == "" {
		runWithoutDatabase(m, err.Error())
		return
	}
	defer must(server, err).Close()
	db = must(sql.Open("pgx", server.URL))
	must(db.Exec("CREATE TABLE sales (fruit TEXT)"))
	cluster := must(oncetest.Start(1))
	defer cluster.Close()
	urls = cluster.URLs()
	client = must(oncemq.Dial(ctx, urls, nil))
	session = must(client.OpenSession(ctx, nil))
	m.Run()
}

// must and check stand in for real error handling.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func sold(fruit string) (n int) {
	check(db.QueryRow("SELECT count(*) FROM sales WHERE fruit = $1", fruit).Scan(&n))
	return n
}

func receive(queue string) any {
	return must(must(session.NewReceiver(ctx, queue, nil)).Receive(ctx)).Message.Value
}

type order struct{ Fruit string }

// A request places an order, and a handler records the sale and tells the packers.
func ExampleService() {
	// This database has another program's tables too, so the service must be told which are its own.
	options := &oncesql.ServiceOptions{InboxTable: "oncemq.inbox", OutboxTable: "oncemq.outbox"}
	service := must(oncesql.NewService("shop", urls, db, options))
	oncesql.Handle(service, "new-orders", &oncesql.HandlerOptions{Concurrency: 2},
		func(ctx context.Context, tx *sql.Tx, o order) error {
			if _, err := tx.ExecContext(ctx, "INSERT INTO sales VALUES ($1)", o.Fruit); err != nil {
				return err
			}
			return service.Send(ctx, tx, "packers", o, nil)
		})
	check(service.Start(ctx))

	err := service.Transaction(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return service.Send(ctx, tx, "new-orders", order{"grapes"}, &oncemq.Message{GroupID: "customer 7"})
	})
	if errors.Is(err, oncesql.ErrCommitUnknown) {
		fmt.Println("ask the caller to try again")
	}
	fmt.Println(receive("packers"), sold("grapes"), service.Health(ctx).Database)
	check(service.Stop(ctx))
	// Output: {"Fruit":"grapes"} 1 true
}

// A migration creates the tables, and the service runs until its context ends.
func ExampleService_DDL() {
	options := &oncesql.ServiceOptions{NoCreateTables: true, InboxTable: "seen", OutboxTable: "pending"}
	service := must(oncesql.NewService("stock", urls, db, options))
	for _, statement := range must(service.DDL(oncesql.PostgreSQL)) {
		must(db.Exec(statement))
	}
	running, stop := context.WithCancel(ctx)
	oncesql.Handle(service, "counts", nil, func(_ context.Context, _ *sql.Tx, m *oncemq.Message) error {
		fmt.Println(m.Value)
		stop() // the handler still commits
		return nil
	})
	check(client.Send(ctx, "counts", oncemq.NewText("7 melons")))
	check(service.Run(running))
	// Output: 7 melons
}

// A batch handler gets several messages in one transaction. Each send names its cause.
func ExampleHandleBatch() {
	options := &oncesql.ServiceOptions{InboxTable: "oncemq.inbox", OutboxTable: "oncemq.outbox"}
	service := must(oncesql.NewService("market", urls, db, options))
	batches := &oncesql.BatchOptions{HandlerOptions: oncesql.HandlerOptions{Concurrency: 1}, Size: 2, Wait: time.Minute}
	oncesql.HandleBatch(service, "baskets", batches, func(ctx context.Context, tx *sql.Tx, orders []order) error {
		for i, o := range orders {
			if err := service.Send(oncesql.CausedBy(ctx, i), tx, "tags", o.Fruit, nil); err != nil {
				return err
			}
		}
		return service.Send(oncesql.CausedByBatch(ctx), tx, "totals", len(orders), nil)
	})
	check(service.Start(ctx))
	for _, fruit := range []string{"limes", "dates"} {
		check(client.Send(ctx, "baskets", must(oncemq.NewJSON(order{fruit}))))
	}
	fmt.Println(receive("totals"))
	check(service.Stop(ctx))
	// Output: 2
}

// A unit test of a handler needs no broker.
func ExampleService_Deliver() {
	options := &oncesql.ServiceOptions{InboxTable: "oncemq.inbox", OutboxTable: "oncemq.outbox"}
	service := must(oncesql.NewService("grocer", urls, db, options))
	problems := map[string]error{
		"wet":    errors.New("the scales are broken"),
		"green":  oncemq.RetryAfter(time.Hour),
		"rotten": oncemq.Reject(errors.New("it cannot be sold")),
	}
	oncesql.Handle(service, "crates", nil, func(ctx context.Context, tx *sql.Tx, o order) error {
		label := fmt.Sprint(o.Fruit, ", attempt ", oncesql.AttemptOf(ctx).Number)
		return errors.Join(service.Send(ctx, tx, "labels", label, nil), problems[o.Fruit])
	})
	for fruit, outcome := range map[string]oncesql.Outcome{
		"ripe": oncesql.Committed, "wet": oncesql.Failed, "green": oncesql.Retry, "rotten": oncesql.Rejected,
	} {
		result := must(service.Deliver(ctx, "crates", order{fruit}))
		if result.Outcome != outcome {
			fmt.Println(fruit, result.Outcome, result.Err)
		}
		for _, m := range result.Sent {
			fmt.Println(m.To, m.Value)
		}
	}
	// Output: labels "ripe, attempt 1"
}

func ExampleService_TransactionAt() {
	options := &oncesql.ServiceOptions{InboxTable: "oncemq.inbox", OutboxTable: "oncemq.outbox"}
	service := must(oncesql.NewService("rooms", urls, db, options))
	var level string
	check(service.TransactionAt(ctx, sql.LevelSerializable, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SHOW transaction_isolation").Scan(&level)
	}))
	fmt.Println(level)
	// Output: serializable
}

func ExampleService_SendAll() {
	options := &oncesql.ServiceOptions{InboxTable: "oncemq.inbox", OutboxTable: "oncemq.outbox"}
	service := must(oncesql.NewService("grocer", urls, db, options))
	oncesql.Handle(service, "harvests", nil, func(ctx context.Context, tx *sql.Tx, fruits []string) error {
		var all []oncesql.Outgoing
		for _, fruit := range fruits {
			all = append(all, oncesql.Outgoing{Address: "offers", Value: fruit, Fields: &oncemq.Message{GroupID: fruit}})
		}
		return service.SendAll(ctx, tx, all)
	})
	for _, m := range must(service.Deliver(ctx, "harvests", []string{"figs", "dates"})).Sent {
		fmt.Println(m.To, m.Value)
	}
	// Output:
	// offers "figs"
	// offers "dates"
}

// An order is delivered twice but recorded as one sale.
func ExampleInbox() {
	inbox := &oncesql.Inbox{DB: db, Consumer: "sales"}
	check(inbox.CreateTable(ctx))
	orders := must(session.NewReceiver(ctx, "orders", nil))
	for _, id := range []any{"order-1", "order-1", nil} {
		check(must(session.Sender(ctx, "orders")).Send(ctx, &oncemq.Message{ID: id, Value: "pears"}))
		d := must(orders.Receive(ctx))
		err := inbox.Handle(ctx, d, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO sales VALUES ($1)", d.Message.Value)
			return err
		})
		fmt.Println(id, sold("pears"), errors.Is(err, oncesql.ErrNoID))
	}
	fmt.Println("forgotten:", must(inbox.Clean(ctx, time.Now().AddDate(0, -1, 0))))

	tx := must(db.Begin()) // for callers that have their own transaction
	defer tx.Rollback()
	fmt.Println("fresh:", must(inbox.Record(ctx, tx, "order-1")))
	// Output:
	// order-1 1 false
	// order-1 1 false
	// <nil> 1 true
	// forgotten: 0
	// fresh: false
}

// The message is sent if the row is committed, and only then.
func ExampleOutbox() {
	outbox := &oncesql.Outbox{DB: db}
	check(outbox.CreateTable(ctx))
	running, stop := context.WithCancel(ctx)
	defer stop()
	go func() { _ = outbox.Relay(running, client) }()

	tx := must(db.Begin())
	must(tx.Exec("INSERT INTO sales VALUES ('plums')"))
	check(outbox.Add(ctx, tx, &oncemq.Message{To: "shipping", GroupID: "customer 7", Value: "plums"}))
	check(outbox.AddAll(ctx, tx, []*oncemq.Message{{To: "boxing", Value: "box"}, {To: "printing", Value: "label"}}))
	check(tx.Commit())
	fmt.Println(sold("plums"), receive("shipping"), receive("boxing"), receive("printing"))
	// Output: 1 plums box label
}

// A health check reports the rows that wait, and why some of them cannot go.
func ExampleOutbox_Status() {
	outbox := &oncesql.Outbox{DB: db, Table: "watched"}
	check(outbox.CreateTable(ctx))
	tx := must(db.Begin())
	check(outbox.Add(ctx, tx, &oncemq.Message{To: "shipping"}))
	check(tx.Commit())

	status := must(outbox.Status(ctx))
	fmt.Println(status.Rows, "waiting,", status.BlockedRows, "blocked")
	for _, b := range status.Blocked {
		fmt.Println(b.Rows, "for", b.Address, "because", b.Reason)
	}
	// Output: 1 waiting, 0 blocked
}

func ExampleLastResource() {
	both := &oncesql.LastResource{Client: client, DB: db, Name: "shop"}
	check(both.CreateTable(ctx))
	check(both.Recover(ctx)) // and again every few seconds

	tx, sqlTx := must(session.Begin(ctx)), must(db.Begin())
	must(sqlTx.Exec("INSERT INTO sales VALUES ('figs')"))
	check(tx.Send(ctx, must(session.Sender(ctx, "packing")), oncemq.NewText("figs")))
	fmt.Println(oncemq.OutcomeOf(both.Commit(ctx, tx, sqlTx)), sold("figs"), receive("packing"))
	// Output: committed 1 figs
}

func ExampleXA() {
	xa := &oncesql.XA{Client: client, Name: "shop", Databases: map[string]*sql.DB{"north": db, "south": db}}
	err := xa.InTx(ctx, session, func(tx *oncemq.Tx, db map[string]*sql.Conn) error {
		must(db["north"].ExecContext(ctx, "INSERT INTO sales VALUES ('dates')"))
		must(db["south"].ExecContext(ctx, "INSERT INTO sales VALUES ('dates')"))
		return tx.Send(ctx, must(session.Sender(ctx, "billing")), oncemq.NewText("dates"))
	})
	fmt.Println(oncemq.OutcomeOf(err), sold("dates"), receive("billing"))

	for _, orphan := range must(xa.Recover(ctx)) { // at the start, and every few seconds
		fmt.Println("look into", orphan.Database, "for", orphan.XID())
	}
	// Output: committed 2 dates
}

func ExampleLastResource_InTx() {
	both := &oncesql.LastResource{Client: client, DB: db, Name: "shop"}
	if err := both.CreateTable(ctx); errors.Is(err, oncesql.ErrLocalLocks) {
		fmt.Println("use an inbox and an outbox with this database:", err)
		return
	}
	tx := must(session.Begin(ctx))
	check(tx.Send(ctx, must(session.Sender(ctx, "labels")), oncemq.NewText("limes")))
	err := both.InTx(ctx, tx, func(ctx context.Context, sqlTx *sql.Tx) error {
		_, err := sqlTx.ExecContext(ctx, "INSERT INTO sales VALUES ('limes')")
		return err
	})
	fmt.Println(oncemq.OutcomeOf(err), sold("limes"), receive("labels"))
	// Output: committed 1 limes
}

// A function that ignores an error cannot commit half of its work.
func ExampleInTx() {
	err := oncesql.InTx(ctx, db, func(ctx context.Context, tx *sql.Tx) error {
		must(tx.ExecContext(ctx, "INSERT INTO sales VALUES ('kiwis')"))
		_, _ = tx.ExecContext(ctx, "SELECT 1/0")
		return nil
	})
	fmt.Println(errors.Is(err, oncesql.ErrTxEnded), sold("kiwis"))
	// Output: true 0
}

// Rows must be closed before the transaction is used for anything else.
func ExampleErrRowsOpen() {
	err := oncesql.InTx(ctx, db, func(ctx context.Context, tx *sql.Tx) error {
		rows := must(tx.QueryContext(ctx, "SELECT 1 UNION SELECT 2"))
		defer func() { _ = rows.Close() }() // too late for Add
		return (&oncesql.Outbox{DB: db}).Add(ctx, tx, &oncemq.Message{To: "shipping"})
	})
	fmt.Println(errors.Is(err, oncesql.ErrRowsOpen))
	// Output: true
}

// A read-only database is not the message's fault, but a division by zero is.
func ExampleClassify() {
	tx := must(db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true}))
	_, err := tx.ExecContext(ctx, "INSERT INTO sales VALUES ('lemons')")
	check(tx.Rollback())
	fmt.Println(oncemq.IsRetryLater(oncesql.Classify(err)))

	_, err = db.ExecContext(ctx, "SELECT 1/0")
	fmt.Println(oncemq.IsRetryLater(oncesql.Classify(err)))
	// Output:
	// true
	// false
}

// One database transaction takes a batch of messages, of which one is a repeat.
func ExampleInbox_RecordDelivery() {
	inbox := &oncesql.Inbox{DB: db, Consumer: "returns"}
	check(inbox.CreateTable(ctx))
	returns := must(session.NewReceiver(ctx, "returns", nil))
	var batch []*oncemq.Delivery
	for _, id := range []string{"return-1", "return-2", "return-1"} {
		check(must(session.Sender(ctx, "returns")).Send(ctx, &oncemq.Message{ID: id}))
		batch = append(batch, must(returns.Receive(ctx)))
	}
	check(oncesql.InTx(ctx, db, func(ctx context.Context, tx *sql.Tx) error {
		for _, d := range batch {
			fmt.Println(d.Message.ID, "is new:", must(inbox.RecordDelivery(ctx, tx, d)))
		}
		return nil
	}))
	for _, d := range batch {
		check(d.Accept(ctx)) // only after the commit
	}
	// Output:
	// return-1 is new: true
	// return-2 is new: true
	// return-1 is new: false
}

// Print the statements for a migration tool, instead of calling CreateTable.
func ExampleInbox_DDL() {
	for _, statement := range must(new(oncesql.Inbox).DDL(oncesql.SQLite)) {
		fmt.Println(strings.ReplaceAll(statement, "NULL, ", "NULL,\n  ") + ";")
	}
	// Output:
	// CREATE TABLE IF NOT EXISTS oncemq_inbox (consumer TEXT NOT NULL,
	//   id TEXT NOT NULL,
	//   handled_at BIGINT NOT NULL,
	//   PRIMARY KEY (consumer, id));
	// CREATE INDEX IF NOT EXISTS oncemq_inbox_age ON oncemq_inbox (consumer, handled_at);
}

func ExampleDatabase() {
	for _, database := range []oncesql.Database{oncesql.PostgreSQL, oncesql.MariaDB, oncesql.MySQL} {
		migration := must(new(oncesql.Outbox).DDL(database))
		migration = append(migration, must(new(oncesql.LastResource).DDL(database))...)
		fmt.Println(database, "needs", len(migration), "statements")
	}
	// Output:
	// postgresql needs 2 statements
	// mariadb needs 3 statements
	// mysql needs 3 statements
}

// What an inbox's function sends on is new work, and gets another ID unless the program keeps it.
func ExampleInbox_Handle_keepID() {
	inbox := &oncesql.Inbox{DB: db, Consumer: "complaints"}
	check(inbox.CreateTable(ctx))
	check(must(session.Sender(ctx, "complaints")).Send(ctx, &oncemq.Message{DuplicateID: "complaint-7"}))
	delivery := must(must(session.NewReceiver(ctx, "complaints", nil)).Receive(ctx))
	check(inbox.Handle(ctx, delivery, func(ctx context.Context, _ *sql.Tx) error {
		voucher := *delivery.Message
		voucher.KeepID()
		return must(session.Sender(ctx, "vouchers")).Send(ctx, &voucher)
	}))
	fmt.Println(must(must(session.NewReceiver(ctx, "vouchers", nil)).Receive(ctx)).Message.DuplicateID)
	// Output: complaint-7
}
