package database

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// example is a running program that books payments, as those in the directory examples do.
type example struct {
	t       *testing.T
	cluster *cluster.Cluster
	server  *localcluster.Postgres
	db      database
	worker  *localcluster.Process
	session *oncemq.Session
	sent    int // valid payments; the nth has the ID and the amount n
}

func jdbcURL(db database) string {
	u := must(url.Parse(db.DSN))
	password, _ := u.User.Password()
	jdbc := fmt.Sprintf("jdbc:postgresql://%s%s?user=%s&password=%s", u.Host, u.Path, u.User.Username(), password)
	if threshold := u.Query().Get("prepareThreshold"); threshold != "" {
		return jdbc + "&prepareThreshold=" + threshold
	}
	return jdbc
}

func startExample(
	t *testing.T, c *cluster.Cluster, server *localcluster.Postgres, db database, args []string, env ...string,
) *example {
	must(db.Exec(string(must(os.ReadFile("../../../examples/database/schema.sql")))))
	e := startService(t, c, db, args, env...)
	e.server = server
	return e
}

// startService starts a program that creates its own tables.
func startService(t *testing.T, c *cluster.Cluster, db database, args []string, env ...string) *example {
	e := &example{t: t, cluster: c, db: db}
	e.worker = &localcluster.Process{Args: args, Env: env, Log: t.TempDir() + "/log"}
	check(e.worker.Start())
	client := must(oncemq.Dial(t.Context(), c.URLs(), nil))
	t.Cleanup(func() {
		if err := e.worker.Stop(syscall.SIGKILL); err != nil {
			t.Error(err)
		}
		_ = client.Close(context.Background())
	})
	e.session = must(client.OpenSession(t.Context(), nil))
	return e
}

// until waits for a condition. If the program exits or time runs out, it fails the test and shows the program's log.
func (e *example) until(what string, holds func() bool) {
	exited := false
	if !eventually(func() bool {
		select {
		case <-e.worker.Ended():
			exited = true
		default:
		}
		return exited || holds()
	}) || exited {
		log := must(os.ReadFile(e.worker.Log))
		e.t.Fatalf("timed out, or the program exited, before %s\n%s", what, log[max(0, len(log)-8000):])
	}
}

func (e *example) send(properties map[string]any) {
	out := must(e.session.Sender(e.t.Context(), "payments"))
	must(out.SendAsync(e.t.Context(), &oncemq.Message{ID: newName(), Properties: properties}))
}

func (e *example) pay(n int) {
	for range n {
		e.sent++
		e.send(map[string]any{"id": fmt.Sprint(e.sent), "account": "alice", "amount": int64(e.sent)})
	}
}

func (e *example) awaitBooked(least int) {
	e.until("payments are booked", func() (enough bool) {
		// This fails for connections from before a kill.
		_ = e.db.QueryRow("SELECT count(*) >= $1 FROM payments", least).Scan(&enough)
		return enough
	})
}

func (e *example) killWorker() {
	check(e.worker.Stop(syscall.SIGKILL))
	check(e.worker.Start())
}

func restart(n *cluster.Node) {
	n.Kill()
	n.StartAndWait()
}

func (e *example) killDatabase() {
	check(e.server.Kill())
	check(e.server.Start(e.t.Context()))
}

func (e *example) awaitDepth(queue string, depth int) {
	e.until(fmt.Sprintf("%s has %d messages", queue, depth), func() bool {
		q, _, err := e.cluster.Nodes[0].Queue(e.t.Context(), queue)
		return err == nil && int(q.Depth) == depth
	})
}

// audit waits until all payments are handled, and checks that each was booked once.
func (e *example) audit() {
	e.awaitBooked(e.sent)
	e.awaitDepth("payments", 0)
	want(e.t, "rows", e.db.count("payments WHERE booked AND id = amount::text"), e.sent)
	want(e.t, "accounts with the sum of all", e.db.count(fmt.Sprint("accounts WHERE balance = ", e.sent*(e.sent+1)/2)), 1)
}

// auditReceipts checks that each payment has one receipt.
func (e *example) auditReceipts() { e.auditReplies("receipts") }

// auditReplies checks that a queue has each number up to e.sent once.
func (e *example) auditReplies(queue string) {
	t := e.t
	receipts, seen := must(e.session.NewReceiver(t.Context(), queue, nil)), map[any]int{}
	d, err := receipts.ReceiveNoWait(t.Context())
	for ; err == nil; d, err = receipts.ReceiveNoWait(t.Context()) {
		seen[d.Message.Value]++
		if len(seen)%1000 == 0 {
			check(receipts.AcceptThrough(t.Context(), d))
		}
	}
	want(t, "the end of the receipts", errors.Is(err, oncemq.ErrNoMessage), true)
	want(t, "payments with a receipt", len(seen), e.sent)
	for id := 1; id <= e.sent; id++ {
		want(t, fmt.Sprint("receipts for payment ", id), seen[fmt.Sprint(id)], 1)
	}
}

func (e *example) setMaxFailures(n int) {
	policy := map[string]any{"max-failures": n}
	check(adminapi.Call(e.t.Context(), e.cluster.Leader().Admin, http.MethodPut, "/api/v1/policies/payments", policy,
		nil))
}

// outlastReadOnlyDatabase checks that a read-only database counts against no payment: one failure would be too many.
func (e *example) outlastReadOnlyDatabase() {
	e.setMaxFailures(1)
	setReadOnly := func(value string) {
		must(e.db.Exec("ALTER SYSTEM SET default_transaction_read_only = " + value))
		must(e.db.Exec("SELECT pg_reload_conf()"))
		e.until("the setting applies", func() bool {
			return e.db.count("pg_settings WHERE name = 'default_transaction_read_only' AND setting = '"+value+"'") == 1
		})
	}
	setReadOnly("on")
	e.pay(20)
	e.until("the example has failed a few times", func() bool {
		return bytes.Count(must(os.ReadFile(e.worker.Log)), []byte("read-only transaction")) >= 3
	})
	setReadOnly("off")
	e.audit()
	e.awaitDepth("DLQ.payments", 0)
}

// passPoison checks that invalid payments become dead letters, and that those after them are booked.
func (e *example) passPoison() {
	e.setMaxFailures(3)
	poison := []map[string]any{
		{"id": "unknown account", "account": "nobody", "amount": int64(1)},
		{"id": "no amount", "account": "alice"},
		{"id": "text", "account": "alice", "amount": "much"},
		{"id": "overflow", "account": "alice", "amount": int64(1<<63 - 1)},
		nil,
	}
	for _, properties := range poison {
		e.send(properties)
		e.pay(2)
	}
	e.audit()
	e.awaitDepth("DLQ.payments", len(poison))
}
