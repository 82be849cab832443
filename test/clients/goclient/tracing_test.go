package goclient

import (
	"context"
	"errors"
	"sync"
	"testing"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/onceotel"
	"github.com/oncemq/oncemq/oncetest"
)

func TestSpansGoThroughTheBroker(t *testing.T) {
	t.Parallel()
	ctx, spans := t.Context(), tracetest.NewSpanRecorder()
	c := must(oncemq.Dial(ctx, oncetest.New(t, 1).URLs(), nil))
	defer func() { _ = c.Close(ctx) }()
	s := must(c.OpenSession(ctx, nil))
	out, in, tx, m := must(s.Sender(ctx, "q")), must(s.NewReceiver(ctx, "q", nil)), must(s.Begin(ctx)), oncemq.NewText("m")
	on := onceotel.Tracer{Provider: trace.NewTracerProvider(trace.WithSpanProcessor(spans))}
	must(0, errors.Join(on.Send(ctx, tx, out, m), on.Commit(ctx, tx), onceotel.Tracer{}.Send(ctx, nil, out, m)))
	_ = on.Process("q", func(context.Context, *oncemq.Tx, *oncemq.Delivery) error { return errors.New("no") })(ctx, nil,
		must(in.Receive(ctx)))
	got := spans.Ended()
	if len(got) != 3 || got[0].Name() != "send q" ||
		got[2].Links()[0].SpanContext.SpanID() != got[0].SpanContext().SpanID() || got[2].Status().Code != codes.Error {
		t.Errorf("%+v", tracetest.SpanStubsFromReadOnlySpans(got))
	}
	func() {
		defer func() { _ = recover() }()
		panics := func(context.Context, *oncemq.Tx, *oncemq.Delivery) error { panic("a bug") }
		_ = on.Process("q", panics)(ctx, nil, &oncemq.Delivery{Message: m})
	}()
	if got = spans.Ended(); len(got) != 4 || got[3].Status().Code != codes.Error {
		t.Errorf("after a panic: %+v", tracetest.SpanStubsFromReadOnlySpans(got))
	}
	if off := must(in.Receive(ctx)).Message; len(off.Properties) > 0 {
		t.Errorf("without a provider: %v", off.Properties)
	}
}

func TestTracersSendGivesWhatAnInboxNeeds(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := must(oncemq.Dial(ctx, oncetest.New(t, 1).URLs(), nil))
	defer func() { _ = c.Close(ctx) }()
	s, m := must(c.OpenSession(ctx, nil)), oncemq.NewText("m")
	must(0, onceotel.Tracer{}.Send(ctx, nil, must(s.Sender(ctx, "q")), m))
	got := must(must(s.NewReceiver(ctx, "q", nil)).Receive(ctx)).Message
	if got.ID == nil || got.To != "q" || m.ID != nil {
		t.Errorf("sent %+v, received %+v", m, got)
	}
}

func dialTraced(t *testing.T) (*oncemq.Client, *trace.TracerProvider, *tracetest.SpanRecorder) {
	spans := tracetest.NewSpanRecorder()
	provider := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
	config := &oncemq.Config{Tracing: onceotel.Tracer{Provider: provider}}
	c := must(oncemq.Dial(t.Context(), oncetest.New(t, 1).URLs(), config))
	t.Cleanup(func() { _ = c.Close(t.Context()) })
	return c, provider, spans
}

func TestOptionMakesOneSpanOfEachKindOfSend(t *testing.T) {
	t.Parallel()
	c, provider, spans := dialTraced(t)
	ctx, root := provider.Tracer("test").Start(t.Context(), "root")
	s, m := must(c.OpenSession(ctx, nil)), oncemq.NewText("m")
	out, in := must(s.Sender(ctx, "q")), must(s.NewReceiver(ctx, "q", nil))
	must(0, errors.Join(c.Send(ctx, "queue://q", m), out.Send(ctx, m), must(out.SendAsync(ctx, m)).Wait(ctx)))
	tx := must(s.Begin(ctx))
	must(0, errors.Join(tx.Send(ctx, out, m), tx.SendTo(ctx, "q", m), tx.Commit(ctx)))
	if len(spans.Ended()) != 5 || m.Properties != nil {
		t.Fatalf("%d spans, and the message has %v", len(spans.Ended()), m.Properties)
	}
	for _, span := range spans.Ended() {
		got := must(in.Receive(ctx)).Message.Properties
		own := span.SpanContext()
		if span.Name() != "send q" || span.Parent().SpanID() != root.SpanContext().SpanID() || len(got) != 1 ||
			got["traceparent"] != "00-"+own.TraceID().String()+"-"+own.SpanID().String()+"-01" {
			t.Errorf("span %q sent %v", span.Name(), got)
		}
	}
	if err := c.Send(ctx, "temp-queue:gone", m); err == nil || spans.Ended()[5].Status().Code != codes.Error {
		t.Errorf("a refused send: %v, %+v", err, spans.Ended()[5].Status())
	}
}

func TestOptionFollowsARequestThroughAPanicToItsReply(t *testing.T) {
	t.Parallel()
	c, provider, spans := dialTraced(t)
	serving, ambient := provider.Tracer("test").Start(t.Context(), "serving")
	serving, stop := context.WithCancel(serving)
	answer := func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) (*oncemq.Message, error) {
		if d.DeliveryCount() == 0 {
			panic("a bug")
		}
		return nil, nil
	}
	var server sync.WaitGroup
	options := &oncemq.ConsumeOptions{OnError: func(*oncemq.ConsumeError) {}}
	server.Go(func() { _ = oncemq.ReplyWith(serving, c, "q", options, answer) })
	must(must(c.NewRequester(t.Context(), "q")).Request(t.Context(), oncemq.NewText("m")))
	stop()
	server.Wait()
	got := spans.Ended()
	if len(got) != 4 {
		t.Fatalf("%+v", tracetest.SpanStubsFromReadOnlySpans(got))
	}
	failed, reply, handled, request := got[0], got[1], got[2], got[3]
	sent, links := request.SpanContext().SpanID(), handled.Links()
	if failed.Status().Code != codes.Error || failed.Parent().SpanID() != sent || handled.Parent().SpanID() != sent ||
		reply.Name() != "send" || reply.Parent().SpanID() != handled.SpanContext().SpanID() || len(links) != 2 ||
		links[0].SpanContext.SpanID() != sent || !links[1].SpanContext.Equal(ambient.SpanContext()) {
		t.Errorf("%+v", tracetest.SpanStubsFromReadOnlySpans(got))
	}
}
