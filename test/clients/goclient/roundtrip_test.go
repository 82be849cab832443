package goclient

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// generator makes random messages that favour the edges of each type, in the forms that Message says arrive unchanged.
type generator struct{ *rand.Rand }

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g generator) size() int { return pick(g, 0, 1, 2, 254, 255, 256, 257, g.IntN(2000)) }

func (g generator) text() string {
	return strings.Repeat(pick(g, "a", "ü", "\x00", "𝄞", " "), g.size())
}

func (g generator) bytes() []byte { return bytes.Repeat([]byte{byte(g.Uint32())}, g.size()) }

func (g generator) integer() int64 {
	return pick(g, 0, 1, -1, 127, 128, -128, -129, 255, 256, math.MaxInt32, math.MinInt32, math.MaxInt64, math.MinInt64,
		g.Int64())
}

func (g generator) time() time.Time { return time.UnixMilli(g.integer() / 2) }

func (g generator) scalar() any {
	n := g.integer()
	return pick[any](g, nil, n > 0, int8(n), int16(n), int32(n), n, uint8(n), uint16(n), uint32(n), uint64(n), float32(n),
		pick(g, math.Inf(-1), math.SmallestNonzeroFloat64, g.Float64()), g.text(), g.time(), oncemq.UUID{byte(n)},
		oncemq.Symbol(strings.Repeat("s", g.size())))
}

func (g generator) value(depth int) any {
	if depth > 0 {
		switch g.IntN(6) {
		case 0:
			return g.list(depth - 1)
		case 1:
			return g.fields("", g.IntN(4), depth-1)
		case 2:
			return map[any]any{g.integer(): g.value(depth - 1), g.scalar(): g.value(depth - 1)}
		}
	}
	return pick[any](g, g.bytes(), g.scalar(), g.scalar())
}

func (g generator) list(depth int) []any {
	list := make([]any, g.IntN(4))
	for i := range list {
		list[i] = g.value(depth)
	}
	return list
}

func (g generator) fields(prefix string, n, depth int) map[string]any {
	m := map[string]any{}
	for range n {
		m[prefix+strings.Repeat("k", g.size())] = g.value(depth)
	}
	return m
}

func (g generator) id() any {
	return pick[any](g, nil, g.text(), g.Uint64(), oncemq.UUID{1}, g.bytes())
}

func (g generator) message(serial int) *oncemq.Message {
	m := &oncemq.Message{
		ID: g.id(), CorrelationID: g.id(), To: g.text(), Subject: g.text(), ReplyTo: g.text(), ReplyToGroupID: g.text(),
		ContentType: pick(g, "", "text/plain"), ContentEncoding: pick(g, "", "gzip"), Transient: g.IntN(2) == 0,
		GroupID: pick(g, "", "group"), GroupSequence: uint32(g.integer()), CreatedAt: pick(g, time.Time{}, g.time()),
		DuplicateID:  pick(g, "", fmt.Sprint(serial)),
		ExpiresAt:    pick(g, time.Time{}, time.UnixMilli(math.MaxInt64/2), time.UnixMilli(1<<42)),
		DeliveryTime: pick(g, time.Time{}, time.UnixMilli(0), time.UnixMilli(1e12)),
	}
	if m.HasPriority = g.IntN(2) == 0; m.HasPriority {
		m.Priority = uint8(g.IntN(10))
	}
	if g.IntN(2) == 0 {
		m.Properties, m.Annotations = g.fields("", 1+g.IntN(3), 2), g.fields("x-opt-", 1+g.IntN(3), 2)
	}
	switch value := g.value(4); {
	case g.IntN(3) == 0:
		m.Sequence = g.list(3)
	case g.IntN(2) == 0 && value != nil:
		m.Value = value
	default:
		m.Data = g.bytes()
	}
	return m
}

