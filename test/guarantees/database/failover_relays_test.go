package database

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

// In relayFailovers, each relay is a process with the default settings of its pool.
var relayFailovers = []struct {
	name, promise string
	play          func(*relayCell)
}{
	{"read-only", "Old connections lead to a server that is now read-only.", relayLeavesReadOnlyConnections},
	{"silent", "Connections fall silent while the table is empty, and new ones work.", relayLeavesSilentConnections},
	{"silent-locked", "They do so while the relay has its lock, and the server keeps that session.", relayIsCutOff},
	{"frozen", "Another relay takes over from a frozen one, which stops its batch when it thaws.", relayIsFrozen},
	{"locked-out", "A relay warns if the lock is never freed, as by a frozen older release.", relayIsLockedOut},
	{"no-primary", "The program's own connect, which has worked, fails for a while.", relayWaitsForItsConnect},
	{"late-rows", "A relay gets its rows late, and sends none if it has lost its lock by then.", relayGetsItsRowsLate},
	{busyPooler, "Each transaction waits longer at a pooler than for a silent server.", relayGetsThroughABusyPooler},
}

// failoverRelays has kinds of outboxSite.command, each on a database.
var failoverRelays = []way{
	{"go", "postgres"},
	{"pgxpool", "postgres"},
	{"go-service", "postgres"},
	{"go", "mariadb"},
	{"go", "mysql8"},
	{"java", "postgres"},
	{"java", "mariadb"},
	{"python", "postgres"},
	{"psycopg/connection", "postgres"},
	{"psycopg/sqlalchemy", "postgres"},
	{"psycopg_pool", "postgres"},
	{"asyncpg", "postgres"},
	{"sqlalchemy", "postgres"},
	{"python", "mariadb"},
	{"python", "mysql8"},
	{"node-pg", "postgres"},
}

// relayFailoverLack returns why a relay cannot play one of relayFailovers, or "" if it can.
func relayFailoverLack(row string, w way) string {
	if row == "read-only" && mysqld[w.database] != "" {
		return "The test changes a server's settings only on MariaDB."
	}
	if row == "no-primary" && w.library == "go-service" {
		return "A service with a URL has no connect of the program."
	}
	if (row == "late-rows" || row == busyPooler) && w.database != "postgres" {
		return "The row needs PgBouncer, or PostgreSQL's list of locks."
	}
	return ""
}

// Each cell has its own processes, and all run at once. That leaves no room for other tests.
func TestRelaysGoOnAfterAFailover(t *testing.T) {
	testkit.LongOnly(t)
	b, servers := newBrokerFor(t, time.Hour), newOutageServers(t)
	var cells sync.WaitGroup
	for _, w := range failoverRelays {
		for _, row := range relayFailovers {
			goRun(&cells, t, w.String()+"/"+row.name, func(t *testing.T) {
				t.Log(row.promise)
				if reason := relayFailoverLack(row.name, w); reason != "" {
					t.Skip(reason)
				}
				c := newRelayCell(t, b, servers.newSite(t, w.database, row.name), w.library)
				row.play(c)
				c.finish()
			})
		}
	}
	cells.Wait()
}

// relayCell is one of relayFailovers with one kind of relay. The test itself adds the rows, past the network.
type relayCell struct {
	outboxSite
	outage      *outageSite
	kind, queue string
	added       int
}

func newRelayCell(t *testing.T, b *broker, s *outageSite, kind string) *relayCell {
	s.leadJavaOverTCP(kind)
	own := *b
	own.session = must(b.client.OpenSession(b.ctx, nil))
	c := &relayCell{outboxSite: outboxSite{t, &own, s.db, "oncemq_outbox"}, outage: s, kind: kind}
	c.queue = "relayed-" + newName()
	c.goProgram(0).create()
	return c
}

// relayProcess is a program that runs a relay.
type relayProcess struct {
	*os.Process
	log string // the file with its standard error
}

func (c *relayCell) startRelay() relayProcess {
	log := must(os.Create(filepath.Join(c.TempDir(), "log")))
	c.Cleanup(func() { check(log.Close()) })
	cmd := c.relaySite().command(c.kind)
	cmd.Env = append(cmd.Environ(), noPrimaryVariable+"="+c.outage.noPrimary)
	cmd.Stderr = io.MultiWriter(log, c.Output())
	c.startProcess(cmd).relay()
	return relayProcess{cmd.Process, log.Name()}
}

// startWorkingRelay returns when the relay has sent some rows. A start is no recovery, and may take longer.
func (c *relayCell) startWorkingRelay() relayProcess {
	p := c.startRelay()
	c.addRows()
	within(c, *patience, "the relay works", c.isEmpty)
	return p
}

