package onceotel

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncemq/oncemq"
)

// StartSend implements oncemq.Tracer. If m already has a context, as a received message does, the span links to it. It
// is also the parent if ctx has no span.
func (t Tracer) StartSend(ctx context.Context, address string, m *oncemq.Message) (*oncemq.Message, func(error)) {
	ctx, finish := t.startLinked(ctx, "send", address, m, trace.SpanKindProducer)
	return withContext(ctx, m), finish
}

// StartProcess implements oncemq.Tracer. The span that sent m is the parent and a link. A span in ctx is then only a
// link.
func (t Tracer) StartProcess(ctx context.Context, address string, m *oncemq.Message) (context.Context, func(error)) {
	return t.startLinked(ctx, "process", address, m, trace.SpanKindConsumer)
}

func (t Tracer) startLinked(
	ctx context.Context, operation, address string, m *oncemq.Message, kind trace.SpanKind,
) (context.Context, func(error)) {
	carried, current := contextOf(m), trace.SpanContextFromContext(ctx)
	// The SDK drops a link that is not valid.
	options := []trace.SpanStartOption{trace.WithSpanKind(kind), trace.WithLinks(trace.Link{SpanContext: carried})}
	if carried.IsValid() && (kind == trace.SpanKindConsumer || !current.IsValid()) {
		ctx = trace.ContextWithRemoteSpanContext(ctx, carried)
		options = append(options, trace.WithLinks(trace.Link{SpanContext: current}))
	}
	name, subscription, _ := strings.Cut(address, "::")
	name = strings.TrimPrefix(strings.TrimPrefix(name, "topic://"), "queue://")
	ctx, span := t.start(ctx, operation, name, m, options...)
	if subscription != "" {
		span.SetAttributes(attribute.String("messaging.destination.subscription.name", subscription))
	}
	if isTemporary(name) {
		span.SetAttributes(attribute.Bool("messaging.destination.temporary", true))
	}
	return ctx, func(err error) { _ = end(span, err) }
}

// contextOf returns the context that m carries, which may be invalid.
func contextOf(m *oncemq.Message) trace.SpanContext {
	carrier, w3c := propagation.MapCarrier{}, propagation.TraceContext{}
	for _, name := range w3c.Fields() {
		property, _ := m.Properties[name].(string)
		annotation, _ := m.Annotations[name].(string)
		carrier[name] = cmp.Or(property, annotation)
	}
	return trace.SpanContextFromContext(w3c.Extract(context.Background(), carrier))
}

// withContext returns a copy of m that carries the span of ctx, if there is one.
func withContext(ctx context.Context, m *oncemq.Message) *oncemq.Message {
	traced := *m
	carrier := propagation.MapCarrier{}
	(propagation.TraceContext{}).Inject(ctx, carrier)
	if len(carrier) == 0 {
		return &traced
	}
	traced.Properties = map[string]any{}
	maps.Copy(traced.Properties, m.Properties)
	delete(traced.Properties, "tracestate") // a forwarded message may have an old one
	for name, value := range carrier {
		traced.Properties[name] = value
	}
	return &traced
}
