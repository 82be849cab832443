package state

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// sendEach sends n messages, a thousand in each entry.
func (p *peer) sendEach(to string, n int, message func(i int) []byte) {
	for from := 0; from < n; from += 1000 {
		var sends []command.Command
		for i := from; i < min(n, from+1000); i++ {
			sends = append(sends, &command.Send{Conn: p.id, Link: 99, Address: to, Message: message(i)})
		}
		p.do(1, sends...)
	}
}

// failEach takes n messages on a link, and fails them.
func (p *peer) failEach(link uint32, n int) {
	var batches [][]command.DeliveryRef
	for range n / 1000 {
		p.allow(link, 1000)
		batches = append(batches, p.refs())
	}
	for _, refs := range batches {
		p.do(1, &command.Settle{Conn: p.id, Link: link, Disposition: failedAttempt, Refs: refs})
	}
}

func withKey(i int) []byte { return []byte(withProperty("k", int64(i))) }

// scattered returns a message that is due at a random time in the second hour from now.
func scattered(i int) []byte {
	return withDelay(withKey(i), forward.DeliveryDelay, hour+rand.New(rand.NewPCG(uint64(i), 1)).Int64N(hour))
}

func (p *peer) selecting(link uint32, selector string) {
	p.attach(&command.LinkOpen{
		Link: link, Address: "t", Create: true, Routing: command.Multicast, Filter: parsed(p, selector),
		Subscription: command.Subscription{Durable: true, Name: fmt.Sprint(link)},
	}, 0)
}

// backlogs leave n messages waiting, each in another state. Link 1 consumes from the queue "q".
var backlogs = map[string]func(p *peer, n int){
	"queue": func(p *peer, n int) { p.sendEach("q", n, withKey) },
	"queue with a TTL": func(p *peer, n int) {
		p.sendEach("q", n, withKey)
		p.policy("q", number(command.MaxTTL, hour))
	},
	"dead letters": func(p *peer, n int) {
		p.sendEach("q", n, withKey)
		p.policy("q", text(command.ExpiryAddress, "dead"), number(command.MaxTTL, 1))
	},
	"delayed": func(p *peer, n int) { p.sendEach("q", n, scattered) },
	"due, with priorities, groups and a TTL": func(p *peer, n int) {
		p.sendEach("q", n, func(i int) []byte {
			m := withDelay(grouped(fmt.Sprint(i%100), false, withKey(i)), forward.DeliveryDelay, 5)
			return withTTL(m, uint8(i%3), hour)
		})
	},
	"returned": func(p *peer, n int) {
		p.sendEach("q", n, withKey)
		p.failEach(1, n)
	},
	"in back-off": func(p *peer, n int) {
		p.policy("q", number(command.RedeliveryDelay, hour))
		p.sendEach("q", n, withKey)
		p.failEach(1, n)
	},
	"last values": func(p *peer, n int) {
		p.policy("q", text(command.LastValueKey, "k"))
		p.sendEach("q", n+100, func(i int) []byte { return withKey(i % n) })
	},
	"durable subscriptions": func(p *peer, n int) {
		p.subscribed(2, "t", "one", nil)
		p.subscribed(3, "t", "two", nil)
		p.sendEach("t", n, withKey)
	},
	"subscriptions with selectors": func(p *peer, n int) {
		p.selecting(2, "k >= 0")
		p.selecting(3, "k / 2 * 2 = k")
		p.sendEach("t", n, withKey)
	},
	"subscription in back-off": func(p *peer, n int) {
		p.policy("t", number(command.RedeliveryDelay, hour))
		p.subscribed(2, "t", "one", nil)
		p.sendEach("t", n, withKey)
		p.failEach(2, n)
	},
}

// pagedPeer returns a client of a broker with a paging twin. Its link 1 consumes from the queue "q".
func pagedPeer(t *testing.T) *peer {
	b := newBroker(t)
	b.recording = nil
	b.restartPagingTwin()
	p := b.connect(1, "c")
	p.receiver(1, "q", 0)
	return p
}

