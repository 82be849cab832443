package workers

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// outage is a run in which the handlers charge orders at a bank that fails. The test plays the bank, which takes an
// order's number as its idempotency key.
type outage struct {
	*run
	orders, customers int
	downtime          time.Duration
	settings          []string // of each worker
	hopeless          int      // how many customers' orders always fail
	workers           []*worker

	down           bool
	charged        []int // in the order of their first charge
	refusals, lost int
	mostFailures   int // of any order
	// byAdded has the calls since the workers were doubled, and says whether an added worker has made each.
	byAdded map[*record]bool
}

// stockOptions has what docs/reference/delivery.md asks of a stock client.
var stockOptions = map[string]string{
	"activemq": "jms.nonBlockingRedelivery=true,jms.redeliveryPolicy.maximumRedeliveries=-1," +
		"jms.redeliveryPolicy.initialRedeliveryDelay=1000,jms.redeliveryPolicy.redeliveryDelay=1000",
	"artemis": "",
	"openmq":  "",
}

var oneOfEachLanguage = []string{"go", "python", "node", "jms"}

func TestOrdersOutlastAnOutageOfTheBank(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	concurrently(clientsAtOnce, allClients, func(c *client) {
		o := &outage{orders: 5000, customers: 200, downtime: 2 * time.Minute}
		if options, isStock := stockOptions[c.name]; isStock {
			o = &outage{orders: 1000, customers: 40, downtime: 10 * time.Second}
			if options != "" {
				o.settings = []string{"options=" + options}
			}
		} else if !slices.Contains(oneOfEachLanguage, c.name) {
			return
		}
		o.settings = append(o.settings, "workers=4", "prefetch=1")
		o.hopeless = 1
		t.Run(c.name, func(t *testing.T) {
			o.run = newRun(t, newDrivers(t, c), startCluster(t, c), "outage")
			o.policy(o.in, settings{"groups": "serial", "retry-for": time.Hour.Milliseconds()})
			o.play()
			if added, later := o.audit(); 3*added < later {
				t.Error("want a third of the later orders for the added workers")
			}
		})
	})
}

// The queue has no policy, and the workers have their clients' default settings.
func TestGroupedPaymentsOutlastAnOutageWithDefaults(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	concurrently(clientsAtOnce, allClients, func(c *client) {
		if !slices.Contains(oneOfEachLanguage, c.name) {
			return
		}
		t.Run(c.name, func(t *testing.T) {
			o := &outage{orders: 600, customers: 12, downtime: 16 * time.Second}
			o.run = newRun(t, newDrivers(t, c), startCluster(t, c), "defaults")
			o.withoutPolicy()
			o.play()
			o.audit()
			if o.mostFailures <= immediateAttempts {
				t.Errorf("the outage has caused at most %d failures of an order, so none has backed off", o.mostFailures)
			}
		})
	})
}

func (o *outage) play() {
	var receipts []*oncemq.Receipt
	for order := 1; order <= o.orders; order++ {
		receipts = append(receipts, o.post(&oncemq.Message{
			GroupID: fmt.Sprint("customer-", order%o.customers), Value: strconv.Itoa(order),
		}))
	}
	for _, receipt := range receipts {
		o.check(receipt.Wait(o.Context()))
	}
	o.workers = []*worker{o.startWorker()}
	o.serveUntilCharged(10)
	o.killLeader(func() { o.serveUntilCharged(15) })
	o.replaceWorker(0)
	o.serveUntilCharged(20)

	o.down = true
	o.killLeader(func() { o.serveFor(o.downtime / 2) })
	o.workers = append(o.workers, o.startWorker())
	o.serveFor(o.downtime / 2)
	o.down = false

	o.byAdded = map[*record]bool{}
	o.serveUntilCharged(40)
	o.killLeader(func() { o.serveUntilCharged(50) })
	o.replaceWorker(1)
	o.serveUntilCharged(100)
	o.serve(func() bool { return o.hasDepth(o.in, o.orders-o.goodOrders()) })
}

func (o *outage) startWorker() *worker {
	w := o.start(o.settings...)
	w.await("the workers have attached", func() bool { return w.subscribed > 0 })
	return w
}

