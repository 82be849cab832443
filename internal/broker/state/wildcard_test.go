package state

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// wildcardExpression translates a pattern into a regular expression, as an independent definition of wildcards.
func wildcardExpression(name string) *regexp.Regexp {
	e := "^" // matched against the name with a dot prepended
	for word := range strings.SplitSeq(name, ".") {
		switch word {
		case command.AnyWord:
			e += `\.[^.]*`
		case command.AnyWords:
			e += `(\.[^.]*)*`
		default:
			e += regexp.QuoteMeta("." + word)
		}
	}
	return regexp.MustCompile(e + "$")
}

// verifyWildcardTargets checks that a topic's wildcard targets are exactly the matching addresses.
func (m *Machine) verifyWildcardTargets(a *address) error {
	var want []*address
	for _, inc := range sortedKeys(m.addresses.byInc) {
		w := m.addresses.byInc[inc]
		if w.wildcard && !w.deleting && a.topic && !a.wildcard && !a.owned() && (a.name[0] == '$') == (w.name[0] == '$') &&
			wildcardExpression(w.name).MatchString("."+a.name) {
			want = append(want, w)
		}
	}
	if got := m.addresses.wildcardTargets(a); !slices.Equal(got, want) {
		return fmt.Errorf("%q has %d wildcard targets, %d match", a.name, len(got), len(want))
	}
	return nil
}

// wantBodies checks the number of stored bodies, and that none is missing or orphaned.
func (b *testBroker) wantBodies(want uint64) {
	b.Helper()
	if r, err := CheckBodies(testGroup, b.disk); err != nil || r.Faults+r.Orphans > 0 || r.Bodies != want {
		b.Fatalf("%+v, %v; want %d bodies", r, err, want)
	}
}

func wildcard(number uint32, address string) *command.LinkOpen {
	return &command.LinkOpen{Link: number, Name: fmt.Sprint("wildcard ", number), Address: address, Create: true, Routing: command.Multicast}
}

// A wildcard subscription gets the messages of every matching topic once and in order, including topics that
// are created later. Each body is stored only once.
func TestWildcardSubscriptions(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.attach(wildcard(1, "prices.*"), 0)
	p.attach(wildcard(2, "prices.#"), 0)
	p.attach(wildcard(3, "prices.*"), 0)
	p.attach(wildcard(4, "prices.eu"), 0)
	for _, name := range []string{"prices", "prices.us", "prices.us.ny", "news"} {
		b.do(1, &command.QueueCreate{Name: name, Routing: command.Multicast})
	}
	b.do(1, &command.QueueCreate{Name: "prices.queue"})
	p.send("prices.eu", "1")
	b.wantBodies(1)
	p.send("prices.us", "2")
	b.wantBodies(2)
	p.send("prices", "3")
	p.send("prices.us.ny", "4")
	p.send("news", "5")
	p.send("prices.queue", "6")
	p.send("prices.eu", "7")
	b.wantBodies(6)
	for link, want := range map[uint32][]string{1: {"1/0", "2/0", "7/0"}, 2: {"1/0", "2/0", "3/0", "4/0", "7/0"}, 3: {"1/0", "2/0", "7/0"}, 4: {"1/0", "7/0"}} {
		p.allow(link, 9)
		b.wantDelivered(want...)
		p.settle(link, command.Accepted, b.refs()...)
	}
	b.wantBodies(1)
	p.send("prices.us", "8") // delivered to all in the entry that stores it
	b.wantDelivered("8/0", "8/0", "8/0")
}

// A wildcard subscription keeps its messages when their topic is purged or deleted. The wildcard address is
// deleted with its last subscription.
func TestWildcardSubscriptionsOutliveTheirTopic(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.subscribed(1, "a.b", "plain", nil)
	p.subscribed(2, "a.*", "one", nil)
	p.subscribed(3, "#", "two", nil)
	p.send("a.b", "1", "2")
	b.wantBodies(2)
	b.do(1, &command.QueuePurge{Name: "a.b"})
	b.do(1, &command.QueueDelete{Name: "a.b"})
	b.tick(1)
	b.wantBodies(2)
	p.allow(2, 1)
	b.wantDelivered("1/0")
	p.settle(2, command.Rejected, b.refs()[0])
	b.wantDepth("DLQ.a.*", 1, 0)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true, Terminus: true})
	b.tick(1)
	if _, ok := b.m.Queue("a.*"); ok || b.m.addresses.wildcards.count != 1 {
		t.Fatal("a.* still exists without subscriptions")
	}
	b.wantBodies(2)
	p.allow(3, 9)
	b.wantDelivered("1/0", "2/0")
	p.settle(3, command.Accepted, b.refs()...)
	b.wantBodies(1)
	p.receiver(4, "DLQ.a.*", 1)
	b.wantDelivered("1/0+")
	p.settle(4, command.Accepted, b.refs()...)
	b.wantBodies(0)
}

