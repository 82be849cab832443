package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// temporaryReceiver creates a temporary address by attaching a consumer, and gives that credit.
func (p *peer) temporaryReceiver(number uint32, session command.SessionID, credit uint32) string {
	p.Helper()
	return p.attach(&command.LinkOpen{Link: number, Session: session, Name: "temp", Dynamic: p.dynamic}, credit).Address
}

// temporarySender creates a temporary address by attaching a sender.
func (p *peer) temporarySender(number uint32) string {
	p.Helper()
	return p.sender(&command.SenderOpen{Link: number, Name: "creator", Dynamic: p.dynamic}).Address
}

func (p *peer) sender(c *command.SenderOpen) *command.SenderOpened {
	p.Helper()
	c.Conn, c.Request = p.id, p.next()
	p.do(p.node, c)
	return p.accepted(command.EffectSenderOpened).Detail.(*command.SenderOpened)
}

// wantRefused applies a command, which must be refused with that condition.
func (p *peer) wantRefused(c command.Command, kind command.EffectKind, condition string) {
	p.Helper()
	p.do(p.node, c)
	wantCondition(p, p.one(kind), condition)
}

// wantGone checks that a temporary address has been deleted with all its keys, and that its name cannot be
// used.
func (b *testBroker) wantGone(name string) {
	b.Helper()
	if _, ok := b.m.Queue(name); ok {
		b.Fatalf("%s is still there", name)
	}
	b.tick(1)
	for k := range b.disk.kv {
		if k[2] == keys.Address || k[2] == keys.AddressPosition || k[2] == keys.Subscription || k[2] == keys.Position ||
			k[2] >= keys.Message && k[2] <= keys.Body {
			b.Fatalf("key %x is left", k)
		}
	}
	p := b.connect(3, "later")
	p.wantRefused(&command.LinkOpen{Conn: p.id, Request: 1, Link: 1, Name: "r", Address: name, Create: true},
		command.EffectLinkOpened, command.CondNotFound)
	p.wantRefused(&command.SenderOpen{Conn: p.id, Request: 1, Link: 1, Name: "s", Address: name, Create: true},
		command.EffectSenderOpened, command.CondNotFound)
	p.wantRefused(&command.Send{Conn: p.id, Request: 1, Link: 1, Address: name, Message: []byte("x")}, command.EffectSent,
		command.CondNotFound)
	p.wantRefused(&command.QueueCreate{Conn: p.id, Request: 1, Name: name}, command.EffectQueue, command.CondNotAllowed)
	b.do(3, &command.ConnEnd{Conn: p.id, Cause: command.EndClosed})
}

// ended lists the links that the last entry told of their end, as container, link number and condition.
func (b *testBroker) ended() (all []string) {
	for _, e := range b.kind(command.EffectLinkEnded) {
		all = append(all, strings.Join([]string{b.containerOf(e.Local), string(rune('0' + e.Link)), e.Refusal.Condition}, " "))
	}
	return all
}

func (b *testBroker) containerOf(local uint64) string {
	for _, c := range b.m.clients.conns {
		if c.local == local {
			return c.client.key.container
		}
	}
	return "?"
}

func (b *testBroker) wantEnded(want ...string) {
	b.Helper()
	if got := b.ended(); strings.Join(got, ", ") != strings.Join(want, ", ") {
		b.Fatalf("ended %q, want %q", got, want)
	}
}

