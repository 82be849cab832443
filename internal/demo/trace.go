package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/trace"
)

// anyNode returns a client of the admin API that moves on from a node with a fault.
func (d *Demo) anyNode() adminapi.Client {
	nodes := new(adminapi.Failover)
	for _, n := range d.cluster.Nodes() {
		nodes.Nodes = append(nodes.Nodes, adminapi.Endpoint{Addr: n.Admin})
	}
	return adminapi.Client{Failover: nodes, Timeout: d.callTimeout}
}

// keepHistory lets the live page trace orders that were consumed. The limits keep a long run's directories small.
func (d *Demo) keepHistory(ctx context.Context) error {
	settings := adminapi.Settings{"history": (10 * time.Minute).Milliseconds(), "history-bytes": 32 << 20}
	return untilAvailable(ctx, func() error {
		return adminapi.PutPolicy("#", settings).Run(ctx, d.anyNode())
	})
}

// untilAvailable repeats a request until a node gives an answer other than 503, as one does after an election.
func untilAvailable(ctx context.Context, request func() error) error {
	for {
		err := request()
		status := adminapi.StatusOf(err)
		refused := status != 0 && status != http.StatusServiceUnavailable
		if err == nil || refused || wait(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// Latest returns the order that was last reported as committed. ok is false if there is none yet.
func (c *Checker) Latest() (id OrderID, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest, c.latest != OrderID{}
}

// traceOrder answers with the trace.Chain of the order that the visitor names, such as 1/25, or else of the latest.
func (p *page) traceOrder(w http.ResponseWriter, r *http.Request) {
	id := strings.TrimSpace(r.FormValue("order"))
	switch latest, ok := p.demo.checker.Latest(); {
	case id == "" && !ok:
		http.Error(w, "no order has been committed yet", http.StatusConflict)
		return
	case id == "":
		id = latest.String()
	case !strings.Contains(id, " "):
		id = "order " + id
	}
	ctx, cancel := context.WithTimeout(r.Context(), resolveTimeout)
	defer cancel()
	var chain trace.Chain
	if err := untilAvailable(ctx, func() (err error) {
		chain, err = p.demo.anyNode().Chain(ctx, adminapi.ChainQuery{ID: id}, nil)
		return err
	}); err != nil {
		http.Error(w, fmt.Sprintf("tracing %.60q: %v", id, err), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(chain) // fails only if the visitor's connection is broken
}
