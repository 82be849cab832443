package admin

import (
	"cmp"
	"errors"
	"net/http"
	"time"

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
	Samples(address string, last time.Duration) History
	// Rates returns the messages per second that an address stored and that were consumed from it, between the last
	// two samples.
	Rates(address string) (stored, consumed float64)
	// StallTime is how long messages may make no progress before they need attention.
	StallTime() time.Duration
}

// History is a series of samples for charts, the oldest first. A node takes none while it has no leader. The
// type's name is part of the OpenAPI document.
type History struct {
	// Now is the node's clock, and Times are those of the samples, in milliseconds since 1970.
	Now   int64   `json:"now_ms"`
	Times []int64 `json:"times_ms"`
	// Step is the usual distance between two samples.
	Step int64 `json:"step_ms"`
	// Series has a value for each time. Names that end in _per_s are rates since the previous sample.
	Series map[string][]float64 `json:"series"`
}

// QueueRate is a queue or topic with its current message rates.
type QueueRate struct {
	Queue
	StoredRate   float64 `json:"stored_per_s"`
	ConsumedRate float64 `json:"consumed_per_s"`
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
	return listAddresses(a, w, r, func(q *state.Watched) QueueRate {
		stored, consumed := a.Monitor.Rates(q.Name)
		return QueueRate{showQueue(q), stored, consumed}
	})
}