// A temporary address is deleted with the link that created it, or with that link's session or connection,
// however they end. Its messages go too, even held ones, and attached links are notified.
func TestTemporaryAddressIsDeletedWithItsCreator(t *testing.T) {
	makers := map[string]func(p *peer) (name string, detach command.Command){
		"receiver": func(p *peer) (string, command.Command) {
			return p.temporaryReceiver(1, command.SessionID{}, 1), &command.LinkEnd{Conn: p.id, Link: 1, Closed: true}
		},
		"receiver, not closed": func(p *peer) (string, command.Command) {
			return p.temporaryReceiver(1, command.SessionID{}, 1), &command.LinkEnd{Conn: p.id, Link: 1}
		},
		"sender": func(p *peer) (string, command.Command) {
			name := p.temporarySender(1)
			p.attach(&command.LinkOpen{Link: 3, Name: "r", Address: name}, 1)
			return name, &command.SenderEnd{Conn: p.id, Link: 1}
		},
		"connection closed": func(p *peer) (string, command.Command) {
			return p.temporaryReceiver(1, command.SessionID{}, 1), &command.ConnEnd{Conn: p.id, Cause: command.EndClosed}
		},
		"connection lost": func(p *peer) (string, command.Command) {
			return p.temporarySender(1), &command.ConnEnd{Conn: p.id, Cause: command.EndSilent}
		},
		"connection lost that could resume": func(p *peer) (string, command.Command) {
			s := p.session(command.SessionOpen{Nonce: [16]byte{1}})
			return p.temporaryReceiver(1, s, 1), &command.ConnEnd{Conn: p.id, Cause: command.EndSilent}
		},
		"session": func(p *peer) (string, command.Command) {
			s := p.session(command.SessionOpen{Nonce: [16]byte{1}})
			return p.temporaryReceiver(1, s, 1), &command.SessionEnd{Conn: p.id, Session: s}
		},
		"node lost": func(p *peer) (string, command.Command) {
			return p.temporaryReceiver(1, command.SessionID{}, 1), &command.NodeDown{Node: 1, Epoch: p.epochs[1]}
		},
		"deleted": func(p *peer) (string, command.Command) {
			name := p.temporaryReceiver(1, command.SessionID{}, 1)
			return name, &command.QueueDelete{Request: 5, Name: name}
		},
	}
	for _, kind := range []command.Dynamic{command.DynamicQueue, command.DynamicTopic} {
		testTemporaryDeletion(t, kind, makers)
	}
}

func testTemporaryDeletion(t *testing.T, kind command.Dynamic,
	makers map[string]func(p *peer) (string, command.Command),
) {
	for how, make := range makers {
		t.Run(fmt.Sprint(how, " ", kind), func(t *testing.T) {
			b := newBroker(t)
			b.dynamic = kind
			p := b.connectGo(1, "owner", 1, 1)
			name, end := make(p)
			other := b.connect(2, "other")
			if to := other.sender(&command.SenderOpen{Link: 2, Name: "s", Address: name, Create: true}); to.Address != name {
				t.Fatalf("attached to %q", to.Address)
			}
			other.send(name, "a", "b", "c")
			if strings.Contains(how, "receiver") || how == "sender" {
				b.wantDelivered("a/0")
			}
			want := []string{"other 2 " + command.CondDeleted}
			switch c := end.(type) {
			case *command.NodeDown:
				b.system(c)
			case *command.QueueDelete:
				want = append(want, "owner 1 "+command.CondDeleted)
				b.do(1, c)
			case *command.SenderEnd:
				want = append(want, "owner 3 "+command.CondDeleted)
				b.do(1, c)
			default:
				b.do(1, c)
			}
			b.wantEnded(want...)
			b.wantGone(name)
			other.do(2, &command.SenderEnd{Conn: other.id, Link: 2}) // as its gateway node does when it is notified
			b.do(2, &command.ConnEnd{Conn: other.id, Cause: command.EndClosed})
			b.wantNoKeys(keys.Sender, keys.Link, keys.Credit)
		})
	}
}

// Only the owning connection may consume, over any of its links. Any connection may send.
func TestTemporaryQueueHasAnOwner(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "owner")
	name := p.temporarySender(1)
	other := b.connect(1, "other")
	other.wantRefused(&command.LinkOpen{Conn: other.id, Request: 1, Link: 1, Name: "r", Address: name},
		command.EffectLinkOpened, command.CondLocked)
	same := b.connect(1, "owner") // another connection of the same client
	same.wantRefused(&command.LinkOpen{Conn: same.id, Request: 1, Link: 1, Name: "r", Address: name},
		command.EffectLinkOpened, command.CondLocked)
	other.send(name, "a")
	p.attach(&command.LinkOpen{Link: 2, Name: "r", Address: name}, 1)
	b.wantDelivered("a/0")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
	if _, ok := b.m.Queue(name); !ok {
		t.Fatal("it was deleted with a link that did not create it")
	}
	other.sender(&command.SenderOpen{Link: 2, Name: "s", Address: name})
	other.do(1, &command.SenderEnd{Conn: other.id, Link: 2})
	p.do(1, &command.SenderEnd{Conn: p.id, Link: 1})
	b.wantEnded() // the link that ended it is not notified
	b.wantGone(name)
}

