package database

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

// python/tests/database/test_service.py has the other behaviours of Python's service.

const pythonDrivers = "../../../.cache/proton/drivers"

// runPython runs a program to its end, with further variables in its environment, and returns its output.
func runPython(t *testing.T, env []string, args ...string) string {
	cmd := cluster.Python(t, args...)
	cmd.Env = append(cmd.Env, append(env, "PYTHONDONTWRITEBYTECODE=1")...)
	out, err := cmd.CombinedOutput()
	want(t, string(out), err, nil)
	return string(out)
}

func TestPythonGuidesProgramsRunInTheirServers(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonDrivers)
	b, db, dir := newBroker(t), newDatabase(t, "pgx"), t.TempDir()
	must(db.Exec("CREATE TABLE orders (id TEXT PRIMARY KEY); CREATE TABLE bills (id TEXT, cents INT)"))
	check(os.CopyFS(dir, os.DirFS("testdata/django")))
	blocks := must(manual.Read("../../..", "docs/clients/python-databases.md")).In("python")
	names := []string{"billing.py", "totals.py", "api.py", "shop/views.py", "gunicorn.conf.py", "test_bill.py"}
	for i, name := range names {
		check(os.WriteFile(filepath.Join(dir, name), []byte(blocks[i].Code), 0o600))
	}
	env := append(cluster.Python(t).Env, "BROKER_URL="+b.URLs(), "DATABASE_URL="+db.DSN)
	stop := func(p *localcluster.Process, lastLine string) {
		check(p.Stop(syscall.SIGTERM))
		log := string(must(os.ReadFile(p.Log)))
		want(t, log, strings.Contains(log, lastLine) && !strings.Contains(log, "Traceback"), true)
	}
	address := must(localcluster.FreeAddrs(1))[0]
	host, port, err := net.SplitHostPort(address)
	check(err)
	uvicorn := []string{"-m", "uvicorn", "--app-dir", dir, "--host", host, "--port", port, "api:app"}
	gunicorn := []string{
		"-m", "gunicorn", "--chdir", dir, "--config", dir + "/gunicorn.conf.py", "--no-control-socket",
		"--bind", address, "--workers", "2", "shop.wsgi",
	}
	orders := 0
	for _, server := range []struct {
		args     []string
		lastLine string
	}{
		{uvicorn, "Application shutdown complete"},
		{gunicorn, "Shutting down: Master"},
		{append(gunicorn, "--preload"), "Shutting down: Master"},
	} {
		p := startProgram(t, env, server.args...)
		for n := range 20 { // each request is repeated
			order := fmt.Sprint("http://", address, "/orders/", orders+n/2, "?cents=5")
			until("the server accepts an order", func() bool {
				answer, err := http.DefaultClient.Do(must(http.NewRequestWithContext(b.ctx, http.MethodPut, order, nil)))
				return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
			})
		}
		orders += 10
		until("its own relay has sent them", func() bool { return db.count("oncemq.outbox") == 0 })
		stop(p, server.lastLine)
		want(t, "messages", b.depth("orders"), orders)
	}
	billing := startProgram(t, env, dir+"/billing.py")
	until("all are billed", func() bool { return b.depth("orders") == 0 })
	stop(billing, "")
	want(t, "bills", db.count("bills"), orders)
	runPython(t, env, "-m", "pytest", dir+"/test_bill.py")

	must(db.Exec("CREATE TABLE sales (shop TEXT, cents INT)"))
	b.sendJSON("sales", `{"shop": "a", "cents": 5}`)
	b.sendJSON("sales", `{"shop": "b", "cents": 500000}`)
	totals := startProgram(t, env, dir+"/totals.py")
	until("the large sale is sent on", func() bool { return b.depth("sales") == 0 && b.depth("reviews") == 1 })
	stop(totals, "")
	want(t, "sales", db.count("sales"), 2)
}

func TestPythonServiceConfirmsNoReadThatTheStandbyLacks(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonLibraries)
	for _, way := range []string{"psycopg", "asyncpg"} {
		db := newCutOff(t)
		runPython(t, nil, "service_tasks.py", "psycopg", db.owner.DSN) // it creates the tables
		db.grant("USAGE ON SCHEMA oncemq")
		db.grant("ALL ON ALL TABLES IN SCHEMA oncemq")
		cmd := cluster.Python(t, "service_tasks.py", way, db.userURL)
		output := make(chan []byte, 1)
		go func() {
			out, _ := cmd.CombinedOutput() // the output shows its error
			output <- out
		}()
		db.cancelCommit(func() bool { return len(output) > 0 })
		out := string(<-output)
		want(t, out, strings.Contains(out, "CommitUnknown: the outcome of the commit is unknown"), true)
		db.stopWaiting()
	}
}

func TestPythonServiceChecksItsTransactionsInOtherDatabases(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonLibraries)
	for kind, scheme := range map[string]string{"sqlite": "sqlite:///", "mysql": ""} {
		db := newDatabase(t, kind)
		runPython(t, nil, "service_tasks.py", "check", scheme+db.forPython())
		want(t, kind+": rows and messages", fmt.Sprint(db.count("done"), db.count("oncemq_outbox")), "1 1")
	}
}

func TestPythonServiceRefusesADriverThatItCannotInterrupt(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonDrivers)
	out := runPython(t, nil, "service_tasks.py", "hidden_socket", newDatabase(t, "mysql").forPython())
	want(t, out, strings.Contains(out, "driver mariadb") && strings.HasSuffix(out, "=True\naccepted\n"), true)
}

func TestAlembicLeavesOurTablesAlone(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonDrivers)
	db := newDatabase(t, "pgx")
	runPython(t, nil, "service_tasks.py", "alembic", db.DSN)
	want(t, "tables without a model", db.count("pg_tables WHERE tablename = 'done'"), 0)
	want(t, "stored messages", db.count("oncemq.outbox"), 1)
	want(t, "messages of the separate outbox", db.count("oncemq_outbox"), 1)
	want(t, "our tables", db.count("pg_tables WHERE schemaname IN ('oncemq', 'oncemq_public')"), 4)
}

func TestShopsPaymentsPassesItsOwnTest(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonLibraries)
	out := runPython(t, []string{"DATABASE_URL=" + newDatabase(t, "pgx").DSN}, "-m", "pytest", shopExample+"/payments")
	want(t, out, strings.Contains(out, "1 passed"), true)
}

// BenchmarkPythonService compares the rate of a service with that of the separate calls.
func BenchmarkPythonService(b *testing.B) {
	cmd := cluster.Python(b, "service_bench.py", newBroker(b).URLs(), newDatabase(b, "pgx").DSN)
	cmd.Stdout, cmd.Stderr = b.Output(), b.Output()
	check(cmd.Run())
}