// wantResident checks how many records the paging twin has in memory, before and after a restart.
func (b *testBroker) wantResident(limit int) {
	b.Helper()
	for _, when := range []string{"before", "after"} {
		st := b.paging.m.store
		if n := max(st.messages.Len(), b.paging.m.deliveries.records.Len(), st.residentTimers(), len(st.newest)); n > limit {
			b.Errorf("%s a restart, %d records are resident; want at most %d", when, n, limit)
		}
		b.restartPagingTwin()
	}
}

func TestDeepBacklogIsNotResident(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const many = 3000
	for name, fill := range backlogs {
		t.Run(name, func(t *testing.T) {
			p := pagedPeer(t)
			fill(p, many)
			p.tick(0)
			p.tick(10)
			if n := p.m.store.messages.Len(); n != many {
				t.Fatalf("%d messages are stored", n)
			}
			p.wantResident(chunkSize)
			p.tick(2 * hour)
			p.wantResident(chunkSize)
		})
	}
}

func TestHeldMessageKeepsNoOtherResident(t *testing.T) {
	t.Parallel()
	const held = 40
	p := pagedPeer(t)
	p.sendEach("q", held*chunkSize, func(i int) []byte { return coloured("m", i%chunkSize) })
	p.attach(&command.LinkOpen{Link: 2, Address: "q", Filter: colours(t, 1)}, held)
	p.tick(0)
	if q, _ := p.m.Queue("q"); q.InFlight != held {
		t.Fatalf("%d messages are held", q.InFlight)
	}
	p.wantResident(held + chunkSize)
}

func TestBacklogCostsNoMoreWhenItFails(t *testing.T) {
	t.Parallel()
	const many = 5000
	p := pagedPeer(t)
	p.policy("q", number(command.RedeliveryDelay, hour))
	large := []byte(withProperty("k", string(make([]byte, 2000))))
	p.sendEach("q", many, func(int) []byte { return large })
	before := p.m.CapacityInfo().Used
	p.failEach(1, many)
	if q, _ := p.m.Queue("q"); q.Delayed != many || p.m.CapacityInfo().Used != before {
		t.Errorf("%d failures took the state from %d to %d bytes", q.Delayed, before, p.m.CapacityInfo().Used)
	}
}

// The difference between two depths leaves out what a machine takes anyway.
func TestCountedMemoryCoversPagedBacklogs(t *testing.T) {
	testkit.Slow(t)
	const many = 32_000
	fast := []string{"due, with priorities, groups and a TTL", "subscription in back-off"}
	for name, fill := range backlogs {
		if !testkit.Long() && !slices.Contains(fast, name) {
			continue
		}
		measure := func(n int) (counted, taken int64) {
			p := pagedPeer(t)
			p.paging = nil
			fill(p, n)
			p.tick(0)
			p.tick(10)
			p.restartPagingTwin()
			m := p.paging.m
			m.store.disk.Source = nil
			*p.testBroker = testBroker{}
			counted = int64(m.pager.summaryBytes() + m.store.bodyRefs.cost(m.cluster))
			with := int64(heapInUse())
			runtime.KeepAlive(m)
			return counted, with - int64(heapInUse())
		}
		baseCounted, baseTaken := measure(1000)
		counted, taken := measure(1000 + many)
		counted, taken = counted-baseCounted, taken-baseTaken
		if taken > counted || counted > 25*many {
			t.Errorf("%s: %d bytes are counted for %d messages, and %d taken", name, counted, many, taken)
		}
	}
}

// countingSource counts the keys that are read.
type countingSource struct {
	Source
	reads int
}

func (c *countingSource) Get(key, dst []byte) ([]byte, bool, error) {
	c.reads++
	return c.Source.Get(key, dst)
}

func (w *pagingTwin) countReads() *countingSource {
	c := &countingSource{Source: w.disk}
	w.m.store.disk.Source = c
	return c
}