func (o *outage) replaceWorker(i int) {
	o.workers[i].kill()
	o.workers[i] = o.startWorker()
}

func (o *outage) killLeader(meanwhile func()) {
	leader := o.site.Leader()
	killNode(leader)
	meanwhile()
	o.restart(leader)
}

func (o *outage) goodOrders() int { return o.orders - o.hopeless*o.orders/o.customers }

func (o *outage) serveUntilCharged(percent int) {
	o.Helper()
	o.serve(func() bool { return len(o.charged) >= o.goodOrders()*percent/100 })
}

func (o *outage) serveFor(d time.Duration) {
	began := time.Now()
	o.serve(func() bool { return time.Since(began) >= d })
}

// serve answers the waiting handlers of all workers every 5 ms, which is the bank's latency, until done returns true.
func (o *outage) serve(done func() bool) {
	o.Helper()
	const longestBackOff = 72 * time.Second
	deadline := time.Now().Add(3*longestBackOff + testkit.Patience)
	for tick := time.Tick(5 * time.Millisecond); !done(); <-tick {
		for i, w := range o.workers {
			for len(w.lines) > 0 {
				w.read(<-w.lines)
			}
			if w.stopped || time.Now().After(deadline) {
				o.Fatalf("stuck (%q) after %d charges; the input is %+v", w.result, len(o.charged), o.queue(o.in))
			}
			for len(w.waiting) > 0 {
				o.answer(w.take(), i > 0)
			}
		}
	}
}

func (o *outage) answer(a *attempt, byAdded bool) {
	if o.byAdded != nil {
		o.byAdded[a.record] = byAdded
	}
	o.mostFailures = max(o.mostFailures, a.failures)
	if o.down || a.order%o.customers < o.hopeless {
		o.refusals++
		a.fail("fail", "refused")
		return
	}
	if !slices.Contains(o.charged, a.order) {
		o.charged = append(o.charged, a.order)
		// An order that has outlasted the outage would wait another minute.
		if len(o.charged)%50 == 0 && a.failures < 3 {
			o.lost++
			a.fail("fail", "unanswered")
			return
		}
	}
	a.succeed()
}

// wantInOrder demands that a list has each good order once, and those of each customer in order.
func (o *outage) wantInOrder(what string, orders []int) {
	last := map[int]int{}
	for _, order := range orders {
		if customer := order % o.customers; order <= last[customer] {
			o.Errorf("order %d was %s after order %d", order, what, last[customer])
		}
		last[order%o.customers] = order
	}
	if len(orders) != o.goodOrders() {
		o.Errorf("%d orders were %s, want %d", len(orders), what, o.goodOrders())
	}
}

// audit returns how many orders the added workers have booked, and how many all have booked since then.
func (o *outage) audit() (added, later int) {
	for _, w := range o.workers {
		w.kill()
	}
	// A browser does not show a message in back-off.
	o.policy(o.in, settings{"max-failures": 0, "redelivery-delay": 0})
	o.site.Await("no order waits for a retry", func() bool { return o.queue(o.in).Delayed == 0 })
	c := contents{waiting: o.bodies(o.in), dead: o.bodies("DLQ." + o.in), receipts: o.bodies(o.out)}
	for _, fault := range o.ledger.audit(c) {
		o.Error(fault)
	}
	var booked []int
	for _, receipt := range c.receipts {
		parts := strings.Split(receipt, "/")
		booked = append(booked, number(parts[0]))
		if byAdded, isLater := o.byAdded[o.ledger.records[number(parts[1])-1]]; isLater {
			later++
			if byAdded {
				added++
			}
		}
	}
	o.wantInOrder("charged", o.charged)
	o.wantInOrder("booked", booked)
	if len(c.dead) > 0 {
		o.Error("want no dead letter")
	}
	o.Logf("%d orders booked, %d waiting, %d dead letters; %d refusals, %d lost answers, up to %d failures of one order; "+
		"the added workers did %d of %d", len(booked), len(c.waiting), len(c.dead), o.refusals, o.lost, o.mostFailures,
		added, later)
	return added, later
}
