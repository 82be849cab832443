package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Feature level 4 evaluates every selector on every message. A cluster that leaves that level at any point must go on
// to deliver the same messages to the same links.
func TestIndexedSelectorsDeliverWhatScansDeliver(t *testing.T) {
	testkit.Slow(t)
	const operations = 250
	for seed := range testkit.Count(3, 9, 40) {
		scanned, indexed := newSelectorRun(t, seed), newSelectorRun(t, seed)
		indexed.noTwin = seed >= testkit.ByNight(1, 2)
		for n := range operations {
			if n == seed%3*operations/3 {
				indexed.finalize()
			}
			if want, got := scanned.step(), indexed.step(); !slices.Equal(got, want) {
				t.Fatalf("seed %d, operation %d:\ngot  %v\nwant %v", seed, n, got, want)
			}
		}
		if indexed.deliveries == 0 {
			t.Fatalf("seed %d delivers nothing", seed)
		}
	}
}

// selectorRun applies random operations to the queue q and the topic t.
type selectorRun struct {
	*peer
	random     *rand.Rand
	held       map[uint32][]command.DeliveryRef // has a key for each open link
	deliveries int
}

func newSelectorRun(t *testing.T, seed int) *selectorRun {
	p := costPeer(t, command.Level4)
	p.m.entry.minSteps = maxSteps // a scan that is cut short changes whose turn it is
	p.listen(50, "t", "a = 'never'")
	return &selectorRun{peer: p, random: rand.New(rand.NewPCG(uint64(seed), 0)), held: map[uint32][]command.DeliveryRef{}}
}

func anyOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func (x *selectorRun) selector() string {
	term := func() string {
		return anyOf(x.random, "a = ", "a = ", "b = ", "c = ", "NOT a = ", "JMSXDeliveryCount = ", "JMSPriority = ") +
			anyOf(x.random, "1", "1.0", "2")
	}
	list := anyOf(x.random, "a IN ", "b IN ", "a NOT IN ") +
		anyOf(x.random, "(1, 2)", "(1, 1.0)", "(2, 3)", "('1', '2')")
	return anyOf(x.random, term(), term(), term()+" AND "+term(), term()+" OR "+term(), "a = '1'", "b = TRUE",
		list, list, list+" AND "+term())
}

func (x *selectorRun) message() string {
	r := x.random
	value := func() any { return anyOf[any](r, int64(1), 1.0, int32(2), "1", true, nil) }
	properties := msgcodec.Map{{Key: "a", Value: value()}, {Key: anyOf(r, "b", "c"), Value: value()}}
	m := msgcodec.AppendAMQPValue(msgcodec.AppendApplicationProperties(nil, properties), "x")
	if r.IntN(3) == 0 {
		m = grouped(anyOf(r, "g", "h"), r.IntN(3) == 0, m)
	}
	if r.IntN(8) == 0 {
		m = withDelay(m, forward.DeliveryDelay, 10)
	}
	return string(anyOf(r, m, m, withPriority(m, 1), withTTL(m, 9, 30)))
}

// step applies one operation, and describes its deliveries and the resulting depths.
func (x *selectorRun) step() (results []string) {
	r := x.random
	x.all = nil
	link := 1 + r.Uint32N(10)
	held, open := x.held[link]
	switch n := r.IntN(20); {
	case !open:
		c := &command.LinkOpen{Link: link, Name: fmt.Sprint(link), Address: "q", Filter: parsed(x, x.selector())}
		if link > 6 {
			c.Address, c.Routing = "t", command.Multicast
		}
		x.held[link] = nil
		x.attach(c, r.Uint32N(20))
	case n < 7:
		x.send(anyOf(r, "q", "q", "t"), x.message(), x.message(), x.message(), x.message())
	case n < 9:
		x.do(x.node, &command.LinkEnd{Conn: x.id, Link: link, Closed: true})
		delete(x.held, link)
	case n < 16 && len(held) > 0:
		some := r.IntN(len(held))
		x.settle(link, anyOf(r, command.Accepted, command.Released), held[some:]...)
		x.held[link] = held[:some]
	default:
		x.allow(link, 5)
	}
	x.tick(1)
	for _, e := range x.all {
		if e.Kind == command.EffectDeliver {
			x.deliveries++
			x.held[e.Link] = append(x.held[e.Link], e.Ref)
			results = append(results, fmt.Sprintf("%d[%d]:%x", e.Link, len(x.held[e.Link]), e.Ref))
		}
	}
	for _, q := range x.m.Queues() {
		results = append(results, fmt.Sprint(q.Name, q.Depth, q.Bytes))
	}
	slices.Sort(results)
	return results
}
