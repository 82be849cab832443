package trace_test

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func (b *broker) subscribe(topic string) {
	b.attach(&command.LinkOpen{Address: topic, Routing: command.Multicast})
}

// replay sends the first record of a queue's history back to that queue.
func (b *broker) replay(queue, name string) {
	h := b.state.Machine.History(queue)
	began := b.must(&command.ReplayBegin{Request: 1, Replay: command.Replay{
		Source: queue, To: queue, Name: name, History: h.Incarnation, End: h.Next,
	}})
	id := uint64(command.DetailOf[command.ReplayID](began[0]))
	b.must(&command.ReplayStep{Source: queue, ID: id, Positions: []uint64{h.First}})
}

func TestCopiesDoNotHideAMissingMessage(t *testing.T) {
	b := newBroker(t, "orders", "invoices")
	b.subscribe("news.eu")
	b.subscribe("news.#")
	b.commit(nil, "order@orders")
	b.commit(b.take(1, "orders"), "same@news.eu", "same@invoices", "same@invoices", "same@mail")
	b.commit(b.take(1, "mail"))
	b.commit(b.take(1, "invoices"))
	b.reject("invoices")
	b.replay("invoices", "fix")
	if chain := b.request("order").Chain; len(chain.Steps) != 7 || chain.Steps[0].Missing != 1 {
		t.Errorf("want 7 steps, and the mail missing:\n%s", outline(chain))
	}
}

func TestOnlyTheBrokerMarksAReplayedCopy(t *testing.T) {
	b := newBroker(t, "#")
	b.commitSends(nil, b.message("q", &oncemq.Message{
		ID: "a", Properties: map[string]any{forward.ReplayProperty: "claimed"},
		Annotations: map[string]any{forward.ReplayAnnotation: map[string]any{"replay": int64(1)}},
	}))
	b.commit(b.take(1, "q"))
	b.replay("q", "fix")
	steps := b.want("a", "a in q consumed", "a in q waiting").Steps
	if steps[0].Replay != "" || steps[1].Replay != "fix" {
		t.Errorf("the replays are %q and %q", steps[0].Replay, steps[1].Replay)
	}
}

func TestMessageIsFoundBeforeAJobHasRecordedIt(t *testing.T) {
	testkit.Slow(t)
	const ahead = 10_000
	for reason, c := range map[string]command.Command{
		"purged": &command.QueuePurge{Name: "q"}, "deleted": &command.QueueDelete{Name: "q"},
	} {
		b := newBroker(t, "#")
		for range ahead / 1000 {
			b.commit(nil, numbered(1000, "o%d@q")...)
		}
		b.commit(nil, "last@q")
		b.state.Apply(c)
		if !b.state.Machine.IsEmptying("q") {
			t.Fatal("the job is too short for this test")
		}
		b.beforeRead = func() {
			if b.reads > ahead+40 && b.state.Due() { // by then, every message has been read
				b.state.Tick()
			}
		}
		if got := outline(b.request("last").Chain); got != "last in q "+reason {
			t.Errorf("a message that is being %s: %q", reason, got)
		}
	}
}

// A receipt takes two steps, before each pair of reads in turn.
func TestMessageThatMovesTwiceIsNeverMissing(t *testing.T) {
	wait := func(b *broker) {
		b.state.Now += 10_000
		b.commit(nil)
	}
	scheduled := oncemq.Message{DeliveryDelay: 5 * time.Second, Annotations: map[string]any{forward.PublishWhenDue: true}}
	for name, c := range map[string]struct {
		to            string
		message       oncemq.Message
		first, second func(*broker)
	}{
		"moved twice":        {to: "a", first: rejecting("a"), second: rejecting("b")},
		"moved and consumed": {to: "b", first: rejecting("b"), second: func(b *broker) { b.commit(b.take(1, "kept")) }},
		"moved and expired":  {to: "a", first: rejecting("a"), second: wait},
		"published":          {to: "news", message: scheduled, first: func(*broker) {}, second: wait},
	} {
		c.message.ID = "receipt"
		for _, id := range []string{"order", "receipt"} {
			for at := 0; at < 24*8; at += testkit.ByForm(9, 1) {
				b := newBroker(t, "kept")
				b.passOn("a", "b")
				b.passOn("b", "kept")
				b.subscribe("news")
				b.commit(nil, "order@kept")
				b.commitSends(b.take(1, "kept"), b.message(c.to, &c.message))
				b.beforeRead = func() {
					switch first := 1 + at/8; b.reads {
					case first:
						c.first(b)
					case first + 1 + at%8:
						c.second(b)
					}
				}
				if got := outline(b.request(id).Chain); !strings.Contains(got, ". receipt") || strings.Contains(got, "missing") {
					t.Errorf("%s, case %d of the %s: %q", name, at, id, got)
					break
				}
			}
		}
	}
}

func rejecting(queue string) func(*broker) { return func(b *broker) { b.reject(queue) } }

// passOn sends the dead letters of a queue to another, and also its messages after 5 s.
func (b *broker) passOn(from, to string) {
	b.must(&command.PolicyPut{Pattern: from, Values: []command.PolicyValue{
		{Setting: command.DeadLetterAddress, Text: to},
		{Setting: command.ExpiryAddress, Text: to},
		{Setting: command.DefaultTTL, Number: 5000},
	}})
}

func TestSearchSaysThatMessagesKeptMoving(t *testing.T) {
	b := newBroker(t)
	b.passOn("a", "b")
	b.passOn("b", "a")
	b.commit(nil, "restless@a")
	b.beforeRead = func() { b.reject([]string{"b", "a"}[b.reads%2]) }
	if chain := b.request("restless").Chain; !chain.Inconclusive {
		t.Errorf("the search claims to be complete: %q", outline(chain))
	}
}
