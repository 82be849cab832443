package trace_test

import (
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

func (b *broker) subscribeAs(topic, name string) uint32 {
	return b.attach(&command.LinkOpen{
		Address: topic, Routing: command.Multicast, Subscription: command.Subscription{Durable: true, Name: name},
	})
}

// moveFirst moves or copies the first message of a queue.
func (b *broker) moveFirst(from, to string, keep bool) {
	list, inc, _, _, _ := b.state.Machine.Browse(nil, from, 0, 0, 1, nil)
	b.must(&command.QueueCreate{Name: to})
	b.must(&command.Move{From: from, Incarnation: inc, To: to, Keep: keep, Positions: []uint64{list[0].Position}})
}

func (b *broker) prepare(settles []command.TxSettle, sends ...command.TxSend) {
	b.must(&command.Prepare{XID: "x-1", Commit: command.Commit{
		Conn: b.conn, Request: 1, Operations: -1, Counted: uint32(len(sends) + len(settles)), Sends: sends, Settles: settles,
	}})
}

func TestRetryContinuesItsMessageWithoutTheDeadLettersHistory(t *testing.T) {
	b := newBroker(t, "orders")
	b.commit(nil, "order@orders")
	for range 3 { // more deaths than a message keeps
		b.reject("orders")
		b.moveFirst("DLQ.orders", "orders", false)
	}
	steps := b.want("order", "order in orders dead-lettered", ". order in orders dead-lettered",
		". . order in orders dead-lettered", ". . . order in orders waiting").Steps
	if steps[0].Notes != nil || steps[3].Unseen != 1 {
		t.Errorf("notes %q, and %d unseen stays", steps[0].Notes, steps[3].Unseen)
	}
}

func TestOnlyASecondSendIsAnotherMessage(t *testing.T) {
	for name, c := range map[string]struct {
		want string
		play func(*broker)
	}{
		"two sends":  {"", func(b *broker) { b.commit(nil, "m@q", "m@q") }},
		"two queues": {"", func(b *broker) { b.commit(nil, "m@q", "m@r") }},
		"a new queue of that name": {"", func(b *broker) {
			b.commit(nil, "m@q")
			b.must(&command.QueueDelete{Name: "q"})
			b.commit(nil, "m@q")
		}},
		"two subscriptions": {trace.RelationSame, func(b *broker) {
			first := b.subscribeAs("t", "first")
			b.subscribeAs("t", "second")
			b.commit(nil, "m@t")
			b.commit(b.takeFrom(1, first))
		}},
		"an operator's copy": {trace.RelationSame, func(b *broker) {
			b.commit(nil, "m@q")
			b.moveFirst("q", "r", true)
		}},
		"a wildcard": {trace.RelationCopy, func(b *broker) {
			b.subscribeAs("t.a", "first")
			b.subscribeAs("t.#", "second")
			b.commit(nil, "m@t.a")
		}},
		"a route and a dead letter": {trace.RelationCopy, func(b *broker) {
			b.must(&command.QueueCreate{Name: "q"})
			b.must(&command.QueueCreate{Name: "r"})
			b.must(&command.RoutePut{Route: command.Route{Name: "audit", From: "q", To: "r", Copy: true}})
			b.commit(nil, "m@q")
			b.reject("r")
		}},
	} {
		b := newBroker(t, "q", "t")
		c.play(b)
		if steps := b.request("m").Chain.Steps; len(steps) != 2 || steps[1].Relation != c.want {
			t.Errorf("%s: want two steps with the relation %q, got %+v", name, c.want, steps)
		}
	}
}

func TestMessageAndItsCopiesAreFoundAsEachClientPrintsTheID(t *testing.T) {
	const uuid = "01ff0000-0000-0000-0000-000000000000"
	for _, c := range []struct {
		id         any
		inbox, jms string
		others     []string
	}{
		{"order-1", "order-1", "ID:AMQP_NO_PREFIX:order-1", nil},
		{"ID:py-1", "ID:py-1", "ID:py-1", nil},
		{uint64(7), "ulong:7", "ID:AMQP_ULONG:7", []string{"7"}},
		{
			[]byte("'\xff"), "binary:27ff", "ID:AMQP_BINARY:27FF",
			[]string{"[39 255]", "<Buffer 27 ff>", `b"'\xff"`, `b'\'\xff'`},
		},
		{
			oncemq.UUID{1, 255},
			"uuid:01ff0000000000000000000000000000", "ID:AMQP_UUID:" + uuid,
			[]string{uuid, fmt.Sprint(oncemq.UUID{1, 255})},
		},
	} {
		artemis := string(core.AppendShownID(nil, []byte(c.jms)))
		b := newBroker(t)
		for _, m := range []*oncemq.Message{
			{ID: c.id},
			{ID: c.inbox + "#replay-0123456789ab"},
			{DuplicateID: c.inbox + "#from-0a1b"},
			{CorrelationID: c.id},
			{CorrelationID: artemis},
			{ID: c.inbox + "00#replay-0123456789ab"},
			{},
		} {
			b.commitSends(nil, b.message("q", m))
		}
		for _, text := range append(c.others, c.inbox, c.jms, artemis) {
			var got []string
			for _, step := range b.request(url.QueryEscape(text)).Chain.Steps {
				got = append(got, step.Match)
			}
			if fmt.Sprint(got) != "[message-id original-id original-id correlation-id correlation-id]" {
				t.Errorf("%s finds %s", text, got)
			}
		}
	}
}

func TestIDThatARealArtemisClientHasPrintedIsFound(t *testing.T) {
	b := newBroker(t)
	b.commit(nil, "order-4711@q")
	b.want("ID:961c9851-3284-1797-a435-0f62bb8fd6f8", "order-4711 in q waiting") // by version 2.44
}

func TestHiddenRecordsAreReportedUntilTheirHistoryIsGranted(t *testing.T) {
	b := newBroker(t, "#")
	link := b.subscribeAs("paid", "shipping")
	b.commit(nil, "order@orders")
	b.commit(b.take(1, "orders"), "event@paid")
	b.commit(b.takeFrom(1, link))
	b.grant("reader", command.AllPerms&^command.PermManage, "#", "*.paid", "$history.other")
	wantNote(t, b.want("order", "order in orders consumed, missing 1").Steps[0], "you may not read")
	for _, id := range []string{"event", "unknown"} { // the answer must not tell them apart
		if hidden := b.want(id).Hidden; !slices.Equal(hidden, []string{"paid"}) {
			t.Errorf("%s: hidden are %q", id, hidden)
		}
	}
	b.grant("reader", command.PermBrowse, "$history.#")
	b.want("event")
	b.grant("reader", command.PermBrowse, "#", "$history.#")
	if chain := b.want("event", "order in orders consumed", ". event in paid consumed"); chain.Hidden != nil {
		t.Errorf("hidden are %q", chain.Hidden)
	}
	b.state.Apply(&command.QueueDelete{Name: "paid"}) // the consumer gets a refusal
	b.subscribeAs("paid", "new")
	b.want("event")
}

func TestPreparedMessagesAreReported(t *testing.T) {
	b := newBroker(t)
	link := b.subscribeAs("paid", "shipping")
	b.commit(nil, "in@orders", "in@paid")
	taken := append(b.take(1, "orders"), b.takeFrom(1, link)...)
	wantPrepared := func(want bool) {
		for _, step := range b.want("in", "in in orders held", "in in paid held").Steps {
			if step.Prepared != want {
				t.Errorf("%s is prepared: %t", step.Message.Label(), step.Prepared)
			}
		}
	}
	wantPrepared(false)
	firstPage := slices.Repeat([]command.TxSend{b.message("mail", &oncemq.Message{})}, 1024)
	b.prepare(taken, append(firstPage, b.message("mail", &oncemq.Message{ID: "out"}))...)
	wantPrepared(true)
	for want, patterns := range map[string][]string{
		"[{mail x-1}]": {"#", command.ClusterAddress}, "[{mail }]": {"#"}, "[]": {"orders"},
	} {
		b.grant("reader", command.PermBrowse|command.PermView, patterns...)
		if got := fmt.Sprint(b.want("out").Prepared); got != want {
			t.Errorf("with %s: got %s, want %s", patterns, got, want)
		}
	}
}

func TestDelayedMessageSaysWhenItIsDue(t *testing.T) {
	b := newBroker(t)
	b.subscribeAs("t", "first")
	m := &oncemq.Message{ID: "m", DeliveryTime: time.UnixMilli(b.state.Now).Add(time.Hour)}
	b.commitSends(nil, b.message("q", m), b.message("t", m))
	for _, step := range b.want("m", "m in q delayed", "m in t delayed").Steps {
		if !step.Due.Equal(m.DeliveryTime) {
			t.Errorf("%s is due at %v, want %v", step.Message.Label(), step.Due, m.DeliveryTime)
		}
	}
}

func TestTopicsMessageHasTheDeliveryCountOfItsSubscription(t *testing.T) {
	b := newBroker(t, "#")
	link := b.subscribeAs("t", "first")
	b.commit(nil, "m@t")
	b.must(&command.Settle{
		Conn: b.conn, Link: link, Refs: []command.DeliveryRef{b.takeFrom(1, link)[0].Ref},
		Disposition: command.Disposition{Outcome: command.Modified, Failed: true},
	})
	if got := b.want("m", "m in t waiting").Steps[0].Message.Count; got != 1 {
		t.Errorf("the delivery count is %d after one failure", got)
	}
}
