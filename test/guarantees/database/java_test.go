package database

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// javaCommand runs a program of test/harness/jms. Only a benchmark runs long enough for the JVM's defaults.
func javaCommand(tb testing.TB, args ...string) *exec.Cmd {
	if _, isBenchmark := tb.(*testing.B); !isBenchmark {
		args = slices.Concat(quickJVM, args)
	}
	return exec.Command("java", append([]string{"-cp", jms.Classpath(tb)}, args...)...)
}

// forJava returns the URL for the database's own JDBC driver.
func (db database) forJava() string {
	if db.source.Driver == "pgx" {
		return jdbcURL(db)
	}
	c := must(mysql.ParseDSN(db.DSN))
	if c.Net == "tcp" {
		return fmt.Sprintf("jdbc:mariadb://%s/%s?user=%s", c.Addr, c.DBName, c.User)
	}
	if db.isMySQL() {
		return fmt.Sprintf("jdbc:mysql://localhost/%s?user=%s&sslMode=DISABLED&junixsocket.file=%s"+
			"&socketFactory=org.newsclub.net.mysql.AFUNIXDatabaseSocketFactoryCJ", c.DBName, c.User, c.Addr)
	}
	return fmt.Sprintf("jdbc:mariadb://localhost/%s?user=%s&localSocket=%s", c.DBName, c.User, c.Addr)
}

// runJava runs a command whose tests start nodes of their own.
func runJava(t *testing.T, cmd *exec.Cmd, env ...string) string {
	cmd.Env = slices.Concat(os.Environ(), env, []string{"ONCEMQ=" + cluster.Binary(t)})
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return string(out)
}

func runJUnit(t *testing.T, class string, options ...string) {
	temporary := t.TempDir()
	t.Log(runJava(t, javaCommand(t, append(options, "-Djava.io.tmpdir="+temporary,
		"org.junit.platform.console.ConsoleLauncher", "execute", "--fail-if-no-tests", "--disable-banner",
		"--disable-ansi-colors", "--details=summary", "--select-class", class)...)))
	want(t, "clusters that have left data", len(must(filepath.Glob(temporary+"/oncemq-*"))), 0)
}

func runDatabaseTest(t *testing.T, kind string, options ...string) {
	var db database
	if kind == "pgx" {
		_, db = ownPostgres(t) // a transaction takes fewer locks while other tests fill the server's lock table
	} else {
		db = newDatabase(t, kind)
	}
	options = append(options, "-Ddatabase="+db.forJava(), "-Dtestdata=../../../testdata")
	runJUnit(t, "io.github.oncemq.jms.DatabaseTest", options...)
}

var javaDatabases = []string{"pgx", "mysql", "mysql8"}

func TestJavaInboxAndOutboxPassTheirOwnTests(t *testing.T) {
	t.Parallel()
	for _, kind := range testkit.ByForm(javaDatabases[:1], javaDatabases) {
		t.Run(kind, func(t *testing.T) { runDatabaseTest(t, kind) })
	}
}

