package demo

import (
	"context"
	"io"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
)

// Workload runs the demo's clients and checker on a cluster that the caller owns and disturbs. It is for the
// fault tests.
type Workload struct {
	// Cluster must be ready, and must have none of the workload's queues.
	Cluster *localcluster.Cluster
	// URLs returns a client's address list, starting at the node with index first. Set it to send the clients
	// through proxies. The default is Cluster.URLs.
	URLs func(first int) string
	// Rate limits the orders per second. It must be between 1 and 100,000.
	Rate int
	// CallTimeout limits each call of a client, and no fault may outlast it. The default is 30 s.
	CallTimeout time.Duration
	// Out receives the progress lines, and Faults the failed checks.
	Out, Faults io.Writer
}

// Run produces orders until disturb returns, by when all nodes must be serving again. It then drains the queues
// and checks the results. disturb may read the checker's counts. The error wraps ErrCheck if a check failed or
// a call returned an unknown outcome.
func (w *Workload) Run(ctx context.Context, disturb func(context.Context, *Checker) error) (Result, error) {
	d := &Demo{
		cfg: Config{Rate: w.Rate}, callTimeout: w.CallTimeout, out: w.Out, begun: time.Now(),
		checker: NewChecker(producers, workers), cluster: w.Cluster, urls: w.URLs,
	}
	if d.callTimeout == 0 {
		d.callTimeout = defaultCallTimeout
	}
	if d.urls == nil {
		d.urls = w.Cluster.URLs
	}
	err := d.workload(ctx, func(ctx context.Context) error { return disturb(ctx, d.checker) })
	if ctx.Err() != nil {
		return Result{}, ctx.Err()
	}
	return d.conclude(err, w.Faults)
}
