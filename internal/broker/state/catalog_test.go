package state

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// ask applies a catalog command. It must be refused with condition, or accepted if that is "".
func (p *peer) ask(c command.CatalogCommand, condition string) command.Effect {
	p.Helper()
	*c.From() = command.Requester{Conn: p.id, Request: p.next()}
	p.do(p.node, c)
	e, got := p.one(command.EffectCatalog), ""
	if e.Refusal != nil {
		got = e.Refusal.Condition
	}
	if got != condition || e.Request != p.request {
		p.Fatalf("%T%+[1]v: want %q, got %+v", c, condition, e.Refusal)
	}
	return e
}

func (p *peer) describe(name command.SubscriptionName) *command.SubscriptionInfo {
	p.Helper()
	return p.ask(&command.SubscriptionQuery{SubscriptionName: name}, "").Detail.(*command.SubscriptionInfo)
}

func (p *peer) exists(name string) bool {
	p.Helper()
	return p.ask(&command.AddressQuery{Name: name}, "").Detail.(*command.AddressInfo).Exists
}

// read attaches a consumer to a subscription by its ID.
func (p *peer) read(number uint32, name command.SubscriptionName, credit uint32) {
	p.Helper()
	p.attach(readerOf(p.describe(name), p, number), credit)
}

func readerOf(s *command.SubscriptionInfo, p *peer, number uint32) *command.LinkOpen {
	return &command.LinkOpen{
		Conn: p.id, Link: number, Address: s.Topic, SubscriptionID: s.ID, Filter: s.Filter,
		Subscription: command.Subscription{Existing: true},
	}
}

const repliesName = "temporary_destination://queue/10.0.0.1/replies"

var replies = command.TemporaryAddress(command.Anycast, repliesName)

func TestNamedTemporaryQueueWaitsForItsOwner(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end   func(p *peer)
		grace int64
	}{
		"reset":  {func(p *peer) { p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndReset}) }, 20_000},
		"silent": {func(p *peer) { p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent}) }, 60_000},
		"node":   {func(p *peer) { p.system(&command.NodeDown{Node: 1, Epoch: p.epochs[1]}) }, 60_000},
	} {
		for _, returns := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " ", returns), func(t *testing.T) {
				b := newBroker(t)
				owner, other := b.connectGo(1, "owner", 1, 1), b.connectGo(2, "owner", 2, 1)
				owner.ask(&command.TemporaryCreate{Address: replies}, "")
				owner.receiver(1, replies, 1)
				other.send(replies, "held")
				c.end(owner)
				b.tick(c.grace - 1000)
				other.send(replies, "meanwhile")
				other.ask(&command.TemporaryCreate{Address: replies}, command.CondLocked)
				other.ask(&command.AddressDelete{Address: replies}, command.CondLocked)
				other.wantRefused(&command.LinkOpen{Conn: other.id, Link: 9, Address: replies},
					command.EffectLinkOpened, command.CondLocked)
				if returns {
					owner = b.connectGo(3, "owner", 1, 2)
				}
				b.tick(1000)
				if !returns {
					b.wantGone(replies)
					return
				}
				if !owner.ask(&command.TemporaryCreate{Address: replies}, "").Existed {
					t.Fatal("the queue was created again")
				}
				owner.receiver(1, replies, 5)
				b.wantDelivered("held/1+", "meanwhile/0")
			})
		}
	}
}

func TestNameOfATemporaryAddressCannotBeTakenOver(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	topic := command.TemporaryAddress(command.Multicast, repliesName)
	b.connect(1, "owner").ask(&command.TemporaryCreate{Address: topic}, "")
	rival := b.connectAs(2, &command.ConnOpen{Principal: command.Anonymous, ContainerID: "rival"})
	rival.ask(&command.TemporaryCreate{Address: replies}, "")
	info := rival.ask(&command.AddressQuery{Name: repliesName}, "").Detail.(*command.AddressInfo)
	if info.Address != topic {
		t.Errorf("the name leads to %s", info.Address)
	}
	const gone = command.TemporaryQueuePrefix + "1"
	rival.ask(&command.TemporaryCreate{Address: command.TemporaryAddress(command.Anycast, gone)}, "")
	if rival.exists(gone) {
		t.Error("a client has taken the name of an address that the state had named")
	}
}

