package database

import (
	"context"
	"encoding/json"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/cli/demo"
	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func underKills() time.Duration { return testkit.ByForm(12*time.Second, 10*time.Minute) }

func TestDemoWithADatabase(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	for where, duration := range map[string]time.Duration{"local": underKills(), db.DSN: time.Second} {
		cmd := exec.Command(cluster.Binary(t), "demo", "--json", "--rate=200", "--kill-every=1s-2s", "--database", where, "--duration", duration.String())
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		var r demo.Result
		t.Logf("%s", out)
		if err != nil || json.Unmarshal(out, &r) != nil || r.Sent == 0 {
			t.Fatal(err)
		}
		want(t, "rows", r.Database.Rows, 2*r.Sent)
		want(t, "all were killed", min(r.Kills+r.Pauses, r.Database.Kills, r.Database.BookkeeperKills) > 0, where == "local")
	}
	want(t, "schemas left", db.count("pg_namespace WHERE nspname LIKE 'oncemq%'"), 0)
}

func TestGoExampleBooksEachPaymentOnce(t *testing.T) {
	t.Parallel()
	server, db := ownPostgres(t)
	binary := t.TempDir() + "/database"
	check(exec.Command("go", "build", "-C", "../../..", "-ldflags=-s", "-o", binary, "./examples/database").Run())
	payments(t, server, db, db.DSN, binary)
}

func TestJavaExampleBooksEachPaymentOnce(t *testing.T) {
	t.Parallel()
	const lib = "../../harness/jms/target/lib"
	cluster.NeedSetup(t, lib)
	server, db := ownPostgres(t)
	classes := t.TempDir()
	check(exec.Command("javac", "-cp", lib+"/*", "-d", classes, "../../../examples/database/Payments.java").Run())
	payments(t, server, db, jdbcURL(db),
		"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", classes+":"+lib+"/*", "Payments")
}

// payments runs an example while nodes are killed. The example and PostgreSQL are also killed in turn, each
// during a batch (S9).
func payments(t *testing.T, server *localcluster.Postgres, db database, dsn string, args ...string) {
	c := cluster.Start(t, 3)
	e := startExample(t, c, server, db, append(args, c.URLs()), "DATABASE_URL="+dsn)
	disrupted, stop := context.WithTimeout(t.Context(), underKills())
	defer stop()
	var nodes cluster.Disruptions
	var disrupting sync.WaitGroup
	disrupting.Go(func() { c.Disrupt(disrupted, 1, &nodes) })
	kills := 0
	for ; disrupted.Err() == nil || kills < 2; kills++ {
		e.pay(400)
		e.awaitBooked(e.sent - 300)
		if kills%2 == 0 {
			e.killWorker()
		} else {
			e.killDatabase()
		}
	}
	disrupting.Wait()
	e.audit()
	t.Logf("%d payments, each booked once; kills: %d of nodes, %d of the example, %d of PostgreSQL",
		e.sent, nodes.Kills.Load(), (kills+1)/2, kills/2)
	e.outlastReadOnlyDatabase()
	e.passPoison()
}
