package database

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/security/certs/certstest"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// startTLSCluster starts three nodes with TLS and the user bank. It returns them with their Qpid JMS URI.
func startTLSCluster(t *testing.T) (*cluster.Cluster, string) {
	ca, addrs := certstest.New(t), must(localcluster.FreeAddrs(3))
	cert, key := ca.Issue("server", "127.0.0.1")
	c := cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 3, Flags: []string{"--tls-cert", cert, "--tls-key", key},
		Wrap: func(node int) []string { return []string{"env", "ONCEMQ_LISTEN_TLS=" + addrs[node-1]} },
	})
	addClient(t.Context(), c.Leader().Admin, "bank")
	store := t.TempDir() + "/ca.p12"
	must(exec.Command("keytool", "-importcert", "-noprompt", "-file", ca.File, "-keystore", store,
		"-storepass", "changeit").Output())
	return c, "failover:(amqps://" + strings.Join(addrs, ",amqps://") + ")" +
		"?failover.nested.transport.trustStoreLocation=" + store + "&failover.nested.transport.trustStorePassword=changeit"
}

// Each round kills the three nodes, the application and PostgreSQL in turn, each during a batch of payments.
func TestSpringExampleBooksEachPaymentOnce(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const target = "../../../examples/spring/target"
	cluster.NeedSetup(t, target+"/ready")
	server, db := ownPostgres(t)
	c, uri := startTLSCluster(t)
	classes := target + "/classes:" + target + "/lib/*"
	e := startExample(t, c, server, db,
		[]string{"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes, "example.bank.Bank"},
		"BROKER_URI="+uri, "BROKER_USER=bank", "BROKER_PASSWORD=secret", "SPRING_DATASOURCE_URL="+jdbcURL(db))
	kills := []func(){e.killWorker, e.killDatabase}
	for _, n := range c.Nodes {
		kills = append(kills, func() { restart(n) })
	}
	rounds := testkit.ByNight(1, 20)
	for range rounds {
		for _, kill := range kills {
			e.pay(100)
			e.awaitBooked(e.sent - 90)
			kill()
		}
	}
	e.audit()
	e.outlastReadOnlyDatabase()
	e.passPoison()
	e.auditReceipts()
	t.Logf("%d payments, each booked once with one receipt; "+
		"kills: %d of nodes, %d of the application, %[3]d of PostgreSQL",
		e.sent, 3*rounds, rounds)
}
