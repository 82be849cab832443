package database

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

// serviceSchema is bookingSchema for the service with that name.
const serviceSchema = `
CREATE DATABASE %[1]s;
CREATE USER %[1]s@localhost;
GRANT CREATE, INDEX, SELECT, INSERT, UPDATE, DELETE, EXECUTE ON %[1]s.* TO %[1]s@localhost;
CREATE FUNCTION %[1]s.book(id TEXT) RETURNS TEXT BEGIN
	DECLARE receipt TEXT DEFAULT UUID();
	DO SLEEP(0.05);
	INSERT INTO shop.bookings (service, id, receipt) VALUES ('%[1]s', id, receipt);
	RETURN receipt;
END`

func onSemiSynchronous(t *testing.T, test func(*testing.T, *semiSynchronous)) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, kind := range []string{"mariadb", "mysql8"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, newSemiSynchronous(t, kind))
		})
	}
}

// In each round the replica is cut off. The primary restarts, shows commits that only it has, and is then replaced.
func TestRestartsOfASemiSynchronousPrimaryLoseAndInventNothing(t *testing.T) {
	onSemiSynchronous(t, func(t *testing.T, r *semiSynchronous) {
		p := newBookingServices(t, func() database { return r.primary.database })
		r.startServices(p)
		awaitWaits := func() {
			p.await("waits for the replica", func(s *bookingService) bool {
				p.addOrders()
				const waiting = "information_schema.processlist WHERE command <> 'Sleep' AND time > 1 AND user = "
				return r.primary.count(waiting+"'"+s.name+"'") >= workersPerService
			})
		}
		for round := range testkit.ByNight(2, 10) {
			for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
				p.awaitProgress()
				r.link.moveTo("")
				awaitWaits()
				r.restart(signal)
				awaitWaits()
				r.promote()
				t.Logf("round %d: promoted after the primary was %v", round+1, signal)
			}
		}
		p.finish()
	})
}

func (r *semiSynchronous) startServices(p *bookingServices) {
	must(r.primary.Exec("CREATE TABLE bookings (seq SERIAL PRIMARY KEY, service TEXT, id TEXT, receipt TEXT)"))
	dsn := func(name string) string {
		switch {
		case name == "go":
			return "go@tcp(" + r.front.address + ")/go?timeout=10s&readTimeout=30s&writeTimeout=30s"
		case name != "java" && name != "spring":
			return "mysql://" + name + "@" + r.front.address
		case r.isMariaDB:
			return fmt.Sprintf("jdbc:mariadb://%s/%s?user=%[2]s&socketTimeout=30000", r.front.address, name)
		}
		return fmt.Sprintf("jdbc:mysql://%s/%s?user=%[2]s&socketTimeout=30000", r.front.address, name)
	}
	connectorJ := must(filepath.Glob("../../harness/jms/target/lib/mysql-connector-j-*.jar"))
	commands := p.commands(*release, dsn, connectorJ...)
	for _, name := range []string{"sqlalchemy", "django"} {
		commands[name] = p.inPython(*release, "promotions.py", dsn(name))
	}
	for name, cmd := range commands {
		must(r.primary.Exec(fmt.Sprintf(serviceSchema, name)))
		p.startService(name, cmd)
	}
	p.await("has started", func(s *bookingService) bool {
		const tables = "information_schema.tables WHERE table_name = 'outbox_locks' AND table_schema = "
		return r.primary.count(tables+"'"+s.name+"'") == 1
	})
}

func TestALastResourceFollowsNoDecisionThatTheReplicaLacks(t *testing.T) {
	onSemiSynchronous(t, func(t *testing.T, r *semiSynchronous) {
		b, db := newBroker(t), openDatabase(t, source{"mysql", "root@tcp(" + r.front.address + ")/shop"})
		db.SetMaxIdleConns(0) // a restart would break them
		resource := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}
		check(resource.CreateTable(b.ctx))
		tx := must(b.session.Begin(b.ctx))
		check(tx.Send(b.ctx, must(b.session.Sender(b.ctx, "out")), &oncemq.Message{}))
		ended := make(chan error, 1)
		awaitCommit := func() {
			until("a commit waits", func() bool { return len(ended) > 0 || r.status("wait_sessions") == "1" })
			want(t, "the broker's part", must(b.client.Peek(b.ctx, tx.ID())).State, oncemq.TxPrepared)
		}
		r.link.moveTo("")
		go func() { ended <- resource.InTx(b.ctx, tx, work) }()
		awaitCommit()
		r.front.moveTo("")
		wantError(t, <-ended, oncemq.ErrOutcomeUnknown)
		r.restart(syscall.SIGTERM)
		r.front.moveTo(r.primary.address)
		want(t, "decisions on the primary", db.count("oncemq_commits"), 1)
		go func() { ended <- resource.Recover(b.ctx) }()
		awaitCommit()
		r.front.moveTo("")
		want(t, "Recover has failed", <-ended != nil, true)
		r.promote()
		check(resource.Recover(b.ctx))
		want(t, "rows", db.count("done"), 0)
		want(t, "the outcome", must(b.client.Outcome(b.ctx, tx.ID())), oncemq.RolledBack)
	})
}
