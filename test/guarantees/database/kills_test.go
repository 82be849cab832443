package database

import (
	"context"
	"encoding/json"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/demo"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// underKills is how long the long form injects random faults.
var underKills = testkit.ByNight(5*time.Second, 10*time.Minute)

func TestDemoWithADatabase(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	db := newDatabase(t, "pgx")
	durations := map[string]time.Duration{db.DSN: time.Second, "local": max(underKills, 30*time.Second)}
	for where, duration := range durations {
		cmd := exec.Command(cluster.Binary(t), "demo", "--json", "--rate=200", "--kill-every=1s-2s",
			"--database", where, "--duration", duration.String())
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		t.Logf("%s", out)
		want(t, "the demo's exit", err, nil)
		var r demo.Result
		check(json.Unmarshal(out, &r))
		want(t, "rows", r.Database.Rows, 2*r.Sent)
		want(t, "orders were sent", r.Sent > 0, true)
		kills := min(r.Kills+r.Pauses, r.Database.Kills, r.Database.BookkeeperKills)
		want(t, "all were killed", kills > 0, where == "local")
	}
	want(t, "schemas left", db.count("pg_namespace WHERE nspname LIKE 'oncemq%'"), 0)
}

func TestGoExampleBooksEachPaymentOnce(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	server, db := ownPostgres(t)
	binary := t.TempDir() + "/database"
	check(exec.Command("go", "build", "-C", "../../..", "-ldflags=-s", "-o", binary, "./examples/database").Run())
	payments(t, server, db, db.DSN, binary)
}

func TestJavaExampleBooksEachPaymentOnce(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const lib = "../../harness/jms/target/lib"
	cluster.NeedSetup(t, lib)
	server, db := ownPostgres(t)
	classes := t.TempDir()
	check(exec.Command("javac", "-cp", lib+"/*", "-d", classes, "../../../examples/database/Payments.java").Run())
	payments(t, server, db, jdbcURL(db),
		"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", classes+":"+lib+"/*", "Payments")
}

// payments runs an example, and kills a node, the example and PostgreSQL in turn, each during a batch (S9). It
// goes on killing the last two, while random nodes are killed and paused.
func payments(t *testing.T, server *localcluster.Postgres, db database, dsn string, args ...string) {
	c := cluster.Start(t, 3)
	e := startExample(t, c, server, db, append(args, c.URLs()), "DATABASE_URL="+dsn)
	batch := testkit.ByNight(100, 400)
	startBatch := func() {
		e.pay(batch)
		e.awaitBooked(e.sent - batch*3/4)
	}
	startBatch()
	restart(c.Nodes[0])
	disrupted, stop := context.WithTimeout(t.Context(), underKills)
	defer stop()
	var nodes cluster.Disruptions
	var disrupting sync.WaitGroup
	disrupting.Go(func() { c.Disrupt(disrupted, 1, &nodes) })
	kills := 0
	for ; disrupted.Err() == nil || kills < 2; kills++ {
		startBatch()
		if kills%2 == 0 {
			e.killWorker()
		} else {
			e.killDatabase()
		}
	}
	disrupting.Wait()
	e.audit()
	t.Logf("%d payments, each booked once; kills: %d of nodes, %d of the example, %d of PostgreSQL",
		e.sent, 1+nodes.Kills.Load(), (kills+1)/2, kills/2)
	e.outlastReadOnlyDatabase()
	e.passPoison()
}
