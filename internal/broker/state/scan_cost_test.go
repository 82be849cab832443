package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// costPeer returns a client of a cluster without a twin, which has the queue q.
func costPeer(t *testing.T, level uint32) *peer {
	b := newBrokerAt(t, level)
	b.noTwin = true
	b.queues("q")
	return b.connect(1, "c")
}

// sendKeys sends one message for each value of the property k in [from, to), in one entry.
func (p *peer) sendKeys(address string, from, to int) {
	var all []string
	for k := from; k < to; k++ {
		all = append(all, withProperty("k", int64(k)))
	}
	p.send(address, all...)
}

// listen attaches a consumer with a selector. The address t is a topic.
func (p *peer) listen(number int, address, selector string) {
	p.Helper()
	c := &command.LinkOpen{Link: uint32(number), Name: fmt.Sprint(number), Address: address, Create: true}
	c.Filter = parsed(p, selector)
	if address == "t" {
		c.Routing = command.Multicast
	}
	p.attach(c, 1000)
}

// wantCheap checks that the last entry, a client's, made that many deliveries, and finished all work with at most that
// many steps of commands and scans.
func (b *testBroker) wantCheap(deliveries, steps int) {
	b.Helper()
	used := b.m.entry.steps + b.m.entry.minSteps - b.m.entry.scanBudget
	if got := len(b.refs()); got != deliveries || used > steps || b.m.Next().Job {
		b.Fatalf("%d deliveries in %d steps, unfinished: %v; want %d in %d", got, used, b.m.Next().Job, deliveries, steps)
	}
}

func TestNewSelectorSkipsStaleMessagesFromBeforeTheUpgrade(t *testing.T) {
	p := costPeer(t, command.Level4)
	p.sendKeys("q", 0, 20_000)
	p.finalize()
	p.listen(1, "q", "k = -1")
	p.tick(1)
	p.listen(2, "q", "k = 19000 AND other IS NULL")
	p.wantCheap(1, 10)

	restarted, err := LoadPaged(testGroup, p.disk.records(testGroup), Paging{p.disk, 1})
	if err != nil {
		t.Fatal(err)
	}
	p.m = restarted
	p.sendKeys("q", 20_000, 20_001)
	p.listen(3, "q", "k = 20000")
	p.wantCheap(1, 10)
	p.wantBrowsed("k = 18000", 10)
}

// wantBrowsed checks that a browser of q finds one message in at most that many steps.
func (b *testBroker) wantBrowsed(selector string, most int) {
	b.Helper()
	browser, err := NewBrowser(command.Browse{Queue: "q", Limit: 10, Filter: parsed(b, selector)})
	if err != nil {
		b.Fatal(err)
	}
	if s, steps := b.m.Slice(browser); len(s.Messages) != 1 || s.More || steps > most {
		b.Fatalf("browsed %+v in %d steps, want one message in %d", s, steps, most)
	}
}

func TestScansSkipConsumedNumbers(t *testing.T) {
	p := costPeer(t, command.Level)
	p.sendKeys("q", 0, 1)
	// As if a selector had taken a billion messages after the first.
	a := p.m.addresses.byName["q"]
	a.nextSeq[0] += 1 << 30
	a.queue.priorities[0].taken += 1 << 30
	p.sendKeys("q", 1, 3)
	p.wantBrowsed("k > 1", 2*chunkSize)
	p.listen(1, "q", "k > 1")
	p.wantCheap(1, 2*chunkSize)
	p.receiver(2, "q", 10)
	p.wantCheap(2, 10)
}

func TestSendVisitsOnlySelectorsWithItsKey(t *testing.T) {
	for _, address := range []string{"q", "t"} {
		p := costPeer(t, command.Level)
		for k := range 2000 {
			p.listen(100+k, address, fmt.Sprint("JMSPriority = 4 AND other IS NULL AND k = ", k))
		}
		p.m.entry.maxSteps = p.m.entry.minSteps
		p.sendKeys(address, 7, 8)
		p.wantCheap(1, 5)
		p.settle(107, command.Released, p.refs()...)
		p.wantCheap(1, 10)
		p.sendKeys(address, 1900, 2100)
		p.wantCheap(100, 1000)
	}
}

func TestSendVisitsOnlyListsWithItsValue(t *testing.T) {
	for _, address := range []string{"q", "t"} {
		p := costPeer(t, command.Level5)
		for k := range 200 {
			p.listen(100+k, address, fmt.Sprintf("k IN (%d, %d)", k, 1000+k))
		}
		p.sendKeys(address, 0, 1)
		if a := p.m.addresses.byName[address]; a.indexed() || a.parked.Len()+a.queue.parkedLinks.Len() > 0 {
			t.Fatalf("%s: a list is used as a key at feature level 5", address)
		}
		p.finalize()
		p.sendKeys(address, 1, 2)
		p.sendKeys(address, 1007, 1008)
		p.wantCheap(1, 5)
		p.settle(107, command.Released, p.refs()...)
		p.wantCheap(1, 10)
	}
}

