package database

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// manyRows is more than a relay's smallest batch.
const manyRows = 300

// relayScenarios are played one after the other with a running relay. Each leaves the table empty.
var relayScenarios = []struct {
	name string
	play func(outboxSite, outboxProgram)
}{
	{"blocked addresses hold up only themselves", passesBlockedAddresses},
	{"a refused message holds up only its group", passesRefusedMessage},
	{"a refused message in a backlog stays, with its group", passesRefusedMessageInABacklog},
	{"a message that fits passes one that does not", findsMessageThatFits},
	{"an unreadable row holds up nothing", passesUnreadableRow},
	{"a message for a caller who has left is dropped", dropsLateReply},
	{"an event waits for its topic's first subscription", awaitsSubscription},
	{"TTL and delay count from the add", countsTimeInTable},
}

func TestRelaysKeepTheirPromises(t *testing.T) {
	t.Parallel()
	for cell, fast := range map[string]bool{
		"go/pgx": false, "go-service/pgx": false, "go/sqlite": true, "go/mysql": false,
		"python/pgx": false, "python/sqlite": false, "python/mysql": false,
		"go/mysql8": false, "go/mysql9": false, "python/mysql8": false, "python/mysql9": false,
		"java/pgx": false, "java/mysql": false, "java/mysql8": false, "java/mysql9": false,
		"asyncpg/pgx": false, "psycopg_pool/pgx": false, "sqlalchemy/pgx": false,
		"node-pg/pgx": false, "node-knex/pgx": false, "node-drizzle/pgx": false,
	} {
		t.Run(cell, func(t *testing.T) {
			if !fast {
				testkit.LongOnly(t)
			}
			t.Parallel()
			kind, driver, _ := strings.Cut(cell, "/")
			db := newDatabase(t, driver)
			s := outboxSite{t, newBrokerFor(t, time.Hour), db, "oncemq_outbox"}
			playRelayScenarios(s, s.start(kind))
		})
	}
}

func TestRelaysKeepTheirPromisesBehindAPooler(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pgbouncer)
	for _, kind := range []string{"go", "go-service", "python", "asyncpg", "psycopg_pool", "sqlalchemy", "node-pg"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			db := newDatabase(t, "pgx")
			direct := outboxSite{t, newBrokerFor(t, time.Hour), db, "oncemq_outbox"}
			pooled, url := direct, startPgBouncer(t, db.DSN)
			pooled.db = db.reopen(t, url+"&default_query_exec_mode=exec")
			if kind != "go" {
				pooled.db.DSN = url
			}
			playRelayScenarios(direct, pooled.start(kind))
			for range 10 { // the pooler's server connections take turns
				want(t, "listeners", pooled.db.count("pg_listening_channels() AS c WHERE c = 'oncemq_outbox'"), 0)
			}
		})
	}
}

func playRelayScenarios(s outboxSite, p outboxProgram) {
	p.create()
	p.relay()
	for _, scenario := range relayScenarios {
		s.Log(scenario.name)
		scenario.play(s, p)
		s.awaitRows(0)
	}
	s.awaitReport("no blocked row", func(list string) bool { return !strings.Contains(list, "blocked row") })
	status := p.status()
	want(s, "the status of an empty table", status.Rows+status.BlockedRows+int64(status.OldestAge), 0)
}

func (s outboxSite) awaitRows(n int) {
	until("the table has "+strconv.Itoa(n)+" rows", func() bool { return s.db.count(s.table) == n })
}

// awaitReport waits until the texts of the list of what needs attention are as the relay should report them.
func (s outboxSite) awaitReport(what string, holds func(list string) bool) {
	until("the broker knows of "+what, func() bool {
		var answer struct{ Attention []struct{ Text string } }
		check(adminapi.Call(s.b.ctx, s.b.Nodes[0].Admin, http.MethodGet, "/api/v1/attention", nil, &answer))
		return holds(fmt.Sprint(answer.Attention))
	})
}

// fill makes a queue full.
func (s outboxSite) fill(queue, whenFull string) {
	s.b.setPolicy(queue, map[string]any{"max-messages": 1, "when-full": whenFull})
	s.b.send(queue, &oncemq.Message{Subject: "0"})
}

func (s outboxSite) dropPolicy(pattern string) {
	check(adminapi.Call(s.b.ctx, s.b.Nodes[0].Admin, http.MethodDelete, "/api/v1/policies/"+pattern, nil, nil))
}

