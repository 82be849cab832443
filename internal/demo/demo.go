package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
)

// The size of the workload.
const (
	producers = 4
	workers   = 3
)

// startTimeout is how long a new cluster may take to become ready.
const startTimeout = 2 * time.Minute

// ErrCheck is wrapped by Run's error when the run took place and a check failed.
var ErrCheck = errors.New("oncemq: the demo found faults")

// Demo is one run.
type Demo struct {
	cfg     Config
	out     io.Writer // receives the progress lines
	begun   time.Time
	cluster *localcluster.Cluster
	// defaultCallTimeout limits each call of a client.
	callTimeout time.Duration
	urls        func(first int) string // returns a client's address list
	checker     *Checker
	ledger      *ledger // nil without a database; auditors then consume the ledger queues
	watch       stopwatch
	latency     latencies
	// workerAddrs are the addresses that the workers are connected to.
	workerAddrs [workers]atomic.Pointer[string]
	// numbers holds each producer's last order number, and receipts each worker's last committed receipt
	// number. They outlive a restart of the client.
	numbers    [producers]int
	receipts   [workers]int
	backlogged atomic.Bool // makes the producers wait
	kills      atomic.Int64
	pauses     atomic.Int64
	isolations atomic.Int64
	page       *page // nil without a live page
	network    network
	controls   controls
	timeline   timeline

	mu        sync.Mutex // guards out and dashboard.text
	dashboard dashboard
}

// Run runs the demo. It writes progress to out, and failed checks to faults. The error wraps ErrCheck if a
// check failed, in which case the result is valid too. It wraps ErrConfig if a setting is wrong. Any other
// error means that the demo could not run.
func Run(ctx context.Context, cfg Config, out, faults io.Writer) (Result, error) {
	if err := cfg.Validate(); err != nil {
		return Result{}, err
	}
	d := &Demo{
		cfg: cfg, callTimeout: defaultCallTimeout, out: out, begun: time.Now(),
		checker: NewChecker(producers, workers),
	}
	d.controls.changed = make(chan struct{}, 1)
	if cfg.Page != "" {
		var err error
		if d.page, err = listenPage(d); err != nil {
			return Result{}, err
		}
		defer func() { _ = d.page.listener.Close() }() // the page's server may have closed it
		defer d.network.close()
	}
	dir, remove, err := makeDir(cfg.Dir)
	if err != nil {
		return Result{}, err
	}
	res, err := d.run(ctx, dir, faults)
	if err == nil {
		return res, remove()
	}
	d.logf("data and logs are kept in %s", dir)
	return res, err
}

// makeDir prepares the directory of a run. remove deletes what the run has created.
func makeDir(dir string) (path string, remove func() error, err error) {
	if dir == "" {
		path, err = os.MkdirTemp("", "oncemq-demo-")
		return path, func() error { return os.RemoveAll(path) }, err
	}
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return dir, func() error { return os.RemoveAll(dir) }, os.MkdirAll(dir, 0o700)
	case err != nil:
		return "", nil, err
	case len(entries) > 0:
		return "", nil, fmt.Errorf("%w: --dir %q: it isn't empty; allowed: an empty directory, or one that doesn't exist",
			ErrConfig, dir)
	}
	return dir, func() error {
		made, err := filepath.Glob(filepath.Join(dir, "*"))
		for _, name := range made {
			err = errors.Join(err, os.RemoveAll(name))
		}
		return err
	}, nil
}

// run starts the cluster, runs the workload, and stops the cluster.
func (d *Demo) run(ctx context.Context, dir string, faults io.Writer) (res Result, err error) {
	nodes := localcluster.Config{Binary: d.cfg.Binary, Dir: dir, Nodes: cmp.Or(d.cfg.Nodes, 3), SafetyOff: d.cfg.SafetyOff}
	if d.page != nil {
		nodes.Dial = d.network.route
	}
	if d.cluster, err = localcluster.Start(nodes); err != nil {
		return Result{}, err
	}
	defer func() {
		if closeErr := d.cluster.Close(); closeErr != nil && err == nil {
			fmt.Fprintln(faults, "STOP", closeErr)
			err = fmt.Errorf("%w: a node did not shut down cleanly", ErrCheck)
		}
	}()
	for _, n := range d.cluster.Nodes() {
		if err := d.network.up(n.ID); err != nil {
			return Result{}, err
		}
	}
	startCtx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := d.cluster.WaitReady(startCtx); err != nil {
		return Result{}, err
	}
	d.introduce()
	if d.page != nil {
		if err := d.keepHistory(startCtx); err != nil {
			return Result{}, fmt.Errorf("turning history on: %w", err)
		}
		d.logf("watch it, and break nodes yourself, at %s", d.page.url())
		defer d.page.serve(ctx)()
		defer func() { d.page.conclude(ctx, res, err) }()
	}
	d.urls = d.cluster.URLs
	var workErr error
	if d.cfg.Database == "" {
		workErr = d.workload(ctx, d.disturb)
	} else {
		d.ledger = new(ledger)
		defer func() { err = errors.Join(err, d.ledger.close(errors.Is(err, ErrCheck))) }()
		if err := d.ledger.open(startCtx, d, dir); err != nil {
			return Result{}, err
		}
		workErr = d.withLedger(ctx)
	}
	if ctx.Err() != nil {
		return Result{}, ctx.Err()
	}
	return d.conclude(workErr, faults)
}