func (c *relayCell) isEmpty() bool { return c.db.count(c.table) == 0 }

// relaySite leads through the pooler, if there is one, with the setting that the driver needs for that.
func (c *relayCell) relaySite() outboxSite {
	const forPgx = "&default_query_exec_mode=exec"
	settings := map[string]string{"go": forPgx, "pgxpool": forPgx, "java": "&prepareThreshold=0"}
	s := c.outboxSite
	if c.outage.pooled != "" {
		s.db.DSN = c.outage.pooled + settings[c.kind]
	}
	return s
}

// noPrimaryVariable gives an outbox program the path of outageSite.noPrimary, and asks for a pool's default settings.
const noPrimaryVariable = "ONCEMQ_TEST_NO_PRIMARY"

func (p relayProcess) hasLogged(pattern string) func() bool {
	return func() bool { return regexp.MustCompile(pattern).Match(must(os.ReadFile(p.log))) }
}

// freeze returns when all threads of the process have stopped.
func (p relayProcess) freeze() {
	check(p.Signal(syscall.SIGSTOP))
	until("the relay has stopped", func() bool {
		for _, thread := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.Pid))) {
			if stat, err := os.ReadFile(thread); err == nil && !strings.Contains(string(stat), ") T ") {
				return false
			}
		}
		return true
	})
}

func (c *relayCell) addRows() {
	const rows = 20
	c.goProgram(0).add(c.queue, "g", c.added, rows)
	c.added += rows
}

func (c *relayCell) awaitEmpty() {
	c.Helper()
	inTime(c, "the table is empty", c.isEmpty)
}

func (c *relayCell) goesOn() {
	c.Helper()
	c.addRows()
	c.awaitEmpty()
}

// finish checks that further rows go, and that each has arrived once and in order.
func (c *relayCell) finish() {
	c.Helper()
	c.goesOn()
	want(c, "messages", c.b.depth(c.queue), c.added)
	c.wantInOrder(c.queue, c.added)
}

// whileLocked adds rows, and calls act when the database has read them for a relay, which has not seen them yet.
func (c *relayCell) whileLocked(act func()) {
	happened := c.outage.network.beforeAnswer(c.queue, act)
	c.addRows()
	inTime(c, "a relay has read the rows", happened)
}

func relayLeavesReadOnlyConnections(c *relayCell) {
	c.outage.setReadOnly(true)
	c.addRows()
	within(c, *patience, "the relay logs the cause", c.startRelay().hasLogged(`(?i)read.only`))
	c.outage.setReadOnly(false)
}

func relayLeavesSilentConnections(c *relayCell) {
	c.startWorkingRelay()
	c.outage.network.silence()
}

func relayIsCutOff(c *relayCell) {
	c.startWorkingRelay()
	c.whileLocked(c.outage.network.silence)
}

func relayIsFrozen(c *relayCell) {
	frozen := c.startWorkingRelay()
	c.whileLocked(frozen.freeze)
	c.takeOverFrom(frozen)
}

// takeOverFrom has another relay empty the table, and then leaves it to the thawed one.
//
// The broker forgets its duplicate IDs in between, so it would store the thawed relay's old batch. It still discards
// what a relay rightly repeats after a commit with an unknown outcome, which a stall of the broker can cause.
func (c *relayCell) takeOverFrom(frozen relayProcess) {
	other := c.startRelay()
	c.awaitEmpty()
	check(other.Kill())
	check(adminapi.Call(c.b.ctx, c.b.Nodes[0].Admin, http.MethodDelete, adminapi.Path("queues", c.queue, "duplicates"),
		nil, nil))
	check(frozen.Signal(syscall.SIGCONT))
}

func relayIsLockedOut(c *relayCell) {
	p := c.startWorkingRelay()
	c.db.SetMaxOpenConns(2)
	holder := must(c.db.Begin())
	defer func() { check(holder.Rollback()) }()
	if c.db.source.Driver == "pgx" { // docs/format/sql.md describes both locks
		must(holder.Exec("SELECT pg_advisory_xact_lock($1)", relayLockOf(c.table)))
	} else {
		must(holder.Exec("INSERT INTO " + c.table + "_locks VALUES (-1) ON DUPLICATE KEY UPDATE slot = slot"))
	}
	c.addRows()
	inTime(c, "the relay warns", p.hasLogged(`(?i)\block\b`))
}

func relayWaitsForItsConnect(c *relayCell) {
	c.startWorkingRelay()
	c.outage.losePrimary(c.addRows)
}

