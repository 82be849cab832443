package database

import (
	"bytes"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const appServerExample = "../../../examples/appserver"

// quickJVM suits a server that is killed before the optimizing compiler would pay off.
var quickJVM = []string{"-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}

// appServer is a private copy of an application server, with the example's bean compiled for it.
type appServer struct {
	t       *testing.T
	cluster *cluster.Cluster
	db      database
	home    string
	env     []string // what the example's configuration scripts read
	bean    string   // path of the jar
	jdbc    string   // path of PostgreSQL's driver
}

// unpackAppServer also starts a cluster and creates a database. It skips unless "make test-appservers" runs the test.
func unpackAppServer(t *testing.T, name string) *appServer {
	archives := os.Getenv("ONCEMQ_APPSERVERS")
	if archives == "" {
		t.Skip("make test-appservers runs this test")
	}
	dir, db, c := t.TempDir(), newDatabase(t, "pgx"), cluster.Start(t, 3)
	s := &appServer{t: t, cluster: c, db: db, env: []string{"JDBC_URL=" + jdbcURL(db)}, bean: dir + "/bank.jar"}
	user := must(url.Parse(db.DSN)).User
	password, _ := user.Password()
	s.env = append(s.env, "JDBC_USER="+user.Username(), "JDBC_PASSWORD="+password)
	for i, n := range c.Nodes {
		host, port, err := net.SplitHostPort(n.AMQP)
		check(err)
		s.env = append(s.env, fmt.Sprintf("MQ%d_HOST=%s", i+1, host), fmt.Sprintf("MQ%d_PORT=%s", i+1, port))
	}
	s.run("unzip", "-q", only(t, archives+"/"+name+"*.zip"), "-d", dir)
	s.home = only(t, dir+"/"+name+"*")
	s.jdbc = only(t, "../../../.cache/clients/jta/postgresql-*.jar")
	s.run("javac", "-cp", "../../../.cache/clients/jakartaee/*", "-d", dir+"/bean", appServerExample+"/PaymentBean.java")
	s.run("jar", "cf", s.bean, "-C", dir+"/bean", ".")
	return s
}

// only returns the one file that matches a pattern.
func only(t *testing.T, pattern string) string {
	matches := must(filepath.Glob(pattern))
	if len(matches) != 1 {
		t.Fatalf("%s matches %q, want one file", pattern, matches)
	}
	return matches[0]
}

func (s *appServer) run(program string, args ...string) string {
	cmd := exec.CommandContext(s.t.Context(), program, args...)
	cmd.Env = append(os.Environ(), s.env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// lockInPrepare makes the prepare of each payment wait for an advisory lock.
const lockInPrepare = `
CREATE FUNCTION await_lock() RETURNS trigger LANGUAGE plpgsql AS
	'BEGIN PERFORM pg_advisory_lock_shared(1); PERFORM pg_advisory_unlock_shared(1); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER await_lock AFTER INSERT ON payments INITIALLY DEFERRED
	FOR EACH ROW EXECUTE FUNCTION await_lock()`

// killWorkerInPrepare sends payments, and leaves one prepared in the database. Only the worker's recovery can end it.
// Without XA, the payment commits there instead.
func (e *example) killWorkerInPrepare(payments int) {
	lock := must(e.db.Begin())
	must(lock.Exec("SELECT pg_advisory_xact_lock(1)"))
	e.pay(payments)
	e.until("a prepare waits", func() bool {
		return e.db.count("pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'") > 0
	})
	e.killWorker()
	check(lock.Rollback())
}

// bookThroughKills starts the server. It then kills the nodes and the server in turn, each during a batch of payments.
// The server logs the text started when it is up.
func (s *appServer) bookThroughKills(command []string, started string) {
	const batch = 100
	rounds := testkit.ByNight(1, 5)
	e := startExample(s.t, s.cluster, postgres(), s.db, command, s.env...)
	must(e.db.Exec(lockInPrepare))
	awaitStart := func(kills int) {
		e.until("the server starts", func() bool {
			return bytes.Count(must(os.ReadFile(e.worker.Log)), []byte(started)) > kills
		})
	}
	for round := range rounds {
		awaitStart(round)
		for _, n := range e.cluster.Nodes {
			e.pay(batch)
			e.awaitBooked(e.sent - batch*9/10)
			restart(n)
		}
		e.killWorkerInPrepare(batch)
		e.t.Logf("%d payments sent", e.sent)
	}
	awaitStart(rounds)
	e.auditXA()
	e.t.Logf("%d payments, each booked once with one receipt; kills: %d of nodes, %d of the server",
		e.sent, 3*rounds, rounds)
}

func TestWildFlyBooksEachPaymentOnceThroughKills(t *testing.T) {
	s := unpackAppServer(t, "wildfly")
	s.run("cp", s.jdbc, s.home+"/standalone/deployments/postgresql.jar")
	s.run("cp", s.bean, s.home+"/standalone/deployments")
	s.run(s.home+"/bin/jboss-cli.sh", "--file="+appServerExample+"/wildfly.cli")
	// The start script would stay between the test and the JVM that it kills.
	args := append(append([]string{"java"}, quickJVM...), "-jar", s.home+"/jboss-modules.jar", "-mp", s.home+"/modules",
		"org.jboss.as.standalone", "-Djboss.home.dir="+s.home, "-c", "standalone-full.xml")
	s.bookThroughKills(args, "WFLYSRV0025")
}

func TestPayaraBooksEachPaymentOnceThroughKills(t *testing.T) {
	s := unpackAppServer(t, "payara")
	asadmin, domain := s.home+"/bin/asadmin", s.home+"/glassfish/domains/domain1"
	script := string(must(os.ReadFile(appServerExample + "/payara.asadmin")))
	for _, variable := range s.env {
		name, value, _ := strings.Cut(variable, "=")
		script = strings.ReplaceAll(script, "${"+name+"}", value)
	}
	script = "start-domain\nset-hazelcast-configuration --enabled=false\n" + script + "stop-domain\n"
	check(os.WriteFile(domain+"/script", []byte(script), 0o600))
	s.run("cp", s.jdbc, domain+"/lib")
	if out := s.run(asadmin, "multimode", "--file", domain+"/script"); strings.Contains(out, " failed.") {
		t.Fatal(out)
	}
	s.run("cp", s.bean, domain+"/autodeploy")
	// The launcher would stay between the test and the JVM that it kills. It prints one argument per line.
	lines := strings.Split(s.run(asadmin, "start-domain", "--dry-run", "--verbose"), "\n")
	first := slices.IndexFunc(lines, func(line string) bool { return strings.HasSuffix(line, "/java") })
	last := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "Command ") })
	args := slices.DeleteFunc(lines[first+1:last], func(line string) bool { return line == "" })
	s.bookThroughKills(slices.Concat([]string{"java"}, quickJVM, args), "startup time")
}
