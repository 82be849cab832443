package forwarding

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// A chain waits for a short delay to end. It never sees the end of a long one, or of a TTL.
const (
	shortDelay = 40 * time.Millisecond
	longDelay  = time.Hour
	lifetime   = 2 * time.Hour
)

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func randomText(r *rand.Rand) string {
	return pick(r, "", "pears", "Grüße 世界 😀", `a:b\"c`, strings.Repeat("long ", 60))
}

func randomValue(r *rand.Rand) any {
	return pick[any](r, randomText(r), true, int8(-3), int16(300), r.Int32(), int64(math.MinInt64), r.Uint64(),
		r.Float32(), math.Inf(-1), []byte{0, 255}, nil, time.UnixMilli(r.Int64N(1<<41)), oncemq.UUID{1, 2})
}

// randomMessage returns a message without times and without a duplicate ID.
func randomMessage(r *rand.Rand) oncemq.Message {
	m := oncemq.Message{
		ID:            pick[any](r, nil, "ID:order-1", uint64(7), oncemq.UUID{9}, []byte{1, 2}),
		CorrelationID: fmt.Sprint("request-", r.Uint32()),
		Subject:       randomText(r), ReplyTo: pick(r, "", "replies"), GroupID: pick(r, "", "group"),
		ContentType: pick(r, "", "", "text/plain", "application/x-java-serialized-object"),
		Priority:    uint8(r.IntN(10)), HasPriority: true, Transient: r.IntN(4) == 0, CreatedAt: time.Now(),
		Properties: map[string]any{}, Annotations: map[string]any{},
	}
	for i := range r.IntN(5) {
		m.Properties[fmt.Sprint("p", i)] = randomValue(r)
	}
	for i := range r.IntN(3) {
		m.Annotations[fmt.Sprint("x-opt-a", i)] = randomValue(r)
	}
	switch r.IntN(8) {
	case 0:
	case 1:
		m.Value = map[string]any{"key": randomValue(r)}
	case 2:
		m.Sequence = []any{randomValue(r), randomValue(r)}
	case 3:
		m.Value = pick[any](r, randomValue(r), []any{[]any{randomValue(r)}})
	case 4, 5:
		m.Value = randomText(r)
	default:
		m.Data = make([]byte, pick(r, 1, 2, 100, 255, 256, 1000, 1<<r.IntN(18)))
		for i := range m.Data {
			m.Data[i] = byte(r.Uint32())
		}
	}
	return m
}

// addTimes gives a message an expiry and a delay, each in one of its forms or not at all. It returns their lengths.
func addTimes(r *rand.Rand, m *oncemq.Message) (ttl, delay time.Duration) {
	if r.IntN(2) == 0 {
		ttl = lifetime
		m.TTL = ttl
	}
	if r.IntN(2) == 0 {
		ttl = lifetime
		m.ExpiresAt = m.CreatedAt.Add(ttl)
	}
	delay = pick(r, 0, shortDelay, longDelay)
	if delay > 0 && r.IntN(3) == 0 {
		m.DeliveryTime = m.CreatedAt.Add(delay)
	} else {
		m.DeliveryDelay = delay
	}
	return ttl, delay
}

// noteAnnotation is the annotation that a failing consumer adds.
const noteAnnotation = "x-opt-note"

// recorded are the annotations that a message gains on its way.
var recorded = []string{
	forward.DeathAnnotation, forward.OriginalAddress, forward.OriginalQueue, forward.OriginalID, forward.ActualExpiry,
	forward.PathAnnotation, message.ViaAnnotation, noteAnnotation, forward.ReplayAnnotation,
}

// contentOf returns the fields that a sender sets, other than times and the duplicate ID.
func contentOf(m *oncemq.Message) map[forward.Field]any {
	own := map[string]any{}
	for name, value := range m.Annotations {
		own[name] = value
	}
	delete(own, forward.PublishWhenDue) // it is part of the delay
	for _, name := range recorded {
		delete(own, name)
	}
	return map[forward.Field]any{
		forward.Body: []any{m.Data, m.Value, m.Sequence},
		forward.Properties: []any{
			m.ID, m.CorrelationID, m.UserID, m.To, m.Subject, m.ReplyTo, m.ContentType, m.ContentEncoding, m.CreatedAt,
			m.GroupID, m.GroupSequence, m.ReplyToGroupID,
		},
		forward.ApplicationProperties: m.Properties,
		forward.Priority:              []any{m.Priority, m.HasPriority, m.Transient},
		forward.Annotations:           own,
	}
}
