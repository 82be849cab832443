package database

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// outboxProgram is an application with an outbox, in any language.
type outboxProgram interface {
	create()
	// add adds count messages in one transaction. Their subjects are numbers from first on. group may be empty.
	add(address, group string, first, count int)
	// relay starts a relay, which runs until the test ends.
	relay()
	status() oncesql.OutboxStatus
}

// ownGroups is the group with which add gives each message one of its own.
const ownGroups = "*"

// outboxSite is where an outbox program runs.
type outboxSite struct {
	testing.TB
	b     *broker
	db    database
	table string
}

// blockingLibraries are the Python libraries for Go's drivers.
var blockingLibraries = map[string]string{"pgx": "psycopg", "mysql": "pymysql", "sqlite": "sqlite3"}

// start starts a program. Its kind is "go", "go-service", "java", "node-" and a library, "python" for a blocking
// library, or an asynchronous library.
func (s outboxSite) start(kind string) outboxProgram {
	if kind == "go" {
		return s.goProgram(20 * time.Millisecond)
	}
	if kind == "go-service" {
		return serviceRelay{s.goProgram(0)}
	}
	return s.startProcess(s.command(kind))
}

// command returns a program as a process. The kinds "go", "go-service" and "pgxpool" can only relay.
func (s outboxSite) command(kind string) *exec.Cmd {
	if library, isNode := strings.CutPrefix(kind, "node-"); isNode {
		return s.nodeCommand(library)
	}
	switch kind {
	case "go":
		return s.goRelayCommand(s.db.source.Driver)
	case "go-service":
		return s.goRelayCommand("service")
	case "pgxpool":
		return s.goRelayCommand("pgx/pgxpool")
	case "java":
		return javaCommand(s.TB, "oncemq.OutboxDriver", s.b.URLs(), s.db.forJava(), s.table)
	}
	return s.pythonCommand(kind)
}

func (s outboxSite) pythonCommand(kind string) *exec.Cmd {
	cluster.NeedSetup(s, pythonLibraries)
	if kind == "python" {
		kind = blockingLibraries[s.db.source.Driver]
	}
	return cluster.Python(s, "outbox_driver.py", s.b.URLs(), kind, s.db.forPython(), s.table)
}

// lastWithoutMarks is the last release whose outbox table has only three columns.
const lastWithoutMarks = "78410a60"

// startReleased starts a program of a release, in "go" or "python". It has no status.
func (s outboxSite) startReleased(commit, language string) outboxProgram {
	tree := oldversions.Tree(s, commit)
	if language == "python" {
		cmd := s.pythonCommand(language)
		cmd.Env = append(cmd.Env, "PYTHONPATH="+tree+"/python", "PYTHONDONTWRITEBYTECODE=1")
		return s.startProcess(cmd)
	}
	return s.startProcess(exec.Command(releasedGoOutbox(commit), s.b.URLs(), s.db.source.Driver, s.db.DSN, s.table))
}

// releasedGoOutbox builds the program at its first call, which should precede the time limit of a broker.
func releasedGoOutbox(commit string) string {
	return buildWithRelease(commit, "outbox", string(must(os.ReadFile("testdata/outbox/main.go"))))
}

// outboxProcess is a program that answers each line with one line.
type outboxProcess func(words ...any) string

func (s outboxSite) startProcess(cmd *exec.Cmd) outboxProcess {
	cmd.Stderr = cmp.Or(cmd.Stderr, s.Output())
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, out := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	check(cmd.Start())
	s.Cleanup(func() {
		check(cmd.Process.Kill())
		_ = cmd.Wait() // it reports the signal
	})
	return func(words ...any) string {
		must(fmt.Fprintln(in, words...))
		answer, err := out.ReadString('\n')
		want(s, fmt.Sprint("the error of ", words), err, nil)
		return answer
	}
}

func (p outboxProcess) create() { p("create") }
func (p outboxProcess) relay()  { p("relay") }

func (p outboxProcess) add(address, group string, first, count int) {
	p("add", address, cmp.Or(group, "-"), first, count)
}

func (p outboxProcess) status() (s oncesql.OutboxStatus) {
	check(json.NewDecoder(strings.NewReader(p("status"))).Decode(&s))
	return s
}

type goOutbox struct {
	outboxSite
	*oncesql.Outbox
}

func (s outboxSite) goProgram(poll time.Duration) goOutbox {
	log := slog.New(slog.NewTextHandler(s.Output(), nil))
	return goOutbox{s, &oncesql.Outbox{DB: s.db.DB, Table: s.table, Poll: poll, Logger: log}}
}

func (p goOutbox) create()                      { check(p.CreateTable(p.b.ctx)) }
func (p goOutbox) status() oncesql.OutboxStatus { return must(p.Status(p.b.ctx)) }

func (p goOutbox) add(address, group string, first, count int) {
	var messages []*oncemq.Message
	for n := range count {
		subject := strconv.Itoa(first + n)
		groupID := strings.ReplaceAll(group, ownGroups, subject)
		messages = append(messages, &oncemq.Message{To: address, GroupID: groupID, Subject: subject})
	}
	add(p.b.ctx, p.Outbox, messages...)
}

func (p goOutbox) relay() {
	var running sync.WaitGroup
	p.Cleanup(running.Wait)
	running.Go(func() { _ = p.Relay(p.Context(), p.b.client) })
}

// serviceRelay relays through a service with a URL, which uses pgx without database/sql.
type serviceRelay struct{ goOutbox }

func (p serviceRelay) relay() {
	s := relayingService(p.b.URLs(), p.db.DSN, p.table, p.Logger)
	check(s.Start(p.b.ctx))
	p.Cleanup(func() { check(s.Stop(p.Context())) })
}

// relayingService needs only the outbox, and so names that as its inbox too.
func relayingService(nodes, url, table string, log *slog.Logger) *oncesql.Service[pgx.Tx] {
	return must(oncepgx.NewService("relay", nodes, url, &oncesql.ServiceOptions{
		InboxTable: table, OutboxTable: table, NoCreateTables: true, Client: oncemq.Config{Failover: patient, Logger: log},
	}))
}
