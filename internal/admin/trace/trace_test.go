package trace_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// sell makes a chain that forks: an order gives an invoice and a parcel, and each of those a further message.
func (b *broker) sell() {
	b.commit(nil, "order@orders", "other@orders")
	b.commit(b.take(1, "orders"), "invoice@invoices", "parcel@parcels")
	b.commit(b.take(1, "invoices"), "receipt@receipts")
	b.commit(b.take(1, "parcels"), "label@labels")
	b.commit(b.take(1, "orders"), "unrelated@invoices")
}

func wantNote(t *testing.T, step trace.ChainStep, text string) {
	t.Helper()
	if !strings.Contains(step.Origin+strings.Join(step.Notes, "\n"), text) {
		t.Errorf("the notes of %s are %q, want %q", step.Message.Label(), step.Notes, text)
	}
}

func numbered(n int, format string) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf(format, i))
	}
	return all
}

func TestChainFollowsTransactionsBothWays(t *testing.T) {
	b := newBroker(t, "#")
	b.sell()
	lines := []string{
		"order in orders consumed", ". invoice in invoices consumed", ". . receipt in receipts waiting",
		". parcel in parcels consumed", ". . label in labels waiting",
	}
	order := b.want("order", lines...).Steps[0]
	if order.User != "billing" || order.Client != "app" || order.Attempts != 1 || order.Sent != 2 || order.Left.IsZero() ||
		order.Message.Body != "body of order" || order.Stored.Queue != "$history.orders" || order.Notes != nil {
		t.Errorf("the order's step is %+v", order)
	}
	wantNote(t, b.want("receipt", lines[:4]...).Steps[3], "trace this message")
	orphans := b.want("parcel&in=invoices|parcels", "parcel in parcels consumed, missing 1",
		"invoice in invoices consumed")
	wantNote(t, orphans.Steps[1], "same transaction as parcel in parcels")
	b.want("order&in=orders|parcels", "order in orders consumed, missing 1", ". parcel in parcels consumed, missing 1")
}

func TestEveryKindOfIDIsFound(t *testing.T) {
	for _, c := range []struct {
		id, match string
		message   oncemq.Message
	}{
		{"it's", "message-id", oncemq.Message{ID: "it's", CorrelationID: "it's", Priority: 9, HasPriority: true}},
		{"7", "message-id", oncemq.Message{ID: uint64(7), HasPriority: true}},
		{"ID:AMQP_BINARY:01FF", "message-id", oncemq.Message{ID: []byte{1, 255}}},
		{"01000000-0000-0000-0000-000000000000", "correlation-id", oncemq.Message{CorrelationID: oncemq.UUID{1}}},
		{"a", "duplicate-id", oncemq.Message{DuplicateID: "a"}},
		{"a", "duplicate-id", oncemq.Message{Properties: map[string]any{"_HQ_DUPL_ID": []byte("a")}}},
		{"-7", "duplicate-id", oncemq.Message{Properties: map[string]any{"_AMQ_DUPL_ID": int64(-7)}}},
		{"a", "original-id", oncemq.Message{ID: "a#replay-0123456789ab"}},
		{"a%23from-b", "original-id", oncemq.Message{DuplicateID: "a#replay-0123456789ab#from-b"}},
	} {
		b := newBroker(t, "#")
		b.commitSends(nil, b.message("q", &c.message), b.message("q", &oncemq.Message{ID: "ab#replay-0123456789ab"}))
		check := func(state string) {
			if steps := b.request(c.id).Chain.Steps; len(steps) != 1 || steps[0].Match != c.match || steps[0].State != state {
				t.Errorf("%s: found %+v, want one that is %s, by its %s", c.id, steps, state, c.match)
			}
		}
		check("waiting")
		taken := b.take(2, "q")
		check("held")
		b.commit(taken)
		check("consumed")
	}
}

