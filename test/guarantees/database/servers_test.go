package database

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// stops has a function for each shared server and folder.
var stops = make(chan func() error, 32)

// atEnd calls stop after the last test.
func atEnd(stop func() error) { stops <- stop }

// driverVariable makes the test binary run as the Go driver of the table.
const driverVariable = "ONCEMQ_TEST_DRIVER"

func TestMain(m *testing.M) {
	if orders := os.Getenv(victimVariable); orders != "" {
		victim(orders)
		return
	}
	if os.Getenv(driverVariable) != "" {
		drive(os.Stdin, os.Stdout)
		return
	}
	if os.Getenv(probeVariable) != "" {
		runGoProbe(os.Args[1])
		return
	}
	if os.Getenv(relayVariable) != "" {
		runGoRelay(os.Args[1], os.Args[2], os.Args[3], os.Args[4])
		return
	}
	flag.Parse()
	if *printTable {
		fmt.Println(wayTable())
		return
	}
	m.Run()
	close(stops)
	for stop := range stops {
		check(stop())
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
	if !eventually(holds) {
		panic("timed out waiting until " + what)
	}
}

// eventually reports whether a condition comes true within testkit.Patience.
func eventually(holds func() bool) bool {
	for end, tick := time.Now().Add(testkit.Patience), time.Tick(15*time.Millisecond); !holds(); <-tick {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// startPostgres starts a server that does not sync. The tests kill only processes, which loses no written data.
func startPostgres(settings ...string) *localcluster.Postgres {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	settings = append(settings, "max_prepared_transactions=20", "fsync=off", "autovacuum=off", "jit=off")
	return must(localcluster.StartPostgres(ctx, settings...))
}

// postgres is the server for all tests that do not kill or reconfigure it.
var postgres = sync.OnceValue(func() *localcluster.Postgres {
	p := startPostgres()
	atEnd(p.Close)
	return p
})

// ownPostgres starts a server that the test may kill, and returns it with a database.
func ownPostgres(t *testing.T, settings ...string) (*localcluster.Postgres, database) {
	cluster.NeedSetup(t, "/usr/lib/postgresql")
	p := startPostgres(settings...)
	t.Cleanup(func() { check(p.Close()) })
	return p, openDatabase(t, source{"pgx", p.URL})
}

const mariadbd = "/usr/sbin/mariadbd"

// startMariaDB starts a server without users, and returns its DSN up to the name of a database.
func startMariaDB(flags ...string) (dsn string, stop func() error) {
	s := newMySQLServer(mariadbd,
		append([]string{"--skip-grant-tables", "--debug-no-sync", "--innodb-log-file-size=32M"}, flags...)...)
	check(os.MkdirAll(s.dir+"/data/mysql", 0o700)) // the system database
	check(s.Start(context.Background()))
	return s.dsn, s.Close
}

// mariadb is the server for all tests that do not reconfigure it.
var mariadb = sync.OnceValue(func() string {
	dsn, stop := startMariaDB("--max-connections=700")
	atEnd(stop)
	// Stored routines need this one of the system tables.
	tables := string(must(os.ReadFile("/usr/share/mysql/mysql_system_tables.sql")))
	db := must(sql.Open("mysql", dsn+"mysql"))
	must(db.Exec(regexp.MustCompile(`CREATE TABLE IF NOT EXISTS proc .*`).FindString(tables)))
	check(db.Close())
	return dsn
})

// source tells how to connect to a database.
type source struct{ Driver, DSN string }

type database struct {
	*sql.DB
	source
}

var made atomic.Int64

// newName returns a name that no other test has.
func newName() string { return fmt.Sprint("d", made.Add(1)) }

// newDatabase creates a database with the table "done". The table has no unique key, so duplicate work shows.
// The kind is sqlite, pgx, mysql for MariaDB, mysql8 or mysql9. The last two skip the test in the fast form.
func newDatabase(t testing.TB, kind string) database {
	name := newName()
	s := source{kind, filepath.Join(t.TempDir(), name) +
		"?_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)" +
		"&_pragma=foreign_keys(1)&_txlock=immediate"}
	server := ""
	switch kind {
	case "pgx":
		cluster.NeedSetup(t, "/usr/lib/postgresql")
		server, s.DSN = postgres().URL, strings.Replace(postgres().URL, "/postgres?", "/"+name+"?", 1)
	case "mysql":
		cluster.NeedSetup(t, mariadbd)
		server, s.DSN = mariadb(), mariadb()+name
	case "mysql8", "mysql9":
		testkit.LongOnly(t)
		cluster.NeedSetup(t, mysqld[kind])
		server = sharedMySQL[kind]()
		s = source{"mysql", server + name}
	}
	if server != "" {
		createDatabase(source{s.Driver, server}, name)
	}
	return openDatabase(t, s)
}

func createDatabase(server source, name string) {
	db := must(sql.Open(server.Driver, server.DSN))
	must(db.Exec("CREATE DATABASE " + name))
	check(db.Close())
}

// openDatabase connects to an empty database and creates the table done.
func openDatabase(t testing.TB, s source) database {
	db := must(sql.Open(s.Driver, s.DSN))
	db.SetMaxIdleConns(10)
	t.Cleanup(func() { db.Close() })
	must(db.Exec("CREATE TABLE done (n INT)"))
	return database{db, s}
}

// reopen returns another pool for the same database.
func (db database) reopen(t testing.TB, dsn string) database {
	other := must(sql.Open(db.source.Driver, dsn))
	t.Cleanup(func() { check(other.Close()) })
	return database{other, source{db.source.Driver, dsn}}
}

func (db database) count(from string) (n int) {
	check(db.QueryRow("SELECT count(*) FROM " + from).Scan(&n))
	return n
}

// patient keeps a client from failing over just because its only node is slow.
var patient = oncemq.Failover{Silence: testkit.Patience}

// broker is a node with one client.
type broker struct {
	*oncetest.Cluster
	ctx     context.Context
	client  *oncemq.Client
	session *oncemq.Session
}

func newBroker(t testing.TB) *broker { return newBrokerFor(t, 5*time.Minute) }

// newBrokerFor returns a broker whose context ends after that time.
func newBrokerFor(t testing.TB, limit time.Duration) *broker {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	cluster.WatchHost(t, os.TempDir())
	b := &broker{Cluster: oncetest.New(t, 1), ctx: ctx}
	b.client = must(oncemq.Dial(ctx, b.URLs(), &oncemq.Config{Failover: patient}))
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

// addClient creates a user with the role client and the password "secret".
func addClient(ctx context.Context, adminAddr, name string) {
	path := "/api/v1/users/" + name
	check(adminapi.Call(ctx, adminAddr, http.MethodPut, path, map[string]any{"password": "secret"}, nil))
	check(adminapi.Call(ctx, adminAddr, http.MethodPut, path+"/access", map[string]any{"roles": []string{"client"}}, nil))
}

func (b *broker) setPolicy(pattern string, settings map[string]any) {
	check(adminapi.Call(b.ctx, b.Nodes[0].Admin, http.MethodPut, "/api/v1/policies/"+pattern, settings, nil))
}

func (b *broker) depth(queue string) int { return must(b.Depth(b.ctx, queue)) }

func (b *broker) state(queue string) (q adminapi.Queue) {
	check(adminapi.Call(b.ctx, b.Nodes[0].Admin, http.MethodGet, "/api/v1/queues/"+queue, nil, &q))
	return q
}

// onEach runs a test on each kind of database, in parallel.
func onEach(t *testing.T, test func(t *testing.T, b *broker, db database)) {
	on(t, test, "sqlite", "pgx", "mysql")
}

// onServers is onEach without SQLite.
func onServers(t *testing.T, test func(t *testing.T, b *broker, db database)) {
	on(t, test, "pgx", "mysql")
}

// on runs a test with each driver. The fast form has only the first.
func on(t *testing.T, test func(t *testing.T, b *broker, db database), drivers ...string) {
	for _, driver := range testkit.ByForm(drivers[:1], drivers) {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			db := newDatabase(t, driver)
			test(t, newBroker(t), db)
		})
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