func TestNamedTemporaryQueueEndsOnRequestOrClose(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := b.connectGo(1, "owner", 1, 1)
	p.ask(&command.TemporaryCreate{Address: replies}, "")
	p = b.connectGo(2, "owner", 1, 2) // takes the first connection over
	p.receiver(1, replies, 0)
	if !b.connect(3, "other").exists(repliesName) {
		t.Error("it is not found by its client's name")
	}
	p.ask(&command.AddressDelete{Address: replies}, command.CondLocked)
	b.do(2, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	p.ask(&command.AddressDelete{Address: replies, Routing: command.Multicast}, command.CondNotAllowed)
	p.ask(&command.AddressDelete{Address: replies}, "")
	p.ask(&command.AddressDelete{Address: replies}, command.CondNotFound)
	p.ask(&command.TemporaryCreate{Address: replies}, "")
	b.do(2, &command.ConnEnd{Conn: p.id, Cause: command.EndClosed})
	b.wantGone(replies)
}

func TestClientCannotChooseOtherTemporaryNames(t *testing.T) {
	t.Parallel()
	p := newBroker(t).connect(1, "c")
	for _, address := range []string{
		"orders", "temp-queue:0000000000010000-0123456789abcdef", "temp-queue:@", "temp-topic:@a.*", "temp-queue:@a::b",
		"temp-queue:@%41", "temp-queue:@\xff", command.TemporaryAddress(command.Anycast, string(make([]byte, 100))),
	} {
		p.ask(&command.TemporaryCreate{Address: address}, command.CondInvalid)
	}
}

func TestClientIDClaimsConflict(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	first, second := b.connectGo(1, "a", 1, 1), b.connectGo(2, "b", 2, 1)
	first.ask(&command.ClientIDClaim{ID: "app"}, "")
	first.ask(&command.ClientIDClaim{ID: "app"}, "")
	second.ask(&command.ClientIDClaim{ID: "app", Shared: true}, command.CondLocked)
	if probe := b.one(command.EffectProbe); probe.Node != 1 {
		t.Errorf("node %d is asked to probe", probe.Node)
	}
	second.wantRefused(&command.ConnOpen{Local: 99, Principal: "alice", ContainerID: "app", SoleConnection: true},
		command.EffectConnOpened, command.CondInvalid)
	b.connectAs(3, &command.ConnOpen{Principal: "bob", ContainerID: "c"}).ask(&command.ClientIDClaim{ID: "app"}, "")

	first = b.connectGo(3, "a", 1, 2) // a failover
	first.ask(&command.ClientIDClaim{ID: "app", Shared: true}, "")
	second.ask(&command.ClientIDClaim{ID: "app"}, command.CondLocked)
	second.ask(&command.ClientIDClaim{ID: "app", Shared: true}, "")
	first.ask(&command.ClientIDClaim{}, "")
	second.ask(&command.ClientIDClaim{ID: "app"}, "")
	b.do(2, &command.ConnEnd{Conn: second.id, Cause: command.EndReset})

	b.connectAs(1, &command.ConnOpen{Principal: "alice", ContainerID: "app", SoleConnection: true})
	first.ask(&command.ClientIDClaim{ID: "app", Shared: true}, command.CondLocked)
}

func TestSubscriptionIsTheSameHoweverItIsNamed(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	name, filter := command.SubscriptionName{ClientID: "app", Name: "audit", Durable: true}, colours(t, 1)
	core, amqp, claimer := b.connect(1, "core"), b.connect(2, "app"), b.connect(3, "openmq")
	declare := &command.SubscriptionDeclare{
		SubscriptionName: name, Topic: "t", Create: true, Filter: filter, FilterText: "first",
	}
	core.ask(declare, "")
	id := core.describe(name).ID
	open := command.LinkOpen{
		Link: 1, Address: "t", Filter: filter, FilterText: "second",
		Subscription: command.Subscription{Name: "audit", Durable: true},
	}
	amqp.attach(&open, 0)
	want := &command.SubscriptionInfo{
		Exists: true, ID: id, Topic: "t", Filter: filter, FilterText: "first", Consumers: 1,
	}
	if got := core.describe(name); !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	core.wantRefused(readerOf(want, core, 1), command.EffectLinkOpened, command.CondLocked)
	core.ask(&command.SubscriptionDrop{SubscriptionName: name}, command.CondLocked)
	claimer.ask(&command.ClientIDClaim{ID: "app"}, "")
	open.Conn, open.NoTakeOver = claimer.id, true
	claimer.wantRefused(&open, command.EffectLinkOpened, command.CondLocked)
	b.do(2, &command.LinkEnd{Conn: amqp.id, Link: 1, Closed: true})

	otherUser := b.connectAs(1, &command.ConnOpen{Principal: "bob", ContainerID: "app"})
	otherUser.wantRefused(readerOf(want, otherUser, 1), command.EffectLinkOpened, command.CondNotFound)
	otherUser.ask(&command.SubscriptionDrop{SubscriptionName: name}, command.CondNotFound)
	info := otherUser.ask(&command.AddressQuery{Name: "t"}, "").Detail.(*command.AddressInfo)
	if otherUser.describe(name).Exists || len(info.Subscriptions) > 0 {
		t.Error("another user sees the subscription")
	}
	if !core.ask(declare, "").Existed {
		t.Error("an equal subscription was replaced")
	}
	declare.Filter = nil
	core.ask(declare, command.CondPrecondition)
	core.ask(&command.SubscriptionDrop{SubscriptionName: name}, "")
	core.wantRefused(readerOf(want, core, 1), command.EffectLinkOpened, command.CondNotFound)
}

func TestNoLocalGoesByTheClaimedClientID(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := b.connect(1, "first")
	p.ask(&command.ClientIDClaim{ID: "app"}, "")
	p.attach(&command.LinkOpen{
		Link: 1, Address: "t", Create: true, Routing: command.Multicast,
		Subscription: command.Subscription{Name: "s", Durable: true, NoLocal: true},
	}, 5)
	p.send("t", "own")
	b.wantDelivered()
	b.connect(2, "first").send("t", "foreign")
	b.wantDelivered("foreign/0")
}

func TestSubscriptionWithoutConsumerLastsAsDeclared(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ durable, temporary, consumed, outlivesConsumer bool }{
		{durable: true, consumed: true, outlivesConsumer: true},
		{temporary: true, consumed: true, outlivesConsumer: true},
		{consumed: true},
		{outlivesConsumer: true},
	} {
		b := newBroker(t)
		p, other := b.connect(1, "maker"), b.connect(2, "other")
		name := command.SubscriptionName{Name: "s", Durable: c.durable}
		p.ask(&command.SubscriptionDeclare{SubscriptionName: name, Topic: "t", Create: true, Temporary: c.temporary}, "")
		other.send("t", "early")
		if c.consumed {
			other.read(1, name, 1)
			b.wantDelivered("early/0")
			b.do(2, &command.LinkEnd{Conn: other.id, Link: 1, Closed: true})
		}
		if got := other.describe(name).Exists; got != c.outlivesConsumer {
			t.Errorf("%+v: without a consumer, exists is %v", c, got)
		}
		b.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
		if got := other.describe(name).Exists; got != c.durable {
			t.Errorf("%+v: after the connection, exists is %v", c, got)
		}
	}
}