// conclude reports the failed checks and returns the result. workErr is the error that ended the workload
// early, if any.
func (d *Demo) conclude(workErr error, faults io.Writer) (Result, error) {
	verdict := d.checker.Verdict()
	verdict.Report(faults)
	res := d.result(&verdict)
	if workErr != nil {
		fmt.Fprintln(faults, "STUCK", workErr)
		return res, fmt.Errorf("%w: the workload did not finish", ErrCheck)
	}
	if !verdict.OK() || (res.Unknown > 0 && !d.cfg.SafetyOff) {
		if res.Unknown > 0 {
			fmt.Fprintf(faults, "UNKNOWN %d calls ended with an unknown outcome\n", res.Unknown)
		}
		return res, ErrCheck
	}
	return res, nil
}

// workload runs the producers, workers and auditors. It produces orders until disturb returns, and then drains
// all queues.
func (d *Demo) workload(ctx context.Context, disturb func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup // all goroutines, which must end before the verdict
	run := func(group *sync.WaitGroup, what string, index int, f func() error) {
		all.Add(1)
		group.Go(func() {
			defer all.Done()
			if err := f(); err != nil {
				cancel(fmt.Errorf("%s %d: %w", what, index+1, err))
			}
		})
	}
	defer all.Wait()
	defer cancel(nil)

	var auditing, working, producing, disturbing sync.WaitGroup
	auditUntil, stopAudit := context.WithCancel(ctx)
	defer stopAudit()
	workUntil, stopWork := context.WithCancel(ctx)
	defer stopWork()
	for i, a := range d.audits() {
		if d.ledger == nil || a.queue == receiptsQueue {
			run(&auditing, "auditor", i, func() error {
				return d.runClient(ctx, func() error { return d.audit(ctx, auditUntil, i, a.queue, a.report) })
			})
		}
	}
	for i := range workers {
		run(&working, "worker", i, func() error {
			return d.runClient(ctx,
				func() error { return d.work(ctx, workUntil, i) })
		})
	}
	produceUntil := make(chan struct{})
	for i := range producers {
		run(&producing, "producer", i,
			func() error { return d.runClient(ctx, func() error { return d.produce(ctx, produceUntil, i) }) })
	}
	quiet := make(chan struct{})
	run(&disturbing, "observer", 0, func() error { return d.observe(ctx, quiet, cancel) })

	err := disturb(ctx)
	close(produceUntil)
	// Each stage stops once its input queue is empty and nothing can add to it.
	producing.Wait()
	err = errors.Join(err, d.drain(ctx, ordersQueue))
	stopWork()
	working.Wait()
	err = errors.Join(err, d.drain(ctx, debitQueue, creditQueue, receiptsQueue))
	stopAudit()
	auditing.Wait()
	err = errors.Join(err, d.readDeadLetters(ctx))
	close(quiet)
	disturbing.Wait()
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// runClient runs one of the workload's clients. With safety on, a client's error is the broker's fault and ends
// the demo. With safety off the broker may have lost the client's sessions, so the client is restarted.
func (d *Demo) runClient(ctx context.Context, program func() error) error {
	for {
		err := program()
		if err == nil || !d.cfg.SafetyOff || ctx.Err() != nil {
			return err
		}
		d.note("restarting a client: %v", err)
		if err := wait(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

// audits lists the queues that auditors consume, each with the function that reports its records.
func (d *Demo) audits() []struct {
	queue  string
	report func(record)
} {
	return []struct {
		queue  string
		report func(record)
	}{
		{receiptsQueue, func(r record) { d.checker.Receipt(r.worker, r.receipt, r.id) }},
		{debitQueue, func(r record) { d.checker.Ledger(Debit, r.id, r.amount) }},
		{creditQueue, func(r record) { d.checker.Ledger(Credit, r.id, r.amount) }},
	}
}

// dial connects a client, which tries the node with index first before the others. Its role shows in traces.
func (d *Demo) dial(ctx context.Context, role string, first int, onEvent func(oncemq.Event)) (*oncemq.Client, error) {
	call, cancel := context.WithTimeout(ctx, d.callTimeout)
	defer cancel()
	client, err := oncemq.Dial(call, d.urls(first), &oncemq.Config{
		// The random part makes a restarted client a new one.
		ClientID: fmt.Sprintf("%s-%d-%06x", role, first+1, rand.N(1<<24)),
		OnEvent:  onEvent, Failover: oncemq.Failover{IgnoreServerList: true}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, fmt.Errorf("connecting: %w", err)
	}
	return client, nil
}

// closeClient closes a client, and waits at most 5 s for the broker's answer.
func (d *Demo) closeClient(client *oncemq.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := client.Close(ctx); err != nil {
		d.note("closing a client: %v", err)
	}
}
