package database

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// startTLSCluster starts three nodes with TLS and the user bank. It also returns their URLs, and their CA's file.
func startTLSCluster(t *testing.T) (c *cluster.Cluster, urls, caFile string) {
	ca, addrs := certstest.New(t), must(localcluster.FreeAddrs(3))
	cert, key := ca.Issue("server", "127.0.0.1")
	c = cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 3, Flags: []string{"--tls-cert", cert, "--tls-key", key},
		Wrap: func(node int) []string { return []string{"env", "ONCEMQ_LISTEN_TLS=" + addrs[node-1]} },
	})
	addClient(t.Context(), c.Leader().Admin, "bank")
	return c, "amqps://" + strings.Join(addrs, ",amqps://"), ca.File
}

const springExample = "../../../examples/spring"

// bank is the running Spring example.
type bank struct {
	*example
	address string // of its web server
}

func startBank(t *testing.T) bank {
	cluster.NeedSetup(t, springExample+"/target/ready")
	server, db := ownPostgres(t)
	c, urls, ca := startTLSCluster(t)
	address := must(localcluster.FreeAddrs(1))[0]
	_, port, _ := strings.Cut(address, ":")
	classes := springExample + "/target/classes:" + springExample + "/target/lib/*"
	args := slices.Concat([]string{"java", "-Djava.io.tmpdir=" + t.TempDir()}, quickJVM,
		[]string{"-Xmx128m", "-cp", classes, "example.bank.Bank"})
	return bank{startExample(t, c, server, db, args, "SERVER_PORT="+port,
		"ONCEMQ_SSL_BUNDLE=mq", "SPRING_SSL_BUNDLE_PEM_MQ_TRUSTSTORE_CERTIFICATE=file:"+ca,
		"BROKER_URI="+urls, "BROKER_USER=bank", "BROKER_PASSWORD=secret", "SPRING_DATASOURCE_URL="+jdbcURL(db)), address}
}

// order places n orders. Like a customer, it repeats a request until that is confirmed.
func (b bank) order(n int) {
	for range n {
		b.sent++
		url := fmt.Sprintf("http://%s/orders/%d?account=alice&amount=%[2]d", b.address, b.sent)
		b.until("an order is confirmed", func() bool { return put(b.t.Context(), url) })
	}
}

// put reports whether a PUT request succeeds.
func put(ctx context.Context, url string) bool {
	answer, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, http.MethodPut, url, nil)))
	return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
}

// outlastOutage kills the database while a listener is at work and further payments wait.
func (b bank) outlastOutage(orders int, outage time.Duration) {
	b.audit()
	b.setMaxFailures(1)
	lock := must(b.db.Begin())
	must(lock.Exec("LOCK TABLE payments"))
	b.order(orders)
	b.awaitDepth("payments", orders)
	check(b.server.Kill())
	_ = lock.Rollback() // its connection is gone
	cluster.Hold(outage)
	check(b.server.Start(b.t.Context()))
	b.audit()
}

// stopDuringOutage checks that a listener which waits for the database neither hangs nor makes a dead letter.
func (b bank) stopDuringOutage() {
	must(b.db.Exec("ALTER TABLE oncemq_inbox RENAME TO away"))
	b.pay(1)
	b.until("the log gives advice", func() bool {
		return bytes.Contains(must(os.ReadFile(b.worker.Log)), []byte("call createTable"))
	})
	_ = b.worker.Stop(syscall.SIGTERM) // the JVM's status reports the signal
	b.cluster.Leader().AwaitDepth("payments", 1)
}

// Each round kills a node, and every fifth the service too, while payments are on their way.
func TestSpringExampleBooksEachPaymentOnce(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b := startBank(t)
	// The history counts the messages, because a node's counters begin again at each start.
	cluster.CLI(t, b.cluster.Leader().Admin, "", "policy", "set", "payments.#", "history=1d")
	rounds, outage := testkit.ByNight(5, 20), testkit.ByNight(time.Second, 2*time.Minute)
	for round := range rounds {
		b.order(65)
		node := b.cluster.Nodes[round%3]
		node.Kill()
		b.order(30)
		if round%5 == 2 {
			b.killWorker()
		}
		node.StartAndWait()
	}
	b.outlastOutage(5*rounds, outage)
	b.awaitDepth("receipts", b.sent)
	b.awaitDepth("DLQ.payments", 0)
	queue, _, err := b.cluster.Leader().Queue(t.Context(), "payments")
	check(err)
	want(t, "orders and messages", [2]int{b.db.count("orders"), int(queue.History.Records)}, [2]int{b.sent, b.sent})
	t.Logf("%d orders, %d messages, %d bookings, no dead letter; "+
		"%d kills of nodes, %d of the service, and no database for %v",
		b.sent, queue.History.Records, b.db.count("payments"), rounds, rounds/5, outage)

	b.outlastReadOnlyDatabase()
	b.passPoison()
	b.until("the outbox is empty", func() bool { return b.db.count("oncemq_outbox") == 0 })
	b.auditReceipts()
	b.stopDuringOutage()
}

// mavenTest runs a project's tests on a new database, with the jars that "make build-spring" has installed.
func mavenTest(t *testing.T, project string) {
	cluster.NeedSetup(t, springExample+"/target/ready")
	out := runJava(t, exec.Command("mvn", "-B", "-f", project, "-DargLine="+strings.Join(quickJVM, " "), "test"),
		"SPRING_DATASOURCE_URL="+jdbcURL(newDatabase(t, "pgx"))+"&socketTimeout=30")
	want(t, out, strings.Contains(out, "Tests run: 1, Failures: 0, Errors: 0, Skipped: 0"), true)
}

func TestSpringExamplePassesItsOwnTest(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	project := t.TempDir()
	check(os.CopyFS(project+"/src", os.DirFS(springExample+"/src")))
	check(os.WriteFile(project+"/pom.xml", must(os.ReadFile(springExample+"/pom.xml")), 0o600))
	mavenTest(t, project)
}
