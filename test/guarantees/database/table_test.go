package database

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Most cells only wait, so several run at once whatever -parallel says.
const cellsAtOnce = 6

func TestDatabaseWorkHappensOnce(t *testing.T) {
	t.Parallel()
	b := newBrokerFor(t, time.Hour)
	sites := map[string]*site{}
	drivers := newDrivers(t, *release)
	for _, w := range allWays() {
		rows := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool {
			return !s.suits(w) || !testkit.Count(s.isFastFor(w), s.isLongFor(w), true)
		})
		if len(rows) == 0 || w.isJava() && *release != "" { // no release has an inbox for Java
			continue
		}
		t.Run(w.String(), func(column *testing.T) {
			needs(column, w)
			if sites[w.database] == nil {
				sites[w.database] = newSite(t, b, w.database)
			}
			d := drivers.of(w)
			runColumn(column, rows, func(t *testing.T) *cell {
				return newCell(t, b, sites[w.database], d, w)
			})
		})
	}
}

func TestTheLongFormPlaysEachRowInEachLanguage(t *testing.T) {
	for _, s := range scenarios {
		for _, w := range allWays() {
			standsIn := func(other way) bool {
				return other.isGo() == w.isGo() && other.isJava() == w.isJava() && s.suits(other)
			}
			if s.suits(w) && !slices.ContainsFunc(longWays, standsIn) {
				t.Errorf("no way of longWays plays %s in the language of %s", s.name, w)
			}
		}
	}
}

func (s scenario) suits(w way) bool { return s.lackOf(w) == "" }

func (s scenario) isLongFor(w way) bool {
	return s.isFastFor(w) || slices.Contains(longWays, w) || slices.Contains(basicRows, s.name)
}

func (s scenario) isFastFor(w way) bool {
	return !s.longOnly && slices.Contains(wholeWays, w) || s.essential && slices.Contains(essentialWays, w)
}

// needs skips a test if a program for the way is not installed.
func needs(t *testing.T, w way) {
	if w.isJava() {
		cluster.NeedSetup(t, "../../harness/jms/target/ready")
	}
	if w.isPython() {
		cluster.NeedSetup(t, pythonLibraries)
	}
	onFurther := w == way{"sqlalchemy-async", "sqlite"} || w.uses("django") && w.isMySQLOrMariaDB()
	if w.uses("mysqlclient", "mysql-connector", "mariadb", "pg8000") || onFurther {
		cluster.NeedSetup(t, "../../../.cache/proton/drivers")
	}
	if w.isPython() && testkit.Long() {
		cluster.NeedSetup(t, integrations+"/ready")
	}
	programs := map[string]string{"postgres": "/usr/lib/postgresql", "pgbouncer": pgbouncer, "mariadb": mariadbd}
	maps.Copy(programs, mysqld)
	if program, ok := programs[w.database]; ok {
		cluster.NeedSetup(t, program)
	}
}

func runColumn(t *testing.T, rows []scenario, create func(*testing.T) *cell) {
	var cells sync.WaitGroup
	slots := make(chan struct{}, cellsAtOnce)
	for _, s := range rows {
		slots <- struct{}{}
		cells.Go(func() {
			defer func() { <-slots }()
			runCell(t, s.name, func(t *testing.T) {
				t.Log(s.promise)
				c := create(t)
				defer c.recordResult(s.name)
				s.play(c)
				c.finish()
			})
		})
	}
	cells.Wait()
}

// site is a database that all cells of its kind share, with a relay for its outbox.
type site struct {
	db      database
	pooled  string // the URL of its PgBouncer, or empty
	bare    bool   // workers create the inbox's table
	sources sync.Map
	tenants sync.Once // creates their schemas
}

func newSite(t *testing.T, b *broker, kind string) *site {
	s := newBareSite(t, kind)
	s.bare = false
	check((&oncesql.Inbox{DB: s.db.DB}).CreateTable(b.ctx))
	outbox := &oncesql.Outbox{DB: s.db.DB, Poll: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	check(outbox.CreateTable(b.ctx))
	ctx, stop := context.WithCancel(b.ctx)
	var relay sync.WaitGroup
	relay.Go(func() { _ = outbox.Relay(ctx, b.client) })
	t.Cleanup(func() {
		stop()
		relay.Wait()
	})
	return s
}

// newBareSite creates only the application's tables.
func newBareSite(t *testing.T, kind string) *site {
	drivers := map[string]string{"postgres": "pgx", "pgbouncer": "pgx", "mariadb": "mysql"}
	s := &site{db: newDatabase(t, cmp.Or(drivers[kind], kind)), bare: true}
	createBookings(s.db)
	if kind == "pgbouncer" {
		s.pooled = startPgBouncer(t, s.db.DSN)
	}
	return s
}

func createBookings(db database) {
	serial := "SERIAL"
	if db.source.Driver == "sqlite" {
		serial = "INTEGER PRIMARY KEY"
	}
	check(statements("CREATE TABLE bookings (seq "+serial+", account VARCHAR(20), n INT)",
		"CREATE INDEX accounts ON bookings (account)",
		"CREATE TABLE customers (n INT PRIMARY KEY)", conflict)(context.Background(), db))
}

// known reports whether it was called with that source before.
func (s *site) known(source string) bool {
	_, known := s.sources.LoadOrStore(source, true)
	return known
}

func (s *site) dsn(w way) string {
	switch {
	case s.pooled != "" && w.isJava():
		return jdbcURL(database{source: source{DSN: s.pooled + "&prepareThreshold=0"}})
	case w.isJava():
		return s.db.forJava()
	case s.pooled != "" && w.isGo():
		return s.pooled + "&default_query_exec_mode=exec" // as pgx's manual asks
	case s.pooled != "":
		return s.pooled
	case w.isGo():
		return s.db.DSN
	}
	return s.db.forPython()
}

const (
	pgbouncer  = "/usr/sbin/pgbouncer"
	poolerSize = 3 // its connections to the server
)

// startPgBouncer starts a pooler in transaction mode, which changes the server connection as often as it can.
func startPgBouncer(t *testing.T, server string) string {
	u := must(url.Parse(server))
	address := must(localcluster.FreeAddrs(1))[0]
	host, port, err := net.SplitHostPort(address)
	check(err)
	dir := must(os.MkdirTemp("", "oncemq-pgbouncer-"))
	t.Cleanup(func() { check(os.RemoveAll(dir)) })
	password, _ := u.User.Password()
	check(os.WriteFile(dir+"/users", fmt.Appendf(nil, "%q %q\n", u.User.Username(), password), 0o600))
	check(os.WriteFile(dir+"/ini", []byte(strings.Join([]string{
		"[databases]", fmt.Sprintf("* = host=%s port=%s", u.Hostname(), u.Port()),
		"[pgbouncer]", "listen_addr = " + host, "listen_port = " + port, "unix_socket_dir =",
		"auth_type = plain", "auth_file = " + dir + "/users",
		"pool_mode = transaction", fmt.Sprint("default_pool_size = ", poolerSize), "server_round_robin = 1", "",
	}, "\n")), 0o600))
	p := &localcluster.Process{Args: []string{pgbouncer, dir + "/ini"}, Log: dir + "/log"}
	if os.Getuid() == 0 { // PgBouncer refuses to run as root
		p.User = 65534
		for _, name := range []string{"", "/users", "/ini"} {
			check(os.Chown(dir+name, int(p.User), int(p.User)))
		}
	}
	check(p.Start())
	t.Cleanup(func() { want(t, "the end of PgBouncer", p.Stop(syscall.SIGKILL), nil) })
	until("PgBouncer listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	u.Host = address
	return u.String()
}
