package database

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// These rows are about one customer's trouble, and about handlers that hang.
func init() {
	add := func(name string, isFast bool, play func(c *matrixCell, instances int)) {
		matrixRows = append(matrixRows,
			matrixRow{name: name, play: func(c *matrixCell) { play(c, 1) }, lack: needsNoOtherPool, isFast: isFast},
			matrixRow{name: name + "-of-three", play: func(c *matrixCell) { play(c, 3) }, lack: needsNoOtherPool},
		)
	}
	add("hanging-call", true, passesAHangingCall)
	add("missing-column", true, passesAMissingColumn)
	add("failing-bank", false, passesAFailingBank)
	add("busy-groups", false, passesBusyGroups)
	matrixRows = append(matrixRows,
		matrixRow{name: "limit-takes-away", play: losesItsMessagesAtTheLimit, lack: needsServer, isFast: true},
		matrixRow{name: "limit-counts", play: countsAHangingHandler},
		matrixRow{name: "limit-counts-once", play: outlivesOneSlowCall, lack: needsServer, isFast: true},
		matrixRow{name: "limit-spares-commit", play: commitsBeyondTheLimit, lack: needsDeferredTriggers},
	)
}

func needsNoOtherPool(w matrixWay) string {
	return lackIf(w.database != "postgres" || !w.isURL, "Neither the pool nor the database decides which message is next.")
}

// order is a script in a group, or in none. Without an id, it gets a new one.
type order struct {
	id, group string
	script
}

// sendAll stores the orders in one transaction, so that the workers find them as a backlog.
func (c *matrixCell) sendAll(orders ...order) {
	session := must(c.b.client.OpenSession(c.Context(), nil))
	check(session.InTx(c.Context(), func(tx *oncemq.Tx) error {
		for _, o := range orders {
			m := must(oncemq.NewJSON(o.script))
			m.ID, m.GroupID = cmp.Or(o.id, newName()), o.group
			check(tx.SendTo(c.Context(), c.queue, m))
		}
		return nil
	}))
	check(session.Close(c.Context()))
}

func orderOf(customer int, all ...string) order {
	return order{group: fmt.Sprint("customer-", customer), script: script{Steps: all}}
}

// startInstances starts services whose time limit is longer than any row.
func (c *matrixCell) startInstances(n int) (all []*probe) {
	for range n {
		all = append(all, c.startProbe(probeConfig{Timeout: 600}))
	}
	return all
}

func (c *matrixCell) awaitRows(n int) {
	c.Helper()
	c.await(fmt.Sprint(n, " orders are done"), func() bool { return c.db.count("done") >= n })
}

// Each worker has served many customers before one call hangs.
func passesAHangingCall(c *matrixCell, instances int) {
	const customers = 100
	probes := c.startInstances(instances)
	var orders []order
	for customer := range customers {
		orders = append(orders, orderOf(customer, addsRow))
	}
	c.sendAll(orders...)
	c.awaitEnd(customers, 0)
	c.sendAll(orderOf(0, "hang", addsRow))
	c.await("the call hangs", func() bool { return c.b.state(c.queue).InFlight == 1 })
	c.sendAll(orders...)
	c.awaitRows(2*customers - 1)
	want(c, "rows, without the hanging customer's next order", c.db.count("done"), 2*customers-1)
	for _, p := range probes {
		p.do("release")
	}
	c.awaitEnd(2*customers+1, 0)
}

// With a group and without, there are more gifts than handlers. Each customer's next order must wait for its gift.
func passesAMissingColumn(c *matrixCell, instances int) {
	const gifts, othersEach = 14, 4
	const addsGift = "sql INSERT INTO done (n, gift) VALUES (1, true)"
	c.failOnce()
	c.startInstances(instances)
	var orders []order
	for gift := range gifts {
		orders = append(orders, orderOf(gift, addsGift), orderOf(gift, addsRow))
		orders = append(orders, order{script: script{Steps: steps(addsGift)}})
		for other := range othersEach {
			orders = append(orders, orderOf(gifts+other, addsRow))
		}
	}
	c.sendAll(orders...)
	c.awaitRows(gifts * othersEach)
	c.await("why names the column", func() bool {
		return strings.Contains(cluster.CLI(c, c.b.Nodes[0].Admin, "", "queue", "why", c.queue), "gift")
	})
	want(c, "rows before the migration", c.db.count("done"), gifts*othersEach)
	must(c.db.Exec("ALTER TABLE done ADD gift BOOLEAN"))
	c.awaitEnd(len(orders), 0)
}

// A sequence counts the calls of all instances, also those that are rolled back.
const (
	countsCall = "sql SELECT nextval('calls')"
	addsCall   = "sql INSERT INTO done VALUES (nextval('calls'))"
)

