// Package goclient tests the parts of the worker API that only the Go client has, and its message round trip, against
// the real binary. Package workers has the scenarios that all clients share.
package goclient

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// waitTimeout limits a whole test; none should come near it.
const waitTimeout = 3 * testkit.Patience

// shared is the node of all tests that need no settings of their own. Each test uses queues under its own name.
var shared *localcluster.Cluster

func TestMain(m *testing.M) {
	dir := must(os.MkdirTemp("", "worker-"))
	shared = must(localcluster.Start(localcluster.Config{Binary: must(cluster.Build()), Dir: dir, Nodes: 1}))
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	check(shared.WaitReady(ctx))
	cancel()
	code := m.Run()
	check(errors.Join(shared.Close(), os.RemoveAll(dir)))
	os.Exit(code)
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// testClient is a test's connection, with an input and an output queue.
type testClient struct {
	*testing.T
	ctx     context.Context
	cluster *localcluster.Cluster
	client  *oncemq.Client
	session *oncemq.Session
	in, out string
}

// newClient connects to the shared node. Its input queue dead-letters a message at the first failure.
func newClient(t *testing.T) *testClient {
	t.Parallel()
	cluster.WatchHost(t, shared.Nodes()[0].Dir)
	return newClientOn(t, shared)
}

func newClientOn(t *testing.T, c *localcluster.Cluster) *testClient {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	t.Cleanup(cancel)
	name := strings.ReplaceAll(t.Name(), "/", "-")
	r := &testClient{T: t, ctx: ctx, cluster: c, in: name + ".in", out: name + ".out"}
	r.client = r.dial(oncemq.Credentials{})
	r.session = must(r.client.OpenSession(ctx, nil))
	r.setInputPolicy(adminapi.Settings{"max-failures": 1})
	return r
}

func (r *testClient) dial(who oncemq.Credentials) *oncemq.Client {
	cfg := &oncemq.Config{Credentials: who, Logger: slog.New(slog.DiscardHandler)}
	cfg.Failover.Silence = waitTimeout // a slow node must not cause a failover
	c := must(oncemq.Dial(r.ctx, r.cluster.URLs(0), cfg))
	r.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

// cli runs a command of the binary against the first node.
func (r *testClient) cli(args ...string) string {
	r.Helper()
	return cluster.CLI(r, r.cluster.Nodes()[0].Admin, "a long password\n", args...)
}

// setInputPolicy replaces the policy of the input queue. It costs far less than a command, which starts a process.
func (r *testClient) setInputPolicy(settings adminapi.Settings) {
	check(adminapi.PutPolicy(r.in, settings).Run(r.ctx, adminapi.Client{Addr: r.cluster.Nodes()[0].Admin}))
}

// fill sends the numbers from 0 to n-1, as text.
func (r *testClient) fill(queue string, n int) {
	check(r.session.InTx(r.ctx, func(tx *oncemq.Tx) error {
		for i := range n {
			check(tx.Send(r.ctx, must(r.session.Sender(r.ctx, queue)), oncemq.NewText(fmt.Sprint(i))))
		}
		return nil
	}))
}

// take consumes n messages.
func (r *testClient) take(queue string, n int) (all []*oncemq.Delivery) {
	r.Helper()
	in := must(r.session.NewReceiver(r.ctx, queue, &oncemq.ReceiverOptions{Prefetch: 1}))
	for range n {
		d, err := in.Receive(r.ctx)
		if err != nil {
			r.Fatalf("after %d of %d messages from %s: %v", len(all), n, queue, err)
		}
		check(d.Accept(r.ctx))
		all = append(all, d)
	}
	check(in.Close(r.ctx))
	return all
}

func (r *testClient) wantDepth(queue string, want uint64) {
	r.Helper()
	q, _, err := r.cluster.Nodes()[0].Queue(r.ctx, queue)
	if err != nil || q.Depth != want {
		r.Errorf("%s has %d messages (%v), want %d", queue, q.Depth, err, want)
	}
}

// wantDeadLetter waits for a dead letter of the input queue, and checks its reason and description.
func (r *testClient) wantDeadLetter(reason, description string) {
	r.Helper()
	deaths, _ := r.take("DLQ."+r.in, 1)[0].Message.Annotations["x-opt-oncemq-death"].([]any)
	death, _ := deaths[0].(map[string]any)
	if fmt.Sprint(death["reason"]) != reason || !strings.Contains(fmt.Sprint(death["description"]), description) {
		r.Errorf("dead letter %v, want %s with %q", death, reason, description)
	}
}

// running is a call of ConsumeWith.
type running struct {
	r        *testClient
	reported chan *oncemq.ConsumeError
	cancel   context.CancelFunc
	done     chan error
}

// start consumes the input queue until stop is called or the test ends.
func (r *testClient) start(opts oncemq.ConsumeOptions, fn oncemq.Handler) *running {
	return r.launch(opts, func(ctx context.Context, opts *oncemq.ConsumeOptions) error {
		return oncemq.ConsumeWith(ctx, r.client, r.in, opts, fn)
	})
}

func (r *testClient) launch(opts oncemq.ConsumeOptions,
	run func(context.Context, *oncemq.ConsumeOptions) error,
) *running {
	ctx, cancel := context.WithCancel(r.ctx)
	p := &running{r: r, reported: make(chan *oncemq.ConsumeError, 10_000), cancel: cancel, done: make(chan error, 1)}
	opts.OnError = func(e *oncemq.ConsumeError) { p.reported <- e }
	if opts.MaxBackoff == 0 {
		opts.MaxBackoff = 100 * time.Millisecond
	}
	go func() {
		p.done <- run(ctx, &opts)
		close(p.done)
	}()
	r.Cleanup(func() { cancel(); <-p.done })
	return p
}

func (p *running) stop() {
	p.r.Helper()
	p.cancel()
	if err := <-p.done; !errors.Is(err, context.Canceled) {
		p.r.Errorf("Consume returned %v", err)
	}
}

// await returns the next reported error that contains text.
func (p *running) await(text string) *oncemq.ConsumeError {
	p.r.Helper()
	var others []error
	for {
		select {
		case e := <-p.reported:
			if strings.Contains(e.Error(), text) {
				return e
			}
			others = append(others, e)
		case err := <-p.done:
			p.r.Fatalf("Consume returned %v before it reported %q; it reported %v", err, text, others)
		}
	}
}

// forward is a handler that sends each message on to address.
func forward(address string) oncemq.Handler {
	return func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		out, err := tx.Session().Sender(ctx, address)
		if err != nil {
			return err
		}
		return tx.Send(ctx, out, d.Message)
	}
}

func bodies(all []*oncemq.Delivery) (s string) {
	for _, d := range all {
		s += fmt.Sprint(d.Message.Value)
	}
	return s
}
