package database

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// plainShop is a running Spring service that sends with JmsTemplate, and the ledger of its customers.
type plainShop struct {
	*example
	address string // of its web server
	tried   atomic.Int64

	mu        sync.Mutex
	confirmed []string
}

// startPlainShop gives the starter nothing but the addresses of the database and the node, and the flags.
func startPlainShop(t *testing.T, db database, flags ...string) *plainShop {
	built := starterTests + "/boot4"
	cluster.NeedSetup(t, built+"/ready")
	check(statements("CREATE TABLE orders (id int)", "CREATE TABLE bills (id int)")(t.Context(), db))
	c, address := cluster.Start(t, 1), must(localcluster.FreeAddrs(1))[0]
	_, port, _ := strings.Cut(address, ":")
	args := slices.Concat([]string{"java", "-Djava.io.tmpdir=" + t.TempDir()}, quickJVM, []string{
		"-cp", built + "/test-classes:" + built + "/dependency/*", "ledger.PlainShop", "--server.address=127.0.0.1",
		"--server.port=" + port, "--spring.datasource.url=" + db.forJava(), "--oncemq.url=" + c.URLs(),
	}, flags)
	return &plainShop{example: startService(t, c, db, args), address: address}
}

// order places orders until the context ends. It repeats none, so one without an answer may be stored or not.
func (s *plainShop) order(ctx context.Context) {
	for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
		id := fmt.Sprint(s.tried.Add(1))
		if put(s.t.Context(), "http://"+s.address+"/orders/"+id) {
			s.mu.Lock()
			s.confirmed = append(s.confirmed, id)
			s.mu.Unlock()
		}
	}
}

func (s *plainShop) countConfirmed() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.confirmed)
}

func (s *plainShop) awaitMoreOrders() {
	goal := s.countConfirmed() + 100
	s.until("further orders are confirmed", func() bool { return s.countConfirmed() >= goal })
}

// rows counts how often a table has each ID.
func (s *plainShop) rows(table string) map[string]int {
	var ids string
	s.until("the table can be read", func() bool { // connections from before a kill fail
		return s.db.QueryRow("SELECT string_agg(id::text, ' ') FROM "+table).Scan(&ids) == nil
	})
	counts := map[string]int{}
	for id := range strings.FieldsSeq(ids) {
		counts[id]++
	}
	return counts
}

// messages counts how often a queue has each ID.
func (s *plainShop) messages(queue string) map[string]int {
	ctx, counts := s.t.Context(), map[string]int{}
	in := must(s.session.NewReceiver(ctx, queue, nil))
	d, err := in.ReceiveNoWait(ctx)
	for ; err == nil; d, err = in.ReceiveNoWait(ctx) {
		counts[fmt.Sprint(d.Message.Value)]++
		if len(counts)%100 == 0 {
			check(in.AcceptThrough(ctx, d))
		}
	}
	want(s.t, "the end of "+queue, errors.Is(err, oncemq.ErrNoMessage), true)
	return counts
}

func TestSpringTemplateSendsWhatIsCommittedThroughKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	server, db := ownPostgres(t)
	s := startPlainShop(t, db)
	s.server = server
	ordering, stop := context.WithCancel(t.Context())
	var customers sync.WaitGroup
	defer customers.Wait()
	defer stop()
	for range 4 {
		customers.Go(func() { s.order(ordering) })
	}
	rounds, node := testkit.ByNight(3, 20), s.cluster.Nodes[0]
	for range rounds {
		s.awaitMoreOrders()
		node.Kill()
		s.awaitMoreOrders() // they need no broker
		node.StartAndWait()
		s.awaitMoreOrders()
		s.killDatabase()
		s.awaitMoreOrders()
		s.killWorker()
	}
	s.awaitMoreOrders()
	stop()
	customers.Wait()

	stored := s.rows("orders")
	for _, id := range s.confirmed {
		want(t, "rows of the confirmed order "+id, stored[id], 1)
	}
	want(t, "orders that were rolled back", s.db.count("orders WHERE id % 3 = 0"), 0)
	s.until("each order has a bill", func() bool { return s.db.count("bills") >= len(stored) })
	s.awaitDepth("orders", 0)
	s.until("the outbox is empty", func() bool { return s.db.count("oncemq_outbox") == 0 })
	for what, counts := range map[string]map[string]int{
		"announcements": s.messages("announced"), "bills": s.rows("bills"), "receipts": s.messages("receipts"),
	} {
		want(t, fmt.Sprintf("the %d %s are those of the %d orders", len(counts), what, len(stored)),
			maps.Equal(counts, stored), true)
	}
	t.Logf("%d requests, %d confirmed, %d stored, each with one announcement, one bill and one receipt; "+
		"%d kills each of the service, its node and its database", s.tried.Load(), len(s.confirmed), len(stored), rounds)
}

// The least of several tries leaves out the pool's checks, and the starter's look at the table.
func TestSpringTakesFewRoundTrips(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for kind, most := range map[string][2]float64{"pgx": {3, 5}, "mysql": {5, 9}} {
		t.Run(kind, func(t *testing.T) {
			n, db := newNetwork(t, newDatabase(t, kind))
			s := startPlainShop(t, db, "--oncemq.outbox.relay-enabled=false")
			s.until("it takes an order", func() bool { return put(t.Context(), "http://"+s.address+"/orders/1") })
			var orders, bills []int64
			for i := range 20 {
				before := n.roundTrips.Load()
				want(t, "the order is placed", put(t.Context(), fmt.Sprint("http://", s.address, "/orders/", 3*i+2)), true)
				between := n.roundTrips.Load()
				out := must(s.session.Sender(t.Context(), "orders"))
				check(out.Send(t.Context(), &oncemq.Message{ID: newName(), Value: fmt.Sprint(i)}))
				s.awaitDepth("orders", 0)
				orders, bills = append(orders, between-before), append(bills, n.roundTrips.Load()-between)
			}
			wantBetween(t, "a row and three sends", float64(slices.Min(orders)), 2, most[0])
			wantBetween(t, "a message with a row and a send", float64(slices.Min(bills)), 2, most[1])
		})
	}
}
