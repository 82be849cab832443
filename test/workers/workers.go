// Package workers runs a worker program, in any language, against three nodes while commits are cut and nodes are
// killed. It checks that no message is lost or duplicated, and that the worker reports every outcome truthfully.
//
// A worker handles one message at a time. In one transaction it consumes a text N from the queue "orders" and sends
// the text "paid: N" to the queue "receipts". After each commit it prints the line "committed N" or "rolled back N" to
// its standard output, without buffering. Other lines are ignored. It connects only to the addresses that it is given,
// and exits with status 0 on SIGTERM.
package workers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/testkit/faultproxy"
	"github.com/oncemq/oncemq/test/cluster"
)

// Worker describes a program under test.
type Worker struct {
	// Command returns the program, not yet started. addrs has the host:port of each node.
	Command func(addrs []string) *exec.Cmd
	// NewRecognizer returns a Recognizer for one connection of the worker's protocol.
	NewRecognizer func() Recognizer
	// WebSocket makes addrs lead to the nodes' listen-ws ports instead of their TCP ports.
	WebSocket bool
}

// Plan is how many faults of each kind to inject.
type Plan struct {
	// Kills is the number of kill -9. They take turns at the moments in killFaults.
	Kills int
	// CutReplies counts the commits that take effect but lose their reply, CutCommits those that never arrive.
	CutReplies, CutCommits int
}

// Test runs the worker and fails the test if anything is lost, duplicated or reported falsely. It injects 4 kills and
// 3 cuts of each kind, or 50 and 40 if ONCEMQ_LONG is set.
func Test(t *testing.T, w Worker) {
	plan := Plan{Kills: len(killFaults), CutReplies: 3, CutCommits: 3}
	if os.Getenv("ONCEMQ_LONG") != "" {
		plan = Plan{Kills: 50, CutReplies: 40, CutCommits: 40}
	}
	result := Run(t, w, plan)
	t.Logf("%d kills, %d cut replies, %d cut commits: %v", plan.Kills, plan.CutReplies, plan.CutCommits, result)
	if len(result.Lost)+len(result.Duplicated)+len(result.False) > 0 {
		t.Errorf("lost: %q\nduplicated: %q\nreported falsely: %q", result.Lost, result.Duplicated, result.False)
	}
}

// ordersPerFault is how many orders are sent for each fault. The fault hits one of them, and the worker may have
// prefetched the others.
const ordersPerFault = 5

// run is the state of one call of Run.
type run struct {
	t        *testing.T
	cluster  *cluster.Cluster
	traps    traps
	orders   *oncemq.Sender
	in       *oncemq.Receiver
	sent     int
	receipts map[string]int // by order
}

// Run runs the worker under the faults of plan, and compares its reports with the queues.
func Run(t *testing.T, w Worker, plan Plan) Result {
	r := &run{t: t, receipts: map[string]int{}}
	cmd := w.Command(r.start(w))
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, t.Output()
	r.cluster.Check(cmd.Start())
	exited, noteExit := context.WithCancelCause(context.Background())
	go func() { noteExit(errors.Join(errExited, cmd.Wait())) }()
	defer func() {
		_ = cmd.Process.Kill() // fails if the worker has exited
		<-exited.Done()
	}()

	faults := plan.faults()
	for i, f := range faults {
		if !r.inject(exited, f, i%3) {
			t.Errorf("fault %d of %d (%s): the worker made no progress: %v", i+1, len(faults), f.name, context.Cause(exited))
			break
		}
	}
	_ = cmd.Process.Signal(syscall.SIGTERM) // an earlier exit has been reported above
	r.cluster.Await("the worker exits on SIGTERM", func() bool { return exited.Err() != nil })
	if !cmd.ProcessState.Success() {
		t.Errorf("after SIGTERM: %v", cmd.ProcessState)
	}
	r.drain()
	return compare(r.sent, r.receipts, output.String())
}

var errExited = errors.New("the worker exited")

// start starts the nodes, their proxies and the test's own client. It returns the proxies' addresses.
func (r *run) start(w Worker) (addrs []string) {
	cfg := localcluster.Config{Dir: r.t.TempDir(), Nodes: 3}
	var webSockets []string
	if w.WebSocket {
		webSockets = must(localcluster.FreeAddrs(cfg.Nodes))
		cfg.Wrap = func(node int) []string { return []string{"env", "ONCEMQ_LISTEN_WS=" + webSockets[node-1]} }
	}
	r.cluster = cluster.StartWith(r.t, cfg)
	for i, n := range r.cluster.Nodes {
		p := &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: n.AMQP, NewFilter: func() faultproxy.Filter {
			return &filter{traps: &r.traps, node: n, recognizer: w.NewRecognizer()}
		}}
		if w.WebSocket {
			p.Target = webSockets[i]
		}
		r.cluster.Check(p.Listen())
		r.t.Cleanup(p.Close)
		addrs = append(addrs, p.Addr)
	}
	ctx := r.t.Context()
	session := must(r.cluster.Dial(r.cluster.URLs(), nil).OpenSession(ctx, nil))
	r.orders, r.in = must(session.NewSender(ctx, "orders", nil)), must(session.NewReceiver(ctx, "receipts", nil))
	return addrs
}

// inject sends some orders, lets skip commits pass, and hits the next one with f. It reports whether the fault
// happened and the receipts arrived, before ctx ended or the wait timed out.
func (r *run) inject(ctx context.Context, f fault, skip int) bool {
	ctx, cancel := context.WithTimeout(ctx, cluster.WaitTimeout)
	defer cancel()
	trap := r.traps.set(f, skip, r.cluster.Leader())
	for range ordersPerFault {
		r.sent++
		r.cluster.Check(r.orders.Send(r.t.Context(), oncemq.NewText(strconv.Itoa(r.sent))))
	}
	var killed *cluster.Node
	select {
	case killed = <-trap.sprung:
	case <-ctx.Done():
		return false
	}
	if killed != nil {
		killed.Wait()
		defer killed.StartAndWait() // only afterwards, so the worker has to do without this node
	}
	for len(r.receipts) < r.sent {
		d, err := r.in.Receive(ctx)
		if err != nil {
			return false
		}
		r.note(d)
	}
	return true
}

// drain reads the remaining receipts, and checks that no order is left.
func (r *run) drain() {
	for {
		d, err := r.in.ReceiveNoWait(r.t.Context())
		if errors.Is(err, oncemq.ErrNoMessage) {
			break
		}
		r.note(must(d, err))
	}
	for _, name := range []string{"orders", "DLQ.orders"} {
		q, _, err := r.cluster.Leader().Queue(r.t.Context(), name)
		if r.cluster.Check(err); q.Depth > 0 {
			r.t.Errorf("%s still has %d messages", name, q.Depth)
		}
	}
}

func (r *run) note(d *oncemq.Delivery) {
	r.receipts[strings.TrimPrefix(fmt.Sprint(d.Message.Value), "paid: ")]++
	r.cluster.Check(d.Accept(r.t.Context()))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