func TestMessagesThatFallDueInRandomOrderAreReadFewTimes(t *testing.T) {
	t.Parallel()
	const many = 3000
	p := pagedPeer(t)
	p.sendEach("q", many, scattered)
	source := p.paging.countReads()
	for range 400 {
		p.tick(2 * hour / 400)
	}
	if q, _ := p.m.Queue("q"); q.Delayed != 0 || source.reads > 10*many {
		t.Errorf("%d reads for %d messages, of which %d are still delayed", source.reads, many, q.Delayed)
	}
}

func TestTickHandlesFewerTimersIfTheyAreScattered(t *testing.T) {
	t.Parallel()
	const many = deepBacklog + 1
	dueInOneTick := func(message func(int) []byte) uint64 {
		p := pagedPeer(t)
		p.sendEach("q", many, message)
		p.wall += 2 * hour
		p.system(&command.Tick{})
		q, _ := p.m.Queue("q")
		return many - q.Delayed
	}
	inOrder := dueInOneTick(func(int) []byte { return scattered(0) })
	if n := dueInOneTick(scattered); n == 0 || n > inOrder/4 {
		t.Errorf("a tick handled %d scattered timers, and %d in order", n, inOrder)
	}
}

func TestPurgeOfTopicReadsLittleInEachEntry(t *testing.T) {
	t.Parallel()
	const many = 3000
	p := pagedPeer(t)
	p.selecting(2, "k >= 0")
	p.selecting(3, "k >= 0")
	p.sendEach("t", many, withKey)
	p.tick(0)
	source := p.paging.countReads()
	p.do(1, &command.QueuePurge{Name: "t"})
	if source.reads == 0 || source.reads > many {
		t.Errorf("the first entry of the purge read %d keys", source.reads)
	}
}

func TestSubscriptionReadsOnlyItsOwnDeliveries(t *testing.T) {
	t.Parallel()
	const many = 200
	p := pagedPeer(t)
	for link := range uint32(20) {
		p.selecting(2+link, "k >= 0")
	}
	p.sendEach("t", many, withKey)
	p.tick(0)
	source := p.paging.countReads()
	p.allow(2, many)
	if n := len(p.refs()); n != many || source.reads > 2*many {
		t.Errorf("%d reads for %d deliveries", source.reads, n)
	}
}

// collidingValues returns values of two properties whose hashes differ, but have the same fingerprint.
func collidingValues(first, second string) (x, y int64) {
	fingerprint := func(name string, n int64) uint64 {
		head := msgcodec.SplitHead([]byte(withProperty(name, n)))
		hash, _ := hashValue(name, head.Property(name), true)
		return valueEntry(valueKey{hash: hash}, 0, 0)
	}
	seen := make(map[uint64]int64)
	for ; ; y++ {
		if x, ok := seen[fingerprint(second, y)]; ok {
			return x, y
		}
		seen[fingerprint(first, y)] = y
	}
}

func TestLastValuesWithEqualFingerprintsStayApart(t *testing.T) {
	t.Parallel()
	p := pagedPeer(t)
	p.paging.m.store.disk.CacheBytes = 1
	p.policy("q", text(command.LastValueKey, "k"))
	x, y := collidingValues("k", "k")
	key, other := collidingValues("k", "other")
	both := msgcodec.AppendApplicationProperties(nil, msgcodec.Map{{Key: "other", Value: other}, {Key: "k", Value: key}})
	for range 3 {
		for _, m := range []string{withProperty("k", x), withProperty("k", y), string(msgcodec.AppendAMQPValue(both, "x"))} {
			p.send("q", m)
		}
	}
	p.policy("q", text(command.LastValueKey, "other")) // the twin must delete the same stored keys
	if q, _ := p.m.Queue("q"); q.Depth != 3 {
		t.Errorf("%d messages are left of 3 keys", q.Depth)
	}
}
