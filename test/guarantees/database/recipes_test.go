package database

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// nodeRecipes has the queue of each worker on the page for Node.js.
var nodeRecipes = map[string]string{"pg": "payments", "drizzle": "refunds", "knex": "fees", "prisma": "tips"}

// recipe is a worker as the manual or an example has it, with a queue and a database of its own. For each message, it
// writes to a table and then adds to the outbox. One failure makes a dead letter.
type recipe struct {
	*outageSite
	b            *broker
	queue, table string
	message      oncemq.Message
	worker       *exec.Cmd
	sent         int
}

// These wait for the recipes' own time limits, so they all run at once.
func TestRecipesSurviveTheirDatabase(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	stomp.BuildPackage(t)
	b, servers := newBrokerFor(t, time.Hour), newOutageServers(t)
	var cells sync.WaitGroup
	play := func(name string, scenario func(*recipe), programs ...string) {
		for _, program := range programs {
			goRun(&cells, t, name+"/"+program, func(t *testing.T) {
				r := &recipe{outageSite: servers.newSite(t, "postgres", name), b: b, queue: newName()}
				r.start(program)
				scenario(r)
			})
		}
	}
	play("host vanishes", (*recipe).goesOnAfterTheHostVanishes, "pg", "drizzle", "knex", "prisma", "python", "bookkeeper")
	play("rollback times out", (*recipe).commitsNoHalfOfTheWork, "pg", "drizzle", "knex", "prisma")
	play("read-only", (*recipe).leavesAReadOnlyServer, "prisma")
	play("SIGTERM", (*recipe).exitsDuringLongWork, "pg")
	cells.Wait()
}

// start returns when the worker has handled a first message.
func (r *recipe) start(program string) {
	r.b.setPolicy(r.queue, map[string]any{"max-failures": 1})
	var cmd *exec.Cmd
	switch program {
	case "python":
		cmd = r.pythonPage()
	case "bookkeeper":
		cmd = r.bookkeeper()
	default:
		cmd = r.nodePage(nodeRecipes[program])
	}
	r.worker = cmd
	output := must(os.Create(r.t.TempDir() + "/log"))
	cmd.Env = append(cmd.Environ(), "DATABASE_URL="+r.db.DSN)
	cmd.Stderr = output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(cmd.Start())
	check(output.Close())
	r.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
		r.t.Logf("the worker's output:\n%s", must(os.ReadFile(output.Name())))
	})
	r.send()
	r.audit(testkit.Patience)
}

// onOwnQueue replaces the queue that a program consumes.
func (r *recipe) onOwnQueue(code, queue string) string {
	return strings.ReplaceAll(code, `consume("`+queue, `consume("`+r.queue)
}

func (r *recipe) nodePage(queue string) *exec.Cmd {
	must(r.db.Exec("CREATE TABLE bookings (account TEXT, cents INT)"))
	r.table = "bookings"
	r.message.Value = map[string]any{"account": "alice", "cents": int32(5)}
	blocks := must(manual.Read("../../..", "docs/reference/inbox-outbox.md")).In("js")
	for _, linked := range must(filepath.Glob("../../clients/javascript/testdata/by-hand/*.js")) {
		blocks = append(blocks, manual.Block{Code: string(must(os.ReadFile(linked)))})
	}
	at := slices.IndexFunc(blocks, func(b manual.Block) bool { return strings.Contains(b.Code, `consume("`+queue) })
	code := strings.Replace(r.onOwnQueue(blocks[at].Code, queue), "stomp://mq1,mq2,mq3", r.b.URLs(), 1)
	dir := r.t.TempDir()
	shop := blocks[0].Code
	if strings.Contains(r.t.Name(), "SIGTERM") { // that work must outlast the wait for it
		shop = strings.Replace(shop, "query_timeout: 25_000", "query_timeout: 250_000", 1)
	}
	check(os.WriteFile(dir+"/shop.js", []byte(shop), 0o600))
	check(os.WriteFile(dir+"/worker.js", []byte(code), 0o600))
	return stomp.NodeWithORMs(r.t, dir+"/worker.js")
}