// take consumes n messages.
func (s outboxSite) take(queue string, n int) (all []*oncemq.Message) {
	in := s.b.receiver(queue)
	check(s.b.session.InTx(s.b.ctx, func(tx *oncemq.Tx) error {
		for range n {
			d := must(in.Receive(s.b.ctx))
			check(tx.Accept(d))
			all = append(all, d.Message)
		}
		return nil
	}))
	check(in.Close(s.b.ctx))
	return all
}

// wantInOrder consumes n messages, whose subjects must count from 0.
func (s outboxSite) wantInOrder(queue string, n int) {
	for i, m := range s.take(queue, n) {
		want(s, "the next in "+queue, m.Subject, strconv.Itoa(i))
	}
}

func passesBlockedAddresses(s outboxSite, p outboxProgram) {
	s.fill("refusing", "refuse")
	s.fill("holding", "hold")
	s.b.setPolicy("missing.*", map[string]any{"auto-create": false})
	p.add("refusing", "", 1, manyRows)
	p.add("holding", "g", 1, manyRows)
	p.add("missing.ü", "", 0, 2)
	p.add("open", "g", 0, 2)
	s.wantInOrder("open", 2)
	const blocked = 2*manyRows + 2
	s.awaitRows(blocked)

	must(s.db.Exec("UPDATE " + s.table + " SET added_at = added_at - 3600000 WHERE blocked_address = 'refusing'"))
	status := p.status()
	want(s, "rows, and blocked rows", [2]int64{status.Rows, status.BlockedRows}, [2]int64{blocked, blocked})
	want(s, "the oldest row's age in hours", status.OldestAge/time.Hour, 1)
	want(s, "the first blockage", status.Blocked[0].Address, "refusing")
	wantBlockage(s, status, "refusing", "full", manyRows)
	wantBlockage(s, status, "holding", "full", 1)
	wantBlockage(s, status, "holding", "earlier message", manyRows-1)
	wantBlockage(s, status, "missing.%C3%BC", "auto-create", 2)
	report := regexp.MustCompile(`"oncemq_outbox" of [^}]* has 2 blocked rows for "missing.ü", [^}]*auto-create`)
	s.awaitReport("the missing address", report.MatchString)

	s.dropPolicy("holding")
	p.add("holding", "g", 1+manyRows, 1) // must not overtake
	s.wantInOrder("holding", manyRows+2)
	s.dropPolicy("refusing")
	s.dropPolicy("missing.*")
	s.awaitRows(0)
	want(s, "messages", s.b.depth("refusing"), 1+manyRows)
}

func wantBlockage(t testing.TB, status oncesql.OutboxStatus, address, reason string, rows int64) {
	t.Helper()
	for _, b := range status.Blocked {
		if b.Address == address && strings.Contains(b.Reason, reason) && b.FirstSeq > 0 {
			rows -= b.Rows
		}
	}
	if rows != 0 {
		t.Fatalf("%d more rows should wait for %s because of %q: %+v", rows, address, reason, status.Blocked)
	}
}

func passesRefusedMessage(s outboxSite, p outboxProgram) {
	s.b.setPolicy("tiny", map[string]any{"max-bytes": 50_000, "on-duplicate": "reject"})
	o := s.goProgram(0).Outbox
	add(s.b.ctx, o, &oncemq.Message{To: "tiny", GroupID: "g", Subject: "0", Data: make([]byte, 60_000)})
	p.add("tiny", "g", 1, manyRows)
	twice := &oncemq.Message{To: "tiny", Subject: "0", DuplicateID: "d"}
	add(s.b.ctx, o, twice, twice)
	s.wantInOrder("tiny", 1)
	s.awaitRows(1 + manyRows)
	s.dropPolicy("tiny")
	s.wantInOrder("tiny", 1+manyRows)
}

// The backlog commits at once, so the relay meets the refusal in the middle of its largest turns.
func passesRefusedMessageInABacklog(s outboxSite, _ outboxProgram) {
	const rows, refused, every = 3000, 1500, 100 // each hundredth row is in the refused message's group
	s.b.setPolicy("refusing.large", map[string]any{"max-bytes": 50_000})
	var backlog []*oncemq.Message
	for n := range rows {
		m := &oncemq.Message{To: "backlog", GroupID: "g", Subject: strconv.Itoa(n - n/every - 1)}
		if n%every == 0 {
			m.To, m.Subject = "refusing.large", strconv.Itoa(n/every)
		}
		if n == refused {
			m.Data = make([]byte, 60_000)
		}
		backlog = append(backlog, m)
	}
	add(s.b.ctx, s.goProgram(0).Outbox, backlog...)
	const held = (rows - refused) / every
	s.awaitRows(held)
	want(s, "messages before the refused one", s.b.depth("refusing.large"), refused/every)
	want(s, "the other messages", s.b.depth("backlog"), rows-rows/every)
	s.wantInOrder("backlog", rows-rows/every)
	s.dropPolicy("refusing.large")
	s.wantInOrder("refusing.large", rows/every)
}

