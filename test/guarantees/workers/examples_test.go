package workers

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// The drivers bypass the examples' main programs, which print "committed N" or "rolled back N" for each attempt.
func TestExamplesPrintTrueOutcomes(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for c, command := range map[*client]func(*testing.T, []string) *exec.Cmd{
		pythonClient: func(t *testing.T, nodes []string) *exec.Cmd {
			return cluster.Python(t, "../../../examples/python/worker.py", "amqp://"+strings.Join(nodes, ","))
		},
		nodeClient: func(t *testing.T, nodes []string) *exec.Cmd {
			return stomp.Node(t, "../../../examples/javascript/worker.js", strings.Join(nodes, ","))
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRun(t, newDrivers(t, c), startCluster(t, c), "example")
			r.in = "orders"
			w := &worker{r: r, process: startProcess(t, command(t, r.site.addrs(c)))}
			r.worker = w
			for _, f := range []fault{{cut: true}, {atReply: true, cut: true}} {
				trap := r.site.traps.set(f, 0)
				r.order(1)
				w.await("the order is reported", func() bool {
					return trap.sprung.Load() && strings.Contains(r.transcript.String(), fmt.Sprint("committed ", r.sent))
				})
			}
			w.signal(syscall.SIGTERM)
			w.awaitExit()
			r.check(w.cmd.Wait())
			checkExample(r)
		})
	}
}

func checkExample(r *run) {
	lines := r.transcript.String()
	if !strings.HasPrefix(lines, "< rolled back 1\n") {
		r.Error("the lost commit was not reported")
	}
	for _, order := range []string{"1", "2"} {
		if _, later, _ := strings.Cut(lines, "committed "+order); strings.Contains(later, order) {
			r.Errorf("order %s was reported again after its commit", order)
		}
	}
	var receipts []any
	for _, d := range r.browse("receipts") {
		receipts = append(receipts, d.Message.Value)
	}
	if !slices.Equal(receipts, []any{"paid: 1", "paid: 2"}) {
		r.Errorf("the receipts are %q", receipts)
	}
	r.wantDepth(r.in, 0)
}