// roundTrip returns Send's error, or checks that the message arrives as it was sent.
func (r *testClient) roundTrip(in *oncemq.Receiver, m *oncemq.Message) error {
	r.Helper()
	if err := must(r.session.Sender(r.ctx, r.in)).Send(r.ctx, m); err != nil {
		return err
	}
	d, err := in.ReceiveNoWait(r.ctx)
	if err != nil {
		r.Fatalf("Send accepted %.300v, but Receive gives %v", fmt.Sprint(m), err)
	}
	if !reflect.DeepEqual(d.Message, m) {
		r.Fatalf("sent     %.2000s\nreceived %.2000s", fmt.Sprintf("%#v", m), fmt.Sprintf("%#v", d.Message))
	}
	return d.Accept(r.ctx)
}

func TestRandomMessagesArriveUnchanged(t *testing.T) {
	r := newClient(t)
	in := must(r.session.NewReceiver(r.ctx, r.in, nil))
	n := testkit.Count(100, 1000, 10_000)
	for seed := range n {
		if err := r.roundTrip(in, generator{rand.New(rand.NewPCG(uint64(seed), 0))}.message(seed)); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestMessagesAtTheLimitsArriveUnchanged(t *testing.T) {
	testkit.LongOnly(t)
	r := newClient(t)
	in := must(r.session.NewReceiver(r.ctx, r.in, nil))
	many := map[string]any{}
	for i := range 70_000 {
		many[fmt.Sprint(i)] = []any{}
	}
	largest := oncemq.NewMessage(make([]byte, 1000))
	largest.Data = make([]byte, 64<<20-len(must(largest.MarshalBinary()))+1000)
	for name, m := range map[string]*oncemq.Message{
		"a long list": {Value: make([]any, 600_000)}, "a long sequence": {Sequence: make([]any, 200_000)},
		"a large map": {Value: many}, "many properties": {Data: []byte{}, Properties: many}, "the largest": largest,
	} {
		if err := r.roundTrip(in, m); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	largest.Data = append(largest.Data, 0)
	if _, refused := errors.AsType[*oncemq.Error](r.roundTrip(in, largest)); !refused {
		t.Error("a message above the limit is not refused")
	}
	for _, wrap := range []func(any) *oncemq.Message{
		func(v any) *oncemq.Message { return &oncemq.Message{Value: v} },
		func(v any) *oncemq.Message { return &oncemq.Message{Sequence: []any{v}} },
		func(v any) *oncemq.Message { return &oncemq.Message{Value: "", Properties: map[string]any{"a": v}} },
		func(v any) *oncemq.Message { return &oncemq.Message{Value: "", Annotations: map[string]any{"x-a": v}} },
	} {
		depth := 0
		for v := any([]any{}); r.roundTrip(in, wrap(v)) == nil; v = []any{v} {
			depth++
		}
		if depth < 28 || depth > 32 {
			t.Errorf("values may be nested %d levels deep", depth)
		}
	}
}

func TestSendRefusesWhatWouldArriveChanged(t *testing.T) {
	r := newClient(t)
	for name, m := range map[string]*oncemq.Message{
		"keys that become equal": {Value: map[any]any{1: "a", int64(1): "b"}},
		"a time out of range":    {Value: time.Unix(math.MaxInt64/500, 0)},
		"an expiry out of range": {ExpiresAt: time.Unix(math.MaxInt64/500, 0)},
		"two duplicate IDs":      {DuplicateID: "a", Properties: map[string]any{"_AMQ_DUPL_ID": "b"}},
	} {
		if must(r.session.Sender(r.ctx, r.in)).Send(r.ctx, m) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	check(must(r.session.Sender(r.ctx, r.in)).Send(r.ctx, &oncemq.Message{DeliveryDelay: math.MaxInt64}))
	if _, err := must(r.session.NewReceiver(r.ctx, r.in, nil)).ReceiveNoWait(r.ctx); !errors.Is(err, oncemq.ErrNoMessage) {
		t.Errorf("a message with the longest delay: %v", err)
	}
}
