package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// subscribed attaches a consumer to a durable subscription of a topic. change, if not nil, adjusts the
// subscription's options.
func (p *peer) subscribed(number uint32, topic, name string, change func(*command.Subscription)) {
	p.Helper()
	s := command.Subscription{Name: name, Durable: true}
	if change != nil {
		change(&s)
	}
	p.attach(&command.LinkOpen{Link: number, Name: fmt.Sprint(number), Address: topic, Create: true, Routing: command.Multicast, Subscription: s}, 0)
}

func existing(name string) command.Subscription {
	return command.Subscription{Name: name, Existing: true}
}

// visit returns a command that attaches to an existing subscription by its name.
func (p *peer) visit(number uint32, address string, s command.Subscription) *command.LinkOpen {
	return &command.LinkOpen{Conn: p.id, Request: p.next(), Link: number, Name: fmt.Sprint("visit ", number), Address: address, Subscription: s}
}

// A name resolves to the container's own subscription, then to a global one, then to another container's. Other
// users' subscriptions are never found, and options narrow the search.
func TestQualifiedNames(t *testing.T) {
	b := newBroker(t)
	p, q := b.connect(1, "p"), b.connect(2, "q.x")
	global := func(s *command.Subscription) { s.Shared, s.Global = true, true }
	p.subscribed(1, "t", "own", nil)
	p.subscribed(2, "t", "both", nil)
	q.subscribed(1, "t", "both", global)
	q.subscribed(2, "t", "theirs", nil)
	p.subscribed(3, "t", "two", nil)
	p.subscribed(4, "t", "two", func(s *command.Subscription) { s.Durable, s.Shared = false, true })
	p.subscribed(5, "u", "elsewhere", nil)
	b.do(1, &command.QueueCreate{Name: "queue"})
	otherUser := b.connectAs(3, &command.ConnOpen{Principal: "bob", ContainerID: "p"})
	for _, x := range []struct {
		of      *peer
		address string
		want    command.Subscription
		is      string // container, name and durable; or the refusal's condition
	}{
		{p, "t", existing("own"), "p own true"},
		{p, "t", existing("both"), "p both true"},
		{q, "t", existing("both"), " both true"},
		{p, "t", command.Subscription{Existing: true, Global: true, Name: "both"}, " both true"},
		{p, "t", existing("theirs"), command.CondNotFound},
		{p, "t", existing("q.x.theirs"), "q.x theirs true"},
		{q, "t", existing("p.own"), "p own true"},
		{p, "t", existing("two"), command.CondNotAllowed},
		{p, "t", command.Subscription{Existing: true, Durable: true, Name: "two"}, "p two true"},
		{p, "t", existing("elsewhere"), command.CondNotFound},
		{p, "u", existing("elsewhere"), "p elsewhere true"},
		{p, "t", existing("t"), command.CondNotFound},
		{p, "queue", existing("queue"), "queue"},
		{p, "queue", existing("own"), command.CondNotFound},
		{otherUser, "t", existing("own"), command.CondNotFound},
		{otherUser, "t", existing("p.own"), command.CondNotFound},
		{p, "t", existing(strings.Repeat(".", 4000) + "own"), command.CondNotFound},
	} {
		s, refused := b.m.subscriptions.findByName(b.m.addresses.byName[x.address], &x.want, b.m.clients.conns[x.of.id])
		got := ""
		switch {
		case refused != nil:
			got = refused.Condition
		case s.isQueue():
			got = s.address.name
		default:
			got = fmt.Sprint(s.key.container, " ", s.key.name, " ", s.key.durable)
		}
		if got != x.is {
			t.Errorf("%s::%+.50q is %q, want %q", x.address, x.want.Name, got, x.is)
		}
	}
}

// A consumer that uses a qualified name competes with the subscription's other consumers, and does not end it
// when it closes. An unshared subscription admits only one consumer, and its own subscriber takes precedence.
func TestQualifiedConsumers(t *testing.T) {
	b := newBroker(t)
	p, q := b.connect(1, "p"), b.connect(2, "q")
	p.subscribed(1, "t", "own", nil)
	p.subscribed(2, "t", "together", func(s *command.Subscription) { s.Shared, s.Global = true, true })
	p.send("t", "a", "b", "c")
	q.wantRefused(q.visit(1, "t", existing("p.own")), command.EffectLinkOpened, command.CondLocked)
	q.attach(q.visit(1, "t", existing("together")), 1)
	b.wantDelivered("a/0")
	p.allow(2, 1)
	b.wantDelivered("b/0")
	q.do(2, &command.LinkEnd{Conn: q.id, Link: 1, Closed: true})
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1})
	q.attach(q.visit(2, "t", existing("p.own")), 2)
	b.wantDelivered("a/0", "b/0")
	q.settle(2, command.Accepted, b.refs()[0])
	p.subscribed(3, "t", "own", nil)
	if ended := b.ended(); len(ended) != 1 || ended[0] != "q 2 "+command.CondStolen {
		t.Fatalf("ended %q", ended)
	}
	b.tick(1)
	p.allow(3, 9)
	b.wantDelivered("b/0+", "c/0") // q's link had received b
	q.wantRefused(q.visit(3, "none", existing("x")), command.EffectLinkOpened, command.CondNotFound)
	for _, routing := range []command.Routing{command.AnyRouting, command.Multicast} {
		none := q.visit(3, "none", existing("x"))
		none.Create, none.Routing = true, routing
		if routing == command.Multicast {
			none.Subscription.Name = "none"
		}
		q.wantRefused(none, command.EffectLinkOpened, command.CondNotFound)
	}
	q.wantRefused(q.visit(3, "t", existing("none")), command.EffectLinkOpened, command.CondNotFound)
	if n := len(b.m.addresses.byName["t"].subs); n != 2 {
		t.Fatalf("%d subscriptions", n)
	}
	for _, name := range []string{"a::b", "::", "a::"} {
		b.do(1, &command.QueueCreate{Request: 1, Name: name})
		wantCondition(t, b.one(command.EffectQueue), command.CondNotAllowed)
	}
}

