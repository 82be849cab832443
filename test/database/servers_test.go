package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/oncetest"
)

// atEnd stops the servers.
var atEnd []func()

func TestMain(m *testing.M) {
	if orders := os.Getenv(victimVariable); orders != "" {
		victim(orders)
		return
	}
	m.Run()
	for _, stop := range atEnd {
		stop()
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// until waits for a condition.
func until(what string, holds func() bool) {
	for end, tick := time.Now().Add(2*time.Minute), time.Tick(10*time.Millisecond); !holds(); <-tick {
		if time.Now().After(end) {
			panic("never: " + what)
		}
	}
}

var postgres = sync.OnceValue(func() *localcluster.Postgres {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	p := must(localcluster.StartPostgres(ctx, "max_prepared_transactions=20"))
	atEnd = append(atEnd, func() { check(p.Close()) })
	return p
})

const mariadbd = "/usr/sbin/mariadbd"

// mariadb is the server's DSN, up to the name of a database. It has no users, and no socket but in a directory of ours.
var mariadb = sync.OnceValue(func() string {
	dir := must(os.MkdirTemp("", "oncemq-mariadb-"))
	p := &localcluster.Process{Log: dir + "/log", Args: []string{
		mariadbd, "--no-defaults", "--datadir=" + dir, "--socket=" + dir + "/socket", "--skip-networking", "--skip-grant-tables", "--user=" + must(user.Current()).Username,
	}}
	check(p.Start())
	atEnd = append(atEnd, func() { check(errors.Join(p.Stop(syscall.SIGKILL), os.RemoveAll(dir))) })
	dsn := "root@unix(" + dir + "/socket)/"
	db := must(sql.Open("mysql", dsn))
	defer db.Close()
	until("MariaDB serves; see "+p.Log, func() bool { return db.Ping() == nil })
	return dsn
})

// source is a database.
type source struct{ Driver, DSN string }

type database struct {
	*sql.DB
	source
}

var made atomic.Int64

// needs skips where make setup hasn't installed something.
func needs(t testing.TB, path string) {
	if _, err := os.Stat(path); err != nil && os.Getenv("ONCEMQ_SETUP") == "" {
		t.Skipf("run make setup first: %v", err)
	}
}

// newDatabase makes one with the table done, which would take the same number twice.
func newDatabase(t testing.TB, driver string) database {
	name := fmt.Sprint("d", made.Add(1))
	s := source{driver, filepath.Join(t.TempDir(), name) + "?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)&_txlock=immediate"}
	server := ""
	switch driver {
	case "pgx":
		needs(t, "/usr/lib/postgresql")
		server, s.DSN = postgres().URL, strings.Replace(postgres().URL, "/postgres?", "/"+name+"?", 1)
	case "mysql":
		needs(t, mariadbd)
		server, s.DSN = mariadb(), mariadb()+name
	}
	if server != "" {
		db := must(sql.Open(driver, server))
		must(db.Exec("CREATE DATABASE " + name))
		check(db.Close())
	}
	db := must(sql.Open(driver, s.DSN))
	db.SetMaxIdleConns(10)
	t.Cleanup(func() { db.Close() })
	must(db.Exec("CREATE TABLE done (n INT)"))
	return database{db, s}
}

func (db database) count(from string) (n int) {
	check(db.QueryRow("SELECT count(*) FROM " + from).Scan(&n))
	return n
}

// broker is a node with one client.
type broker struct {
	*oncetest.Cluster
	ctx     context.Context
	client  *oncemq.Client
	session *oncemq.Session
}

func newBroker(t testing.TB) *broker {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	b := &broker{Cluster: oncetest.New(t, 1), ctx: ctx}
	b.client = must(oncemq.Dial(ctx, b.URLs(), nil))
	t.Cleanup(func() { b.client.Close(ctx); cancel() })
	b.session = must(b.client.OpenSession(ctx, nil))
	return b
}

func (b *broker) send(queue string, m *oncemq.Message) {
	check(must(b.session.Sender(b.ctx, queue)).Send(b.ctx, m))
}

func (b *broker) receiver(queue string) *oncemq.Receiver {
	return must(b.session.NewReceiver(b.ctx, queue, nil))
}

func (b *broker) depth(queue string) int { return must(b.Depth(b.ctx, queue)) }

// onEach runs a test on each kind of database.
func onEach(t *testing.T, test func(t *testing.T, b *broker, db database)) {
	for _, driver := range []string{"sqlite", "pgx", "mysql"} {
		t.Run(driver, func(t *testing.T) { test(t, newBroker(t), newDatabase(t, driver)) })
	}
}

func want[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func wantError(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error %v, want %v", got, want)
	}
}
