package state

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// withSchedule makes a message ask to be published after that many ms.
func withSchedule(message []byte, ms int64) []byte {
	var annotations msgcodec.MapBuilder
	annotations.Long(forward.DeliveryDelay, ms)
	annotations.Uint(forward.PublishWhenDue, 1)
	return append(section(sectionAnnotations, annotations.Bytes()...), message...)
}

func inASecond(text string) string { return string(withSchedule([]byte(note(text)), 1000)) }

// withEmptyTopic returns a connection to a broker whose topic t has no subscription.
func withEmptyTopic(b *testBroker) *peer {
	b.do(1, &command.QueueCreate{Name: "t", Routing: command.Multicast})
	return b.connect(1, "p")
}

func (p *peer) listenTo(link uint32, topic string, options command.Subscription) {
	p.Helper()
	p.attach(&command.LinkOpen{
		Link: link, Address: topic, Create: true, Routing: command.Multicast, Subscription: options,
	}, 100)
}

func (p *peer) trySchedule(text string) {
	p.do(1, &command.Send{
		Conn: p.id, Link: 99, Request: p.next(), Address: "t", Create: true, Routing: command.Multicast,
		Message: []byte(inASecond(text)),
	})
}

// wantTexts checks the ends of the messages that the last entry has delivered.
func (b *testBroker) wantTexts(want ...string) {
	b.Helper()
	got := b.kind(command.EffectDeliver)
	if len(got) != len(want) {
		b.Fatalf("delivered %q, want %q", b.delivered(), want)
	}
	for i, e := range got {
		if !strings.HasSuffix(b.body(e), want[i]) {
			b.Fatalf("delivered %q, want %q", b.delivered(), want)
		}
	}
}

func TestScheduledMessageGoesToWhoeverSubscribesWhenItIsDue(t *testing.T) {
	scheduleScenario(newBroker(t))
}

func scheduleScenario(b *testBroker) {
	p := withEmptyTopic(b)
	p.send("t", inASecond("first"))
	p.commit(command.Commit{Sends: []command.TxSend{{Address: "t", Message: []byte(inASecond("second"))}}})
	b.wantDelayed("t", 2)
	if all := b.m.WatchAll(b.wall); len(all) != 1 {
		b.Fatalf("the addresses are %+v, want only the topic", all)
	}
	p.listenTo(1, "t", command.Subscription{NoLocal: true})
	other := b.connect(1, "other")
	other.listenTo(1, "t", command.Subscription{NoLocal: true})
	other.listenTo(2, "#", command.Subscription{})
	b.tick(999)
	b.wantTexts()
	b.tick(1)
	b.wantTexts("first", "second", "first", "second")
	b.wantDelayed("t", 0)
	b.wantNoKeys(keys.Overlay)
}

func TestScheduledMessageIsOnlyDelayedBelowItsLevel(t *testing.T) {
	p := withEmptyTopic(newBrokerAt(t, command.TopicSchedules.Level()-1))
	p.listenTo(1, "t", command.Subscription{})
	p.send("t", inASecond("m"))
	p.listenTo(2, "t", command.Subscription{})
	p.tick(1000)
	p.wantTexts("m")
}

func TestScheduledMessageLeavesNothingBehind(t *testing.T) {
	for name, end := range map[string]func(*peer){
		"due":     func(p *peer) { p.tick(1000) },
		"purged":  func(p *peer) { p.do(1, &command.QueuePurge{Name: "t"}) },
		"deleted": func(p *peer) { p.do(1, &command.QueueDelete{Name: "t"}) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newBroker(t).connect(1, "p")
			p.policy("t", number(command.AutoDelete, 1))
			p.trySchedule("m")
			p.wantDelayed("t", 1)
			end(p)
			p.tick(0)
			p.wantNoKeys(keys.Address, keys.Message, keys.Body, keys.Overlay, keys.Delivery)
		})
	}
}

func TestPurgeSparesAScheduledMessageThatIsNewerThanItsMark(t *testing.T) {
	p := withEmptyTopic(newBroker(t))
	p.trySchedule("seen")
	seen, _ := p.m.Watch("t", p.wall)
	p.trySchedule("new")
	p.wantRefused(&command.QueuePurge{Request: 1, Name: "t", Allowed: command.AtMost(2, seen.Mark)},
		command.EffectQueue, command.CondChanged)
	p.wantDelayed("t", 2)
}

