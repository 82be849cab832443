package database

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

const pythonLibraries = "../../../.cache/proton/libraries"

// forPython returns the database's URL, or its file for SQLite.
func (db database) forPython() string {
	if db.source.Driver == "sqlite" {
		file, _, _ := strings.Cut(db.DSN, "?")
		return file
	}
	bySocket := regexp.MustCompile(`^(\w+)@unix\((.*)\)/(.*)`)
	url := bySocket.ReplaceAllString(db.DSN, "mysql+pymysql:///$3?user=$1&unix_socket=$2")
	return strings.Replace(url, "?user=root&", "?", 1) // the drivers then use the current user
}

func TestPythonInboxAndOutbox(t *testing.T) {
	t.Parallel()
	runPytest(t, "-m", "pytest", "../../../python/tests/database")
}

func TestReleasedPythonTestsStillPass(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	runPytest(t, "../../clients/python/released.py", oldversions.Tree(t, oldversions.Last())+"/python/tests/database")
}

// runPytest runs Python with the arguments, and with new databases in its environment.
func runPytest(t *testing.T, args ...string) {
	cluster.NeedSetup(t, pythonLibraries)
	cmd := cluster.Python(t, args...)
	cmd.Env = append(cmd.Env, "POSTGRES="+newDatabase(t, "pgx").forPython())
	if testkit.Long() {
		cmd.Env = append(cmd.Env, "MARIADB="+newDatabase(t, "mysql").forPython(),
			"MYSQL="+newDatabase(t, "mysql9").forPython(), "MYSQL8="+newDatabase(t, "mysql8").forPython())
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	want(t, "pytest", cmd.Run(), nil)
}

// startSharedTables starts shared_tables.py, and returns a function that waits for one step of it.
func startSharedTables(t *testing.T, b *broker, db database) func(step string) {
	cmd := cluster.Python(t, "shared_tables.py", b.URLs(), db.source.Driver, db.forPython())
	cmd.Stderr = t.Output()
	in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	check(cmd.Start())
	t.Cleanup(func() {
		check(in.Close())
		want(t, "Python's exit", cmd.Wait(), nil)
	})
	return func(step string) {
		must(fmt.Fprintln(in, step))
		_, err := fmt.Fscanln(out, new(string))
		want(t, step, err, nil)
	}
}

func TestPythonSharesItsTablesWithGo(t *testing.T) {
	t.Parallel()
	cluster.NeedSetup(t, pythonLibraries)
	onEach(t, func(t *testing.T, b *broker, db database) {
		python := startSharedTables(t, b, db)
		messages := []*oncemq.Message{
			{ID: "ü"},
			{ID: uint64(7)},
			{ID: oncemq.UUID{1}},
			{ID: []byte{0xff}},
			{ID: strings.Repeat("ü", 128)},
			{ID: "ü", DuplicateID: "sha256:d"},
		}
		for _, m := range messages {
			b.send("in", m)
		}
		python("handle")
		inbox, in := &oncesql.Inbox{DB: db.DB, Consumer: "both"}, b.receiver("in")
		for _, m := range messages {
			check(inbox.Handle(b.ctx, must(in.Receive(b.ctx)), func(context.Context, *sql.Tx) error {
				t.Errorf("Go handles %+v again", m)
				return nil
			}))
		}
		want(t, "messages that Python handled", db.count("done"), len(messages))

		outbox, out := &oncesql.Outbox{DB: db.DB}, b.receiver("out")
		add := func(ctx context.Context) error {
			return oncesql.InTx(ctx, db.DB, func(ctx context.Context, tx *sql.Tx) error {
				return outbox.Add(ctx, tx, &oncemq.Message{To: "out", GroupID: "ü", Value: "from Go"})
			})
		}
		python("add")
		if db.source.Driver != "sqlite" { // Python holds the group's lock
			brief, cancel := context.WithTimeout(b.ctx, 500*time.Millisecond)
			defer cancel()
			wantError(t, add(brief), context.DeadlineExceeded)
		}
		python("commit")
		relaying, stop := context.WithCancel(b.ctx)
		stopped := make(chan error, 1)
		go func() { stopped <- outbox.Relay(relaying, b.client) }()
		first := must(out.Receive(b.ctx))
		stop()
		wantError(t, <-stopped, context.Canceled)
		want(t, "the message that Go relays", first.Message.Value, "from Python")
		check(add(b.ctx))
		python("relay")
		want(t, "the message that Python relays", must(out.Receive(b.ctx)).Message.Value, "from Go")
	})
}

// startProgram runs a Python program until the test ends.
func startProgram(t *testing.T, env []string, args ...string) *localcluster.Process {
	p := &localcluster.Process{Args: cluster.Python(t, args...).Args, Env: env, Log: t.TempDir() + "/log"}
	check(p.Start())
	t.Cleanup(func() { want(t, "the end of "+args[0], p.Stop(syscall.SIGKILL), nil) })
	return p
}

// putPayment repeats its request until the API accepts it, as the API's callers must.
func putPayment(ctx context.Context, api string, n int) {
	eventually(func() bool {
		body := strings.NewReader(fmt.Sprintf(`{"account": "alice", "amount": %d}`, n))
		request := must(http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprint("http://", api, "/payments/", n), body))
		request.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(request)
		return ctx.Err() != nil || err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusAccepted
	})
}

