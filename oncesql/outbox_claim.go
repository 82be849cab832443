package oncesql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// A relay sends every row of its table, so an outbox can serve only one cluster. The first relay claims it with a row
// in the inbox's table beside it, which needs no further table or grant.

const (
	whereClaim  = " FROM {table} WHERE consumer = '#outbox' AND id = '{id}'"
	insertClaim = "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES ('#outbox', '{id}', ?) {if new}"
	// claimWait is how long the start of a service waits for the broker, to compare that with a claim.
	claimWait = 2 * time.Second
)

// claimSQL expands a template for the claim on an outbox.
func (t *table) claimSQL(template string) string {
	inbox := newTable(t.database, strings.TrimSuffix(t.name, "outbox")+"inbox")
	return inbox.sql(strings.ReplaceAll(template, "{id}", t.base()))
}

// claimant returns the number of the cluster that an outbox serves, or 0 if none is known. A candidate other than 0
// claims an outbox that is free.
func (t *table) claimant(ctx context.Context, q querier, candidate int64) (int64, error) {
	if !strings.HasSuffix(t.name, "outbox") {
		return 0, nil
	}
	found, err := queryAll(ctx, q, oneNumber, t.claimSQL("SELECT handled_at"+whereClaim))
	if len(found) > 0 {
		return found[0], nil
	}
	if err == nil && candidate != 0 {
		if _, err = q.Exec(ctx, t.claimSQL(insertClaim), candidate); err == nil {
			return t.claimant(ctx, q, 0)
		}
	}
	if code, _ := codeOf(err); code.rulesOutClaim() {
		return 0, nil
	}
	return 0, t.wrap(err)
}

// rulesOutClaim reports whether the inbox's table is missing, is forbidden, or has other columns.
func (c errorCode) rulesOutClaim() bool {
	const sqliteGeneral = 1
	return (c.dialect == sqlite && c.number == sqliteGeneral) ||
		slices.Contains([]string{"22", "23", "42"}, c.state[:min(len(c.state), 2)])
}

// checkCluster returns an error if the outbox serves another cluster than c's. It then takes no messages, until a later
// call succeeds.
func (o *Outbox) checkCluster(t *table, claimant int64, c *oncemq.Client) error {
	if cluster := received.ClusterOf(c); claimant == 0 || cluster == 0 || claimant == cluster {
		o.refusal.Store(nil)
		return nil
	}
	err := oncemq.RetryLater(fmt.Errorf("oncesql: the outbox %s serves another cluster: give this program its own, "+
		"with Outbox.Table or ServiceOptions.OutboxTable. If that cluster is gone for good, run: %s",
		t.name, t.claimSQL("DELETE"+whereClaim)))
	o.refusal.Store(&err)
	return err
}

// claim makes the table serve the relay's cluster, or returns an error.
func (r *relay) claim(ctx context.Context, t *table) error {
	cluster := received.ClusterOf(r.courier.client)
	ask := func(ctx context.Context) (int64, error) { return t.claimant(ctx, r.pool(), cluster) }
	claimant, err := askForRelay(ctx, r, ask, nil)
	if err == nil {
		err = r.checkCluster(t, claimant, r.courier.client)
	}
	if r.hasClaimed = err == nil; r.hasClaimed && claimant < 0 && claimant == cluster {
		r.releaseSQL = t.claimSQL("DELETE" + whereClaim)
	}
	return err
}

// release gives up the claim of a development cluster, because the next run or test may well have a new one.
func (r *relay) release(ctx context.Context) {
	if r.releaseSQL != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		_, _ = r.pool().Exec(ctx, r.releaseSQL) // the next relay's error says what to do
	}
}

// checkCluster is that of the outbox, if the broker answers at once. Otherwise the relay checks later.
func (s *service) checkCluster(ctx context.Context, t *preparedTables) error {
	ctx, cancel := context.WithTimeout(ctx, claimWait)
	defer cancel()
	claimant, _ := t.outboxTable.claimant(ctx, s.pool.Pool(), 0)
	if claimant == 0 {
		t.outbox.refusal.Store(nil)
		return nil
	}
	cfg := s.opts.Client
	cfg.OnEvent = nil
	if c, err := oncemq.Dial(ctx, s.urls, &cfg); err == nil {
		defer func() { _ = c.Close(ctx) }() // the socket is closed in any case
		return t.outbox.checkCluster(t.outboxTable, claimant, c)
	}
	return nil
}