func TestScheduledMessagesCountAgainstTheLimitOfTheirTopic(t *testing.T) {
	p := withEmptyTopic(newBroker(t))
	whenFull := func(rule uint64) { p.policy("t", number(command.MaxMessages, 1), number(command.WhenFull, rule)) }
	whenFull(command.FullRefuse)
	p.send("t", inASecond("old"))
	p.trySchedule("refused")
	p.wantRefusal("is full")
	whenFull(command.FullRing)
	p.send("t", inASecond("new"))
	whenFull(command.FullHold)
	if len(p.m.Throttled()) != 1 {
		t.Error("the full topic does not hold its senders")
	}
	p.wantDelayed("t", 1)
	p.tick(1000)
	if len(p.m.Throttled()) != 0 {
		t.Error("the empty topic holds its senders")
	}
}

func TestScheduledMessagesCountAgainstTheQuotaOfTheirSender(t *testing.T) {
	p := withQuotas(t, command.Quotas{StoredBytes: uint64(len(inASecond("m")))})
	p.trySchedule("m")
	p.wantRefusal("")
	p.trySchedule("m")
	p.wantRefusal("stored-bytes")
}

func TestScheduledMessageTakesItsRoutesOnceAndStartsItsTTLWhenDue(t *testing.T) {
	p := withEmptyTopic(newBroker(t))
	p.queues("in", "audit")
	p.route(moving("in", "t"), copying("t", "audit"))
	p.policy("t", number(command.MaxTTL, 500))
	p.send("in", inASecond("m"))
	p.tick(600)
	p.listenTo(1, "t", command.Subscription{})
	p.tick(400)
	p.wantTexts("m")
	p.wantDepth("audit", 1, 0)
}

func TestScheduledDuplicateIsSkippedWithoutSubscribers(t *testing.T) {
	p := withEmptyTopic(newBroker(t))
	send := command.TxSend{Address: "t", Message: withSchedule(unique("_AMQ_DUPL_ID", "1", "m", 1), 1000)}
	p.commit(command.Commit{Sends: []command.TxSend{send, send}})
	p.send("t", string(send.Message))
	p.wantDelayed("t", 1)
}

func TestBrowseListsEachScheduledMessageOnceBeforeTheOthers(t *testing.T) {
	p := withEmptyTopic(newBroker(t))
	p.listenTo(1, "t", command.Subscription{})
	urgent := string(msgcodec.AppendHeader(nil, &msgcodec.Header{Priority: 9}))
	p.send("t", note("d"), urgent+note("c"), inASecond("b"), urgent+inASecond("a"))
	want := []uint64{seqnum.First(9) | scheduledBit, 1 | scheduledBit, seqnum.First(9), 1}
	for limit := 1; limit <= len(want); limit++ {
		var list []command.Browsed
		for after, more := uint64(0), true; more && len(list) <= len(want); {
			list, _, after, more, _ = p.m.Browse(list, "t", 0, after, limit, nil)
		}
		if !slices.EqualFunc(list, want, func(x command.Browsed, position uint64) bool {
			return x.Position == position && x.Delayed == isScheduled(position) && x.Overlay == nil
		}) {
			t.Errorf("slices of %d list %+v, want the positions %d", limit, list, want)
		}
	}
	if list, _, _, _, _ := p.m.Browse(nil, "t", 0, want[1]-1, 1, nil); list[0].Position != want[1] {
		t.Errorf("the message at %d is %+v", want[1], list[0])
	}
	p.tick(1000)
	if list, _, _, _, _ := p.m.Browse(nil, "t", 0, want[0], 10, nil); len(list) != len(want) {
		t.Errorf("a scan during which the messages became due goes on with %+v", list)
	}
}

func TestFullWildcardKeepsScheduledMessagesAndRecovers(t *testing.T) {
	for _, rule := range []uint64{command.FullRefuse, command.FullHold} {
		p := withEmptyTopic(newBroker(t))
		p.policy("#", number(command.MaxMessages, 1), number(command.WhenFull, rule))
		p.policy("t", number(command.MaxMessages, 10))
		p.attach(&command.LinkOpen{Link: 1, Address: "#", Create: true, Routing: command.Multicast}, 0)
		p.send("t", inASecond("a"), inASecond("b"), inASecond("c"))
		p.tick(1000)
		p.trySchedule("refused")
		p.wantRefusal("is full")
		p.allow(1, 10)
		p.wantTexts("a", "b", "c")
		p.settle(1, command.Accepted, p.refs()...)
		p.trySchedule("accepted")
		p.wantRefusal("")
	}
}
