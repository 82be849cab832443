package database

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The application is killed inside a two-phase commit, together with its node. Narayana then recovers on another node.
func TestJTARecoversOnAnotherNode(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	var picked []string
	for _, family := range [][]string{clients.OpenMQ, clients.HornetQ, clients.Artemis, clients.ActiveMQ} {
		newest := family[len(family)-1:]
		picked = append(picked, testkit.ByNight(newest, family)...)
	}
	for _, client := range picked {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			db, c, log := newDatabase(t, "pgx"), cluster.Start(t, 3), t.TempDir()
			args := func(node int) []string {
				return clients.Command(t, client, "XaBank", c.Nodes[node%3].AMQP, jdbcURL(db), log).Args
			}
			e := startExample(t, c, postgres(), db, args(0))
			stops := testkit.ByNight([]int32{2, 3, 4}, []int32{2, 3, 4, 2, 3, 4})
			for i, stop := range stops {
				e.pay(3)
				e.audit()
				e.sent++
				e.send(map[string]any{"id": fmt.Sprint(e.sent), "account": "alice", "amount": int64(e.sent), "stop": stop})
				e.until("the application stops", func() bool {
					return bytes.Count(must(os.ReadFile(e.worker.Log)), []byte("stopped at step")) > i
				})
				check(e.worker.Stop(syscall.SIGKILL))
				c.Nodes[i%3].Kill()
				e.worker.Args = args(i + 1)
				check(e.worker.Start())
				e.awaitBooked(e.sent)
				c.Nodes[i%3].StartAndWait()
			}
			kills := testkit.ByNight(1, 6)
			for i := range kills {
				e.pay(100)
				e.awaitBooked(e.sent - 90)
				restart(c.Nodes[i%3])
			}
			e.auditXA()
			t.Logf("%d payments, each booked once with one receipt; %d kills of the application and its node "+
				"during a commit, and %d of a node under load", e.sent, len(stops), kills)
		})
	}
}

// Each round kills the three nodes and the application in turn, each during a batch of payments.
func TestExampleSpringArtemis(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const target = "../../../examples/spring-artemis/target"
	cluster.NeedSetup(t, target+"/ready")
	for _, profile := range []string{"local", "jta"} {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			db, c := newDatabase(t, "pgx"), cluster.Start(t, 3)
			e := startExample(t, c, postgres(), db, []string{
				"java", "-Xmx192m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
				"-cp", target + "/classes:" + target + "/lib/*", "example.bank.Bank",
			}, "BROKER_NODES="+strings.ReplaceAll(c.URLs(), "amqp://", "tcp://"), "SPRING_DATASOURCE_URL="+jdbcURL(db),
				"SPRING_PROFILES_ACTIVE="+profile, "NARAYANA_LOG_DIR="+t.TempDir())
			must(e.db.Exec(lockInPrepare))
			const batch = 100
			rounds := testkit.ByNight(1, 5)
			for range rounds {
				for _, n := range c.Nodes {
					e.pay(batch)
					e.awaitBooked(e.sent - batch*9/10)
					restart(n)
				}
				e.killWorkerInPrepare(batch)
			}
			e.auditXA()
			t.Logf("%d payments, each booked once with one receipt; kills: %d of nodes, %d of the application",
				e.sent, 3*rounds, rounds)
		})
	}
}

// auditXA checks the books and the receipts, and that no transaction has stayed prepared.
func (e *example) auditXA() {
	e.audit()
	e.until("the database has no prepared transactions", func() bool {
		return e.db.count("pg_prepared_xacts WHERE database = current_database()") == 0
	})
	e.awaitDepth("receipts", e.sent)
	e.auditReceipts()
	e.awaitDepth("DLQ.payments", 0)
}