// Temporary names never repeat, even across timelines, and depend on the cluster's secret seed.
func TestTemporaryNames(t *testing.T) {
	seen := make(map[string]bool)
	m := New(testGroup)
	for timeline := range uint16(3) {
		m.cluster.timeline = timeline
		for inc := range command.Incarnation(100) {
			name := m.temporaries.newName(command.DynamicQueue, inc)
			if seen[name] || !command.IsTemporary(name) || validName(name) || len(name) != len(command.TemporaryQueuePrefix)+33 {
				t.Fatalf("%q", name)
			}
			seen[name] = true
		}
	}
	queue, topic := m.temporaries.newName(command.DynamicQueue, 1), m.temporaries.newName(command.DynamicTopic, 1)
	if !strings.HasPrefix(topic, command.TemporaryTopicPrefix) || queue[len(queue)-16:] == topic[len(topic)-16:] {
		t.Fatalf("%q and %q", queue, topic)
	}
	before := m.temporaries.newName(command.DynamicQueue, 1)
	m.access.userSeed[0]++
	if after := m.temporaries.newName(command.DynamicQueue, 1); after == before {
		t.Fatal("the seed is no part of it")
	}
}

// With another lifetime policy, a temporary address stays while it has links, messages or either. It is deleted
// with its connection at the latest.
func TestTemporaryLifetimes(t *testing.T) {
	for _, kind := range []command.Dynamic{command.DynamicQueue, command.DynamicTopic} {
		for until := command.UntilUnlinked; until <= command.UntilUnlinkedAndEmpty; until++ {
			t.Run(fmt.Sprint(kind, " ", until), func(t *testing.T) {
				b := newBroker(t)
				p, other := b.connect(1, "owner"), b.connect(2, "other")
				there := func(name string, want bool) {
					t.Helper()
					if _, ok := b.m.Queue(name); ok != want {
						t.Fatalf("exists: %v", ok)
					}
				}
				name := p.sender(&command.SenderOpen{Link: 1, Name: "creator", Dynamic: kind, Lifetime: until}).Address
				p.attach(&command.LinkOpen{Link: 2, Name: "r", Address: name}, 0)
				other.sender(&command.SenderOpen{Link: 3, Name: "s", Address: name})
				other.send(name, "a", "b")
				p.do(1, &command.SenderEnd{Conn: p.id, Link: 1})
				there(name, true)
				if until == command.UntilEmpty {
					p.allow(2, 5)
					refs := b.refs()
					p.settle(2, command.Accepted, refs[0])
					there(name, true)
					p.settle(2, command.Accepted, refs[1])
					b.wantEnded("other 3 "+command.CondDeleted, "owner 2 "+command.CondDeleted)
					b.wantGone(name)
					return
				}
				other.do(2, &command.SenderEnd{Conn: other.id, Link: 3})
				there(name, true)
				p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
				b.wantEnded()
				// A topic's messages have gone with its last subscription.
				if until == command.UntilUnlinkedAndEmpty && kind == command.DynamicQueue {
					there(name, true)
					p.attach(&command.LinkOpen{Link: 4, Name: "r", Address: name}, 5)
					p.settle(4, command.Accepted, b.refs()...)
					there(name, true)
					p.do(1, &command.LinkEnd{Conn: p.id, Link: 4, Closed: true})
				}
				b.wantGone(name)
				name = p.sender(&command.SenderOpen{Link: 1, Name: "creator", Dynamic: kind, Lifetime: until}).Address
				p.attach(&command.LinkOpen{Link: 2, Name: "r", Address: name}, 0)
				other.send(name, "a")
				p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
				b.wantGone(name)
			})
		}
	}
}

