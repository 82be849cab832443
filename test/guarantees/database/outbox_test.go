package database

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

// relayed returns an outbox whose relays run until the test ends.
func relayed(t *testing.T, b *broker, db database, poll time.Duration, relays int) *oncesql.Outbox {
	o := &oncesql.Outbox{DB: db.DB, Poll: poll, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	check(o.CreateTable(b.ctx))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range relays {
		running.Go(func() { _ = o.Relay(t.Context(), b.client) })
	}
	return o
}

func add(ctx context.Context, o *oncesql.Outbox, messages ...*oncemq.Message) {
	tx := must(o.DB.Begin())
	for _, m := range messages {
		check(o.Add(ctx, tx, m))
	}
	check(tx.Commit())
}

// Writers of one group race, some roll back, and two relays lose their commit replies. The queue must still
// have the order of the database commits.
func TestOutboxKeepsCommitOrder(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *broker, db database) {
		o := relayed(t, b, db, 20*time.Millisecond, 2)
		for range 5 {
			b.DropCommitReply()
		}
		var writers sync.WaitGroup
		var mu sync.Mutex
		var commits []string
		for w := range 6 {
			writers.Go(func() {
				for i := range 40 {
					tx, name := must(db.Begin()), fmt.Sprint(w, "/", i)
					check(o.Add(b.ctx, tx, &oncemq.Message{To: "out", GroupID: "g", Subject: name}))
					for range w {
						check(work(b.ctx, tx)) // gives other writers time to overtake
					}
					if i%5 == 0 {
						check(tx.Rollback())
						continue
					}
					mu.Lock()
					check(tx.Commit())
					commits = append(commits, name)
					mu.Unlock()
				}
			})
		}
		writers.Wait()
		until("the outbox is empty", func() bool { return db.count("oncemq_outbox") == 0 })
		want(t, "messages", b.depth("out"), len(commits))
		out := b.receiver("out")
		for _, name := range commits {
			want(t, "the next", must(out.Receive(b.ctx)).Message.Subject, name)
		}
	}, "pgx", "sqlite", "mysql", "mysql8", "mysql9")
}

// The relay neither waits for nor skips a row that commits after later ones. On PostgreSQL it does not poll
// here, so it must be woken by a notification.
func TestOutboxSkipsNoLateRow(t *testing.T) {
	t.Parallel()
	const often = 20 * time.Millisecond
	polls := map[string]time.Duration{"pgx": time.Hour, "mysql": often, "mysql8": often, "mysql9": often}
	for driver, poll := range polls {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			db, b := newDatabase(t, driver), newBroker(t)
			o, out := relayed(t, b, db, poll, 1), b.receiver("out")
			late := must(db.Begin())
			check(o.Add(b.ctx, late, &oncemq.Message{To: "out", Subject: "late"}))
			for range 3 {
				add(b.ctx, o, &oncemq.Message{To: "out", Subject: "early"}, &oncemq.Message{To: "large", Data: make([]byte, 5<<20)}, &oncemq.Message{To: "other"})
				want(t, "the next", must(out.Receive(b.ctx)).Message.Subject, "early")
				until("they are deleted", func() bool { return db.count("oncemq_outbox") == 0 })
			}
			check(late.Commit())
			want(t, "the last", must(out.Receive(b.ctx)).Message.Subject, "late")
		})
	}
}
