package database

import (
	"database/sql"
	"net/url"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// outboxBehindView is the default outbox's real table.
const outboxBehindView = "oncemq_public.oncemq_outbox"

// floorSite is an outbox on a server of its own, whose statistics and lock table no other test disturbs.
type floorSite struct {
	outboxSite
	program outboxProgram
}

// The database's default level is SERIALIZABLE. The relay's user has only the manual's grants.
func TestRelaysSkipDeletedRowsButNoLateOne(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"go", "go-service", "python", "asyncpg", "sqlalchemy", "node-pg", "node-knex", "java"} {
		t.Run(kind, func(t *testing.T) {
			testkit.LongOnly(t) // a relay reviews its floor only once a second
			t.Parallel()
			_, db := ownPostgres(t)
			owner := outboxSite{t, newBroker(t), db, "oncemq_outbox"}
			check((&oncesql.Outbox{DB: db.DB}).CreateTable(t.Context()))
			must(db.Exec("CREATE ROLE relay LOGIN PASSWORD 'secret'; " +
				"GRANT SELECT, INSERT, UPDATE, DELETE ON oncemq_outbox TO relay; " +
				"ALTER ROLE relay SET default_transaction_isolation = serializable"))
			user, login := owner, must(url.Parse(db.DSN))
			login.User = url.UserPassword("relay", "secret")
			user.db = db.reopen(t, login.String())
			s := floorSite{owner, user.start(kind)}
			report := must(db.BeginTx(s.b.ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead}))
			must(report.Exec("INSERT INTO done VALUES (1)"))

			s.passesLateRows()
			s.pollsCheaply()
			check(report.Rollback())
			must(db.Exec("TRUNCATE " + outboxBehindView + " RESTART IDENTITY"))
			s.program.add("again", "g", 0, 1)
			s.wantInOrder("again", 1)
		})
	}
}

// deleteRows leaves about 2,000 pages of deleted rows.
func (s floorSite) deleteRows() {
	must(s.db.Exec("INSERT INTO oncemq_outbox (order_key, message) " +
		"SELECT 0, repeat('x', 1800)::bytea FROM generate_series(1, 8000); DELETE FROM oncemq_outbox WHERE order_key = 0"))
}

func (s floorSite) number(query string) (n int) {
	check(s.db.QueryRow(query).Scan(&n))
	return n
}

func (s floorSite) lastSeq() int {
	return s.number("SELECT last_value FROM " + outboxBehindView + "_seq_seq")
}

// awaitPolls returns after that many scans of the table, and returns the pages that they have read on average.
func (s floorSite) awaitPolls(n int) (pages int) {
	const scans = "SELECT idx_scan FROM pg_stat_user_tables WHERE relname = 'oncemq_outbox'"
	const hits = "SELECT heap_blks_hit + heap_blks_read FROM pg_statio_user_tables WHERE relname = 'oncemq_outbox'"
	firstScans, firstHits := s.number(scans), s.number(hits)
	until("the relay polls", func() bool { return s.number(scans) >= firstScans+n })
	return (s.number(hits) - firstHits) / (s.number(scans) - firstScans)
}

// awaitReviews gives the relay the three seconds in which it would settle a number and raise its floor.
func (s floorSite) awaitReviews() {
	for range 3 {
		cluster.Hold(time.Second)
		s.awaitPolls(1)
	}
}

// passesLateRows commits the lowest numbers last: one from an open transaction, and two from prepared ones. A later
// row of the same group follows each at once, and would overtake a row below the floor.
//
// Two things could hide a wrong floor. The relay forgets it if a poll is cheap, so deleted rows come first. And the
// relay lowers it to a row that its occasional poll from the start finds, so the lower prepared row commits second.
func (s floorSite) passesLateRows() {
	o := s.goProgram(0)
	o.PollOnly = true // a transaction that notifies cannot be prepared
	late := func(address string) *sql.Tx {
		tx := must(s.db.Begin())
		check(o.Add(s.b.ctx, tx, &oncemq.Message{To: address, GroupID: "g", Subject: "0"}))
		return tx
	}
	s.deleteRows()
	open, lower, higher := late("open"), late("lower"), late("higher")
	last := s.lastSeq()
	s.program.relay()
	until("the relay draws a number", func() bool { return s.lastSeq() > last })
	s.awaitReviews()
	for name, prepared := range map[string]*sql.Tx{"lower": lower, "higher": higher} {
		must(prepared.Exec("PREPARE TRANSACTION '" + name + "'; BEGIN"))
		check(prepared.Rollback())
	}
	check(open.Commit())
	o.add("open", "g", 1, 1)
	s.wantInOrder("open", 2)

	s.awaitReviews()
	for _, name := range []string{"higher", "lower"} {
		must(s.db.Exec("COMMIT PREPARED '" + name + "'"))
		o.add(name, "g", 1, 1)
		s.wantInOrder(name, 2)
	}
}

// pollsCheaply checks that the floor follows further deleted rows, and that the idle relay then draws no more.
func (s floorSite) pollsCheaply() {
	s.deleteRows()
	until("polls skip the deleted rows", func() bool { return s.awaitPolls(50) < 500 })
	last := s.lastSeq()
	s.awaitPolls(200)
	want(s, "the last number", s.lastSeq(), last)
}

func TestLargeTransactionsLockAllGroupsOnlyAtHalfOfTheLockTable(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, kind := range []string{"go", "python", "node-pg", "java"} {
		t.Run(kind, func(t *testing.T) {
			_, db := ownPostgres(t)
			p := outboxSite{t, newBroker(t), db, "jobs"}.start(kind)
			p.create()
			must(db.Exec(`CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				INSERT INTO done SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'; RETURN NULL; END $$;
				CREATE TRIGGER note AFTER INSERT ON jobs FOR EACH ROW WHEN (NEW.seq IN (1200, 3600))
				EXECUTE FUNCTION note()`))
			p.add("out", ownGroups, 0, 3600)
			want(t, "a lock for each group", db.count("done WHERE n = 1201"), 1)
			want(t, "no more after 3,000", db.count("done WHERE n BETWEEN 3000 AND 3010"), 1)
		})
	}
}
