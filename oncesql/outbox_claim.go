package oncesql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// A relay sends every row of its table, so an outbox can serve only one cluster. This file decides which; the rules are
// in docs/format/sql.md. A cluster's number is 0 if it is unknown, and negative for a development cluster.

const (
	// claimCheckEvery is how often a relay reads the claim. Behind a pooler, no error tells it of a restart.
	claimCheckEvery = time.Second
	// claimBrokerWait is how long the start of a service waits for the broker, to compare that with a claim.
	claimBrokerWait = 2 * time.Second
	// claimOwnerWait is how long the claimant's relays get to show that a database is no copy.
	claimOwnerWait = 3 * time.Second
)

// refusalError says that an outbox serves another cluster.
type refusalError struct{ error }

// settleClaim returns a refusalError unless the outbox may serve a cluster. It claims a free outbox, and frees that of
// a copy.
func (o *Outbox) settleClaim(ctx context.Context, q querier, c *claim, cluster int64) error {
	s, err := c.read(ctx, q)
	if err != nil || cluster == 0 {
		return err
	}
	if s.excludes(cluster) {
		if s, err = o.freeCopy(ctx, q, c, s); err != nil {
			return err
		}
	}
	if cluster > 0 && s.claimant <= 0 {
		if s, err = c.take(ctx, q, s, cluster); err != nil {
			return err
		}
	}
	if s.excludes(cluster) {
		return c.servesAnother()
	}
	if cluster > 0 && s.claimant == cluster && s.place != s.here {
		return c.notePlace(ctx, q, s)
	}
	return nil
}

// isEmptyCopy reports whether the database may be a copy whose outbox is empty, or was so when this program first
// looked. Rows that have come since are its own. If there are others, it returns a refusalError.
func (o *Outbox) isEmptyCopy(ctx context.Context, q querier, c *claim, s claimState) (bool, error) {
	if s.place == 0 || s.place == s.here {
		o.original.Store(s.claimant)
	}
	if o.original.Load() == s.claimant {
		return false, nil
	}
	if known := o.emptyCopy.Load(); known != nil && *known == s {
		return true, nil
	}
	if err := c.requireKey(ctx, q); err != nil {
		return false, err
	}
	hasRows, err := hasRow(ctx, q, c.outbox.sql("SELECT 1 FROM {table} LIMIT 1"))
	switch {
	case rulesOutClaim(err):
		return false, nil
	case err != nil:
		return false, c.outbox.wrap(err)
	case hasRows:
		return false, c.hasUnsent()
	}
	o.emptyCopy.Store(&s)
	return true, nil
}

// freeCopy deletes another cluster's claim if the database may be a copy, and returns the state after that.
func (o *Outbox) freeCopy(ctx context.Context, q querier, c *claim, s claimState) (claimState, error) {
	if isFree, err := o.isEmptyCopy(ctx, q, c, s); !isFree {
		return s, err
	}
	if err := pause(ctx, claimOwnerWait, nil); err != nil {
		return s, err
	}
	if err := c.awaitRenewal(ctx, q, s); err != nil {
		return s, err
	}
	later, err := c.read(ctx, q)
	if err != nil || later.claimant != s.claimant || later.place != s.place {
		return later, err
	}
	if err := c.free(ctx, q, s); err != nil {
		return s, err
	}
	o.emptyCopy.Store(nil) // the same dump may be restored again
	return c.read(ctx, q)
}

func (c *claim) servesAnother() error {
	return refusalError{fmt.Errorf("oncesql: the outbox %s serves another cluster: give this program its own, "+
		"with Outbox.Table or ServiceOptions.OutboxTable. If that cluster is gone for good, run: %s",
		c.outbox.name, c.sql(deleteClaim))}
}

func (c *claim) hasUnsent() error {
	return refusalError{fmt.Errorf("oncesql: the outbox %[1]s has unsent messages of another cluster. "+
		"This database may be a copy, but it may also be the original after a restart or a failover: "+
		"then change nothing, and give this program its own outbox.\n"+
		"To drop the messages of a copy, run: DELETE FROM %[1]s\n"+
		"To send them to this program's cluster, run: %[2]s", c.outbox.name, c.sql(deleteClaim))}
}

// noteVerdict takes the result of settleClaim. After a refusal the outbox takes no messages, until a later check
// succeeds.
func (o *Outbox) noteVerdict(err error) (isRefused bool) {
	if _, isRefused = errors.AsType[refusalError](err); isRefused {
		o.refusal.Store(new(oncemq.RetryLater(err)))
	} else if err == nil {
		o.refusal.Store(nil)
	}
	return isRefused
}

// checkClaim returns an error unless the relay may send the table's rows.
func (r *relay) checkClaim(ctx context.Context, t *table) error {
	if !r.claimCheckedAt.IsZero() && (r.claim == nil || time.Since(r.claimCheckedAt) < claimCheckEvery) {
		return nil
	}
	known, cluster := r.claim, received.ClusterOf(r.courier.client) // a late try may outlast this call
	c, err := askForRelay(ctx, r, func(ctx context.Context) (c *claim, err error) {
		if c = known; c == nil {
			c, _, err = r.findClaim(ctx, r.pool(), t)
		}
		if c != nil && err == nil {
			err = r.settleClaim(ctx, r.pool(), c, cluster)
		}
		return c, err
	}, nil)
	if rulesOutClaim(err) { // each further check would put an error into the server's log
		c, err = nil, nil
	}
	r.claim, r.claimCheckedAt = c, time.Now()
	r.noteVerdict(err)
	return err
}

// checkClaim refuses the start of a service whose outbox serves another cluster. Unless the broker answers at once,
// it leaves that to the relay.
func (s *service) checkClaim(ctx context.Context, t *preparedTables) error {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	brief, cancel := context.WithTimeout(ctx, claimBrokerWait)
	defer cancel()
	c, state, err := t.outbox.findClaim(brief, s.pool.Pool(), t.outboxTable)
	if state.claimant > 0 {
		// This needs no broker, and must come before the program's first send. settleClaim repeats any error.
		_, _ = t.outbox.isEmptyCopy(brief, s.pool.Pool(), c, state)
		err = t.outbox.settleClaim(ctx, s.pool.Pool(), c, s.cluster(brief))
	}
	if t.outbox.noteVerdict(err) {
		return err
	}
	return nil
}

// cluster returns the number of the service's cluster, or 0 if no node answers.
func (s *service) cluster(ctx context.Context) int64 {
	cfg := s.opts.Client
	cfg.OnEvent = nil
	c, err := oncemq.Dial(ctx, s.urls, &cfg)
	if err != nil {
		return 0
	}
	defer func() { _ = c.Close(ctx) }() // the socket is closed in any case
	return received.ClusterOf(c)
}
