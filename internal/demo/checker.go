package demo

import (
	"fmt"
	"slices"
	"sync"
)

// OrderID identifies an order by its producer and that producer's sequence number.
type OrderID struct {
	Producer int // from 0
	Number   int // from 1, without gaps
}

// String returns the order's name in reports.
func (id OrderID) String() string { return fmt.Sprintf("order %d/%d", id.Producer+1, id.Number) }

// Outcome is the result of a send or a commit, as the client learned it.
type Outcome uint8

// The outcomes.
const (
	Unknown Outcome = iota // there was no answer, or the answer was "unknown"
	Done                   // accepted or committed
	NotDone                // refused or rolled back
)

// Side is one of the two ledger queues.
type Side uint8

// For an order of amount x, Debit gets +x and Credit gets -x.
const (
	Debit Side = iota
	Credit
)

// orderState is what the clients have seen of one order. Its counters saturate at 255.
type orderState struct {
	sent     Outcome
	dead     bool
	absent   bool  // found missing from the queue before any worker committed it
	received uint8 // receipts consumed
	ledger   [2]uint8
	commits  uint8 // transactions that consumed it and were reported as committed
	unknowns uint8 // transactions that consumed it and whose outcome stayed unknown
}

// Checker collects what the clients saw, and checks it for losses, duplicates and reordering. It is safe for
// concurrent use, and needs a few bytes of memory for each order.
type Checker struct {
	mu         sync.Mutex
	orders     [][]orderState // indexed by producer and number-1
	receipts   []int          // the highest receipt number of each worker
	first      [][]int        // the highest number delivered for the first time, by worker and producer
	working    []OrderID      // the order that each worker has received and not yet decided
	settled    []int          // how many of each producer's first orders are accounted for
	ledgerSum  int64          // the sum of both sides
	violations []string       // ordering violations
	phantoms   []string       // effects of orders that were never sent
	dead       []string       // dead letters
	latest     OrderID        // the order that was last reported as committed
	counts     CheckerCounts
}

// CheckerCounts are the running totals.
type CheckerCounts struct {
	Sent       int // sends reported accepted
	Committed  int // transactions reported committed
	RolledBack int // transactions reported rolled back
	Unknown    int // outcomes that a call could not report, even if they were learned later
	Lost       int // orders known to be missing so far; Verdict can find more
	Duplicated int // surplus effects so far
	Violations int // ordering violations so far
}

// NewChecker returns a checker for the given numbers of producers and workers.
func NewChecker(producers, workers int) *Checker {
	c := &Checker{orders: make([][]orderState, producers), receipts: make([]int, workers), first: make([][]int, workers)}
	c.working, c.settled = make([]OrderID, workers), make([]int, producers)
	for w := range c.first {
		c.first[w] = make([]int, producers)
	}
	return c
}

// Sending must be called before an order is first sent, because it may be stored from then on.
func (c *Checker) Sending(id OrderID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orders[id.Producer] = append(c.orders[id.Producer], orderState{})
	if len(c.orders[id.Producer]) != id.Number {
		panic(fmt.Sprintf("demo: producer %d sends number %d after %d", id.Producer, id.Number, len(c.orders[id.Producer])-1))
	}
}

// Sent records the final outcome of an order's send.
func (c *Checker) Sent(id OrderID, o Outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orders[id.Producer][id.Number-1].sent = o
	if o == Done {
		c.counts.Sent++
	}
}

// SawUnknown counts a call that returned without knowing its outcome.
func (c *Checker) SawUnknown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Unknown++
}

// Received records that an order was delivered to a worker. attempt is 1 for the order's first delivery.
func (c *Checker) Received(worker int, id OrderID, attempt uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.find(id) == nil {
		c.phantom("worker %d received %v, which was never sent", worker+1, id)
		return
	}
	c.working[worker] = id
	if attempt != 1 {
		return
	}
	if last := c.first[worker][id.Producer]; id.Number <= last {
		c.violate("worker %d received %v for the first time after order %d/%d", worker+1, id, id.Producer+1, last)
		return
	}
	c.first[worker][id.Producer] = id.Number
}

// Decided records the outcome of a worker's transaction for an order.
func (c *Checker) Decided(id OrderID, o Outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.find(id)
	if worker := slices.Index(c.working, id); worker >= 0 {
		c.working[worker] = OrderID{}
	}
	switch o {
	case Done:
		c.counts.Committed++
		c.latest = id
		if f != nil {
			if f.absent {
				f.absent = false
				c.counts.Lost--
			}
			increment(&f.commits)
			c.counts.Duplicated += excess(f.commits)
		}
	case NotDone:
		c.counts.RolledBack++
	case Unknown:
		if f != nil {
			increment(&f.unknowns)
		}
	}
}

// Receipt records a receipt whose consumption was committed. Call it in the order of delivery.
func (c *Checker) Receipt(worker, number int, id OrderID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := c.receipts[worker]; number != last+1 {
		c.violate("receipt %d of worker %d came after receipt %d", number, worker+1, last)
	}
	c.receipts[worker] = max(c.receipts[worker], number)
	f := c.find(id)
	if f == nil {
		c.phantom("receipt %d of worker %d for %v, which was never sent", number, worker+1, id)
		return
	}
	increment(&f.received)
	c.counts.Duplicated += excess(f.received)
}

// Ledger records a ledger entry whose consumption was committed.
func (c *Checker) Ledger(side Side, id OrderID, amount int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ledgerSum += amount
	f := c.find(id)
	if f == nil {
		c.phantom("ledger entry of %+d for %v, which was never sent", amount, id)
		return
	}
	increment(&f.ledger[side])
}

// DeadLetter records a message that was found in a dead-letter queue. ok is false if its order's ID could not
// be read.
func (c *Checker) DeadLetter(queue string, id OrderID, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.find(id); ok && f != nil {
		f.dead = true
	}
	c.dead = append(c.dead, fmt.Sprintf("%v in %s", id, queue))
}

// Counts returns the running totals.
func (c *Checker) Counts() CheckerCounts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}

func (c *Checker) find(id OrderID) *orderState {
	if id.Producer < 0 || id.Producer >= len(c.orders) || id.Number < 1 || id.Number > len(c.orders[id.Producer]) {
		return nil
	}
	return &c.orders[id.Producer][id.Number-1]
}

func (c *Checker) violate(format string, args ...any) {
	c.violations = append(c.violations, fmt.Sprintf(format, args...))
	c.counts.Violations++
}

func (c *Checker) phantom(format string, args ...any) {
	c.phantoms = append(c.phantoms, fmt.Sprintf(format, args...))
	c.counts.Duplicated++
}

// increment adds one to a counter, which saturates instead of wrapping.
func increment(n *uint8) {
	if *n < 255 {
		*n++
	}
}

// excess returns 1 if a counter that was just incremented shows a duplicate, and 0 otherwise.
func excess(n uint8) int {
	if n > 1 {
		return 1
	}
	return 0
}
