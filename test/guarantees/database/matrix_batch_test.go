package database

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// These rows are about handlers that take batches.
func init() {
	for _, row := range []matrixRow{
		{name: "backlog", play: takesABacklogInBatches, isFast: true},
		{name: "bad-messages", play: failsBadMessagesAlone, isFast: true},
		{name: "waiting-groups", play: holdsOnlyTheGroupsThatWait, lack: needsNoOtherPool},
		{name: "exclusive", play: keepsOrderOfExclusiveBatches, lack: needsNoOtherPool},
		{name: "repeats", play: skipsRepeatsInABatch},
		{name: "causes", play: doublesNoSendInAReplay},
		{name: "bytes", play: endsABatchAtItsBytes, lack: needsNoOtherPool},
		{name: "deadlock", play: sendsToTheSameGroupsAsAnother, lack: needsServer},
		{name: "limit", play: runsAloneAfterTheLimit, lack: needsServer},
		{name: "settle-timeout", play: endsASearchBeforeTheSettleTimeout, lack: needsPostgres},
		{name: "crash", play: runsAloneAfterACrash, lack: needsNoOtherPool},
		{name: "outage", play: countsNoFailureInAnOutage, lack: needsServer},
		{name: "stop", play: func(c *matrixCell) { c.stopInABacklog(probeConfig{Batch: 10}) }},
		{name: "pooler", play: takesBatchesBehindAPooler, lack: both(needsOwnPool, needsPostgres)},
		{name: "ledger", play: keepsALedgerThroughKills, lack: needsNoOtherPool},
		{name: "promotions", play: takesBatchesThroughPromotions, lack: needsNoOtherPool},
	} {
		row.name = "batch-" + row.name
		if row.lack == nil {
			row.lack = needsBatches
		} else {
			row.lack = both(needsBatches, row.lack)
		}
		matrixRows = append(matrixRows, row)
	}
}

func needsBatches(w matrixWay) string { return lackIf(!w.hasBatches, "The probe takes no batches.") }

// wholeBatches is for one worker that waits until it has that many messages.
func wholeBatches(size int) probeConfig {
	return probeConfig{Batch: size, BatchWait: 600, Concurrency: 1, Timeout: 600}
}

// ordersOf returns n orders with the same steps, which take turns among the customers.
func ordersOf(n, customers int, all ...string) (orders []order) {
	for i := range n {
		orders = append(orders, orderOf(i%customers, all...))
	}
	return orders
}

// sizes waits for n calls of a batch's handler, and returns the sizes of all.
func (p *probe) sizes(n int) (sizes []int) {
	p.cell.Helper()
	for _, line := range p.events("batch", n) {
		sizes = append(sizes, line.Size)
	}
	return sizes
}

func (c *matrixCell) out() string { return c.queue + ".out" }

// awaitRelayed waits until the outbox is empty, and checks how many messages have arrived at out.
func (c *matrixCell) awaitRelayed(n int) {
	c.Helper()
	c.await("the outbox is empty", func() bool { return c.db.count(c.outbox()) == 0 })
	want(c, "relayed messages", c.b.depth(c.out()), n)
}

func takesABacklogInBatches(c *matrixCell) {
	c.sendAll(ordersOf(60, 3, addsRow, "send "+c.out()+" g")...)
	p := c.startProbe(wholeBatches(20))
	c.awaitEnd(60, 0)
	want(c, "batches", fmt.Sprint(p.sizes(3)), "[20 20 20]")
	c.awaitRelayed(60)
}

func failsBadMessagesAlone(c *matrixCell) {
	c.failOnce()
	orders := ordersOf(24, 5, addsRow, "send "+c.out()+" g")
	for i, last := range map[int]string{3: "reject", 11: "fail", 12: "sql INSERT INTO accounts VALUES (1, 0)"} {
		orders[i].Steps = append(slices.Clone(orders[i].Steps), last)
	}
	c.sendAll(orders[:16]...)
	c.b.send(c.queue, &oncemq.Message{ID: newName(), Value: "no JSON"})
	c.sendAll(orders[16:]...)
	c.startProbe(probeConfig{Batch: 100, Concurrency: 1})
	c.awaitEnd(21, 4)
	c.awaitRelayed(21)
}

