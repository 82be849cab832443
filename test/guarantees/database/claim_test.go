package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// productionNode is a cluster of one node without --dev. Only such a cluster claims an outbox.
type productionNode struct {
	localcluster.Process
	t                 *testing.T
	url, data, config string
}

func newProductionNode(t *testing.T) *productionNode {
	dir, addresses := t.TempDir(), must(localcluster.FreeAddrs(3))
	n := &productionNode{t: t, data: filepath.Join(dir, "data"), config: filepath.Join(dir, "node.yaml")}
	n.url = "amqp://shop:a-long-password@" + addresses[0]
	const settings = "data: %s\nlisten: %s\nadmin: %s\npeer-listen: %s\ndisk-reserve: 16MiB\nsasl-plain: true\n"
	check(os.WriteFile(n.config, fmt.Appendf(nil, settings, n.data, addresses[0], addresses[1], addresses[2]), 0o600))
	n.Args, n.Log = []string{cluster.Binary(t), "serve", "-c", n.config}, filepath.Join(dir, "log")
	t.Cleanup(func() { check(n.Stop(syscall.SIGKILL)) })
	n.startAfter("cluster", "init")
	n.run("user", "add", "shop", "--role", "client", "--password-file", "-")
	return n
}

func (n *productionNode) run(args ...string) {
	_, text, err := cluster.Run(n.t, "a-long-password", append(args, "-c", n.config)...)
	want(n.t, text, err, nil)
}

// startAfter starts the node on the data that a command creates.
func (n *productionNode) startAfter(command ...string) {
	check(errors.Join(n.Stop(syscall.SIGTERM), os.RemoveAll(n.data)))
	n.run(command...)
	check(n.Start())
	n.run("check", "ready", "--wait", "2m")
}

// wantNext consumes a message of the queue "out".
func (n *productionNode) wantNext(body string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), testkit.Patience)
	defer cancel()
	c := must(oncemq.Dial(ctx, n.url, &oncemq.Config{Failover: patient}))
	defer func() { check(c.Close(ctx)) }()
	d := must(must(must(c.OpenSession(ctx, nil)).NewReceiver(ctx, "out", nil)).Receive(ctx))
	want(n.t, "the message", fmt.Sprint(d.Message.Value), body)
	check(d.Accept(ctx))
}

type sqlService = oncesql.Service[*sql.Tx]

func newSQLService(t *testing.T, url string, db database, opts oncesql.ServiceOptions) *sqlService {
	opts.OnError = func(error) {}
	s := must(oncesql.NewService("shop", url, db.DB, &opts))
	t.Cleanup(func() { check(s.Stop(t.Context())) })
	return s
}

func sendNumber(ctx context.Context, s *sqlService, n int) error {
	return s.Transaction(ctx, func(ctx context.Context, tx *sql.Tx) error { return s.Send(ctx, tx, "out", n, nil) })
}

// startClaimant returns a service whose relay has claimed the outbox and sent a message.
func (n *productionNode) startClaimant(db database, opts oncesql.ServiceOptions) *sqlService {
	s := newSQLService(n.t, n.url, db, opts)
	check(s.Start(n.t.Context()))
	check(sendNumber(n.t.Context(), s, 0))
	n.wantNext("0")
	until("the outbox is empty", func() bool { return s.Health(n.t.Context()).Outbox.Rows == 0 })
	return s
}

// refusalOf is probe.refusal for a service of the test's own.
func refusalOf(t *testing.T, s *sqlService) string {
	defer func() { check(s.Stop(t.Context())) }()
	err := s.Start(t.Context())
	if err == nil {
		until("the service is unhealthy", func() bool { return !s.Health(t.Context()).Database })
		err = sendNumber(t.Context(), s, -1)
	}
	return fmt.Sprint(err)
}

// copyOf copies a database of the shared server. It must have no other users.
func copyOf(t *testing.T, db database) database {
	var name string
	check(db.QueryRow("SELECT current_database()").Scan(&name))
	db.SetMaxIdleConns(0)
	copied := newName()
	createDatabase(source{"pgx", postgres().URL}, copied+" TEMPLATE "+name)
	return db.reopen(t, strings.Replace(db.DSN, "/"+name+"?", "/"+copied+"?", 1))
}

func TestAnotherClusterTakesTheOutboxOfACopy(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	production, staging, db := newProductionNode(t), newProductionNode(t), newDatabase(t, "pgx")
	var defaults oncesql.ServiceOptions
	check(production.startClaimant(db, defaults).Stop(t.Context()))
	empty := copyOf(t, db)
	check(sendNumber(t.Context(), newSQLService(t, noBroker, db, defaults), 7))
	filled := copyOf(t, db)
	check(production.Stop(syscall.SIGKILL))
	cure(t, refusalOf(t, newSQLService(t, staging.url, db, defaults)), "serves another cluster")

	staging.startClaimant(empty, defaults)
	cure(t, refusalOf(t, newSQLService(t, newBroker(t).URLs(), empty, defaults)), "serves another cluster")

	must(filled.Exec(cure(t, refusalOf(t, newSQLService(t, staging.url, filled, defaults)), "To send")))
	check(newSQLService(t, staging.url, filled, defaults).Start(t.Context()))
	staging.wantNext("7")
}

