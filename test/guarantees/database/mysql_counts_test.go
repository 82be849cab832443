package database

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

// onMySQL runs a test on MariaDB and both versions of MySQL, with a pool that goes through a network.
func onMySQL(t *testing.T, test func(t *testing.T, b *broker, db database, n *network)) {
	t.Parallel()
	on(t, func(t *testing.T, b *broker, db database) {
		n, through := newNetwork(t, db)
		test(t, b, db.reopen(t, through.DSN), n)
	}, "mysql", "mysql8", "mysql9")
}

// The function's insert has no arguments. With some, the driver would prepare it in a further round trip.
func TestAMessageWithOneInsertTakesAtMostEightRoundTripsOnMySQL(t *testing.T) {
	onMySQL(t, func(t *testing.T, b *broker, db database, n *network) {
		inbox, in := &oncesql.Inbox{DB: db.DB, Consumer: "c"}, b.receiver("in")
		check(inbox.CreateTable(b.ctx))
		var costs []int64
		for i := range 4 {
			b.send("in", &oncemq.Message{ID: fmt.Sprint(i)})
			before := n.roundTrips.Load()
			check(inbox.Handle(b.ctx, must(in.Receive(b.ctx)), work))
			costs = append(costs, n.roundTrips.Load()-before)
		}
		wantBetween(t, "round trips", float64(slices.Max(costs[1:])), 3, 8)
	})
}

// The count includes the relay's start, and perhaps its next look at the empty table.
func TestARelayTakesAtMostSixtyRoundTripsFor200RowsOnMySQL(t *testing.T) {
	onMySQL(t, func(t *testing.T, b *broker, db database, n *network) {
		s := outboxSite{t, b, db, "oncemq_outbox"}
		p := s.goProgram(time.Hour)
		p.create()
		p.add("open", "", 0, 200)
		before, looks := n.roundTrips.Load(), int64(0)
		p.relay()
		s.take("open", 200)
		until("the table is empty", func() bool {
			looks++
			return db.count(s.table) == 0
		})
		wantBetween(t, "round trips", float64(n.roundTrips.Load()-before-looks), 5, 60)
	})
}

func TestARelayDeletesItsRowsWithSafeUpdates(t *testing.T) {
	onMySQL(t, func(t *testing.T, b *broker, db database, _ *network) {
		s := outboxSite{t, b, db.reopen(t, db.DSN+"?sql_safe_updates=1"), "oncemq_outbox"}
		p := s.goProgram(0)
		p.create()
		p.add("open", "g", 0, 3)
		p.relay()
		s.wantInOrder("open", 3)
		s.awaitRows(0)
	})
}

// In a table of this size, MariaDB may look for a marker in the index of handled_at. Its gap lock would keep other
// messages from adding theirs, so the test holds each commit back while it handles another message.
func TestUnrelatedMessagesDoNotWaitForEachOtherOnMySQL(t *testing.T) {
	onMySQL(t, func(t *testing.T, b *broker, db database, n *network) {
		inbox := &oncesql.Inbox{DB: db.reopen(t, db.DSN+"?innodb_lock_wait_timeout=1").DB, Consumer: "c"}
		check(inbox.CreateTable(b.ctx))
		in, out := b.receiver("in"), must(b.session.Sender(b.ctx, "in"))
		const earlier, pairs = 1000, 10
		for i := range earlier + 2*pairs {
			must(out.SendAsync(b.ctx, &oncemq.Message{ID: fmt.Sprint("order-", i)}))
		}
		handle := func() error { return inbox.Handle(b.ctx, must(in.Receive(b.ctx)), work) }
		for range earlier {
			check(handle())
		}
		must(db.Exec("ANALYZE TABLE oncemq_inbox"))
		for range pairs {
			other := make(chan error, 1)
			n.beforeRequest("COMMIT", func() { other <- handle() })
			check(handle())
			want(t, "the other message's error", <-other, nil)
		}
	})
}
