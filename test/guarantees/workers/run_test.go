package workers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// run is one cell of the table: a scenario with one client. It belongs to the test's goroutine.
type run struct {
	*testing.T
	client  *client
	drivers *drivers
	site    *site
	session *oncemq.Session
	// in has the orders, which are numbered from 1, and out the receipts.
	in, out string
	worker  *worker // the latest

	ledger       ledger
	sent         int
	failureLimit int // of the input
	consumers    int // if not 0, each fault waits until the input has that many
	lostMajority bool
	transcript   strings.Builder

	// A scenario sets these to say what the final check must find.
	staying  int      // orders that no worker takes
	delayed  []string // those of them that a browser does not show
	dead     int      // dead letters
	shuffled bool     // the receipts may be in any order
}

// settings are those of a policy.
type settings map[string]any

// newRun creates a cell's queues. Where no fault is injected, one failure makes a dead letter, so that the final check
// finds a failure that is counted wrongly.
func newRun(t *testing.T, d *drivers, s *site, name string) *run {
	name = strings.ReplaceAll(d.client.name+"_"+name, "-", "_") // Open MQ allows no hyphen
	r := &run{T: t, client: d.client, drivers: d, site: s, in: name + "_in", out: name + "_out"}
	failover := oncemq.Failover{IgnoreServerList: true, MaxBackoff: 200 * time.Millisecond}
	if s.traps == nil { // a silent node is only slow
		failover.Silence = testkit.Patience
	}
	own, err := oncemq.Dial(t.Context(), s.URLs(), &oncemq.Config{
		Failover: failover, Logger: slog.New(slog.DiscardHandler),
	})
	r.check(err)
	t.Cleanup(func() {
		_ = own.Close(context.Background()) // a failed scenario may have left no majority
		if t.Failed() {
			t.Logf("transcript:\n%s", tail(r.transcript.String()))
		}
	})
	r.session, err = own.OpenSession(t.Context(), nil)
	r.check(err)
	if s.traps == nil {
		r.maxFailures(1)
	} else {
		r.maxFailures(0)
		r.shuffled = !r.client.ours
	}
	return r
}

func tail(text string) string { return text[max(0, len(text)-4000):] }

func (r *run) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// call makes a request of the admin API.
func (r *run) call(method, path string, body any) {
	r.Helper()
	r.check(adminapi.Call(r.Context(), r.site.Nodes[0].Admin, method, "/api/v1/"+path, body, nil))
}

// policy replaces the policy of an address.
func (r *run) policy(address string, s settings) { r.call(http.MethodPut, "policies/"+address, s) }

// maxFailures sets the input's redelivery limit; 0 means none.
func (r *run) maxFailures(n int) {
	r.failureLimit = n
	r.policy(r.in, settings{"max-failures": n})
}

// order sends n orders.
func (r *run) order(n int) { r.orderLike(n, oncemq.Message{}, 0) }

// orderLike sends n orders with the fields of m, each with that many bytes of padding after its number.
func (r *run) orderLike(n int, m oncemq.Message, padding int) {
	r.Helper()
	var receipts []*oncemq.Receipt
	for range n {
		m.Value = strconv.Itoa(r.sent+1) + strings.Repeat(" ", padding)
		receipts = append(receipts, r.post(&m))
	}
	for _, receipt := range receipts {
		r.check(receipt.Wait(r.Context()))
	}
}

// post starts to send the next order, which must have its number in its body or in the property "order".
func (r *run) post(m *oncemq.Message) *oncemq.Receipt {
	r.Helper()
	sender, err := r.session.Sender(r.Context(), r.in)
	r.check(err)
	receipt, err := sender.SendAsync(r.Context(), m)
	r.check(err)
	r.sent++
	r.ledger.orders = append(r.ledger.orders, r.sent)
	return receipt
}

// queue returns an address's counters. It asks the nodes in turn until one answers.
func (r *run) queue(name string) (q adminapi.Queue) {
	r.Helper()
	testkit.Await(r, "a node describes "+name, func() bool {
		return slices.ContainsFunc(r.site.Others(r.site.frozen.Load()), func(n *cluster.Node) bool {
			var err error
			q, _, err = n.Queue(r.Context(), name)
			return err == nil
		})
	})
	return q
}