// Retries get one call in four. If the first ten went before all else, they would take more than the healthy payments.
func passesAFailingBank(c *matrixCell, instances int) {
	const payments, failing = 200, 20
	const last = 30 // while these are out, there may be spare time for retries
	must(c.db.Exec("CREATE SEQUENCE calls"))
	c.startInstances(instances)
	var orders []order
	for customer := range payments {
		if customer%(payments/failing) == 0 {
			orders = append(orders, orderOf(customer, countsCall, "fail"))
		} else {
			orders = append(orders, orderOf(customer, addsCall))
		}
	}
	c.sendAll(orders...)
	c.awaitRows(payments - failing)
	var call int
	check(c.db.QueryRow(fmt.Sprint("SELECT n FROM done ORDER BY n DESC LIMIT 1 OFFSET ", last)).Scan(&call))
	if failed := call - (payments - failing - last); failed > payments/2 {
		c.Errorf("%d payments have waited for %d failing calls", payments-failing-last, failed)
	}
}

func passesBusyGroups(c *matrixCell, instances int) {
	const busy, backlog = 10, 150
	must(c.db.Exec("CREATE SEQUENCE calls"))
	c.startInstances(instances)
	var orders []order
	for n := range busy * backlog {
		orders = append(orders, orderOf(n%busy, countsCall))
	}
	c.sendAll(append(orders, orderOf(busy, addsCall))...)
	c.awaitRows(1)
	// It needs about two calls of each, but the other handlers go on while its own is under way.
	if c.db.count(fmt.Sprint("done WHERE n > ", busy*backlog/3)) > 0 {
		c.Error("the quiet customer has waited for a third of the backlog")
	}
}

func losesItsMessagesAtTheLimit(c *matrixCell) {
	const handlers = 2
	hanging := c.startProbe(probeConfig{Timeout: 3, Concurrency: handlers})
	want(c, "the handlers hang", hanging.do("health").HandlersHang, false)
	var first, next []order
	for customer := range handlers {
		o := orderOf(customer, addsRow, "say working", "hang")
		o.Later = steps(addsRow)
		first, next = append(first, o), append(next, orderOf(customer, addsRow))
	}
	c.sendAll(first...)
	hanging.events("working", handlers)
	c.sendAll(next...)
	c.await("the health check says that the handlers hang", func() bool { return hanging.do("health").HandlersHang })
	c.await("the log says so", func() bool { return hanging.hasLogged("all handlers hang") })
	c.await("the instance holds no message", func() bool { return c.b.state(c.queue).InFlight == 0 })

	healthy := c.startProbe(probeConfig{})
	c.awaitEnd(2*handlers, 0)
	want(c, "calls of the hanging instance", len(hanging.events("began", handlers)), handlers)
	healthy.do("stop")

	hanging.do("release")
	c.await("the instance is healthy again", func() bool { return !hanging.do("health").HandlersHang })
	c.sendAll(next...)
	c.awaitEnd(3*handlers, 0)
}

// The other handlers stay free, so the instance needs no restart.
func countsAHangingHandler(c *matrixCell) {
	c.failOnce()
	p := c.startProbe(probeConfig{Timeout: 3, Concurrency: 2})
	c.send(script{Steps: steps(addsRow, locks, "hang")})
	c.awaitEnd(0, 1)
	c.wantUnlocked()
	want(c, "all handlers hang", p.do("health").HandlersHang, false)
}

// The message keeps coming to the instance whose handler still runs. That must not use up its attempts.
func outlivesOneSlowCall(c *matrixCell) {
	c.b.setPolicy(c.queue, map[string]any{"max-failures": 8})
	p := c.startProbe(probeConfig{Timeout: 3, Concurrency: 2})
	c.send(script{steps(addsRow, "hang"), steps(addsRow)})
	c.await("it has come again and again", func() bool {
		q := c.b.state(c.queue)
		return q.Redelivered > 12 || q.Redelivered > 0 && q.Depth == 0
	})
	p.do("release")
	c.awaitEnd(1, 0)
}

func commitsBeyondTheLimit(c *matrixCell) {
	c.failOnce()
	c.atCommit("PERFORM FROM accounts FOR SHARE")
	holder := must(c.db.Begin())
	must(holder.Exec(lockAccount))
	p := c.startProbe(probeConfig{Timeout: 3, Concurrency: 1})
	c.send(script{steps(addsRow), steps("reject")})
	p.events("ended", 1)
	cluster.Hold(6 * time.Second)
	want(c, "the handlers hang", p.do("health").HandlersHang, false)
	check(holder.Commit())
	c.awaitEnd(1, 0)
	want(c, "calls", len(p.events("began", 1)), 1)
}