func TestPopularKeyIsSpreadOverEntries(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "c")
	const subscriptions, messages = alwaysRouted + 1, 10
	for n := range subscriptions {
		p.listen(1+n, "t", "k = 1")
	}
	b.m.entry.maxSteps, b.m.entry.minSteps = 50, 50
	b.all = nil
	p.send("t", slices.Repeat([]string{withProperty("k", int64(1)), withProperty("k", int64(2))}, messages)...)
	if b.m.entry.steps >= subscriptions*messages {
		t.Errorf("the entry took %d steps", b.m.entry.steps)
	}
	b.tick(1)
	b.effects = b.all
	parked := b.m.addresses.byName["t"].parked.Len()
	if n := len(b.refs()); n != parked*messages || parked != subscriptions {
		t.Errorf("%d deliveries, and %d subscriptions are parked again", n, parked)
	}
}

func TestClosedGroupOffersOnlyItsOwnMessages(t *testing.T) {
	p := costPeer(t, command.Level)
	p.listen(1, "q", "colour > 1")
	p.listen(2, "q", "colour < 2")
	p.send("q", string(grouped("g", true, coloured("last", 2))), string(grouped("g", false, coloured("next", 1))))
	closing := p.refs()
	p.sendKeys("q", 0, 5000)
	p.tick(1)
	p.settle(1, command.Accepted, closing...)
	p.wantCheap(1, 10)
}

func TestIndexesAreFewAndEndWithTheirUse(t *testing.T) {
	b := newBroker(t)
	b.queues("q")
	p := b.connect(1, "c")
	before := b.m.totals.indexBytes
	for n := 1; n <= 2*maxKeyIndexes; n++ {
		p.send("q", withProperty(fmt.Sprint("k", n), true))
		p.listen(n, "q", fmt.Sprint("TRUE = k", n))
		p.wantCheap(1, 20)
		a := b.m.addresses.byName["q"]
		if len(a.indexes.list) != min(n, maxKeyIndexes) || a.indexFor(a.queue.links[n-1].filter.key) == nil {
			t.Fatalf("%d indexes, which must include that of selector %d", len(a.indexes.list), n)
		}
	}
	b.do(1, &command.ConnEnd{Conn: p.id})
	b.do(1, &command.QueuePurge{Name: "q"})
	b.wantNoKeys(keys.Indexes)
	if b.m.totals.indexBytes != before {
		t.Errorf("%d bytes are still counted", b.m.totals.indexBytes-before)
	}
}

func TestIndexIsNotBuiltBeyondTheMemoryBudget(t *testing.T) {
	p := costPeer(t, command.Level)
	p.sendKeys("q", 0, 900)
	budget := p.m.meter.memoryUsed() + 4000
	p.system(&command.NodeRoom{Node: 1, Memory: budget})
	p.listen(1, "q", "k = 899")
	if used := p.m.meter.memoryUsed(); len(p.refs()) != 1 || used > budget {
		t.Fatalf("%d deliveries; %d of %d bytes are used", len(p.refs()), used, budget)
	}
}

func TestBusyAddressesLeaveOthersTheirShare(t *testing.T) {
	p := costPeer(t, command.Level)
	p.sendKeys("q", 0, 20_000)
	for n := range 300 {
		p.listen(100+n, "t", "k < 0")
	}
	p.receiver(1, "plain", 100)
	p.listen(2, "selected", "k >= 0")
	p.listen(3, "q", "k < 0")
	p.sendKeys("t", 0, 1000)
	for _, queue := range []string{"plain", "selected", "plain", "selected"} {
		p.sendKeys(queue, 0, 10)
		if busy := len(p.m.subscriptions.toDispatch); len(p.refs()) != 10 || busy < 200 {
			t.Fatalf("%s: %d deliveries while %d subscriptions are busy", queue, len(p.refs()), busy)
		}
	}
}

func TestLongScanDoesNotHoldUpOtherSelectors(t *testing.T) {
	p := costPeer(t, command.Level)
	p.sendKeys("q", 0, 20_000)
	p.listen(1, "q", "k < 0")
	p.listen(2, "q", "k < 1")
	if len(p.refs()) != 1 {
		t.Fatalf("%d deliveries, want the queue's first message", len(p.refs()))
	}
}
