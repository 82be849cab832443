package database

import (
	"fmt"
	"log/slog"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Workers in Go and Python book each payment, and send its counter-entry through the outbox to be booked too. They,
// a relay, the database and the node are killed in turn, each during a batch.
func TestALedgerBalancesThroughKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		server, db := ownPostgres(t)
		keepLedger(t, db, "postgres", func() {
			check(server.Kill())
			check(server.Start(t.Context()))
		})
	})
	for _, kind := range testkit.ByNight([]string{"mysql8"}, []string{"mysql8", "mysql9"}) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			cluster.NeedSetup(t, mysqld[kind])
			server := startMySQL(kind)
			t.Cleanup(func() { check(server.Close()) })
			createDatabase(source{"mysql", server.dsn}, "ledger")
			keepLedger(t, openDatabase(t, source{"mysql", server.dsn + "ledger"}), kind, func() {
				check(server.Kill())
				check(server.Start(t.Context()))
			})
		})
	}
}

func keepLedger(t *testing.T, db database, kind string, restartDatabase func()) {
	const rounds, batch = 20, 30
	ways := []way{{db.source.Driver, kind}, {blockingLibraries[db.source.Driver], kind}}
	needs(t, ways[1])
	b := newBrokerFor(t, time.Hour)
	db.SetMaxIdleConns(0) // or the test would meet connections from before a kill
	c := newCell(t, b, &site{db: db}, nil, ways[0])
	createBookings(db)
	check((&oncesql.Inbox{DB: db.DB}).CreateTable(b.ctx))
	check((&oncesql.Outbox{DB: db.DB}).CreateTable(b.ctx))
	c.concurrency = 2
	c.limitFailures(rounds) // a worker's death can count as a failure
	restartNode := func() {
		b.Nodes[0].Kill()
		check(b.Nodes[0].Start())
		check(b.WaitReady(b.ctx))
	}
	outbox := outboxSite{t, b, db.reopen(t, db.DSN), "oncemq_outbox"}
	steady := outbox.goProgram(100 * time.Millisecond)
	steady.Logger = slog.New(slog.DiscardHandler)
	steady.relay()
	startRelay := func() *exec.Cmd {
		cmd := outbox.pythonCommand("python")
		outbox.startProcess(cmd).relay()
		return cmd
	}
	kills := []func(){
		restartNode, restartDatabase, killable(startRelay),
		killable(func() *exec.Cmd { return c.startProcess(ways[0]) }),
		killable(func() *exec.Cmd { return c.startProcess(ways[1]) }),
	}
	out := must(c.session.Sender(b.ctx, c.name))
	for round := range rounds {
		earlier := len(c.owed)
		check(c.session.InTx(b.ctx, func(tx *oncemq.Tx) error {
			for range batch {
				counterEntry := fmt.Sprint("outbox ", c.name, " ", c.owe(books).Value)
				check(tx.Send(b.ctx, out, c.owe(attempt{"book", counterEntry})))
			}
			return nil
		}))
		ofBatch := fmt.Sprint("bookings WHERE n > ", earlier)
		c.await("the batch has begun", func() bool { return db.count(ofBatch) > round })
		kills[round%len(kills)]()
	}
	c.settle()
	c.await("nothing is left", func() bool { return db.count("oncemq_outbox")+c.depth(c.name) == 0 })
	c.finish()
	t.Logf("%d entries, %d bookings and %d dead letters after %d kills", len(c.owed), len(c.booked()), c.dead(), rounds)
}

// killable starts a process, and returns a function that kills and replaces it.
func killable(start func() *exec.Cmd) (replace func()) {
	cmd := start()
	return func() {
		check(cmd.Process.Kill())
		cmd = start()
	}
}

// startProcess starts a worker in a process of its own. It takes the place of the cell's earlier worker of that way.
func (c *cell) startProcess(w way) *exec.Cmd {
	cmd := driverCommand(c.t, "", w)
	cmd.Stderr = c.t.Output()
	c.driver = newDriver(must(cmd.StdinPipe()), must(cmd.StdoutPipe()))
	check(cmd.Start())
	c.t.Cleanup(func() {
		check(cmd.Process.Kill())
		_ = cmd.Wait() // it reports the signal
		c.workers = nil
	})
	c.workers = slices.DeleteFunc(c.workers, func(r running) bool { return r.Library == w.library && !r.hasFailed() })
	c.way = w
	c.start(c.name, "")
	return cmd
}