// A frozen relay may find its time limits passed when it thaws. Here, only its check of the lock can stop the batch.
func relayGetsItsRowsLate(c *relayCell) {
	// This is longer than any relay trusts its lock, and it would still wait for the answer.
	const overdue = "pg_stat_activity JOIN pg_locks USING (pid) WHERE datname = current_database() " +
		"AND locktype = 'advisory' AND granted AND query_start < now() - interval '12 s'"
	c.startWorkingRelay()
	sent := c.added
	ended := 0
	c.whileLocked(func() {
		eventually(func() bool {
			ended = c.db.count("(SELECT pg_terminate_backend(pid) FROM " + overdue + ") AS ended")
			return ended > 0
		})
		// No relay may send these rows now, so duplicate detection cannot hide it if the late one does.
		must(c.db.Exec("DELETE FROM " + c.table))
	})
	want(c, "sessions that were ended with the lock", ended, 1)
	c.added = sent
}

func relayGetsThroughABusyPooler(c *relayCell) {
	c.startWorkingRelay()
	defer c.outage.crowdPooler()()
	c.addRows()
	within(c, busyLimit, "the table is empty", c.isEmpty)
}

// The server is then still writing, which is not idle. The test runs alone, because beside the tables of failovers
// the send of this row can exceed the relay's time limit.
func TestARelayThatIsFrozenWhileItReadsALargeRowLosesItsLock(t *testing.T) {
	testkit.LongOnly(t)
	c := newRelayCell(t, newBroker(t), newOutageServers(t).newSite(t, "postgres", "frozen"), "go")
	happened := c.outage.network.beforeAnswer(c.queue, c.startRelay().freeze)
	add(c.b.ctx, c.goProgram(0).Outbox, &oncemq.Message{To: c.queue, Data: make([]byte, 40<<20)})
	inTime(t, "a relay has read the row", happened)
	c.startRelay()
	c.awaitEmpty()
}

func TestARelayLeavesNoSettingOnAPooledConnection(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	onServers(t, func(t *testing.T, b *broker, db database) {
		db.SetMaxOpenConns(1)
		query := map[string]string{
			"pgx":   "SELECT concat(pg_backend_pid(), ' ', current_setting('idle_in_transaction_session_timeout'))",
			"mysql": "SELECT concat(connection_id(), ' ', @@wait_timeout)",
		}[db.source.Driver]
		var before, after string
		check(db.QueryRow(query).Scan(&before))
		s := outboxSite{t, b, db, "oncemq_outbox"}
		p := s.goProgram(0)
		p.create()
		p.add("open", "", 0, 1)
		p.relay()
		s.awaitRows(0)
		check(db.QueryRow(query).Scan(&after))
		want(t, "the session and its limit", after, before)
	})
}

func TestARelayKeepsItsLockWhileItWaitsForTheBrokerUnlessItIsFrozen(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := newRelayCell(t, newBroker(t), newOutageServers(t).newSite(t, "postgres", "frozen"), "go")
	frozen := c.startRelay()
	c.b.Nodes[0].Pause()
	c.addRows()
	until("the relay keeps its transaction alive", func() bool {
		return c.db.count("pg_stat_activity JOIN pg_locks USING (pid) WHERE locktype = 'advisory' "+
			"AND query = 'SELECT 1' AND state = 'idle in transaction'") == 1
	})
	frozen.freeze()
	c.b.Nodes[0].Resume()
	c.takeOverFrom(frozen)
	c.finish()
}

// relayVariable makes the test binary run as a Go program with a relay: BROKER LIBRARY DSN TABLE.
const relayVariable = "ONCEMQ_TEST_RELAY"

func (s outboxSite) goRelayCommand(library string) *exec.Cmd {
	cmd := exec.Command(must(os.Executable()), s.b.URLs(), library, s.db.DSN, s.table)
	cmd.Env = append(os.Environ(), relayVariable+"=1")
	return cmd
}

// runGoRelay takes any line for the command "relay".
func runGoRelay(nodes, library, dsn, table string) {
	ctx := context.Background()
	if library == "service" {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
			check(relayingService(nodes, dsn, table, nil).Start(ctx))
		}
		return
	}
	w := &goWorker{command: command{Library: library, NoPrimary: os.Getenv(noPrimaryVariable)}}
	outbox := &oncesql.Outbox{DB: must(w.open(ctx, dsn)), Table: table}
	client := must(oncemq.Dial(ctx, nodes, &oncemq.Config{Failover: patient}))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
		go func() { check(outbox.Relay(ctx, client)) }()
	}
}
