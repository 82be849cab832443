package database

import (
	"fmt"
	"strings"
)

// These rows are about the message that a worker asks for while its database commits.
func init() {
	matrixRows = append(matrixRows,
		matrixRow{name: "slow-commit", play: givesBackDuringASlowCommit, lack: needsDeferredTriggers},
		matrixRow{name: "order-single", play: keepsOrderAlone, lack: needsDeferredTriggers, isFast: true},
		matrixRow{name: "order-exclusive", play: keepsOrderOfAnExclusiveQueue, lack: needsDeferredTriggers},
		matrixRow{name: "order-crash", play: keepsOrderThroughACrash, lack: needsSerialColumn},
		matrixRow{name: "limit-group", play: endsAWaitForAGroup, lack: needsServer},
		matrixRow{name: "stop-backlog", play: stopsInABacklog},
	)
}

func needsDeferredTriggers(w matrixWay) string {
	return lackIf(w.database != "postgres", "Only PostgreSQL runs a trigger in the commit.")
}

func needsSerialColumn(w matrixWay) string {
	return lackIf(w.database != "postgres", "The order is the worker's, whatever the database.")
}

// atCommit makes the commit of each new row of done run a statement.
func (c *matrixCell) atCommit(statement string) {
	must(c.db.Exec("CREATE FUNCTION at_commit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN " + statement +
		"; RETURN NULL; END $$; CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON done INITIALLY DEFERRED " +
		"FOR EACH ROW EXECUTE FUNCTION at_commit()"))
}

func givesBackDuringASlowCommit(c *matrixCell) {
	c.failOnce()
	c.atCommit("PERFORM FROM accounts FOR SHARE")
	holder := must(c.db.Begin())
	must(holder.Exec(lockAccount))
	first := c.startProbe(probeConfig{Timeout: 600, Concurrency: 2})
	for range 2 {
		c.send(script{Steps: steps(addsRow, "say working", "hang")})
	}
	first.events("working", 2)
	c.send(script{Steps: steps("say third")})
	first.do("release")
	c.await("both commits wait", func() bool {
		return c.db.count("pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'") == 2
	})
	c.startProbe(probeConfig{}).events("third", 1)
	check(holder.Commit())
	c.awaitEnd(2, 0)
	want(c, "calls of the first instance", len(first.events("began", 2)), 2)
}

func keepsOrderAlone(c *matrixCell) { c.playFailingCommits(probeConfig{Concurrency: 1}) }

func keepsOrderOfAnExclusiveQueue(c *matrixCell) {
	c.b.setPolicy(c.queue, map[string]any{"exclusive": true})
	c.playFailingCommits(probeConfig{Concurrency: 4})
}

// playFailingCommits fails every third commit, and checks that the others are in the order of the queue.
func (c *matrixCell) playFailingCommits(config probeConfig) {
	const messages = 20
	must(c.db.Exec("ALTER TABLE done ADD place SERIAL; CREATE SEQUENCE commits"))
	c.atCommit("IF nextval('commits') % 3 = 0 THEN RAISE EXCEPTION 'this commit fails'; END IF")
	var sent []string
	for n := range messages {
		sent = append(sent, fmt.Sprint(n))
		c.send(script{Steps: steps(fmt.Sprintf("sql INSERT INTO done VALUES (%d)", n))})
	}
	c.startProbe(config)
	c.awaitInOrder(sent)
}

// The second process is ready beforehand, so that its start follows the crash at once.
func keepsOrderThroughACrash(c *matrixCell) {
	must(c.db.Exec("ALTER TABLE done ADD place SERIAL"))
	var sent []string
	for n := range 6 {
		sent = append(sent, fmt.Sprint(n))
		s := script{Steps: steps(fmt.Sprintf("sql INSERT INTO done VALUES (%d)", n))}
		if n == 2 {
			s = script{Steps: steps("say working", "hang"), Later: s.Steps}
		}
		c.send(s)
	}
	config := probeConfig{Concurrency: 1, Timeout: 600}
	first, second := c.startProbe(config), c.newProbe(config)
	first.events("working", 1)
	second.do("health")
	first.kill()
	second.do("start")
	c.awaitInOrder(sent)
}

// awaitInOrder waits for the rows with these numbers, and checks their column place.
func (c *matrixCell) awaitInOrder(sent []string) {
	c.awaitEnd(len(sent), 0)
	var committed string
	check(c.db.QueryRow("SELECT string_agg(n::text, ' ' ORDER BY place) FROM done").Scan(&committed))
	want(c, "the order of the commits", committed, strings.Join(sent, " "))
}

// The send is the transaction's last step, so a service could leave its wait to the commit.
func endsAWaitForAGroup(c *matrixCell) {
	holder := c.newProbe(probeConfig{Timeout: 600, NoRelay: true})
	holder.do("transaction", "send out g") // it creates the tables
	held := holder.begin("transaction", "send out g", addsRow, "say locked", "hang")
	holder.events("locked", 1)
	waiter := c.newProbe(probeConfig{Timeout: 4, NoRelay: true})
	failure := waiter.ask(probeCommand{Do: "transaction", Steps: steps(addsRow, "send out g")})().Error
	want(c, failure+" is a known failure", failure != "" && !strings.Contains(failure, "unknown"), true)
	holder.do("release")
	held()
	want(c, "rows", c.db.count("done"), 1)
}

func stopsInABacklog(c *matrixCell) { c.stopInABacklog(probeConfig{}) }

// After a stop, the broker must have exactly the messages whose work is not committed.
func (c *matrixCell) stopInABacklog(config probeConfig) {
	const messages = 300
	c.failOnce()
	for range messages {
		c.send(script{Steps: steps(addsRow)})
	}
	p := c.newProbe(config)
	p.do("start")
	p.events("ended", 20)
	p.do("stop")
	want(c, "rows and waiting messages", c.db.count("done")+c.b.depth(c.queue), messages)
	c.startProbe(probeConfig{})
	c.awaitEnd(messages, 0)
}