func TestPythonExampleBooksEachPaymentOnce(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonLibraries)
	const directory = "payments/"
	server, db := ownPostgres(t)
	c := cluster.Start(t, 3)
	_, rest, _ := strings.Cut(db.DSN, "://")
	bookkeeper := cluster.Python(t, directory+"bookkeeper.py", c.URLs())
	env := append(bookkeeper.Environ(), "DATABASE_URL=postgresql+psycopg://"+rest)
	e := startExample(t, c, server, db, bookkeeper.Args, env...)
	address := must(localcluster.FreeAddrs(1))[0]
	host, port, err := net.SplitHostPort(address)
	check(err)
	api := startProgram(t, env, "-m", "uvicorn", "--app-dir", directory, "--host", host, "--port", port, "api:app")
	relay := startProgram(t, env, directory+"relay.py", c.URLs())
	kill := func(p *localcluster.Process) {
		check(p.Stop(syscall.SIGKILL))
		check(p.Start())
	}
	kills := []func(){
		func() { restart(c.Nodes[0]) }, // new connections go to this one
		e.killWorker,
		e.killDatabase,
		func() { kill(relay) },
		func() { restart(c.Leader()) },
		e.killWorker,
		func() { kill(api) },
		e.killDatabase,
	}
	rounds := testkit.ByNight(1, 2) * len(kills)
	perKill := testkit.ByNight(25, 125)
	for round := range rounds {
		first := e.sent + 1
		e.sent += perKill
		accepted := make(chan struct{})
		go func() {
			defer close(accepted)
			for n := range perKill {
				putPayment(t.Context(), address, first+n)
			}
		}()
		e.until("the round's first payments are booked", func() (enough bool) {
			// This fails for connections from before a kill.
			_ = db.QueryRow("SELECT count(*) > $1 FROM payments WHERE booked", first).Scan(&enough)
			return enough
		})
		kills[round%len(kills)]()
		<-accepted
	}
	e.until("the outbox is empty for good", func() (empty bool) {
		_ = db.QueryRow("SELECT bool_and(booked) AND NOT EXISTS (SELECT FROM oncemq_outbox) FROM payments").Scan(&empty)
		return empty
	})
	e.audit()
	e.auditReceipts()
	e.awaitDepth("DLQ.payments", 0)
	t.Logf("%d payments, each booked once and with one receipt, through %d kills", e.sent, rounds)
}