// The last message is too large to be tried at once, and a whole batch of blocked rows comes before it.
func findsMessageThatFits(s outboxSite, p outboxProgram) {
	s.b.setPolicy("small", map[string]any{"max-bytes": 50_000})
	s.b.send("small", &oncemq.Message{Data: make([]byte, 20_000)})
	o := s.goProgram(0).Outbox
	add(s.b.ctx, o, &oncemq.Message{To: "small", GroupID: "g", Subject: "0", Data: make([]byte, 35_000)})
	p.add("small", "g", 1, manyRows)
	add(s.b.ctx, o, &oncemq.Message{To: "small", Data: make([]byte, 25_000)})
	s.awaitRows(1 + manyRows)
	s.dropPolicy("small")
	s.take("small", 2)
	s.wantInOrder("small", 1+manyRows)
}

func passesUnreadableRow(s outboxSite, p outboxProgram) {
	must(s.db.Exec("INSERT INTO " + s.table + " (order_key, message) VALUES (1, " +
		map[string]string{"sqlite": "CAST('x' AS BLOB)", "pgx": "'x'", "mysql": "'x'"}[s.db.source.Driver] + ")"))
	p.add("open", "", 0, 1)
	s.wantInOrder("open", 1)
	s.awaitRows(1)
	wantBlockage(s, p.status(), "?", "unreadable", 1)
	must(s.db.Exec("DELETE FROM " + s.table))
}

func dropsLateReply(s outboxSite, p outboxProgram) {
	replies := must(s.b.session.NewReceiver(s.b.ctx, "", &oncemq.ReceiverOptions{Temporary: true}))
	address := replies.Address()
	p.add(address, "", 0, 1)
	check(must(replies.Receive(s.b.ctx)).Accept(s.b.ctx))
	check(replies.Close(s.b.ctx))
	p.add(address, "g", 1, 2)
}

func awaitsSubscription(s outboxSite, p outboxProgram) {
	s.b.setPolicy("ticker", map[string]any{"live-only": true})
	p.add("topic://paid", "g", 0, 3)
	p.add("topic://ticker", "g", 0, 1)
	p.add("open", "g", 0, 1)
	s.wantInOrder("open", 1)
	tx := must(s.db.Begin())
	for _, topic := range []string{"topic://unread", "topic://paid"} {
		live := map[string]any{"x-opt-oncemq-live-only": topic} // as Spring's templates write it
		check(s.goProgram(0).Add(s.b.ctx, tx, &oncemq.Message{To: topic, Annotations: live}))
	}
	check(tx.Commit())
	s.awaitRows(3)
	status := p.status()
	wantBlockage(s, status, "topic://paid", "sub create, or set the policy live-only=true", 1)
	wantBlockage(s, status, "topic://paid", "earlier message", 2)
	s.wantInOrder("topic://paid::shipping", 3)
}

func countsTimeInTable(s outboxSite, _ outboxProgram) {
	s.b.setPolicy("timed", map[string]any{"expiry-address": "expired"})
	waiting := s.b.receiver("timed") // it would get a message that lives for only a moment
	o, tx := s.goProgram(0), must(s.db.Begin())
	for _, m := range []*oncemq.Message{
		{Subject: "0", TTL: 59 * time.Minute},
		{Subject: "alive", TTL: 3 * time.Hour, DeliveryDelay: time.Hour, Priority: 7, ID: uint64(7), Value: "plums"},
	} {
		m.To = "timed"
		check(o.Add(s.b.ctx, tx, m))
	}
	must(tx.Exec("UPDATE " + s.table + " SET added_at = added_at - 3600000"))
	check(tx.Commit())
	s.wantInOrder("expired", 1)
	m := must(waiting.Receive(s.b.ctx)).Message
	want(s, "the message", [4]any{m.Subject, m.Priority, m.ID, m.Value}, [4]any{"alive", uint8(7), uint64(7), "plums"})
	want(s, "its TTL in hours", m.TTL.Round(time.Hour)/time.Hour, 2)
}

