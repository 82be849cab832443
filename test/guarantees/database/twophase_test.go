package database

import (
	"database/sql"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

// Recovery runs continuously beside a working program. With a last resource it disturbs no transaction, and
// with XA it can at worst roll one back.
func TestRecoveryIsSafeBesideRunningTransactions(t *testing.T) {
	t.Parallel()
	race := func(t *testing.T, b *broker, mode string, db database) {
		o := programConfig{Mode: mode, Name: newName(), URLs: b.URLs(), Sources: []source{db.source}}
		p, other := start(b.ctx, o), start(b.ctx, o)
		defer p.close(b.ctx)
		defer other.close(b.ctx)
		check(other.in.Close(b.ctx))
		check(p.last.CreateTable(b.ctx))
		done, committed := make(chan bool, 1), 0
		go func() {
			for range testkit.ByForm(30, 100) {
				b.send("in", &oncemq.Message{})
				if err := p.handle(b.ctx, must(p.in.Receive(b.ctx))); err == nil {
					committed++
				} else if mode == "last" || oncemq.OutcomeOf(err) != oncemq.RolledBack {
					t.Error(err)
				}
			}
			done <- true
		}()
		for len(done) == 0 {
			other.recover(b.ctx)
		}
		until("all is recovered", func() bool { return other.recover(b.ctx) })
		<-done
		want(t, "rows", db.count("done"), committed)
		want(t, "messages", b.depth("out"), committed)
	}
	onEach(t, func(t *testing.T, b *broker, db database) { race(t, b, "last", db) })
	t.Run("xa", func(t *testing.T) {
		t.Parallel()
		onServers(t, func(t *testing.T, b *broker, db database) { race(t, b, "xa", db) })
	})
}

func TestLastResourceReportsAnOperatorsDecision(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "sqlite")
	r := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}
	check(r.CreateTable(b.ctx))
	tx := must(b.session.Begin(b.ctx)) // as left by a process that died after the database's commit
	xid := "oncesql:n:" + tx.ID().String()
	check(tx.Prepare(b.ctx, oncemq.XID(xid)))
	must(db.Exec("INSERT INTO oncemq_commits VALUES ('n', ?)", tx.ID().String()))
	check(adminapi.Call(b.ctx, b.Nodes[0].Admin, http.MethodPost, "/api/v1/transactions/rollback?user=ANONYMOUS&xid="+xid,
		nil, nil))
	wantError(t, r.Recover(b.ctx), oncemq.ErrHeuristic)
}

// PostgreSQL reports success for the PREPARE of a failed transaction, and rolls it back.
func TestXASeesASwallowedError(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	x := &oncesql.XA{Client: b.client, Name: "n", Databases: map[string]*sql.DB{"a": db.DB}}
	wantError(t, x.InTx(b.ctx, b.session, func(tx *oncemq.Tx, db map[string]*sql.Conn) error {
		_, _ = db["a"].ExecContext(b.ctx, "INSERT INTO done VALUES (1/0)")
		return tx.Send(b.ctx, must(b.session.Sender(b.ctx, "out")), &oncemq.Message{})
	}), oncemq.ErrRolledBack)
	want(t, "messages", b.depth("out"), 0)
}

// Recovery decides branches whose outcomes the broker has already forgotten, even after the broker and the
// database were killed. It reports the branches that it cannot decide.
func TestXALogAndOrphans(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	server, db := ownPostgres(t)
	db.SetMaxIdleConns(0)
	x := &oncesql.XA{Client: b.client, Name: "n", Databases: map[string]*sql.DB{"a": db.DB}}
	s := must(b.client.OpenSession(b.ctx, nil))
	run := func(result error) (id oncemq.TxID) {
		wantError(t, x.InTx(b.ctx, s, func(tx *oncemq.Tx, _ map[string]*sql.Conn) error { id = tx.ID(); return result }), result)
		return id
	}
	committed, rolledBack := run(nil), run(errWork)
	check(s.Close(b.ctx))
	want(t, "its state", must(b.client.Peek(b.ctx, committed)).State, oncemq.TxExpired)
	foreign := rolledBack
	foreign[1]++ // changes the timeline
	for i, branch := range []oncesql.Branch{{Coordinator: "n", ID: committed}, {Coordinator: "n", ID: rolledBack}, {Coordinator: "n", ID: foreign}, {Coordinator: "gone", ID: rolledBack}} {
		branch.Database, branch.Began = "a", time.Now().Add(-time.Hour)
		must(db.Exec(fmt.Sprintf("BEGIN; INSERT INTO done VALUES (%d); PREPARE TRANSACTION %s", i, branch.XID())))
	}
	b.Nodes[0].Kill()
	check(server.Kill())
	check(b.Nodes[0].Start())
	_, err := x.Recover(b.ctx)
	want(t, "an error without the database", err != nil, true)
	want(t, "records", b.depth("oncesql.xa.n"), 1)
	check(server.Start(b.ctx))
	orphans := must(x.Recover(b.ctx))
	want(t, "orphans", len(orphans), 2)
	want(t, "rows, and those that were committed", [2]int{db.count("done"), db.count("done WHERE n = 0")}, [2]int{1, 1})
	want(t, "records", b.depth("oncesql.xa.n"), 0)
	for _, o := range orphans {
		must(db.Exec("COMMIT PREPARED " + o.XID()))
	}
	want(t, "the orphans' rows", db.count("done WHERE n >= 2"), 2)
}