// Only the owning connection may subscribe to a temporary topic. It can have shared subscriptions, but no
// durable ones.
func TestTemporaryTopicHasAnOwner(t *testing.T) {
	b := newBroker(t)
	b.dynamic = command.DynamicTopic
	p, other := b.connect(1, "owner"), b.connect(2, "other")
	name := p.temporaryReceiver(1, command.SessionID{}, 5)
	other.wantRefused(&command.LinkOpen{Conn: other.id, Request: 1, Link: 1, Name: "r", Address: name},
		command.EffectLinkOpened, command.CondLocked)
	durable := command.Subscription{Name: "sub", Durable: true}
	p.wantRefused(&command.LinkOpen{Conn: p.id, Request: 1, Link: 2, Name: "r", Address: name, Subscription: durable},
		command.EffectLinkOpened, command.CondNotAllowed)
	p.wantRefused(&command.LinkOpen{
		Conn: p.id, Request: 1, Link: 2, Name: "r", Dynamic: command.DynamicTopic,
		Subscription: durable,
	}, command.EffectLinkOpened, command.CondNotImplemented)
	shared := command.Subscription{Name: "sub", Shared: true}
	p.attach(&command.LinkOpen{Link: 2, Name: "r", Address: name, Subscription: shared}, 5)
	p.attach(&command.LinkOpen{Link: 3, Name: "q", Address: name, Subscription: shared}, 5)
	other.send(name, "a", "b")
	got := make(map[uint32]int)
	for _, e := range b.all {
		if e.Kind == command.EffectDeliver {
			got[e.Link]++
		}
	}
	if got[1] != 2 || got[2] != 1 || got[3] != 1 {
		t.Fatalf("deliveries by link: %v", got)
	}
	p.settle(1, command.Rejected, b.refs()[0])
	b.wantDepth("DLQ.temp-topic", 1, 0)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	b.wantEnded("owner 2 "+command.CondDeleted, "owner 3 "+command.CondDeleted)
	if _, ok := b.m.Queue(name); ok {
		t.Fatal("it is still there")
	}
}

// Only its owner may browse a temporary queue.
func TestTemporaryQueueIsBrowsedByItsOwner(t *testing.T) {
	b := newBroker(t)
	p, other := b.connect(1, "owner"), b.connect(1, "other")
	name := p.temporarySender(1)
	other.send(name, "a")
	for _, of := range []struct {
		*peer
		want string
	}{{p, ""}, {other, command.CondLocked}} {
		q, err := NewBrowser(command.Browse{Conn: of.id, Queue: name, Limit: 5})
		if err != nil {
			t.Fatal(err)
		}
		s, _ := b.m.Slice(q)
		if of.want == "" && (s.Refusal != nil || len(s.Messages) != 1) || of.want != "" && (s.Refusal == nil || s.Refusal.Condition != of.want || s.Incarnation != 0) {
			t.Fatalf("%+v", s)
		}
	}
}

func TestTemporaryRefusals(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	open := func(c command.LinkOpen) *command.LinkOpen { c.Conn, c.Request, c.Link = p.id, 1, 5; return &c }
	p.wantRefused(open(command.LinkOpen{Dynamic: 7}), command.EffectLinkOpened, command.CondNotImplemented)
	p.wantRefused(open(command.LinkOpen{Dynamic: command.DynamicQueue, Address: "q"}), command.EffectLinkOpened,
		command.CondInvalid)
	p.wantRefused(open(command.LinkOpen{Address: "temp-topic:x", Create: true}), command.EffectLinkOpened,
		command.CondNotFound)
	p.wantRefused(&command.SenderOpen{Conn: p.id, Request: 1, Link: 5, Dynamic: 7}, command.EffectSenderOpened,
		command.CondNotImplemented)
	p.wantRefused(&command.SenderOpen{Conn: p.id, Request: 1, Link: 5, Dynamic: command.DynamicTopic, Lifetime: 9},
		command.EffectSenderOpened, command.CondNotImplemented)
	p.wantRefused(&command.QueueCreate{Request: 1, Name: "temp-topic:x"}, command.EffectQueue, command.CondNotAllowed)
	b.noTwin = true
	for n := range uint32(maxTemporary) {
		p.temporarySender(n + 10)
	}
	p.wantRefused(open(command.LinkOpen{Dynamic: command.DynamicQueue}), command.EffectLinkOpened, command.CondLimit)
	p.do(1, &command.SenderEnd{Conn: p.id, Link: 10})
	p.temporarySender(10)
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	if n := len(b.m.addresses.byInc); n != 0 {
		t.Fatalf("%d queues are left", n)
	}
}

