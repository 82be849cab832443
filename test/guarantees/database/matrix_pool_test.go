package database

import (
	"strings"
	"time"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

func init() {
	matrixRows = append(matrixRows,
		matrixRow{name: "limit-frees-pool", play: freesThePoolAtItsLimit},
		matrixRow{name: "limit-pool-wait", play: waitsForAConnectionWithinItsLimit, lack: needsPassedPool},
	)
}

// poolSize returns how many transactions fill the pool, or take SQLite's one right to write.
func (c *matrixCell) poolSize() int {
	switch {
	case c.way.database == "sqlite":
		return 1
	case c.way.isURL:
		return 20
	}
	return 3
}

func freesThePoolAtItsLimit(c *matrixCell) {
	size := c.poolSize()
	p := c.newProbe(probeConfig{Timeout: 8, PoolSize: size, NoRelay: true})
	p.do("transaction", "send out g") // it creates the tables
	var hanging []func() probeLine
	for range size {
		hanging = append(hanging, p.ask(probeCommand{Do: "transaction", Steps: steps(addsRow, "say open", "hang")}))
	}
	p.events("open", size)
	c.await("a transaction commits while the others hang", func() bool { return !p.fails("transaction", addsRow) })
	c.await("the database is healthy", func() bool { return p.do("health").Database })
	cluster.Hold(2 * time.Second) // the limits of the others end a little later than the first
	p.do("release")
	for _, answer := range hanging {
		want(c, "a transaction fails after its limit", answer().Error != "", true)
	}
	p.do("transaction", addsRow)
	want(c, "rows", c.db.count("done"), 2)
	if strings.HasPrefix(c.way.name, "djangopool") {
		c.wantFullAt(p, size)
	}
}

// wantFullAt checks that the pool has not grown by the connections that it has replaced.
func (c *matrixCell) wantFullAt(p *probe, size int) {
	var running []func() probeResult
	for range 2 * size {
		running = append(running, p.begin("transaction", "sql SELECT pg_sleep(0.3)",
			"sql INSERT INTO done VALUES (pg_backend_pid())"))
	}
	for _, succeeds := range running {
		succeeds()
	}
	want(c, "the pool keeps its size", c.db.count("(SELECT DISTINCT n FROM done WHERE n > 1) AS used") <= size, true)
}

func waitsForAConnectionWithinItsLimit(c *matrixCell) {
	size := c.poolSize()
	p := c.newProbe(probeConfig{Timeout: 3, PoolSize: size, NoRelay: true})
	p.do("transaction", "send out g")
	var own []func() probeResult
	for range size {
		own = append(own, p.begin("own", addsRow, "say open", "hang"))
	}
	p.events("open", size)
	began := time.Now()
	want(c, "the transaction fails", p.fails("transaction", addsRow), true)
	want(c, "it ends before a pool's usual limit of 30 s", time.Since(began) < 25*time.Second, true)
	p.do("release")
	for _, succeeds := range own {
		succeeds()
	}
	p.do("transaction", addsRow)
	want(c, "rows", c.db.count("done"), size+1)
}
