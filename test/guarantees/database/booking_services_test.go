package database

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// workersPerService is also in the programs.
const workersPerService = 2

// bookingService books the queue orders.NAME behind an inbox, and relays a receipt for each order to receipts.NAME. Its
// database user, and the schema of its inbox and outbox, have the same name.
type bookingService struct {
	name    string
	process *localcluster.Process
	orders  int
}

// bookingServices are the programs that work through the failovers of a database, and their ledger.
type bookingServices struct {
	t        *testing.T
	b        *broker
	leader   func() database // the present primary, in which the table bookings is visible
	services []*bookingService

	repeatsOrders bool // each order is sent again after the next 50
}

func newBookingServices(t *testing.T, leader func() database) *bookingServices {
	b := newBrokerFor(t, time.Hour)
	b.setPolicy("orders.*", map[string]any{"max-failures": 1})
	return &bookingServices{t: t, b: b, leader: leader}
}

// commands returns the services in Go, Python and Java, with the libraries of a commit, or today's for "". dsn
// returns how the service of that name reaches the database. jars are further drivers.
func (p *bookingServices) commands(commit string, dsn func(name string) string, jars ...string) map[string]*exec.Cmd {
	cluster.NeedSetup(p.t, pythonLibraries)
	tree, nodes := treeOf(commit), p.b.URLs()
	classpath := strings.Join(append(jars, compileJavaServices(p.t, tree)), ":")
	java := func(args ...string) *exec.Cmd {
		return exec.Command("java", slices.Concat(quickJVM, []string{"-cp", classpath}, args)...)
	}
	inGo := buildWithRelease(commit, "promotions", string(must(os.ReadFile("testdata/promotions/main.go"))))
	return map[string]*exec.Cmd{
		"go":     exec.Command(inGo, nodes, dsn("go")),
		"python": p.inPython(commit, "promotions.py", dsn("python")),
		"java":   java("promotions.PlainWorker", nodes, dsn("java")),
		"spring": java("promotions.StarterWorker", "--oncemq.url="+nodes, "--spring.datasource.url="+dsn("spring"),
			"--spring.main.web-application-type=none", "--oncemq.outbox.table=spring.outbox",
			"--oncemq.jdbc.initialize-schema=always", // for the releases
			"--spring.config.location=../../../jms/spring/test/src/test/resources/"),
	}
}

// onPostgres adds the programs that need PostgreSQL to those of commands. server is its host and port.
func (p *bookingServices) onPostgres(commit, server string) map[string]*exec.Cmd {
	dsn := func(name string) string {
		if name == "java" || name == "spring" {
			return "jdbc:postgresql://" + server + "/postgres?socketTimeout=30&password=x&user=" + name
		}
		return "postgres://" + name + ":x@" + server + "/postgres"
	}
	all, nodes := p.commands(commit, dsn), p.b.URLs()
	all["node"] = stomp.NodeWithPackageOf(p.t, treeOf(commit), "promotions.js", nodes, dsn("node"))
	if commit == "" || commit == oldversions.Last() { // earlier releases have no services
		const name = "go_service"
		all[name] = exec.Command(buildGoService(commit), nodes, dsn(name), name, name+".inbox")
		all["node_service"] = stomp.NodeWithPackageOf(p.t, treeOf(commit), "promotions_service.js",
			nodes, dsn("node_service"))
		all["python_service"] = p.inPython(commit, "promotions_service.py", dsn("python_service"))
	}
	return all
}

// addUser creates the user of a program of onPostgres, who may create no schema.
func addUser(db database, name string) {
	must(db.Exec(strings.ReplaceAll("CREATE USER {u} PASSWORD 'x'; CREATE SCHEMA AUTHORIZATION {u}; "+
		"CREATE SCHEMA oncemq_{u} AUTHORIZATION {u}", "{u}", name)))
}

