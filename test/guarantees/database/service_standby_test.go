package database

import (
	"context"
	"hash/fnv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

// standbyService has an outbox, a queue and sessions of its name.
type standbyService struct {
	*oncesql.Service[pgx.Tx]
	name string
	b    *broker
	r    *replicated
}

// newStandbyService returns a service whose relay has sent one message, and so has seen the standby. With
// setUp, it gets a pool instead of a URL.
func newStandbyService(
	t *testing.T, b *broker, r *replicated, name string, setUp func(*pgxpool.Config),
) standbyService {
	s := standbyService{name: name, b: b, r: r}
	url := "postgres://postgres@" + r.front.address + "/postgres?sslmode=disable&application_name=" + name
	options := &oncesql.ServiceOptions{
		InboxTable: "inbox", OutboxTable: name, OnError: func(error) {}, Client: oncemq.Config{Failover: patient},
	}
	if setUp != nil {
		config := must(pgxpool.ParseConfig(url))
		setUp(config)
		pool := must(pgxpool.NewWithConfig(b.ctx, config))
		t.Cleanup(pool.Close)
		s.Service = must(oncepgx.NewService(name, b.URLs(), pool, options))
	} else {
		s.Service = must(oncepgx.NewService(name, b.URLs(), url, options))
	}
	check(s.Start(b.ctx))
	t.Cleanup(func() { check(s.Stop(b.ctx)) })
	s.sendAndWait()
	return s
}

func (s standbyService) send(lastStatement string) error {
	return s.Transaction(s.b.ctx, func(ctx context.Context, tx pgx.Tx) error {
		check(s.Send(ctx, tx, s.name, "confirmed", nil))
		return errorOf(tx.Exec(ctx, lastStatement))
	})
}

func (s standbyService) sendAndWait() {
	check(s.send("SELECT 1"))
	until("the outbox is empty", func() bool { return s.r.primary.count(s.name) == 0 })
}

func (s standbyService) awaitWait() (sessions string) {
	sessions = "pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = '" + s.name + "'"
	until(s.name+" waits for the standby", func() bool { return s.r.primary.count(sessions) == 1 })
	return sessions
}

// sendAndCancel ends the commit's wait for the standby.
func (s standbyService) sendAndCancel(lastStatement string) error {
	result := make(chan error, 1)
	go func() { result <- s.send(lastStatement) }()
	must(s.r.primary.Exec("SELECT pg_cancel_backend(pid) FROM " + s.awaitWait()))
	return <-result
}

func TestARelaySkipsTheConfirmationOnlyOfRowsThatTheStandbyHas(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, r := newBroker(t), newReplicated(t)
	usual := newStandbyService(t, b, r, "usual", func(c *pgxpool.Config) { c.ConnConfig.OnNotice = oncepgx.OnNotice })
	must(r.primary.Exec(`CREATE SEQUENCE deletes; SELECT nextval('deletes');
		CREATE FUNCTION count_delete() RETURNS trigger LANGUAGE plpgsql
			AS $$ BEGIN PERFORM nextval('deletes'); RETURN NULL; END $$;
		CREATE TRIGGER counted AFTER DELETE ON usual FOR EACH ROW EXECUTE FUNCTION count_delete()`))
	deletes := func() int64 { return int64(r.primary.count("deletes, generate_series(1, last_value)")) }
	wantBetween(t, "deletes of a confirmed row", leastCost(deletes, 5, usual.sendAndWait), 1, 1)

	cancelled := newStandbyService(t, b, r, "cancelled", nil)
	passed := newStandbyService(t, b, r, "passed", func(c *pgxpool.Config) {
		c.ConnConfig.OnNotice = func(*pgconn.PgConn, *pgconn.Notice) {}
	})
	replaced := newStandbyService(t, b, r, "replaced", func(c *pgxpool.Config) {
		c.ConnConfig.OnNotice = oncepgx.OnNotice
		c.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error { c.OnNotice = nil; return nil }
	})
	quiet, local := newStandbyService(t, b, r, "quiet", nil), newStandbyService(t, b, r, "locally", nil)
	restored := newStandbyService(t, b, r, "restored", nil)
	restore := must(r.primary.Begin())
	must(restore.Exec("SELECT pg_advisory_xact_lock($1)", relayLockOf(restored.name)))
	check(restored.send("SELECT 1"))

	r.link.moveTo("")
	wantError(t, cancelled.sendAndCancel("SELECT 1"), oncesql.ErrCommitUnknown)
	check(passed.sendAndCancel("SELECT 1"))
	check(replaced.sendAndCancel("SELECT 1"))
	check(quiet.sendAndCancel("SET LOCAL client_min_messages = error"))
	check(local.send("SET LOCAL synchronous_commit = local"))
	must(restore.Exec("SET LOCAL synchronous_commit = local; " +
		"UPDATE restored SET message = overlay(message PLACING 'C' FROM position('confirmed' IN message))"))
	check(restore.Commit())
	unconfirmed := []standbyService{cancelled, passed, replaced, quiet, local, restored}
	for _, s := range unconfirmed {
		s.awaitWait()
		want(t, "messages of "+s.name+" before the promotion", b.depth(s.name), 1)
	}
	r.promote()
	for _, s := range unconfirmed[:5] {
		s.sendAndWait()
		want(t, "messages of "+s.name+" after it", b.depth(s.name), 2)
	}
}

// relayLockOf follows docs/format/sql.md.
func relayLockOf(table string) int64 {
	hash := fnv.New64a()
	must(hash.Write([]byte(table)))
	return ^int64(hash.Sum64() >> 1)
}
