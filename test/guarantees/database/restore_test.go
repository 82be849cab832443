package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// After a restore, a payment and the copy that put it off arrive in either order, each in either language.
func TestLanguagesAgreeOnWhatWasPutOffBeforeARestore(t *testing.T) {
	t.Parallel()
	cluster.NeedSetup(t, pythonLibraries)
	onEach(t, func(t *testing.T, b *broker, db database) {
		python := startSharedTables(t, b, db)
		python("commit") // it has created the tables
		inbox, outbox := &oncesql.Inbox{DB: db.DB, Consumer: "both"}, &oncesql.Outbox{DB: db.DB}
		in := b.receiver("off")
		b.send("off", &oncemq.Message{ID: "ü"})
		check(inbox.Handle(b.ctx, must(in.Receive(b.ctx)), func(ctx context.Context, tx *sql.Tx) error {
			return outbox.Add(ctx, tx, &oncemq.Message{To: "off"})
		}))
		check(in.Close(b.ctx))
		var row []byte
		check(db.QueryRow("SELECT message FROM oncemq_outbox").Scan(&row))
		both := []*oncemq.Message{
			{ID: "ü", Properties: map[string]any{"oncemq_replay": "restore"}}, must(oncemq.ParseMessage(row)),
		}
		b.setPolicy("off", map[string]any{"duplicate-ids": 0})
		cluster.Hold(2 * time.Millisecond) // a restore takes time
		book := func(m *oncemq.Message, inPython bool) {
			b.send("off", m)
			if inPython {
				python("book")
			}
			in := b.receiver("off")
			defer func() { check(in.Close(b.ctx)) }()
			d := must(in.Receive(b.ctx))
			if inPython {
				check(d.Accept(b.ctx))
				return
			}
			if err := inbox.Handle(b.ctx, d, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "INSERT INTO done VALUES (1)")
				return err
			}); !errors.Is(err, oncemq.ErrRejected) {
				check(err)
			}
		}
		for i := range 8 {
			must(db.Exec("DELETE FROM oncemq_inbox"))
			must(db.Exec("DELETE FROM done"))
			book(both[i&1], i&2 != 0)
			book(both[1-i&1], i&4 != 0)
			want(t, fmt.Sprint("bookings in case ", i), db.count("done"), 1)
		}
	})
}
