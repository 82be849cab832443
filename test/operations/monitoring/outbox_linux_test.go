package monitoring

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"path/filepath"

	_ "modernc.org/sqlite"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

// blockOutbox commits an order for a queue that does not exist.
func blockOutbox(d drill) planted {
	d.run("oncemq policy set unborn auto-create=false")
	db, err := sql.Open("sqlite", filepath.Join(d.TempDir(), "shop.db")+"?_pragma=busy_timeout(60000)")
	testkit.Must(d, err)
	d.Cleanup(func() { testkit.Must(d, db.Close()) })
	outbox := &oncesql.Outbox{DB: db, Logger: slog.New(slog.DiscardHandler)}
	testkit.Must(d, outbox.CreateTable(d.context()))
	tx, err := db.BeginTx(d.context(), nil)
	testkit.Must(d, err)
	testkit.Must(d, errors.Join(outbox.Add(d.context(), tx, &oncemq.Message{To: "unborn"}), tx.Commit()))
	client := d.dial(nil)
	d.repeat(func(ctx context.Context) { _ = outbox.Relay(ctx, client) }) // it ends with the test
	return planted{
		object: "unborn", culprit: `1 blocked row for "unborn"`, resumed: d.takes("unborn"),
		byHand: func() { d.says("oncemq queue why unborn", "seq 1") },
	}
}
