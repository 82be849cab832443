package database

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

// serviceWays has one library of each language's service. It plays those rows of the table that need only the handler's
// own transaction.
var serviceWays = []way{
	{"pgx/service-sql", "postgres"},
	{"node/service-url", "postgres"},
	{"node/service-prisma", "postgres"},
	{"sqlalchemy/service", "postgres"},
}

var serviceRows = strings.Fields(`race failure bad-message nested swallowed commit commit-fail rollback-raise
	rollback-return rollback-commit rollback-commit-raise raw-rollback raw-rollback-error rollback-chain rollback-retry
	tenant outage lost-connection group-order no-id successor`)

func (w way) isService() bool { return strings.Contains(w.library, "/service") }

func TestServicesDoTheirWorkOnce(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b := newBrokerFor(t, time.Hour)
	drivers := newDrivers(t, "")
	for _, w := range serviceWays {
		t.Run(w.String(), func(t *testing.T) {
			needs(t, w)
			rows := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool {
				return !s.suits(w) || !slices.Contains(serviceRows, s.name)
			})
			site, driver := newSite(t, b, w.database), drivers.of(w)
			runColumn(t, rows, func(t *testing.T) *cell { return newCell(t, b, site, driver, w) })
		})
	}
}

// Go's services keep the released tables, as a program does that has moved over.
func init() {
	runService = func(ctx context.Context, w *goWorker, db *sql.DB) error {
		options := &oncesql.ServiceOptions{
			InboxTable: "oncemq_inbox", OutboxTable: "oncemq_outbox",
			Client: oncemq.Config{Failover: patient, Logger: slog.New(slog.DiscardHandler)},
		}
		if strings.HasSuffix(w.Library, "-sql") {
			service := must(oncesql.NewService(w.Inbox, w.Nodes, db, options))
			oncesql.Handle(service, w.From, &oncesql.HandlerOptions{Concurrency: w.Concurrency},
				func(ctx context.Context, tx *sql.Tx, m *oncemq.Message) error { return w.playIn(ctx, service, tx, m) })
			return service.Run(ctx)
		}
		service := must(oncepgx.NewService(w.Inbox, w.Nodes, w.pool, options))
		oncesql.Handle(service, w.From, nil, func(ctx context.Context, tx pgx.Tx, p payment) error {
			book := fmt.Sprintf("INSERT INTO bookings (account, n) VALUES ('%s', %d)", p.Account, p.N)
			_, err := tx.Exec(ctx, strings.NewReplacer("run ", "", "book", book).Replace(strings.Join(p.Attempts[0], ";")))
			return err
		})
		return service.Run(ctx)
	}
}

// playIn plays the steps of a message's next attempt.
func (w *goWorker) playIn(ctx context.Context, s *oncesql.Service[*sql.Tx], tx *sql.Tx, m *oncemq.Message) error {
	body := m.Value.(string)
	var p payment
	check(json.Unmarshal([]byte(body), &p))
	for _, line := range w.nextAttempt(body, p) {
		var err error
		if line == "successor" {
			err = s.Send(ctx, tx, w.From, p, nil)
		} else {
			err = w.step(ctx, nil, tx, nil, p, line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
