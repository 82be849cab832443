// Package onceotel creates OpenTelemetry spans for the Go client, following the semantic conventions for messaging.
//
// It uses only the OpenTelemetry API, so nothing is recorded until the program sets a provider. The trace context is
// sent in the application properties traceparent and tracestate. JMS clients see them too, and the broker does not
// change them. The package is a separate module, so that the client does not depend on OpenTelemetry.
package onceotel

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncemq/oncemq"
)

// Tracer is the value for oncemq.Config.Tracing and oncesql.Outbox.Tracing. Its methods Send and Process wrap single
// calls instead, for a client without that option. It is safe for concurrent use.
type Tracer struct {
	// Provider creates the spans. If nil, the global provider is used.
	Provider trace.TracerProvider
}

// Handler is the type of function that oncemq.Consume calls.
type Handler = func(context.Context, *oncemq.Tx, *oncemq.Delivery) error

// Send calls to.Send, or tx.Send if tx is not nil, in a span whose context is sent with the message. It sends a copy of
// m that has an ID and a To, as oncemq.Client.Send does. A message from oncemq.ParseMessage is sent as it is.
func (t Tracer) Send(ctx context.Context, tx *oncemq.Tx, to *oncemq.Sender, m *oncemq.Message) error {
	m = new(*m)
	m.To = cmp.Or(m.To, to.Address())
	if m.ID == nil && m.DuplicateID == "" && m.Properties["_AMQ_DUPL_ID"] == nil {
		m.ID = "ID:" + rand.Text()
	}
	ctx, span := t.start(ctx, "send", cmp.Or(to.Address(), m.To), m, trace.WithSpanKind(trace.SpanKindProducer))
	if tx != nil {
		return end(span, tx.Send(ctx, to, withContext(ctx, m)))
	}
	return end(span, to.Send(ctx, withContext(ctx, m)))
}

var errHandlerAborted = errors.New("the handler panicked")

// Process wraps handle so that each call is a span, linked to the span that sent the message. Unlike
// with oncemq.Config.Tracing, that span is not its parent.
func (t Tracer) Process(address string, handle Handler) Handler {
	return func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) (err error) {
		sent := trace.Link{SpanContext: contextOf(d.Message)}
		ctx, span := t.start(ctx, "process", address, d.Message, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(sent))
		err = errHandlerAborted
		defer func() { _ = end(span, err) }() // Consume recovers from a panic, so the span must end then too
		return handle(ctx, tx, d)
	}
}

// Commit calls tx.Commit in a span that records the outcome and the transaction's ID, as "oncemq tx show" takes it.
func (t Tracer) Commit(ctx context.Context, tx *oncemq.Tx) error {
	ctx, span := t.start(ctx, "commit", "", nil, trace.WithSpanKind(trace.SpanKindClient))
	err := tx.Commit(ctx)
	span.SetAttributes(attribute.Stringer("messaging.oncemq.transaction", tx.ID()), attribute.Stringer("messaging.oncemq.outcome", oncemq.OutcomeOf(err)))
	return end(span, err)
}

func (t Tracer) start(ctx context.Context, operation, address string, m *oncemq.Message, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	var attributes []attribute.KeyValue
	add := func(key string, v any) {
		if text, _ := v.(string); text != "" {
			attributes = append(attributes, attribute.String("messaging."+key, text))
		}
	}
	add("system", "oncemq")
	add("operation.name", operation)
	add("destination.name", address)
	if m == nil {
		add("operation.type", "settle")
	} else {
		add("operation.type", operation)
		add("message.id", m.ID)
		add("message.conversation_id", m.CorrelationID)
	}
	if isTemporary(address) {
		address = "" // each temporary address has a new name, and span names must have low cardinality
	}
	if t.Provider == nil {
		t.Provider = otel.GetTracerProvider()
	}
	return t.Provider.Tracer("github.com/oncemq/oncemq/onceotel").Start(ctx, strings.TrimSpace(operation+" "+address), append(options, trace.WithAttributes(attributes...))...)
}

func isTemporary(address string) bool {
	return strings.HasPrefix(address, "temp-") && strings.Contains(address, ":")
}

func end(span trace.Span, err error) error {
	defer span.End()
	if err != nil {
		kind := "_OTHER"
		if refused, ok := errors.AsType[*oncemq.Error](err); ok {
			kind = refused.Condition
		}
		span.SetAttributes(attribute.String("error.type", kind))
		span.SetStatus(codes.Error, err.Error())
	}
	return err
}