func TestJavaInboxAndOutboxWorkWithJavax(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const target = "../../../jms/javax/target"
	dir := t.TempDir()
	classpath := dir + ":" + target + "/oncemq-jms-javax.jar:" + target + "/dependency/*:" + jms.Classpath(t)
	source := string(must(os.ReadFile("../../harness/jms/src/main/java/io/github/oncemq/jms/DatabaseTest.java")))
	file := dir + "/DatabaseTest.java"
	check(os.WriteFile(file, []byte(strings.ReplaceAll(source, "jakarta.", "javax.")), 0o600))
	runJava(t, exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-encoding", "UTF-8", "-cp", classpath, "-d", dir, file))
	runDatabaseTest(t, "pgx", "-cp", classpath)
}

func TestJUnitExtensionKillsAndRestartsThreeNodes(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	runJUnit(t, "oncemq.ClusterTest")
}

func TestJavaCreatesTheSameTablesAsGo(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	java := outboxSite{TB: t}.startProcess(javaCommand(t, "oncemq.OutboxDriver", "", "", "shop.box"))
	for _, kind := range []oncesql.Database{oncesql.PostgreSQL, oncesql.MySQL} {
		var got [][]string
		check(json.Unmarshal([]byte(java("ddl", kind)), &got))
		inGo := [][]string{must(new(oncesql.Inbox).DDL(kind)), must((&oncesql.Outbox{Table: "shop.box"}).DDL(kind))}
		want(t, "the statements", fmt.Sprint(got), fmt.Sprint(inGo))
	}
}

// Each language's relay sends the rows of both, first alone and then beside the other's.
func TestGoAndJavaShareAnOutbox(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for writer, relay := range map[string]string{"java": "go", "go": "java"} {
		t.Run(writer+"-to-"+relay, func(t *testing.T) {
			on(t, func(t *testing.T, b *broker, db database) {
				s := outboxSite{t, b, db, "oncemq_outbox"}
				first, second := s.start(writer), s.start(relay)
				first.create()
				first.add("open", "größe", 0, 2)
				second.add("open", "größe", 2, 2)
				want(t, "groups", db.count("(SELECT DISTINCT order_key FROM oncemq_outbox) AS g"), 1)
				second.relay()
				s.wantInOrder("open", 4)
				s.fill("full", "refuse")
				first.add("full", "g", 1, manyRows+1)
				sharesOutbox(s, first, second)
			}, javaDatabases...)
		})
	}
}

func TestJavaWaitsForAGroupThatGoHasLocked(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	waiting := map[string]string{
		"pgx":   "pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'",
		"mysql": "information_schema.processlist WHERE db = DATABASE() AND info LIKE 'INSERT%locks%'",
	}
	onServers(t, func(t *testing.T, b *broker, db database) {
		s := outboxSite{t, b, db, "oncemq_outbox"}
		java, inGo := s.start("java"), s.goProgram(0)
		java.create()
		tx := must(db.Begin())
		check(inGo.Add(b.ctx, tx, &oncemq.Message{To: "open", GroupID: "g", Subject: "0"}))
		go func() {
			until("Java waits", func() bool { return db.count(waiting[db.source.Driver]) > 0 })
			check(inGo.Add(b.ctx, tx, &oncemq.Message{To: "open", GroupID: "g", Subject: "1"}))
			check(tx.Commit())
		}()
		java.add("open", "g", 2, 1)
		java.relay()
		s.wantInOrder("open", 3)
	})
}

// One language books each payment and makes it a dead letter. The other must then recognize it.
func TestGoAndJavaShareAnInbox(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, drivers := newBrokerFor(t, time.Hour), newDrivers(t, "")
	for _, inGo := range []way{{"pgx", "postgres"}, {"mysql", "mariadb"}, {"mysql", "mysql8"}} {
		s, inJava := newSite(t, b, inGo.database), way{"jdbc", inGo.database}
		for first, second := range map[way]way{inGo: inJava, inJava: inGo} {
			t.Run(first.String()+"-first", func(t *testing.T) {
				handsOverDeadLetters(newCell(t, b, s, drivers.of(first), first), second, drivers.of(second))
			})
		}
	}
}

func handsOverDeadLetters(c *cell, next way, nextDriver *driver) {
	topic := "topic://" + c.name + ".news"
	c.start(topic, "billing")
	c.start(c.name, "")
	ids := []any{"größe", strings.Repeat("x", 256), uint64(1 << 63), oncemq.UUID{200}, []byte{0, 200}}
	c.route(c.name+".routed", c.name)
	for _, address := range []string{topic, c.name, c.name + ".routed"} {
		for _, id := range ids {
			m := c.owe(attempt{"book", "then", "reject"}, books)
			m.DuplicateID = ""
			m.ID = id
			c.send(address, m)
		}
		// The two workers take turns here and below, because a database conflict would use up the first attempt.
		c.await("these are dead letters", func() bool { return c.dead() == len(c.owed) })
	}
	if c.way.isGo() { // it leaves a marker, which must stop Java too
		c.send(c.name, c.owe(attempt{"book", "commit", "fail"}, books))
		c.deadLetters = 1
	}
	c.await("all are dead letters", func() bool { return c.dead() == len(c.owed) })
	c.stop()
	c.way = next
	c.driver = nextDriver
	c.retryDeadLetters(len(c.owed))
	c.start(topic, "billing")
	c.await("the topic's messages are dead letters again", func() bool { return c.dead() == len(ids) })
	c.start(c.name, "")
	c.retryDeadLetters(len(c.owed)) // the new worker has begun with the first attempt again
	c.finish()
}

func TestJavaInboxTellsReplaysOfTheSameWorkFromNewWork(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, w := newBrokerFor(t, time.Hour), way{"jdbc", "postgres"}
	c := newCell(t, b, newSite(t, b, w.database), newDrivers(t, "").of(w), w)
	b.setPolicy(c.name, map[string]any{"history": time.Hour.Milliseconds()})
	other := c.name + ".redo"
	c.start(c.name, "")
	c.start(other, "")
	c.send(c.name, c.owe(books))
	c.await("the payment is consumed", func() bool { return c.depth(c.name) == 0 })
	for _, kind := range []string{"same-work", "new-work"} {
		cluster.CLI(t, c.Nodes[0].Admin, "", "msg", "replay", c.name, "--partial", "--yes", "--to", other,
			"--name", kind, "--"+kind)
	}
	c.owed[1] = 2
	c.finish()
}

// stockAnswers allows for the clients to which the broker shows a substitute for a missing ID.
var stockAnswers = regexp.MustCompile(
	`answers: new new repeat repeat (new new( repeat){6}|refused refused( repeat){4} refused refused)`)

// The class path has our jar, but Qpid's only for its own client.
func TestJavaInboxComparesIDsWithStockClients(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c, db := cluster.Start(t, 1), newDatabase(t, "pgx") // oncetest speaks only AMQP
	b := &broker{ctx: t.Context()}
	b.session = must(c.Dial(c.URLs(), &oncemq.Config{Failover: patient}).OpenSession(b.ctx, nil))
	check((&oncesql.Inbox{DB: db.DB}).CreateTable(b.ctx))
	for _, client := range []string{"artemis-2.57.0", "activemq-6.4.0", clients.NewestOpenMQ, "qpid-2.10.0"} {
		t.Run(client, func(t *testing.T) {
			queue := newName()
			must(db.Exec("INSERT INTO oncemq_inbox VALUES ($1, 'known', 1)", queue))
			for _, m := range []*oncemq.Message{{ID: "a"}, {ID: "b"}, {ID: "a"}, {ID: "c", DuplicateID: "known"}, {}, {}} {
				m.Value = "plums"
				b.send(queue, m)
			}
			node := c.Nodes[0].AMQP
			out := runJava(t, clients.Command(t, client, "testdata/StockInbox.java", node, db.forJava(), queue, "6"),
				"CLASSPATH=../../../jms/jakarta/target/oncemq-jms.jar")
			want(t, out, stockAnswers.MatchString(out), true)
		})
	}
}

// leadJavaOverTCP puts a TCP port before the socket of MariaDB, on which its JDBC driver would ignore all time-outs.
func (s *outageSite) leadJavaOverTCP(library string) {
	if s.db.source.Driver != "mysql" || (library != "java" && library != "jdbc") {
		return
	}
	c, front := must(mysql.ParseDSN(s.db.DSN)), must(net.Listen("tcp", "127.0.0.1:0"))
	s.t.Cleanup(func() { check(front.Close()) })
	socket := c.Addr
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // it ends with either connection
		_ = to.Close()           // it may be closed already
	}
	go func() {
		for client, err := front.Accept(); err == nil; client, err = front.Accept() {
			if server, err := net.Dial("unix", socket); err == nil {
				go pass(client, server)
				go pass(server, client)
			}
		}
	}()
	c.Net, c.Addr = "tcp", front.Addr().String()
	s.db.DSN = c.FormatDSN()
}