// The seven calls that would find the bad message take longer than the settle-timeout.
func endsASearchBeforeTheSettleTimeout(c *matrixCell) {
	c.b.setPolicy(c.queue, map[string]any{"max-failures": 1, "settle-timeout": 6000})
	orders := ordersOf(128, 128, addsRow)
	orders[1].Steps = []string{"sql SELECT pg_sleep(1)", "fail"}
	c.sendAll(orders...)
	c.startProbe(probeConfig{Batch: 128, BatchWait: 1, Concurrency: 1})
	c.awaitEnd(127, 1)
}

// numbered returns orders that add the rows from first to before end. Their IDs and customers follow from the numbers.
func numbered(first, end, customers int) (orders []order) {
	for n := first; n < end; n++ {
		o := orderOf(n%customers, fmt.Sprintf("sql INSERT INTO done (n) VALUES (%d)", n))
		o.id = fmt.Sprint("order-", n)
		orders = append(orders, o)
	}
	return orders
}

// wantEachOnceInOrder checks the rows of numbered orders, by the column place.
func (c *matrixCell) wantEachOnceInOrder(customers int) {
	c.Helper()
	wrong := c.db.count(fmt.Sprintf("(SELECT n, lag(n) OVER (PARTITION BY n %% %d ORDER BY place) AS earlier FROM done)"+
		" AS pairs WHERE earlier >= n", customers))
	want(c, "rows that are repeated or out of order", wrong, 0)
}

// The waiting groups have later messages in the same batch, and in the next ones.
func holdsOnlyTheGroupsThatWait(c *matrixCell) {
	c.failOnce()
	must(c.db.Exec("ALTER TABLE done ADD place SERIAL"))
	orders := numbered(0, 30, 3)
	orders[6].Steps = append(orders[6].Steps, "sql SELECT gift FROM done")
	orders[4].Steps = append(orders[4].Steps, "later")
	// It goes back untried if an earlier part is slow, so its second attempt must wait too.
	orders[4].Later = []string{orders[4].Steps[0], "sql SELECT gift FROM done"}
	c.sendAll(orders...)
	c.startProbe(probeConfig{Batch: 8, Concurrency: 1})
	c.await("the third customer is served", func() bool { return c.db.count("done WHERE n % 3 = 2") == 10 })
	want(c, "rows of the others", c.db.count("done WHERE n % 3 < 2"), 3)
	must(c.db.Exec("ALTER TABLE done ADD gift BOOLEAN"))
	cluster.CLI(c, c.b.Nodes[0].Admin, "", "queue", "retry", c.queue)
	c.awaitEnd(30, 0)
	c.wantEachOnceInOrder(3)
}

func keepsOrderOfExclusiveBatches(c *matrixCell) {
	c.b.setPolicy(c.queue, map[string]any{"exclusive": true})
	c.playFailingCommits(probeConfig{Batch: 6})
}

// A known ID with another body is no repeat, but a dead letter.
func skipsRepeatsInABatch(c *matrixCell) {
	orders := numbered(0, 6, 1)
	changed := orders[5]
	changed.id = orders[1].id
	c.sendAll(orders[0], orders[1], orders[0], orders[2], changed, orders[1], orders[3], orders[3], orders[4])
	c.startProbe(probeConfig{Batch: 100, Concurrency: 1})
	c.awaitEnd(5, 1)
	want(c, "different rows", c.db.count("(SELECT DISTINCT n FROM done WHERE n < 5) AS numbers"), 5)
}

// An emptied inbox stands for a restored database, and a single handler gets the replay. A send needs a cause.
func doublesNoSendInAReplay(c *matrixCell) {
	c.b.setPolicy(c.queue, map[string]any{"max-failures": 1, "history": time.Hour.Milliseconds()})
	orders := numbered(0, 6, 2)
	for i := range orders {
		orders[i].Steps = append(orders[i].Steps, "send "+c.out()+" g", "send "+c.out()+" g")
	}
	c.sendAll(orders...)
	// One worker asks for no message ahead. A slow commit would release that, and a redelivery derives no IDs.
	for round, config := range []probeConfig{wholeBatches(6), {Concurrency: 1}} {
		if round > 0 {
			must(c.db.Exec("DELETE FROM " + c.inbox()))
			cluster.CLI(c, c.b.Nodes[0].Admin, "", "msg", "replay", c.queue, "--partial", "--yes", "--same-work")
		}
		p := c.startProbe(config)
		c.awaitEnd(6*(round+1), 0)
		c.awaitRelayed(12)
		p.do("stop")
	}
	c.sendAll(orderOf(0, addsRow, "send-batch "+c.out()+" g"), orderOf(1, addsRow, "send-bare "+c.out()+" g"))
	c.startProbe(probeConfig{Batch: 100, Concurrency: 1})
	c.awaitEnd(13, 1)
	c.awaitRelayed(13)
}

