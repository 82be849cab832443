package database

import (
	"hash/fnv"
	"net/url"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// standbyProbe is a started service with a database and a queue of its own. Its relay has seen the standby.
type standbyProbe struct {
	*probe
	r   *replicated
	out string
}

func newStandbyProbe(t *testing.T, b *broker, r *replicated, w matrixWay) standbyProbe {
	c := &matrixCell{T: t, way: w, b: b, queue: newName()}
	must(r.primary.Exec("CREATE DATABASE " + c.queue))
	c.url = must(url.Parse("postgres://postgres@" + r.front.address + "/" + c.queue + "?sslmode=disable"))
	c.db = openDatabase(t, source{"pgx", c.url.String()})
	c.db.SetMaxIdleConns(0) // a promotion closes them
	p := standbyProbe{c.startProbe(probeConfig{}), r, c.queue + ".out"}
	p.sendAndWait()
	return p
}

func (p standbyProbe) send() string { return "send " + p.out + " g" }

func (p standbyProbe) sendAndWait() {
	p.do("transaction", p.send())
	p.cell.await("the outbox is empty", func() bool { return p.cell.db.count("oncemq.outbox") == 0 })
}

func (p standbyProbe) awaitWait() (sessions string) {
	sessions = "pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = '" + p.cell.queue + "'"
	p.cell.await("it waits for the standby", func() bool { return p.r.primary.count(sessions) == 1 })
	return sessions
}

func (p standbyProbe) sendAndCancel(last ...string) {
	answer := p.ask(probeCommand{Do: "transaction", Steps: append(steps(p.send()), last...)})
	must(p.r.primary.Exec("SELECT pg_cancel_backend(pid) FROM " + p.awaitWait()))
	answer()
}

// leastDeletes returns how often the relay deletes a row. One of its polls can find a row before it is told of it.
func (p standbyProbe) leastDeletes() int {
	must(p.cell.db.Exec(`CREATE SEQUENCE deletes; SELECT nextval('deletes');
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM nextval(''deletes''); RETURN NULL; END';
		CREATE TRIGGER note AFTER DELETE ON oncemq.outbox FOR EACH ROW EXECUTE FUNCTION note()`))
	const deletes = "deletes, generate_series(1, last_value)"
	least := 3
	for range 5 {
		before := p.cell.db.count(deletes)
		p.sendAndWait()
		least = min(least, p.cell.db.count(deletes)-before)
	}
	return least
}

func TestNodesRelayConfirmsEachRowThatTheStandbyMayLack(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, w := range matrixWays {
		if w.language == "node" {
			t.Run(w.name, func(t *testing.T) { playUnconfirmedRows(t, w) })
		}
	}
}

func playUnconfirmedRows(t *testing.T, w matrixWay) {
	b, r := newBroker(t), newReplicated(t)
	start := func() standbyProbe { return newStandbyProbe(t, b, r, w) }
	deletes := 1
	if w.name == "prisma" { // it hides a cancelled wait
		deletes = 2
	}
	want(t, "deletes of a row that the service has committed", start().leastDeletes(), deletes)

	cancelled, quiet, local, restored := start(), start(), start(), start()
	table := fnv.New64a()
	must(table.Write([]byte("oncemq.outbox")))
	restore := must(restored.cell.db.Begin())
	must(restore.Exec("SELECT pg_advisory_xact_lock($1)", -1^int64(table.Sum64()>>1))) // the relay's
	restored.do("transaction", restored.send())

	r.link.moveTo("")
	must(restore.Exec("SET LOCAL synchronous_commit = local; " +
		"UPDATE oncemq.outbox SET message = overlay(message PLACING '[]' FROM length(message) - 1)"))
	check(restore.Commit())
	cancelled.sendAndCancel()
	quiet.sendAndCancel("sql SET LOCAL client_min_messages = error")
	local.do("transaction", local.send(), "sql SET LOCAL synchronous_commit = local")
	for _, p := range []standbyProbe{cancelled, quiet, local, restored} {
		p.awaitWait()
		want(t, "messages before the promotion", b.depth(p.out), 1)
	}
	r.promote()
	for _, p := range []standbyProbe{cancelled, quiet, local} {
		p.sendAndWait()
		want(t, "messages after it", b.depth(p.out), 2)
	}
}