func TestAClaimOutlastsARestartOfItsDatabase(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	server, db := ownPostgres(t)
	db.SetMaxIdleConns(0) // a restart would break them
	var defaults oncesql.ServiceOptions
	production, developer := newProductionNode(t), newBroker(t)
	owner := production.startClaimant(db, defaults)
	restart := func() { check(errors.Join(server.Kill(), server.Start(t.Context()))) }
	const place = "SELECT handled_at FROM oncemq.inbox WHERE id LIKE 'outbox@%'"
	var before int64
	check(db.QueryRow(place).Scan(&before))

	// The relay renews its claim even without its cluster.
	check(production.Stop(syscall.SIGKILL))
	restart()
	oldPlace := fmt.Sprint("oncemq.inbox WHERE handled_at = ", before)
	until("the place is renewed", func() bool { return db.count(oldPlace) == 0 })
	check(owner.Stop(t.Context()))
	cure(t, refusalOf(t, newSQLService(t, developer.URLs(), db, defaults)), "serves another cluster")

	// A relay that has seen the original does not take it for a copy later.
	refusals := startRelayOf(t, developer, db)
	awaitRefusal(t, refusals)
	restart()
	for range 3 { // two may be from before the restart
		awaitRefusal(t, refusals)
	}
}

// startRelayOf runs a separate relay on a service's outbox until the test ends, and returns the errors that it logs.
func startRelayOf(t *testing.T, b *broker, db database) <-chan error {
	logged, ended := make(chan error, 1), make(chan error)
	outbox := &oncesql.Outbox{DB: db.DB, Table: "oncemq.outbox", Logger: loggerOf(logged)}
	go func() { ended <- outbox.Relay(t.Context(), b.client) }()
	t.Cleanup(func() { wantError(t, <-ended, context.Canceled) })
	return logged
}

func awaitRefusal(t *testing.T, logged <-chan error) {
	t.Helper()
	for end := time.After(testkit.Patience); ; {
		select {
		case err := <-logged:
			if strings.Contains(err.Error(), "serves another cluster") {
				return
			}
		case <-end:
			t.Fatal("the relay is not refused")
		}
	}
}

// loggerOf returns a logger that passes on the errors of its records, unless the channel is full.
func loggerOf(logged chan<- error) *slog.Logger {
	pass := func(_ []string, a slog.Attr) slog.Attr {
		if err, ok := a.Value.Any().(error); ok {
			select {
			case logged <- err:
			default:
			}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: pass}))
}

// The owner's renewal of the place stays uncommitted for longer than the other relay's wait, as if it needed a standby.
func TestAClaimStaysIfItsOwnerReturnsWhileAnotherRelayWaits(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	db := newDatabase(t, "pgx")
	check(newProductionNode(t).startClaimant(db, oncesql.ServiceOptions{}).Stop(t.Context()))
	const move = "UPDATE oncemq.inbox SET handled_at = -handled_at WHERE id LIKE 'outbox@%'"
	must(db.Exec(move))
	developer, owner := newBroker(t), must(db.Begin())
	must(owner.Exec(move))
	refusals := startRelayOf(t, developer, db)
	until("the other waits for the renewal", func() bool {
		return db.count("pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'") > 0
	})
	check(owner.Commit())
	awaitRefusal(t, refusals)
}

func TestAServiceClaimsAnOutboxOfAnyName(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	production, developer := newProductionNode(t), newBroker(t)
	for _, kind := range []string{"pgx", "mysql", "sqlite"} {
		db := newDatabase(t, kind)
		for _, name := range []string{"events", "shop_outbox"} {
			opts := oncesql.ServiceOptions{OutboxTable: name}
			check(production.startClaimant(db, opts).Stop(t.Context()))
			must(db.Exec(cure(t, refusalOf(t, newSQLService(t, developer.URLs(), db, opts)), "serves another cluster")))
			check(newSQLService(t, developer.URLs(), db, opts).Start(t.Context()))
		}
	}
}

func TestAClaimOnAnOutboxOutlastsARestoreOfItsCluster(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	n, db, backup := newProductionNode(t), newDatabase(t, "pgx"), filepath.Join(t.TempDir(), "backup")
	check(n.startClaimant(db, oncesql.ServiceOptions{}).Stop(t.Context()))
	n.run("backup", "create", backup)
	n.startAfter("backup", "restore", backup, "--data", n.data)
	n.startClaimant(db, oncesql.ServiceOptions{})
}