// A JMS program may close a topic consumer, which deletes its subscription, and commit afterwards.
func TestCommitSurvivesTheDeletionOfItsSubscription(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p, name := b.connect(1, "c"), command.SubscriptionName{Name: "s"}
	p.ask(&command.SubscriptionDeclare{SubscriptionName: name, Topic: "t", Create: true, Temporary: true}, "")
	p.send("t", "m")
	p.read(1, name, 1)
	refs := b.refs()
	b.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true, Enlisted: refs})
	p.ask(&command.SubscriptionDrop{SubscriptionName: name}, "")
	accepted := command.TxSettle{
		Link: 1, Ref: refs[0], Settled: true, Disposition: command.Disposition{Outcome: command.Accepted},
	}
	if e := p.commit(command.Commit{Settles: []command.TxSettle{accepted}}); e.Outcome != command.TxCommitted {
		t.Fatalf("%v: %s", e.Outcome, e.Reason)
	}
}

func TestOutcomeIsFoundByTheSessionsNonce(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p, open := b.connectGo(1, "c", 1, 1), command.SessionOpen{Nonce: [16]byte{7}, Rollback: true}
	p.commit(command.Commit{Tx: command.NewTxID(p.session(open), 4)})
	p = b.connectGo(2, "c", 1, 2)
	p.session(open)
	if got := b.one(command.EffectSessionOpened).Detail.(*command.SessionOpened); got.LastNumber != 4 ||
		got.LastOutcome != command.TxCommitted {
		t.Errorf("resumed as %+v", got)
	}
	for _, c := range []struct {
		asker  *peer
		nonce  byte
		number uint64
		want   command.TxOutcome
	}{
		{p, 7, 4, command.TxCommitted},
		{p, 7, 5, command.TxRolledBack},
		{p, 8, 4, command.TxExpired},
		{b.connectGo(3, "c", 2, 1), 7, 4, command.TxExpired},
	} {
		b.do(c.asker.node, &command.Outcome{
			Conn: c.asker.id, Tx: command.NewTxID(command.SessionID{}, c.number), Decide: true, ByNonce: true,
			SessionNonce: [16]byte{c.nonce},
		})
		if got := b.one(command.EffectOutcome).Outcome; got != c.want {
			t.Errorf("session %d, number %d: %v, want %v", c.nonce, c.number, got, c.want)
		}
	}
}

func TestSendToAMissingTemporaryAddressIsDroppedOnRequestFromLevel4(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		level           uint32
		allowed, passes bool
	}{{command.Level3, true, false}, {command.Level4, false, false}, {command.Level4, true, true}} {
		b := newBrokerAt(t, c.level)
		p := b.connect(1, "service")
		b.do(1, &command.Send{Conn: p.id, Request: p.next(), Address: replies, Create: c.allowed, Message: []byte("m")})
		sent := b.one(command.EffectSent).Refusal == nil
		e := p.commit(command.Commit{Sends: []command.TxSend{{Address: replies, Create: c.allowed, Message: []byte("m")}}})
		if sent != c.passes || e.Outcome == command.TxCommitted != c.passes {
			t.Errorf("%+v: sent: %v; the commit: %v", c, sent, e.Outcome)
		}
		b.wantGone(replies)
		b.wantDuplicates(0)
		if n := b.m.Counters().Displaced; n == 2 != c.passes {
			t.Errorf("%+v: %d messages are counted as dropped", c, n)
		}
	}
}