func TestChainSaysWhereHistoryEnds(t *testing.T) {
	b := newBroker(t, "orders", "parcels")
	b.commit(nil, "order@orders")
	b.commit(b.take(1, "orders"), "invoice@invoices", "parcel@parcels")
	consumed := time.UnixMilli(b.state.Now).UTC()
	b.commit(b.take(1, "invoices"))
	chain := b.want("order", "order in orders consumed, missing 1", ". parcel in parcels waiting")
	reach := []trace.HistoryReach{{Queue: "parcels"}, {Queue: "orders", Since: consumed}}
	if !slices.Equal(chain.HistoryOff, []string{"invoices"}) || !slices.Equal(chain.Reach, reach) {
		t.Errorf("history is off in %q, and reaches %v", chain.HistoryOff, chain.Reach)
	}
	b.state.Now += 120_000
	b.commit(nil)
	b.want("order")
	wantNote(t, b.want("parcel", "parcel in parcels waiting").Steps[0], "what that consumed was not found")
}

func TestDeadLetterContinuesItsMessage(t *testing.T) {
	b := newBroker(t, "orders", "invoices")
	b.commit(nil, "order@orders")
	b.commit(b.take(1, "orders"), "invoice@invoices")
	b.reject("invoices")
	lines := []string{
		"order in orders consumed", ". invoice in invoices dead-lettered", ". . invoice in DLQ.invoices waiting",
	}
	b.want("order", lines...)
	b.want("invoice", lines...)
	b.commit(b.take(1, "DLQ.invoices"))
	wantNote(t, b.want("order", lines[:2]...).Steps[1], "DLQ.invoices, where history is off")
}

func TestBatchAppearsOnceAndIsLimited(t *testing.T) {
	b := newBroker(t, "#")
	b.commit(nil, numbered(30, "o%d@orders")...)
	b.commit(b.take(30, "orders"), "sum@sums")
	if !b.want("o29", "o29 in orders consumed, with 20", ". sum in sums waiting").Truncated {
		t.Error("messages were left out without a word")
	}
	if b.want("sum&max-steps=300", "o0 in orders consumed, with 29", ". sum in sums waiting").Truncated {
		t.Error("a complete chain is reported as truncated")
	}
}

func TestBatchThatSentNothingIsNotFollowed(t *testing.T) {
	b := newBroker(t, "#")
	b.commit(nil, numbered(30, "o%d@orders")...)
	b.commit(b.take(30, "orders"))
	if b.want("o7", "o7 in orders consumed").Truncated {
		t.Error("a complete chain is reported as truncated")
	}
}

func TestLargePropertiesLimitTheResult(t *testing.T) {
	b := newBroker(t)
	large := b.message("q", &oncemq.Message{ID: "a", Properties: map[string]any{"p": strings.Repeat("x", 32<<10)}})
	b.commitSends(nil, slices.Repeat([]command.TxSend{large}, 70)...)
	if chain := b.request("a").Chain; len(chain.Steps) != 64 || !chain.MoreMatches {
		t.Errorf("%d steps, more matches: %v", len(chain.Steps), chain.MoreMatches)
	}
}

func TestEndlessChainEndsAtTheLimit(t *testing.T) {
	b := newBroker(t, "#")
	b.commit(nil, "first@loop")
	b.beforeRead = func() {
		if b.reads%5 == 0 {
			b.commit(b.take(1, "loop"), "next@loop")
		}
	}
	if chain := b.request("first&max-steps=20").Chain; !chain.Truncated || len(chain.Steps) > 20 {
		t.Errorf("truncated: %v\n%s", chain.Truncated, outline(chain))
	}
}

func TestChainEndsAtWhatTheCallerMayNotRead(t *testing.T) {
	b := newBroker(t, "#")
	b.sell()
	b.grant("reader", command.PermBrowse, "orders", "receipts")
	for _, chain := range []*trace.Chain{
		b.want("order", "order in orders consumed, missing 2"), b.want("receipt", "receipt in receipts waiting"),
		b.want("invoice"),
	} {
		if text := fmt.Sprintf("%+v", chain); strings.Contains(text, "invoice") || chain.Searched != 3 {
			t.Errorf("the answer tells of other queues: %s", text)
		}
	}
}