// A released program creates and fills the table. Today's relay sends its rows once it is upgraded.
// Then the writers and relays of both versions work side by side.
func TestOutboxOfTheLastReleaseWorksBeforeAndAfterItsUpgrade(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	releasedGoOutbox(lastWithoutMarks)
	for _, cell := range []string{"python/go", "go/python"} {
		t.Run(cell, func(t *testing.T) {
			before, after, _ := strings.Cut(cell, "/")
			on(t, func(t *testing.T, b *broker, db database) {
				s := outboxSite{t, b, db, "oncemq_outbox"}
				upgradesOutbox(s, s.startReleased(lastWithoutMarks, before), s.start(after))
			}, releasedKinds...)
		})
	}
}

func upgradesOutbox(s outboxSite, released, current outboxProgram) {
	s.fill("full", "refuse")
	released.create()
	released.add("full", "g", 1, manyRows)
	released.add("open", "", 0, 1)
	current.add("full", "g", 1+manyRows, 1)
	current.relay()
	_, err := s.goProgram(0).Status(s.b.ctx)
	want(s, "Status asks for the upgrade", err != nil && strings.Contains(err.Error(), "CreateTable"), true)

	until("the table is upgraded", func() bool { // a slow relay can outlast the wait for the table's lock
		current.create()
		_, err := s.goProgram(0).Status(s.b.ctx)
		return err == nil
	})
	s.wantInOrder("open", 1)
	until("the old rows are marked", func() bool { return current.status().BlockedRows == manyRows+1 })
	want(s, "the old rows count as new", current.status().OldestAge < time.Hour, true)
	sharesOutbox(s, released, current)
}

func TestReleasedProgramsShareAnOutboxWithNewOnes(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	releasedGoOutbox(withPlaces)
	for before, after := range map[string]string{"python": "go", "go": "python"} {
		t.Run(before+"/"+after, func(t *testing.T) {
			on(t, func(t *testing.T, b *broker, db database) {
				s := outboxSite{t, b, db, "oncemq_outbox"}
				released, current := s.startReleased(withPlaces, before), s.start(after)
				s.fill("full", "refuse")
				released.create()
				released.add("full", "g", 1, manyRows+1)
				current.create()
				current.relay()
				sharesOutbox(s, released, current)
			}, releasedKinds...)
		})
	}
}

// releasedKinds are the kinds of database that every release supports.
var releasedKinds = []string{"sqlite", "pgx", "mysql"}

// sharesOutbox has both versions write and relay. The table already has manyRows+1 rows for a full queue.
func sharesOutbox(s outboxSite, released, current outboxProgram) {
	released.create()
	released.relay()
	next := manyRows + 2
	for round := range 20 {
		if round == 10 {
			s.dropPolicy("full")
		}
		for _, p := range []outboxProgram{released, current} {
			p.add("full", "g", next, 3)
			next += 3
		}
	}
	s.awaitRows(0)
	want(s, "messages", s.b.depth("full"), next)
	s.wantInOrder("full", next)
}

func TestRowsWaitUntilTheRelayMayUpdateTheTable(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, kind := range []string{"go", "python"} {
		t.Run(kind, func(t *testing.T) {
			db, role := newDatabase(t, "pgx"), newName()
			_, err := db.Exec("CREATE TABLE oncemq_outbox (seq BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, " +
				"order_key BIGINT NOT NULL, message BYTEA NOT NULL); CREATE ROLE " + role + " LOGIN")
			_, granting := db.Exec("GRANT SELECT, INSERT, DELETE ON oncemq_outbox TO " + role)
			check(errors.Join(err, granting))
			owner := outboxSite{t, newBroker(t), db, "oncemq_outbox"}
			user := owner
			user.db = db.reopen(t, db.DSN+"&options=-c%20role%3D"+role)
			p := user.start(kind)
			p.create()
			owner.goProgram(0).create()
			p.relay()
			owner.fill("full", "refuse")
			p.add("full", "g", 1, manyRows)
			p.add("open", "", 0, 1)
			cluster.Hold(time.Second)
			want(t, "rows", p.status().Rows, 1+manyRows)
			must(db.Exec("GRANT UPDATE ON oncemq_outbox TO " + role))
			owner.wantInOrder("open", 1)
			owner.dropPolicy("full")
			owner.wantInOrder("full", 1+manyRows)
		})
	}
}