func endsABatchAtItsBytes(c *matrixCell) {
	c.sendAll(ordersOf(9, 2, addsRow, "sql SELECT '"+strings.Repeat("x", 10_000)+"'")...)
	p := c.startProbe(probeConfig{Batch: 100, BatchBytes: 25_000, Concurrency: 1})
	c.awaitEnd(9, 0)
	want(c, "the largest batch", slices.Max(p.sizes(3)), 3)
}

// Both batches have made their first send before either makes its second. After a deadlock, one would be halved.
func sendsToTheSameGroupsAsAnother(c *matrixCell) {
	var probes []*probe
	for customer, groups := range [][2]string{{" a", " b"}, {" b", " a"}} {
		c.sendAll(orderOf(customer, addsRow, "send "+c.out()+groups[0]),
			orderOf(customer, addsRow, "say halfway", "hang", "send "+c.out()+groups[1]))
		probes = append(probes, c.startProbe(wholeBatches(2)))
		probes[customer].events("halfway", 1)
	}
	for _, p := range probes {
		p.begin("release")
	}
	c.awaitEnd(4, 0)
	want(c, "batches", fmt.Sprint(probes[0].sizes(1), probes[1].sizes(1)), "[2] [2]")
	c.awaitRelayed(4)
}

// sendHangingBatch sends five orders, of which the third hangs at its first attempt.
func (c *matrixCell) sendHangingBatch() {
	orders := ordersOf(5, 2, addsRow)
	orders[2].script = script{steps(addsRow, "say working", "hang"), steps(addsRow)}
	c.sendAll(orders...)
}

// Another instance takes the messages while the handler still hangs.
func runsAloneAfterTheLimit(c *matrixCell) {
	c.failOnce()
	c.sendHangingBatch()
	config := wholeBatches(5)
	config.Timeout = 3
	c.startProbe(config).events("working", 1)
	other := c.startProbe(probeConfig{Batch: 5})
	c.awaitEnd(5, 0)
	want(c, "the other's largest batch", slices.Max(other.sizes(1)), 1)
}

func runsAloneAfterACrash(c *matrixCell) {
	c.b.setPolicy(c.queue, map[string]any{"max-failures": 2})
	c.sendHangingBatch()
	first := c.startProbe(wholeBatches(5))
	first.events("working", 1)
	first.kill()
	second := c.startProbe(probeConfig{Batch: 5, Concurrency: 1})
	c.awaitEnd(5, 0)
	want(c, "batches", fmt.Sprint(second.sizes(5)), "[1 1 1 1 1]")
}

// The connection is lost during a batch, and then the inbox is missing for a while.
func countsNoFailureInAnOutage(c *matrixCell) {
	c.failOnce()
	c.sendHangingBatch()
	p := c.startProbe(probeConfig{Batch: 100, Concurrency: 1, Timeout: 600, NoRelay: true})
	p.events("working", 1)
	c.network.cut()
	p.do("release")
	c.awaitEnd(5, 0)

	before := c.b.state(c.queue).Redelivered
	must(c.db.Exec("ALTER TABLE " + c.inbox() + " RENAME TO away"))
	c.sendAll(ordersOf(20, 3, addsRow)...)
	c.await("the batch has come again", func() bool { return c.b.state(c.queue).Redelivered > before+2 })
	schema := c.inbox()[:strings.Index(c.inbox(), ".")+1]
	must(c.db.Exec("ALTER TABLE " + schema + "away RENAME TO " + strings.TrimPrefix(c.inbox(), schema)))
	c.awaitEnd(25, 0)
}

func takesBatchesBehindAPooler(c *matrixCell) {
	cluster.NeedSetup(c, pgbouncer)
	c.failOnce()
	orders := ordersOf(300, 40, addsRow, "send "+c.out()+" g")
	orders[150].Steps = steps(addsRow, "reject")
	c.sendAll(orders...)
	c.startProbe(probeConfig{Database: startPgBouncer(c.T, c.db.DSN), Batch: 20})
	c.awaitEnd(299, 1)
	c.awaitRelayed(299)
}