func TestRecordsOfSubscriptionsArePrivate(t *testing.T) {
	b := newBroker(t, "#")
	var link uint32
	for _, name := range []string{"tills", "index"} {
		link = b.attach(&command.LinkOpen{
			Address: "prices", Routing: command.Multicast, Subscription: command.Subscription{Durable: true, Name: name},
		})
	}
	b.commit(nil, "price@prices")
	b.commit(b.takeFrom(1, link), "entry@entries")
	steps := b.want("price", "price in prices waiting", "price in prices consumed", ". entry in entries waiting").Steps
	if got := fmt.Sprint(steps[0].Subscriptions, steps[1].Subscriptions); got != "[tills] [index]" {
		t.Errorf("it waits in and has left %s", got)
	}
	b.grant("reader", command.PermBrowse, "#")
	b.want("entry", "entry in entries waiting")
	if step := b.want("price", "price in prices waiting").Steps[0]; step.Subscriptions != nil {
		t.Errorf("a user without view sees the subscriptions %q", step.Subscriptions)
	}
}

func TestScheduledMessageHasItsPositionInTheTopic(t *testing.T) {
	b := newBroker(t)
	b.attach(&command.LinkOpen{Address: "prices", Routing: command.Multicast})
	b.commitSends(nil, b.message("prices", &oncemq.Message{
		ID: "price", Value: "7", DeliveryDelay: time.Hour, Annotations: map[string]any{forward.PublishWhenDue: true},
	}))
	step := b.want("price", "price in prices delayed").Steps[0]
	list, inc, _, _, _ := b.state.Machine.Browse(nil, "prices", 0, 0, 1, nil)
	want := trace.MessageLocation{Queue: "prices", Incarnation: fmt.Sprint(inc), Position: fmt.Sprint(list[0].Position)}
	if step.Stored != want || step.Message.Body != "7" || want.Position == "1" {
		t.Errorf("got %+v, want it in the schedule at %+v", step, want)
	}
}

// The message moves on before each read of the search in turn, into a queue that is read earlier.
func TestMessageThatMovesDuringTheSearchIsFoundOnce(t *testing.T) {
	for history, after := range map[string]string{
		"#":    "order in orders dead-lettered\n. order in DLQ.orders waiting",
		"none": "order in DLQ.orders waiting",
	} {
		for at, moved := 1, true; moved; at++ {
			b := newBroker(t, history)
			b.must(&command.QueueCreate{Name: "DLQ.orders"})
			b.commit(nil, "order@orders")
			b.beforeRead = func() {
				if b.reads == at {
					b.reject("orders")
				}
			}
			if got := outline(b.request("order").Chain); got != after && got != "order in orders waiting" {
				t.Errorf("history of %s, moved before read %d:\n%s", history, at, got)
			}
			moved = b.reads >= at
		}
	}
}

func TestFollowingReadsOnlyTheBlocksOfItsCommits(t *testing.T) {
	b := newBroker(t, "#")
	const batches, size = 200, 50
	for i := range batches {
		if i == batches/2 {
			b.commit(nil, "order@orders")
			b.commit(b.take(1, "orders"), "receipt@receipts")
		}
		b.commit(nil, numbered(size, "o%d@orders")...)
		b.commit(b.take(size, "orders"), numbered(size, "r%d@receipts")...)
	}
	chain := b.want("receipt", "order in orders consumed", ". receipt in receipts waiting")
	if stored := 2*batches*size + 2; chain.Searched != uint64(stored) || b.reads > stored+3000 {
		t.Errorf("searched %d of %d messages with %d reads", chain.Searched, stored, b.reads)
	}
}

func TestLongSearchEndsWhenItsPermissionIsRevoked(t *testing.T) {
	b := newBroker(t, "#")
	b.sell()
	b.timeout = time.Nanosecond // every search is long
	b.want("other", "other in orders consumed", ". unrelated in invoices waiting")
	halfway := b.reads * 3 / 2
	b.beforeRead = func() {
		if b.reads == halfway {
			b.grant("reader", command.PermBrowse, "orders")
		}
	}
	if last := b.request("other"); last.Chain != nil || last.Error.Status != http.StatusConflict {
		t.Errorf("got %+v, want an error", last)
	}
}
