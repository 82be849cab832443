package frontend

import (
	"math"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

func (p *pair) sendRaw(l *engine.Link, sections ...[]byte) *engine.Delivery {
	d := p.send(l, engine.Transfer{Payload: sections})
	p.r.pump()
	return d
}

func annotated(key message.Symbol, v any) []byte {
	return message.AppendMessageAnnotations(nil, message.Map{{Key: key, Value: v}})
}

func (r *rig) wantDelayed(queue string, want uint64) {
	r.t.Helper()
	if q, _ := r.log.Machine.Queue(queue); q.Delayed != want {
		r.t.Fatalf("queue %s has %d delayed messages, want %d", queue, q.Delayed, want)
	}
}

// Rows 53.
func TestDelayIsReadFromAnyNumberAndRefusedOtherwise(t *testing.T) {
	r := newRig(t)
	p := r.open("p")
	l := p.sender(p.begin(), "q")
	at := r.now.Add(time.Hour).UnixMilli()
	var delayed uint64
	for key, values := range map[message.Symbol][]any{
		forward.DeliveryDelay: {
			int8(100), uint8(200), int16(5000), uint16(5000), int32(5000), uint32(5000), int64(5000), uint64(5000),
			float32(5000), 5000.5, "5000",
		},
		forward.DeliveryTime: {at, uint64(at), message.Timestamp(at), float64(at), "9000000000000"},
	} {
		for _, v := range values {
			wantState[*amqp.Accepted](t, p.sendRaw(l, annotated(key, v), text("x")), true)
			delayed++
			r.wantDelayed("q", delayed)
		}
		for _, v := range []any{"tomorrow", true, math.NaN(), math.Inf(1), uint64(1 << 63), message.List{}, []byte{1}} {
			err := wantRejected(t, p.sendRaw(l, annotated(key, v), text("x")), amqp.ErrCondInvalidField)
			if !strings.Contains(err.Description, string(key)) {
				t.Errorf("%v: the error %q does not name the annotation", v, err.Description)
			}
		}
		wantState[*amqp.Accepted](t, p.sendRaw(l, annotated(key, nil), text("x")), true)
		r.wantDelayed("q", delayed)
	}
}

func TestSectionsWithSymbolicDescriptorsAreHonoured(t *testing.T) {
	symbolic := func(name message.Symbol, section []byte) []byte {
		return append(message.AppendValue([]byte{0}, name), section[3:]...)
	}
	r := newRig(t)
	p := r.open("p")
	l := p.sender(p.begin(), "q")
	header := message.NewHeader()
	for range 2 {
		d := p.sendRaw(l,
			symbolic("amqp:header:list", message.AppendHeader(nil, &header)),
			symbolic("amqp:message-annotations:map", annotated(forward.DeliveryDelay, int64(5000))),
			symbolic("amqp:application-properties:map",
				message.AppendApplicationProperties(nil, message.Map{{Key: "_AMQ_DUPL_ID", Value: "same"}})),
			text("x"))
		wantState[*amqp.Accepted](t, d, true)
		r.wantDelayed("q", 1)
	}
}

// Rows 58.
func TestJMSDestinationIsReadFromAnyInteger(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1")
	l := p.sender(s, "")
	for _, topic := range []any{int8(1), uint8(1), int32(1), int64(1)} {
		_ = wantRejected(t, p.sendRaw(l, annotated("x-opt-jms-dest", topic), addressedTo("q", "x")), amqp.ErrCondNotAllowed)
	}
	for _, bad := range []any{"topic", int8(7)} {
		_ = wantRejected(t, p.sendRaw(l, annotated("x-opt-jms-dest", bad), addressedTo("q", "x")), amqp.ErrCondInvalidField)
	}
}

// Rows 32.
func TestSelectorIsReadInEveryUsualForm(t *testing.T) {
	const never = "1 = 2"
	for name, filter := range map[string]any{
		"symbol":            &message.Described{Descriptor: amqp.FilterSelector, Value: message.Symbol(never)},
		"binary":            &message.Described{Descriptor: amqp.FilterSelector, Value: []byte(never)},
		"string descriptor": &message.Described{Descriptor: string(amqp.FilterSelector), Value: never},
		"long descriptor":   &message.Described{Descriptor: int64(amqp.FilterSelectorCode), Value: never},
		"bare":              never,
	} {
		t.Run(name, func(t *testing.T) {
			p, s := newRig(t).fill("q", "1")
			p.receiver(s, "q", 1, func(a *amqp.Attach) {
				a.Source.Filter = message.Map{{Key: amqp.FilterKeyJMS, Value: filter}}
			})
			p.want("")
		})
	}
}

func TestFlagsAreReadOrRefused(t *testing.T) {
	for _, c := range []struct {
		value         any
		want, refused bool
	}{
		{nil, true, false},
		{false, false, false},
		{"true", true, false},
		{message.Symbol("false"), false, false},
		{"yes", false, true},
		{int32(1), false, true},
	} {
		got, err := flagOf(message.Map{{Key: "decide", Value: c.value}}, "decide", true)
		if got != c.want || (err != nil) != c.refused {
			t.Errorf("%#v: got %v, %v", c.value, got, err)
		}
	}
}

func TestUnreadableOperationCountRefusesTheDischarge(t *testing.T) {
	r := newRig(t)
	p := r.open("p")
	s := p.begin()
	k := p.coordinator(s)
	id := k.declare()
	p.sendIn(id, p.sender(s, "q"), "x")
	d := k.send(controlMessage(message.Map{{Key: amqp.AnnotationOperations, Value: "two"}}, &amqp.Discharge{TxnID: id}))
	r.wantDepth("q", "0/0")
	_ = wantRejected(t, d, amqp.ErrCondInvalidField)
}

func TestLongRejectionReasonStaysValidText(t *testing.T) {
	for _, pad := range []string{"", "x"} {
		d, _ := dispositionOf(&amqp.Rejected{Error: refuse("e", pad+strings.Repeat("é", gateway.MaxReason))})
		if !utf8.ValidString(d.Reason) || len(d.Reason) < gateway.MaxReason-1 {
			t.Errorf("the reason has %d bytes and ends with %q", len(d.Reason), d.Reason[len(d.Reason)-2:])
		}
	}
}
