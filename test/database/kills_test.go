package database

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/demo"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/cluster"
)

func underKills() time.Duration {
	if os.Getenv("ONCEMQ_LONG") != "" {
		return 10 * time.Minute
	}
	return 12 * time.Second
}

func TestDemoWithADatabase(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	for where, duration := range map[string]time.Duration{"local": underKills(), db.DSN: time.Second} {
		cmd := exec.Command(cluster.Binary(t), "demo", "--json", "--rate=200", "--kill-every=1s-2s", "--database", where, "--duration", duration.String())
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		var r demo.Result
		if t.Logf("%s", out); err != nil || json.Unmarshal(out, &r) != nil || r.Sent == 0 {
			t.Fatal(err)
		}
		want(t, "rows", r.Database.Rows, 2*r.Sent)
		want(t, "all were killed", min(r.Kills+r.Pauses, r.Database.Kills, r.Database.BookkeeperKills) > 0, where == "local")
	}
	want(t, "schemas left", db.count("pg_namespace WHERE nspname LIKE 'oncemq%'"), 0)
}

func TestS9ExampleGo(t *testing.T) {
	t.Parallel()
	server, db := ownPostgres(t)
	binary := t.TempDir() + "/database"
	check(exec.Command("go", "build", "-C", "../..", "-ldflags=-s", "-o", binary, "./examples/database").Run())
	payments(t, server, db, db.DSN, binary)
}

func TestS9ExampleJava(t *testing.T) {
	t.Parallel()
	const lib = "../jms/target/lib"
	needs(t, lib)
	server, db := ownPostgres(t)
	classes := t.TempDir()
	check(exec.Command("javac", "-cp", lib+"/*", "-d", classes, "../../examples/database/Payments.java").Run())
	u := must(url.Parse(db.DSN))
	password, _ := u.User.Password()
	payments(t, server, db, fmt.Sprintf("jdbc:postgresql://%s%s?user=%s&password=%s", u.Host, u.Path, u.User.Username(), password),
		"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", classes+":"+lib+"/*", "Payments")
}

// payments runs an example while nodes are killed, and the example and PostgreSQL by turns, each in the midst of a batch.
func payments(t *testing.T, server *localcluster.Postgres, db database, dsn string, args ...string) {
	must(db.Exec(string(must(os.ReadFile("../../examples/database/schema.sql")))))
	ctx, c := t.Context(), cluster.Start(t, 3)
	worker := &localcluster.Process{Args: append(args, c.URLs()), Env: []string{"DATABASE_URL=" + dsn}, Log: t.TempDir() + "/log"}
	check(worker.Start())
	defer func() { check(worker.Stop(syscall.SIGKILL)) }()
	client := must(oncemq.Dial(ctx, c.URLs(), nil))
	defer client.Close(ctx)
	out := must(must(client.OpenSession(ctx, nil)).Sender(ctx, "payments"))
	harassed, stop := context.WithTimeout(ctx, underKills())
	defer stop()
	var nodes cluster.Harassment
	var harassing sync.WaitGroup
	harassing.Go(func() { c.Harass(harassed, 1, &nodes) })
	booked := func(least int) {
		until("payments are booked", func() (enough bool) {
			_ = db.QueryRow("SELECT count(*) >= $1 FROM payments", least).Scan(&enough) // the pool has connections of before the kill
			return enough
		})
	}
	sent, kills := 0, 0
	for ; harassed.Err() == nil || kills < 2; kills++ {
		for range 400 {
			sent++
			must(out.SendAsync(ctx, &oncemq.Message{Properties: map[string]any{"id": fmt.Sprint(sent), "account": "alice", "amount": int64(sent)}}))
		}
		if booked(sent - 300); kills%2 == 0 {
			check(worker.Stop(syscall.SIGKILL))
			check(worker.Start())
		} else {
			check(server.Kill())
			check(server.Start(ctx))
		}
	}
	harassing.Wait()
	booked(sent)
	until("the queue is empty", func() bool { q, _, err := c.Nodes[0].Queue(ctx, "payments"); return err == nil && q.Depth == 0 })
	want(t, "rows", db.count("payments WHERE booked AND id = amount::text"), sent)
	want(t, "accounts with the sum of all", db.count(fmt.Sprint("accounts WHERE balance = ", sent*(sent+1)/2)), 1)
	t.Logf("%d payments, each booked once; kills: %d of nodes, %d of the example, %d of PostgreSQL", sent, nodes.Kills.Load(), (kills+1)/2, kills/2)
}
