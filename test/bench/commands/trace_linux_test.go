package commands

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/bench/interleave"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var traceMessages = flag.Int("trace.messages", 1_000_000, "messages among which BenchmarkTrace searches")

// BenchmarkTrace times "oncemq trace" on the leader of three nodes. Half of the messages are orders in history, and
// half are their receipts, which wait. A quiet client of the same node commits alone and beside each search. The
// results are medians, so run it with -benchtime 5x.
func BenchmarkTrace(b *testing.B) {
	random := bench.Body(1024)
	timeSearches(b, func(int) []byte { return random }, func(order int) (args []string, want string) {
		return []string{fmt.Sprint("order-", order)}, fmt.Sprintf("receipt-%d in receipts", order)
	})
}

// BenchmarkTextSearch is BenchmarkTrace for a text that is in one body. It therefore reads all others too.
func BenchmarkTextSearch(b *testing.B) {
	body := func(order int) []byte {
		return []byte(strings.Repeat("Two pears, and a fig. ", 46) + customerOf(order))
	}
	timeSearches(b, body, func(order int) (args []string, want string) {
		return []string{"--text", customerOf(order)}, fmt.Sprintf("order-%d in orders (found by its body)", order)
	})
}

func customerOf(order int) string { return fmt.Sprintf("Customer %d;", order) }

func timeSearches(b *testing.B, body func(order int) []byte, search func(order int) (args []string, want string)) {
	leader := cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 3}).Leader()
	cluster.CLI(b, leader.Admin, "", "policy", "set", "orders", "history=1h")
	orders := *traceMessages / 2
	processOrders(b, leader, orders, body)
	quiet := newCommitter(b, leader)
	quiet.median(3 * time.Second) // the nodes are still compacting, which would flatter the ratio
	results := map[string][]float64{}
	for round := 0; b.Loop(); round++ {
		alone := quiet.median(time.Second)
		n := orders * (2*(round%5) + 1) / 10
		args, want := search(n)
		cpuBefore := cpuTimeOf(b, leader)
		var took time.Duration
		var done atomic.Bool
		var searching sync.WaitGroup
		searching.Go(func() {
			defer done.Store(true)
			began := time.Now()
			out, _, err := cluster.Run(b, "", append([]string{"trace", "--admin", leader.Admin}, args...)...)
			took = time.Since(began)
			if err != nil || !strings.Contains(out, want) {
				b.Errorf("the trace of order %d: %v\n%s", n, err, out)
			}
		})
		beside := quiet.medianUntil(done.Load)
		searching.Wait()
		for unit, value := range map[string]float64{
			"trace-s": took.Seconds(), "alone-ms": alone, "beside-ms": beside, "ratio": beside / alone,
			"leader-cpu-s": (cpuTimeOf(b, leader) - cpuBefore).Seconds(),
		} {
			results[unit] = append(results[unit], value)
		}
	}
	for unit, values := range results {
		b.ReportMetric(interleave.Median(values), unit)
	}
	b.ReportMetric(0, "ns/op")
}

// processOrders sends orders of 1 KiB, and turns them into receipts in transactions of ten.
func processOrders(b *testing.B, at *cluster.Node, orders int, body func(order int) []byte) {
	const workers, batch = 20, 10
	ctx, client := b.Context(), connectTo(b, at)
	open := func(address string) (*oncemq.Session, *oncemq.Sender) {
		s, err := client.OpenSession(ctx, nil)
		testkit.Must(b, err)
		out, err := s.Sender(ctx, address)
		testkit.Must(b, err)
		return s, out
	}
	if orders%(workers*batch) != 0 {
		b.Fatalf("-trace.messages must be a multiple of %d", 2*workers*batch)
	}
	var working sync.WaitGroup
	for range workers {
		s, receipts := open("receipts")
		in, err := s.NewReceiver(ctx, "orders", &oncemq.ReceiverOptions{Prefetch: 100})
		testkit.Must(b, err)
		transfer := func(tx *oncemq.Tx) error {
			for range batch {
				d, err := in.Receive(ctx)
				if err != nil {
					return err
				}
				receipt := &oncemq.Message{ID: strings.Replace(d.Message.ID.(string), "order", "receipt", 1), Value: "paid"}
				if err := errors.Join(tx.Accept(d), tx.Send(ctx, receipts, receipt)); err != nil {
					return err
				}
			}
			return nil
		}
		working.Go(func() {
			for i := 0; i < orders/workers && err == nil; i += batch {
				err = s.InTx(ctx, transfer)
			}
			if err := errors.Join(err, in.Close(ctx)); err != nil {
				b.Error(err)
			}
		})
	}
	_, out := open("orders")
	for n := range orders {
		_, err := out.SendAsync(ctx, &oncemq.Message{
			ID: fmt.Sprint("order-", n), CorrelationID: fmt.Sprint("cart-", n), Data: body(n),
			Properties: map[string]any{"region": "EU", "amount": int64(n)},
		})
		testkit.Must(b, err)
	}
	working.Wait()
}

// cpuTimeOf returns the CPU time that a node's threads have used.
func cpuTimeOf(b *testing.B, n *cluster.Node) time.Duration {
	const tick = 10 * time.Millisecond
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID()))
	testkit.Must(b, err)
	var user, system time.Duration
	_, err = fmt.Sscan(strings.Join(strings.Fields(string(stat))[13:15], " "), &user, &system)
	testkit.Must(b, err)
	return (user + system) * tick
}