func (r *run) hasDepth(name string, depth int) bool { return int(r.queue(name).Depth) == depth }

func (r *run) awaitDepth(name string, depth int) {
	r.Helper()
	r.worker.await(fmt.Sprintf("%s has %d messages", name, depth), func() bool { return r.hasDepth(name, depth) })
}

func (r *run) wantDepth(name string, depth int) {
	r.Helper()
	if q := r.queue(name); int(q.Depth) != depth {
		r.Errorf("%s has %d messages, want %d", name, q.Depth, depth)
	}
}

// awaitConsumers waits until the input has n consumers.
func (r *run) awaitConsumers(n int) {
	r.Helper()
	r.worker.await("the workers have attached", func() bool { return r.queue(r.in).Consumers == n })
}

// browse returns a queue's messages, and leaves them there.
func (r *run) browse(name string) (all []*oncemq.Delivery) {
	r.Helper()
	if r.hasDepth(name, 0) {
		return nil // it may also be a topic, or not exist
	}
	browser, err := r.session.NewReceiver(r.Context(), name, &oncemq.ReceiverOptions{Browse: true, Prefetch: 1000})
	r.check(err)
	for {
		d, err := browser.ReceiveNoWait(r.Context())
		if errors.Is(err, oncemq.ErrNoMessage) {
			r.check(browser.Close(r.Context()))
			return all
		}
		r.check(err)
		all = append(all, d)
	}
}

func (r *run) bodies(name string) (all []string) {
	r.Helper()
	for _, d := range r.browse(name) {
		all = append(all, labelOf(d))
	}
	return all
}

// labelOf returns the number of an order, or the body of a receipt.
func labelOf(d *oncemq.Delivery) string {
	if order, ok := d.Message.Properties["order"]; ok {
		return fmt.Sprint(order)
	}
	word, _, _ := strings.Cut(fmt.Sprint(d.Message.Value), " ")
	return word
}

// doubtsRollbacks reports whether the client's page says that a rollback can be false in this scenario.
func (r *run) doubtsRollbacks() bool {
	return r.client.guessesRollbacks && r.site.traps != nil || r.client.guessesAfterOutage && r.lostMajority
}

// rollbackReason returns the reason of a dead letter that has been rolled back too often.
func (r *run) rollbackReason() string {
	if r.client.redelivers {
		return "rejected"
	}
	return "max-failures"
}

// awaitDeadLetter waits for one more dead letter, and checks its reason. If the client can describe an error, the
// description must contain text.
func (r *run) awaitDeadLetter(reason, text string) {
	r.Helper()
	r.dead++
	r.awaitDepth("DLQ."+r.in, r.dead)
	deaths, _ := r.browse("DLQ." + r.in)[r.dead-1].Message.Annotations["x-opt-oncemq-death"].([]any)
	death, _ := deaths[0].(map[string]any)
	described := strings.Contains(fmt.Sprint(death["description"]), text)
	if fmt.Sprint(death["reason"]) != reason || r.client.has(errorTexts) && !described {
		r.Errorf("the dead letter has %v, want %s with %q", death, reason, text)
	}
}

// finish is the end of every scenario. The worker must consume all orders and a new one, and stop. A new worker takes
// its place only if the scenario has waited for its end. finish returns the faults that the queues then show.
func (r *run) finish() []string {
	r.Helper()
	if r.worker.stopped || r.worker.exited {
		r.start()
	}
	r.order(1)
	r.worker.drain()
	r.worker.stop()

	c := contents{waiting: r.bodies(r.in), dead: r.bodies("DLQ." + r.in), receipts: r.bodies(r.out)}
	c.waiting = append(c.waiting, r.delayed...)
	faults := r.ledger.audit(c)
	if len(c.dead) != r.dead {
		faults = append(faults, fmt.Sprintf("dead letters: the orders %v, want %d", c.dead, r.dead))
	}
	var sequence []int
	for _, receipt := range c.receipts {
		order, _, _ := strings.Cut(receipt, "/")
		sequence = append(sequence, number(order))
	}
	if !slices.Contains(sequence, r.sent) {
		faults = append(faults, "no progress: the last order has no receipt")
	}
	if !r.shuffled && !slices.IsSorted(sequence) {
		faults = append(faults, fmt.Sprintf("out of order: %v", sequence))
	}
	return faults
}
