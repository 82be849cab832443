package goclient

import (
	"context"
	"errors"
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