func (r *recipe) pythonPage() *exec.Cmd {
	cluster.NeedSetup(r.t, pythonLibraries)
	must(r.db.Exec("CREATE TABLE orders (item TEXT); CREATE TABLE sales (item TEXT)"))
	r.table = "sales"
	r.message.Value = "plums"
	page := must(manual.Read("../../..", "docs/reference/inbox-outbox.md"))
	code := r.onOwnQueue(page.Code("python"), "sales")
	code += "db.execute('DELETE FROM oncemq_outbox')\ndb.commit()\n" // the page has added a message of its own
	return cluster.Python(r.t, "-c", code+"run_worker(oncemq.connect('"+r.b.URLs()+"'))")
}

func (r *recipe) bookkeeper() *exec.Cmd {
	cluster.NeedSetup(r.t, pythonLibraries)
	must(r.db.Exec(string(must(os.ReadFile("../../../examples/database/schema.sql")))))
	must(r.db.Exec("CREATE VIEW cents AS SELECT generate_series(1, balance) FROM accounts")) // locking it locks those
	r.table = "cents"
	r.message.Value = map[string]any{"id": "p-1", "account": "alice", "amount": int32(1)}
	r.db.DSN = strings.Replace(r.db.DSN, "postgres:", "postgresql+psycopg:", 1)
	dir := r.t.TempDir()
	for _, name := range []string{"/bookkeeper.py", "/database.py"} {
		code := string(must(os.ReadFile("payments" + name)))
		check(os.WriteFile(dir+name, []byte(r.onOwnQueue(code, "payments")), 0o600))
	}
	return cluster.Python(r.t, dir+"/bookkeeper.py", r.b.URLs())
}

func (r *recipe) send() {
	message := r.message
	message.ID = newName()
	r.b.send(r.queue, &message)
	r.sent++
}

// audit waits until the queue is empty, and checks that all the work of each message was done once.
func (r *recipe) audit(limit time.Duration) {
	within(r.t, limit, "the queue is empty", func() bool { return r.b.depth(r.queue) == 0 })
	want(r.t, "bookings", r.db.count(r.table), r.sent)
	want(r.t, "messages in the outbox", r.db.count("oncemq_outbox"), r.sent)
}

const waitingForALock = "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"

// blockWork returns when the work of a new message waits for a lock.
func (r *recipe) blockWork() (unblock func()) {
	r.db.SetMaxOpenConns(2)
	holder := must(r.db.BeginTx(r.t.Context(), nil))
	must(holder.Exec("LOCK TABLE " + r.table))
	r.send()
	within(r.t, testkit.Patience, "the work waits", func() bool { return r.db.count(waitingForALock) > 0 })
	return func() { check(holder.Rollback()) }
}

func (r *recipe) goesOnAfterTheHostVanishes() {
	unblock := r.blockWork()
	r.network.vanish()
	unblock()
	r.audit(recoveryLimit)
}

// Without its setting pipeline, pg drops a ROLLBACK that times out behind an earlier statement. The transaction then
// stays open.
func (r *recipe) commitsNoHalfOfTheWork() {
	unblock := r.blockWork()
	inTime(r.t, "the page's query_timeout has passed twice", func() bool {
		return r.db.count(waitingForALock+" AND query_start < now() - interval '53 s'") > 0
	})
	unblock()
	r.audit(recoveryLimit)
}

func (r *recipe) leavesAReadOnlyServer() {
	r.setReadOnly(true)
	r.network.cut()
	refused := r.network.beforeAnswer("25006", func() {}) // the SQLSTATE
	r.send()
	inTime(r.t, "the database refuses a write", refused)
	r.setReadOnly(false)
	r.audit(recoveryLimit)
}

// The statement's time-out would end the handler later, and the process with the status 0.
func (r *recipe) exitsDuringLongWork() {
	defer r.blockWork()()
	check(r.worker.Process.Signal(syscall.SIGTERM))
	want(r.t, "the exit status", must(r.worker.Process.Wait()).ExitCode(), 1)
}
