package database

import (
	"fmt"
	"slices"
)

// Two instances take batches, and a third does not, which is Go's at times. Of each hundred orders, one fails: either
// at its first attempt, or for good. Each round repeats some orders of the last one, and has a fault in its middle.
func keepsALedgerThroughKills(c *matrixCell) {
	const rounds, perRound, customers = 8, 400, 37
	c.b = newBroker(c)
	c.b.setPolicy(c.queue, map[string]any{"max-failures": 100})
	must(c.db.Exec("ALTER TABLE done ADD place SERIAL"))
	inGo := *c
	inGo.way = matrixWays[slices.IndexFunc(matrixWays, func(w matrixWay) bool { return w.language == "go" })]
	configs := []probeConfig{{Batch: 100, Concurrency: 2}, {Batch: 7, Concurrency: 2}, {Concurrency: 2}}
	probes := []*probe{c.startProbe(configs[0]), c.startProbe(configs[1]), inGo.startProbe(configs[2])}
	var repeats []order
	for round := range rounds {
		orders := numbered(round*perRound, (round+1)*perRound, customers)
		for i := range orders {
			o := &orders[i]
			o.Steps = append(o.Steps, "sql "+c.sleep(0.002), "send "+c.out()+" "+o.group)
			if i == 50 {
				o.Steps = append(o.Steps, "reject")
			} else if i%100 == 50 {
				o.Later, o.Steps = o.Steps, append(slices.Clone(o.Steps), "fail")
			}
		}
		c.sendAll(slices.Concat(orders[:perRound/2], repeats, orders[perRound/2:])...)
		repeats = orders[perRound-60:]
		c.awaitRows(round*(perRound-1) + perRound/8)
		switch round {
		case 3:
			c.network.cut()
		case 6:
			c.b.Nodes[0].Kill()
			check(c.b.Nodes[0].Start())
		default:
			i := []int{0, 1, 2, 0}[round%4]
			probes[i].kill()
			probes[i] = c.startProbe(configs[i])
		}
	}
	c.awaitEnd(rounds*(perRound-1), rounds)
	c.wantEachOnceInOrder(customers)
	c.awaitRelayed(rounds * (perRound - 1))
}

// Before each promotion, a batch's rows show on the primary alone. When its messages come again, they are all repeats.
// If the service accepted those without a wait for the standby, the promotion would lose them.
func takesBatchesThroughPromotions(c *matrixCell) {
	const rounds, perRound, customers = 3, 100, 7
	r := newReplicated(c.T)
	c.db = r.primary.database
	must(c.db.Exec("CREATE TABLE done (n INT, place SERIAL)"))
	c.failOnce()
	url := "postgres://postgres@" + r.front.address + "/postgres?sslmode=disable"
	c.startProbe(probeConfig{Database: url, Batch: 25, Concurrency: 1, Timeout: 600})
	const waiting = "pg_stat_activity WHERE wait_event = 'SyncRep'"
	for round := range rounds {
		orders := numbered(round*perRound, (round+1)*perRound, customers)
		for i := range orders {
			orders[i].Steps = append(orders[i].Steps, "send "+c.out()+" g")
		}
		r.link.moveTo("")
		c.sendAll(orders...)
		c.await("a batch waits for the standby", func() bool { return c.db.count(waiting) > 0 })
		must(c.db.Exec("SELECT pg_terminate_backend(pid, 600000) FROM " + waiting))
		c.await("its rows show", func() bool { return c.db.count("done") > round*perRound })
		c.await("the worker and the relay wait", func() bool { return c.db.count(waitingForStandby) >= 2 })
		want(c, fmt.Sprint("messages before promotion ", round+1), c.b.depth(c.queue), perRound)
		want(c, "relayed messages", c.b.depth(c.out()), round*perRound)
		r.promote()
		c.db = r.primary.database
		c.awaitEnd((round+1)*perRound, 0)
		c.awaitRelayed((round + 1) * perRound)
	}
	c.wantEachOnceInOrder(customers)
}
