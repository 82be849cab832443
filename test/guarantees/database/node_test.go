package database

import (
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// nodeServiceLacks says why a service cannot play one of inboxFailovers, by its library and the row.
var nodeServiceLacks = map[string]string{
	"node/service-url no-primary":     "The service connects by itself.",
	"node/service-prisma no-primary":  "Prisma connects by itself.",
	"node/service-prisma busy-pooler": "Prisma waits for a pooler only as long as for a silent server.",
}

func (s outboxSite) nodeCommand(library string) *exec.Cmd {
	return stomp.Node(s, "outbox_driver.js", s.b.URLs(), library, s.db.DSN, s.table)
}

// Each language's relay in turn sends a group to which all languages have added.
func TestEachRelaySendsTheRowsOfAllLanguages(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	kinds := []string{"node-pg", "go", "python", "java"}
	s := outboxSite{t, newBroker(t), newDatabase(t, "pgx"), "public.oncemq_outbox"}
	var writers []outboxProgram
	for _, kind := range kinds {
		writers = append(writers, s.start(kind))
		writers[len(writers)-1].create()
	}
	for _, kind := range kinds {
		for i, writer := range writers {
			writer.add("to."+kind, "grüppe", 2*i, 2)
		}
		want(t, "order keys", s.db.count("(SELECT DISTINCT order_key FROM oncemq_outbox) AS k"), 1)
		t.Run(kind, func(t *testing.T) {
			own := outboxSite{t, s.b, s.db, s.table}
			own.start(kind).relay()
			own.wantInOrder("to."+kind, 2*len(writers))
			own.awaitRows(0)
		})
	}
}

// Go, Java and Node.js add orders to one outbox. Node's relay sends them, its inbox books each and adds a receipt, and
// its other libraries book those. The relay, the workers, the node and the database are killed during the batches.
func TestNodesLedgerBalancesThroughKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const rounds, share = 20, 25
	stomp.BuildPackage(t)
	server, db := ownPostgres(t)
	db.SetMaxIdleConns(0) // or the test would meet connections from before a kill
	s := outboxSite{t, newBrokerFor(t, time.Hour), db, "oncemq_outbox"}
	must(db.Exec("CREATE TABLE ledger (seq BIGSERIAL, queue TEXT, writer TEXT, n INT)"))
	s.b.setPolicy("ledger.*", map[string]any{"max-failures": rounds, "dead-letter-address": "dead"})
	check(s.b.receiver("dead").Close(s.b.ctx))
	names := []string{"go", "java", "node-pg", "node-knex"}
	writers := map[string]outboxProgram{}
	for _, name := range names {
		writers[name] = s.start(name)
	}
	writers["node-pg"].create()
	running := func(library string, command ...any) (kill func()) {
		return killable(func() *exec.Cmd {
			cmd := s.nodeCommand(library)
			s.startProcess(cmd)(command...)
			return cmd
		})
	}
	kills := []func(){
		running("pg", "relay"),
		running("pg", "work", "ledger.orders", "ledger.receipts"),
		running("knex", "work", "ledger.receipts", "-"),
		running("drizzle", "work", "ledger.receipts", "-"),
		func() {
			s.b.Nodes[0].Kill()
			check(s.b.Nodes[0].Start())
			check(s.b.WaitReady(s.b.ctx))
		},
		func() {
			check(server.Kill())
			check(server.Start(t.Context()))
			writers["java"] = s.start("java") // its pool would lend a lost connection
		},
	}
	for round := range rounds {
		for _, name := range names {
			writers[name].add("ledger.orders", name, round*share, share)
		}
		ofRound := fmt.Sprint("ledger WHERE n >= ", round*share)
		until("the round has begun", func() bool { return db.count(ofRound) > round })
		kills[round%len(kills)]()
	}
	orders := rounds * share * len(names)
	until("all is booked", func() bool { return db.count("ledger")+s.b.depth("dead") >= 2*orders })
	s.awaitRows(0)
	until("the queues are empty", func() bool { return s.b.depth("ledger.orders")+s.b.depth("ledger.receipts") == 0 })
	want(t, "dead letters", s.b.depth("dead"), 0)
	want(t, "bookings", db.count("ledger"), 2*orders)
	want(t, "different bookings", db.count("(SELECT DISTINCT queue, writer, n FROM ledger) AS d"), 2*orders)
	want(t, "bookings out of their group's order", db.count("(SELECT n, row_number() OVER "+
		"(PARTITION BY queue, writer ORDER BY seq) - 1 AS place FROM ledger) AS p WHERE n <> place"), 0)
	t.Logf("%d orders and their receipts were booked once and in order, through %d kills", orders, rounds)
}
