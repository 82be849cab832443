package database

import (
	"fmt"
	"net/url"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

func buildGoService(commit string) string {
	return buildWithRelease(commit, "service", string(must(os.ReadFile("testdata/service/main.go"))))
}

// An instance of today's joins each released one, which is then killed. All the while each order is sent twice, so
// that either version meets the other's rows.
func TestEachServiceMovesFromTheLastReleaseUnderLoad(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	server, db := ownPostgres(t, "max_connections=300", "synchronous_commit=off")
	must(db.Exec(bookingSchema))
	p := newBookingServices(t, func() database { return db })
	p.repeatsOrders = true
	p.b.setPolicy("orders.*", map[string]any{"max-failures": 2}) // a kill counts one
	address := must(url.Parse(server.URL)).Host
	for name, cmd := range p.onPostgres(oldversions.Last(), address) {
		addUser(db, name)
		p.startService(name, cmd)
	}
	today := p.onPostgres("", address)
	p.awaitProgress()
	var released []*localcluster.Process
	for _, s := range p.services {
		released = append(released, s.process)
		s.process = p.startInstance(s.name, today[s.name])
	}
	p.await("has both versions at work", func(s *bookingService) bool {
		p.addOrders()
		rows := s.name + "." + s.inboxTable() + " WHERE consumer LIKE '%#places' AND "
		const newestOfOld = "(SELECT max(handled_at) FROM %s id NOT LIKE '%%-%%')"
		return db.count(rows+"id LIKE '%-%' AND handled_at < "+fmt.Sprintf(newestOfOld, rows)) >= 20
	})
	for _, old := range released {
		check(old.Stop(syscall.SIGKILL))
	}
	p.finish()
	want(t, "new tables beside the released ones", db.count("pg_tables WHERE schemaname LIKE 'oncemq%'"), 0)
}

// Three instances are killed in the middle of their work, one by one, and services replace them. Both kinds handle the
// same groups, and relay from the same table.
func TestReleasedProgramMovesToAServiceUnderLoad(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const customers, ordersPerStep = 12, 120
	b, db := newBrokerFor(t, time.Hour), newDatabase(t, "pgx")
	must(db.Exec(bookingSchema + "; CREATE SCHEMA go"))
	b.setPolicy("orders.go", map[string]any{"groups": "serial", "max-failures": 10})
	source := string(must(os.ReadFile("testdata/promotions/main.go")))
	released := buildWithRelease(oldversions.Last(), "promotions", source)
	start := func(args ...string) *localcluster.Process {
		p := &localcluster.Process{Args: args, Log: t.TempDir() + "/log"}
		check(p.Start())
		t.Cleanup(func() { check(p.Stop(syscall.SIGKILL)) })
		return p
	}
	orders := 0
	work := func() { // it leaves half of the new orders waiting
		for range ordersPerStep {
			orders++
			id := strconv.Itoa(orders)
			b.send("orders.go", &oncemq.Message{ID: id, Value: id, GroupID: fmt.Sprint("customer-", orders%customers)})
		}
		until("orders are booked", func() bool { return db.count("bookings") >= orders-ordersPerStep/2 })
	}

	var old []*localcluster.Process
	for range 3 {
		old = append(old, start(released, b.URLs(), db.DSN))
		work()
	}
	for _, instance := range old {
		start(buildGoService(""), b.URLs(), db.DSN, "go", "oncemq_inbox")
		work()
		check(instance.Stop(syscall.SIGKILL))
		work()
	}
	until("all is sent", func() bool { return b.depth("orders.go") == 0 && db.count("go.outbox") == 0 })

	want(t, "bookings and receipts", [2]int{db.count("bookings"), b.depth("receipts.go")}, [2]int{orders, orders})
	receipts, last := b.receiver("receipts.go"), map[string]int{}
	for range orders {
		d := must(receipts.Receive(b.ctx))
		var id int
		check(db.QueryRow("SELECT id FROM bookings WHERE receipt = $1", d.Message.Value).Scan(&id))
		if group := d.Message.GroupID; id <= last[group] {
			t.Errorf("%s has the receipt for order %d after that for %d", group, id, last[group])
		}
		last[d.Message.GroupID] = id
		check(d.Accept(b.ctx))
	}
	want(t, "groups", len(last), customers)
	t.Logf("%d orders, each booked once, and their receipts in order", orders)
}
