package database

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Most cells only wait, so several run at once whatever -parallel says.
const cellsAtOnce = 6

func TestDatabaseWorkHappensOnce(t *testing.T) {
	t.Parallel()
	b := newBrokerFor(t, time.Hour)
	sites := map[string]*site{}
	drivers := map[bool]*driver{}
	for _, w := range allWays() {
		rows := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool {
			return s.lack != nil && s.lack(w) != "" || !testkit.Long() && !s.isFastFor(w)
		})
		if len(rows) == 0 {
			continue
		}
		t.Run(w.String(), func(column *testing.T) {
			needs(column, w)
			if sites[w.database] == nil {
				sites[w.database] = newSite(t, b, w.database)
			}
			if drivers[w.isGo()] == nil && w.isGo() {
				drivers[true] = startGoDriver(t)
			} else if drivers[w.isGo()] == nil {
				drivers[false] = startDriver(t, cluster.Python(t, "driver.py"))
			}
			runColumn(column, rows, func(t *testing.T) *cell {
				return newCell(t, b, sites[w.database], drivers[w.isGo()], w)
			})
		})
	}
}

func (s scenario) isFastFor(w way) bool {
	return !s.longOnly && slices.Contains(wholeWays, w) || s.essential && slices.Contains(essentialWays, w)
}

// needs skips a test if a program for the way is not installed.
func needs(t *testing.T, w way) {
	if !w.isGo() {
		cluster.NeedSetup(t, pythonLibraries)
	}
	further := []string{"mysqlclient", "mysql-connector", "mariadb", "pg8000"}
	onFurther := []way{{"sqlalchemy-async", "sqlite"}, {"django", "mariadb"}}
	if slices.Contains(further, w.library) || slices.Contains(onFurther, w) {
		cluster.NeedSetup(t, "../../../.cache/proton/drivers")
	}
	programs := map[string]string{"postgres": "/usr/lib/postgresql", "pgbouncer": pgbouncer, "mariadb": mariadbd}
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
			t.Run(s.name, func(t *testing.T) {
				t.Log(s.promise)
				c := create(t)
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
	drivers := map[string]string{"postgres": "pgx", "pgbouncer": "pgx", "mariadb": "mysql", "sqlite": "sqlite"}
	s := &site{db: newDatabase(t, drivers[kind]), bare: true}
	serial := "SERIAL"
	if kind == "sqlite" {
		serial = "INTEGER PRIMARY KEY"
	}
	check(statements("CREATE TABLE bookings (seq "+serial+", account VARCHAR(20), n INT)",
		"CREATE INDEX accounts ON bookings (account)",
		"CREATE TABLE customers (n INT PRIMARY KEY)", conflict)(t.Context(), s.db))
	if kind == "pgbouncer" {
		s.pooled = startPgBouncer(t, s.db.DSN)
	}
	return s
}

// known reports whether it was called with that source before.
func (s *site) known(source string) bool {
	_, known := s.sources.LoadOrStore(source, true)
	return known
}

func (s *site) dsn(w way) string {
	switch {
	case s.pooled != "" && w.isGo():
		return s.pooled + "&default_query_exec_mode=exec" // as pgx's manual asks
	case s.pooled != "":
		return s.pooled
	case w.isGo():
		return s.db.DSN
	}
	return s.db.forPython()
}

const pgbouncer = "/usr/sbin/pgbouncer"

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
		"pool_mode = transaction", "default_pool_size = 3", "server_round_robin = 1", "",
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

// driver is the test's end of a driver. It is safe for concurrent use.
type driver struct {
	mu       sync.Mutex
	commands *json.Encoder
	ended    sync.Map // by worker, its error or ""
}

func newDriver(commands io.Writer, reports io.Reader) *driver {
	d := &driver{commands: json.NewEncoder(commands)}
	go func() {
		var r report
		for input := json.NewDecoder(reports); input.Decode(&r) == nil; {
			d.ended.Store(r.Worker, r.Error)
		}
	}()
	return d
}

func startGoDriver(t *testing.T) *driver {
	input, commands := io.Pipe()
	reports, output := io.Pipe()
	var driving sync.WaitGroup
	driving.Go(func() { drive(input, output) })
	t.Cleanup(func() {
		check(commands.Close())
		driving.Wait()
		check(output.Close())
	})
	return newDriver(commands, reports)
}

func startDriver(t *testing.T, cmd *exec.Cmd) *driver {
	cmd.Stderr = t.Output()
	commands, reports := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	check(cmd.Start())
	t.Cleanup(func() {
		check(commands.Close())
		want(t, "the driver's exit", cmd.Wait(), nil)
	})
	return newDriver(commands, reports)
}

func (d *driver) start(c command) {
	d.mu.Lock()
	defer d.mu.Unlock()
	check(d.commands.Encode(c))
}

// stop stops a worker, and returns its error or "".
func (d *driver) stop(worker string) string {
	d.start(command{Worker: worker})
	var err any
	if !eventually(func() (ended bool) {
		err, ended = d.ended.Load(worker)
		return ended
	}) {
		return "no answer"
	}
	return err.(string)
}

func (w running) hasFailed() bool {
	err, ended := w.driver.ended.Load(w.Worker)
	return ended && err != ""
}