// A browser sees a subscription's waiting and held messages, and does not continue in a later subscription with
// the same name.
func TestQualifiedBrowsing(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.subscribed(1, "t", "all", nil)
	p.attach(&command.LinkOpen{
		Link: 2, Name: "2", Address: "t", Subscription: command.Subscription{Name: "some", Durable: true}, Filter: parsed(t, "colour = 2"),
	}, 0)
	p.send("t", string(coloured("a", 1)), string(coloured("b", 2)), string(coloured("c", 1)), string(coloured("d", 2)))
	q := command.Browse{Conn: p.id, Queue: "t", Reads: existing("all"), Limit: 100}
	want := func(wanted string) {
		t.Helper()
		if texts, _, _ := b.sliceAll(q); strings.ReplaceAll(strings.Join(texts, ""), "\xa1\x01", "") != wanted {
			t.Errorf("%s has %q, want %q", q.Reads.Name, texts, wanted)
		}
	}
	want("abcd")
	p.allow(1, 3)
	refs := b.refs()
	p.settle(1, command.Accepted, refs[1])
	want("acd")
	q.Filter = parsed(t, "colour = 1")
	want("ac")
	q.Filter, q.Reads = nil, existing("some")
	want("bd")
	q.Reads = existing("all")
	b.do(1, &command.QueuePurge{Name: "t"})
	want("ac")
	x, _ := NewBrowser(q)
	s, _ := b.m.Slice(x)
	x.SubscriptionID = s.SubscriptionID
	if s.SubscriptionID == 0 {
		t.Fatal("the slice does not identify its subscription")
	}
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Terminus: true})
	if s, _ = b.m.Slice(x); s.Refusal == nil || s.Refusal.Condition != command.CondNotFound {
		t.Errorf("of one that has ended: %+v", s)
	}
	p.subscribed(1, "t", "all", nil)
	if s, _ = b.m.Slice(x); s.Incarnation != 0 || s.Refusal != nil {
		t.Errorf("of another one: %+v", s)
	}
}

func TestQualifiedNameReachesAQueueThatARouteFeeds(t *testing.T) {
	b := newBroker(t)
	b.queues("fed", "forbidden", "unrelated", "job")
	b.do(1, &command.QueueCreate{Name: "t", Routing: command.Multicast})
	for _, to := range []string{"fed", "forbidden"} {
		b.do(1, &command.RoutePut{Route: command.Route{Name: to, From: "t", To: to, Copy: true}})
	}
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: "alice"})
	put := &command.AccessPut{Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision}
	for _, name := range []string{"fed", "job", "t", "unrelated"} {
		put.Access.Grants = append(put.Access.Grants, command.Grant{Pattern: name, Perms: command.PermConsume})
	}
	b.do(1, put)
	p := b.connect(1, "reader")
	for i, c := range [][3]string{
		{"t", "fed", "fed"}, {"job", "unrelated", "unrelated"}, {"t", "unrelated"}, {"t", "forbidden"}, {"job", "forbidden"},
	} {
		name := command.Subscription{Name: c[1], Existing: true}
		b.do(1, &command.LinkOpen{Conn: p.id, Link: uint32(i + 1), Address: c[0], Subscription: name})
		got := ""
		if opened, ok := b.one(command.EffectLinkOpened).Detail.(*command.LinkOpened); ok {
			got = opened.Address
		}
		if got != c[2] {
			t.Errorf("%s::%s reads %q, want %q", c[0], c[1], got, c[2])
		}
		if s, _ := b.m.Slice(&Browser{Browse: command.Browse{Conn: p.id, Queue: c[0], Reads: name}}); s.Refusal == nil {
			t.Errorf("%s::%s is browsed without the permission", c[0], c[1])
		}
	}
}

func TestQualifiedSendReachesNoUnrelatedQueue(t *testing.T) { qualifiedSendScenario(newBroker(t)) }

func qualifiedSendScenario(b *testBroker) {
	b.queues("a", "b", "c", "d")
	b.do(1, &command.QueueCreate{Name: "t", Routing: command.Multicast})
	b.do(1, &command.RoutePut{Route: command.Route{Name: "r", From: "t", To: "a", Copy: true}})
	p := b.connect(1, "sender")
	message := []byte(note("m"))
	for i, name := range []string{"t::a", "d::b", "t::c", "missing::c", "d::t"} {
		b.do(1, &command.Send{Conn: p.id, Request: p.next(), Address: name, Message: message})
		p.commit(command.Commit{Sends: []command.TxSend{{Address: name, Message: message}}})
		b.do(1, &command.SenderOpen{Conn: p.id, Request: p.next(), Link: uint32(i + 1), Address: name})
		if opened, ok := b.one(command.EffectSenderOpened).Detail.(*command.SenderOpened); ok {
			b.do(1, &command.Send{Conn: p.id, Request: p.next(), Target: opened.Incarnation, Message: message})
		}
		b.do(1, &command.Publish{Request: 1, Address: name, Message: message})
		b.wantRefusal("there is no queue")
	}
	b.wantDepths("3300")
}
