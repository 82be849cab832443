package admin

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/refused"
)

// Monitor provides a node's own observations, which are not part of the replicated state. All methods are safe
// for concurrent use.
type Monitor interface {
	// Connected lists the other nodes to which this one has a connection.
	Connected() []uint64
	// Refusals returns the recent refusals of this node's clients. The caller owns them.
	Refusals() []refused.Series
	// Blocked returns the blocked outbox rows that relays have reported to this node. The caller owns them.
	Blocked() []refused.Blocked
	// Samples returns the samples of the last period for an address, or for the cluster if address is empty.
	Samples(address string, last time.Duration) adminapi.History
	// Rates returns the messages per second that an address stored and that were consumed from it, between the last
	// two samples.
	Rates(address string) (stored, consumed float64)
	// StallTime is how long messages may make no progress before they need attention.
	StallTime() time.Duration
}

func showSamples(a *api, w http.ResponseWriter, r *http.Request) error {
	last := time.Hour
	err := parameter(r.URL.Query(), "last", input.Duration, &last)
	if err != nil || last <= 0 || last > time.Hour {
		return badRequest(cmp.Or(err, errors.New("last must be more than 0 and at most 1h")))
	}
	name := r.PathValue("name")
	if name != "" {
		if _, err := a.findAddress(r); err != nil {
			return err
		}
	}
	return writeJSON(w, http.StatusOK, a.Monitor.Samples(name, last))
}

func listQueueRates(a *api, w http.ResponseWriter, r *http.Request) error {
	return listAddresses(a, w, r, func(q *state.Watched) adminapi.QueueRate {
		stored, consumed := a.Monitor.Rates(q.Name)
		return adminapi.QueueRate{Queue: showQueue(q), StoredRate: stored, ConsumedRate: consumed}
	})
}