// Selectors, no-local, priorities, delays, expiry and sharing work as on any other topic.
func TestWildcardSubscriptionsSupportAllFeatures(t *testing.T) {
	b := newBroker(t)
	p, q := b.connect(1, "p"), b.connect(2, "q")
	b.do(1, &command.QueueCreate{Name: "a.b", Routing: command.Multicast})
	selecting, noLocal := wildcard(1, "a.*"), wildcard(2, "a.*")
	selecting.Filter, noLocal.Subscription.NoLocal = parsed(t, "colour = 2"), true
	p.attach(selecting, 0)
	p.attach(noLocal, 0)
	p.subscribed(3, "*.b", "shared", func(s *command.Subscription) { s.Shared = true })
	p.subscribed(4, "*.b", "shared", func(s *command.Subscription) { s.Shared = true })
	p.send("a.b", string(coloured("1", 1)))
	q.send("a.b", string(coloured("2", 2)), string(withPriority(coloured("3", 1), 9)),
		string(withDelay([]byte("4"), forward.DeliveryDelay, 1000)), string(withTTL([]byte("5"), 4, 500)))
	counts := func(link uint32, want int) {
		t.Helper()
		p.allow(link, 9)
		if n := len(b.refs()); n != want {
			t.Errorf("link %d gets %d messages, want %d", link, n, want)
		}
		p.settle(link, command.Accepted, b.refs()...)
	}
	counts(1, 1)
	counts(2, 3)
	p.allow(3, 2)
	if refs := b.refs(); len(refs) != 2 || seqnum.Priority(refs[0].Message) != 9 {
		t.Errorf("shared: %+v", refs)
	}
	b.tick(600)
	counts(4, 1) // only "2", since the message with a TTL has expired
	b.tick(1000)
	if n := len(b.all); n == 0 || b.m.totals.counters.ExpiredMessages != 1 {
		t.Errorf("%d expired", b.m.totals.counters.ExpiredMessages)
	}
}

func TestWildcardRefusals(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	p.attach(wildcard(1, "a.*"), 0)
	open := func(c *command.LinkOpen) *command.LinkOpen { c.Conn, c.Request = p.id, 1; return c }
	for _, name := range []string{"a.*", "b.#"} {
		p.wantRefused(&command.SenderOpen{Conn: p.id, Request: 1, Link: 9, Address: name, Create: true},
			command.EffectSenderOpened, command.CondNotAllowed)
		p.wantRefused(&command.Send{Conn: p.id, Request: 1, Link: 9, Address: name, Message: []byte("x")}, command.EffectSent,
			command.CondNotAllowed)
		p.wantRefused(&command.QueueCreate{Conn: p.id, Request: 1, Name: name, Routing: command.Multicast},
			command.EffectQueue, command.CondNotAllowed)
		queue := wildcard(9, name)
		queue.Routing = command.Anycast
		p.wantRefused(open(queue), command.EffectLinkOpened, command.CondNotAllowed)
	}
	p.wantRefused(open(wildcard(9, strings.Repeat("*.", pattern.MaxWords)+"a")), command.EffectLinkOpened,
		command.CondInvalid)
	none := wildcard(9, "b.*")
	none.Create = false
	p.wantRefused(open(none), command.EffectLinkOpened, command.CondNotFound)
	for n := range uint32(maxOverlap - 1) {
		p.attach(wildcard(10+n, fmt.Sprintf("#.x%d.#", n)), 0)
	}
	p.wantRefused(open(wildcard(9, "#")), command.EffectLinkOpened, command.CondLimit)
	p.attach(wildcard(9, "a.*"), 0) // an existing pattern needs no new address
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 10, Closed: true})
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 11, Closed: true})
	p.attach(wildcard(10, "#"), 0)
}

// The messages of a temporary topic never reach wildcard subscriptions.
func TestWildcardsAndTemporaryTopics(t *testing.T) {
	b := newBroker(t)
	b.dynamic = command.DynamicTopic
	p, q := b.connect(1, "p"), b.connect(2, "q")
	q.attach(wildcard(1, "#"), 9)
	p.send(p.temporaryReceiver(1, command.SessionID{}, 9), "a")
	b.wantDelivered("a/0")
}