// A numbered link keeps its stream when its temporary queue is deleted, so a late send's refusal can still be
// looked up.
func TestTemporaryQueueAndNumbers(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "owner")
	name := p.temporaryReceiver(1, command.SessionID{}, 0)
	other := b.connectGo(2, "other", 1, 1)
	s := other.session(command.SessionOpen{Nonce: [16]byte{1}})
	to := other.sender(&command.SenderOpen{Link: 2, Session: s, Name: "s", Address: name, Numbered: true})
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	b.wantEnded("other 2 " + command.CondDeleted)
	other.wantRefused(&command.Send{
		Conn: other.id, Link: 2, Request: 1, Number: 1, Target: to.Incarnation,
		Message: []byte("x"),
	}, command.EffectSent, command.CondDeleted)
	again := other.sender(&command.SenderOpen{Link: 3, Session: s, Name: "s", Address: "", Numbered: true, Held: []uint64{1}})
	if o := again.Held[0]; o.Stored || o.Refusal == nil || o.Refusal.Condition != command.CondDeleted {
		t.Fatalf("%+v", o)
	}
	b.wantGone(name)
}

// A link cannot attach to a temporary queue by replacing the link that created it, because that would delete
// the queue.
func TestCreatorLinkOfATemporaryQueueIsNotReplaced(t *testing.T) {
	b := newBroker(t)
	p := b.connectGo(1, "p", 1, 1)
	s := p.session(command.SessionOpen{Nonce: [16]byte{1}})
	name := p.temporaryReceiver(1, s, 0)
	p.wantRefused(&command.LinkOpen{Conn: p.id, Request: 1, Link: 2, Session: s, Name: "temp", Address: name},
		command.EffectLinkOpened, command.CondIllegalState)
	made := p.sender(&command.SenderOpen{Link: 3, Session: s, Name: "out", Numbered: true, Dynamic: command.DynamicQueue}).Address
	p.wantRefused(&command.SenderOpen{
		Conn: p.id, Request: 1, Link: 4, Session: s, Name: "out", Numbered: true,
		Address: made,
	}, command.EffectSenderOpened, command.CondIllegalState)
	// With another address the link can be replaced, which deletes the queue that it created.
	p.attach(&command.LinkOpen{Link: 2, Session: s, Name: "temp", Dynamic: command.DynamicQueue}, 0)
	b.wantEnded("p 1 " + command.CondStolen)
	p.sender(&command.SenderOpen{Link: 4, Session: s, Name: "out", Numbered: true})
	b.wantEnded("p 3 " + command.CondStolen)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
	b.wantGone(name)
	b.wantGone(made)
}

// All temporary queues share one dead-letter queue, which outlives them.
func TestTemporaryDeadLetters(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	for range 2 {
		name := p.temporaryReceiver(1, command.SessionID{}, 1)
		p.send(name, "bad")
		p.settle(1, command.Rejected, b.refs()[0])
		p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	}
	b.wantDepth("DLQ.temp-queue", 2, 0)
	if n := len(b.m.addresses.byInc); n != 1 {
		t.Fatalf("%d queues", n)
	}
}

// A transaction is rolled back if a temporary queue that it uses has been deleted.
func TestTemporaryQueueAndTransactions(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "owner")
	name := p.temporaryReceiver(1, command.SessionID{}, 1)
	other := b.connect(2, "other")
	to := other.sender(&command.SenderOpen{Link: 2, Name: "s", Address: name})
	other.send(name, "a")
	ref := b.refs()[0]
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Enlisted: []command.DeliveryRef{ref}})
	p.do(1, &command.Commit{
		Conn: p.id, Request: 1, Operations: -1, Counted: 1,
		Settles: []command.TxSettle{{Link: 1, Ref: ref, Settled: true, Disposition: command.Disposition{Outcome: command.Accepted}}},
	})
	wantOutcome(t, b.one(command.EffectDecided), command.TxRolledBack, command.ReasonDeliveryLost)
	other.do(2, &command.Commit{Conn: other.id, Request: 1, Operations: -1, Counted: 1, Sends: []command.TxSend{{Target: to.Incarnation, Message: []byte("x")}}})
	if e := b.one(command.EffectDecided); e.Outcome != command.TxRolledBack {
		t.Fatalf("%+v", e)
	}
	b.wantGone(name)
}