func (p *bookingServices) inPython(commit, program, dsn string) *exec.Cmd {
	cmd := cluster.Python(p.t, program, p.b.URLs(), dsn)
	cmd.Env = append(cmd.Env, "PYTHONPATH="+treeOf(commit)+"/python", "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

// compileJavaServices compiles both programs with our Java libraries of a source tree, and returns their class path.
func compileJavaServices(t *testing.T, tree string) string {
	cluster.NeedSetup(t, starterTests+"/boot3/ready")
	classes := t.TempDir()
	jars := slices.DeleteFunc(must(filepath.Glob(starterTests+"/boot3/dependency/*.jar")), func(jar string) bool {
		return strings.HasPrefix(filepath.Base(jar), "oncemq-")
	})
	classpath := strings.Join(append(jars, classes, tree+"/jms/spring/src/main/resources"), ":")
	runJava(t, exec.Command("javac", slices.Concat(
		[]string{"-J-XX:TieredStopAtLevel=1", "-encoding", "UTF-8", "-parameters", "-proc:none"},
		[]string{"-cp", classpath, "-d", classes, "-sourcepath", tree + "/jms/src/main/java"},
		must(filepath.Glob(tree+"/jms/spring/src/main/java/io/github/oncemq/spring/*.java")),
		must(filepath.Glob("../../../jms/spring/test/src/test/java/promotions/*.java")))...))
	return classpath
}

func (p *bookingServices) startService(name string, cmd *exec.Cmd) {
	p.services = append(p.services, &bookingService{name: name, process: p.startInstance(name, cmd)})
}

func (p *bookingServices) startInstance(name string, cmd *exec.Cmd) *localcluster.Process {
	for _, queue := range []string{"orders.", "DLQ.orders.", "receipts."} {
		check(p.b.receiver(queue + name).Close(p.b.ctx)) // creates it
	}
	process := &localcluster.Process{Args: cmd.Args, Env: cmd.Env, Log: p.t.TempDir() + "/log"}
	check(process.Start())
	p.t.Cleanup(func() { want(p.t, "the end of "+name, process.Stop(syscall.SIGKILL), nil) })
	return process
}

// await waits until a condition has held for each service.
func (p *bookingServices) await(what string, holds func(*bookingService) bool) {
	for _, s := range p.services {
		if !comesTrue(func() bool { return holds(s) }) {
			log := must(os.ReadFile(s.process.Log))
			p.t.Fatalf("timed out waiting until %s %s\n%s", s.name, what, log[max(0, len(log)-4000):])
		}
	}
}

// addOrders gives each service a backlog, which exceeds what one worker prefetches.
func (p *bookingServices) addOrders() {
	var sends []*oncemq.Receipt
	for _, s := range p.services {
		orders := must(p.b.session.Sender(p.b.ctx, "orders."+s.name))
		for range 100 - p.b.depth("orders."+s.name) {
			s.orders++
			id := fmt.Sprint(s.orders)
			sends = append(sends, must(orders.SendAsync(p.b.ctx, &oncemq.Message{ID: id, Value: id})))
			if p.repeatsOrders && s.orders > 50 {
				id = fmt.Sprint(s.orders - 50)
				sends = append(sends, must(orders.SendAsync(p.b.ctx, &oncemq.Message{ID: id, Value: id})))
			}
		}
	}
	for _, send := range sends {
		check(send.Wait(p.b.ctx))
	}
}

// awaitProgress waits until each service has booked and relayed further orders.
func (p *bookingServices) awaitProgress() {
	booked := map[string]int{}
	for _, s := range p.services {
		booked[s.name] = p.leader().count(s.bookings())
	}
	p.await("sends new receipts", func(s *bookingService) bool {
		p.addOrders()
		return p.b.depth("receipts."+s.name) >= booked[s.name]+20
	})
}

func (s *bookingService) inboxTable() string {
	if strings.HasSuffix(s.name, "_service") {
		return "inbox"
	}
	return "oncemq_inbox"
}

func (s *bookingService) bookings() string { return "bookings WHERE service = '" + s.name + "'" }

// finish lets the services do their last work, and checks each ledger.
func (p *bookingServices) finish() {
	p.awaitProgress()
	p.await("has finished", func(s *bookingService) bool {
		return p.b.depth("orders."+s.name) == 0 && p.leader().count(s.name+".outbox") == 0
	})
	for _, s := range p.services {
		p.audit(s)
	}
}

func (p *bookingServices) audit(s *bookingService) {
	var receipts []string
	receiver := p.b.receiver("receipts." + s.name)
	for range p.b.depth("receipts." + s.name) {
		d := must(receiver.Receive(p.b.ctx))
		receipts = append(receipts, d.Message.Value.(string))
		if len(receipts)%100 == 0 {
			check(receiver.AcceptThrough(p.b.ctx, d))
		}
	}
	var rows, booked int
	check(p.leader().QueryRow("SELECT count(*), count(DISTINCT id) FROM "+s.bookings()).Scan(&rows, &booked))
	matched := p.leader().count(s.bookings() + " AND receipt IN ('" + strings.Join(receipts, "', '") + "')")
	dead := p.b.depth("DLQ.orders." + s.name)
	p.t.Logf("%s: %d orders, %d not booked, %d booked again, %d dead letters; "+
		"%d receipts without a booking, %d bookings without their receipt",
		s.name, s.orders, s.orders-booked, rows-booked, dead, len(receipts)-matched, rows-matched)
	if booked != s.orders || rows != booked || matched != rows || len(receipts) != matched || dead > 0 {
		p.t.Fail()
	}
}
