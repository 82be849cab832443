package amqp

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// roundTrip sends a message and returns it as it was delivered.
func roundTrip(t *testing.T, payload []byte) message {
	t.Helper()
	q := queueName(t)
	p := open(t)
	s := p.begin()
	out, in := s.sender(q), s.receiver(q)
	out.want(out.send(payload), &amqp.Accepted{})
	in.flow(1)
	m := in.receive()
	s.settle(m.id, &amqp.Accepted{})
	p.closeExpectingNothing()
	return m
}

// The bare message and the footer arrive bit for bit, however they are encoded. Unknown message annotations are
// kept, and delivery annotations are dropped.
//
// Row 47.
func TestBareMessageArrivesBitForBit(t *testing.T) {
	annotations := msgcodec.Map{{Key: msgcodec.Symbol("x-opt-unknown"), Value: int32(7)}, {
		Key: msgcodec.Symbol("x-other"), Value: "kept",
	}}
	head := msgcodec.AppendHeader(nil, &msgcodec.Header{Durable: true, Priority: 4})
	head = msgcodec.AppendDeliveryAnnotations(head, msgcodec.Map{{Key: msgcodec.Symbol("x-hop"), Value: "mine"}})
	notes := msgcodec.AppendMessageAnnotations(nil, annotations)
	// Every value uses a longer encoding than it needs: list32, str32, an 8-byte descriptor, map32, uint and
	// vbin32.
	bare := []byte{
		0x00, 0x80, 0, 0, 0, 0, 0, 0, 0, 0x73, 0xd0, 0, 0, 0, 12, 0, 0, 0, 1, 0xb1, 0, 0, 0, 3, 'a', 'b', 'c',
		0x00, 0x53, 0x74, 0xd1, 0, 0, 0, 15, 0, 0, 0, 2, 0xb1, 0, 0, 0, 1, 'k', 0x70, 0, 0, 0, 5,
		0x00, 0x53, 0x75, 0xb0, 0, 0, 0, 2, 0xff, 0x00,
	}
	footer := msgcodec.AppendFooter(nil, msgcodec.Map{{Key: msgcodec.Symbol("x-sum"), Value: uint64(9)}})
	m := roundTrip(t, bytes.Join([][]byte{head, notes, bare, footer}, nil))
	s := m.sections()
	if !bytes.Equal(s.Bare, bare) {
		t.Errorf("the bare message came as\n% x, sent\n% x", s.Bare, bare)
	}
	if !bytes.Equal(s.MessageAnnotations, notes) || !bytes.Equal(s.Footer, footer) || s.DeliveryAnnotations != nil {
		t.Errorf("annotations % x, footer % x, delivery annotations % x", s.MessageAnnotations, s.Footer, s.DeliveryAnnotations)
	}
	if h := m.header(); !h.Durable {
		t.Errorf("the header came as %+v", h)
	}
}

// Row 48.
func TestEveryBodyFormArrivesUnchanged(t *testing.T) {
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }
	for name, payload := range map[string][]byte{
		"none, only properties": msgcodec.AppendProperties(nil, &msgcodec.Properties{Subject: "s"}),
		"none, only a header":   msgcodec.AppendHeader(nil, &msgcodec.Header{Durable: true, Priority: 4}),
		"null":                  msgcodec.AppendAMQPValue(nil, nil),
		"map":                   msgcodec.AppendAMQPValue(nil, msgcodec.Map{{Key: "k", Value: msgcodec.List{int8(1)}}}),
		"empty data":            msgcodec.AppendData(nil, nil),
		"two data":              join(msgcodec.AppendData(nil, []byte("1")), msgcodec.AppendData(nil, []byte("2"))),
		"two sequences":         join(msgcodec.AppendSequence(nil, msgcodec.List{"1"}), msgcodec.AppendSequence(nil, nil)),
		"described": msgcodec.AppendAMQPValue(nil,
			&msgcodec.Described{Descriptor: msgcodec.Symbol("x:y"), Value: "z"}),
	} {
		t.Run(name, func(t *testing.T) {
			m := roundTrip(t, payload)
			if s, want := m.sections(), payload; name != "none, only a header" && !bytes.Equal(s.Bare, want) {
				t.Errorf("came as % x, sent % x", s.Bare, want)
			}
		})
	}
}

// A malformed message is rejected with decode-error, and its link stays usable.
//
// Row 48.
func TestMalformedMessageIsRejected(t *testing.T) {
	p := open(t)
	l := p.begin().sender(queueName(t))
	for name, payload := range map[string][]byte{
		"nothing":    {},
		"no section": {0xa1, 1, 'x'},
		"a value in between": append(msgcodec.AppendHeader(nil, &msgcodec.Header{Durable: true}),
			append([]byte{0xa1, 1, 'x'}, text("x")...)...),
		"cut":                   text("xyz")[:6],
		"two bodies":            append(text("x"), msgcodec.AppendData(nil, []byte("y"))...),
		"header after the body": append(text("x"), msgcodec.AppendHeader(nil, &msgcodec.Header{Durable: true})...),
		"properties no list":    {0x00, 0x53, 0x73, 0xa1, 1, 'x'},
		"a key that is no key":  msgcodec.AppendApplicationProperties(nil, msgcodec.Map{{Key: int32(1), Value: "x"}}),
	} {
		l.wantRejected(l.send(payload), amqp.ErrCondDecodeError)
		if t.Failed() {
			t.Fatal(name)
		}
	}
	_ = l.wantRejected(l.send(text("x"), func(x *amqp.Transfer) {
		x.MessageFormat = msgcodec.Some(uint32(1))
	}), amqp.ErrCondNotImplemented)
	l.want(l.send(text("x")), &amqp.Accepted{})
	p.closeExpectingNothing()
}

// Row 49.
func TestMessageIDsKeepTheirTypes(t *testing.T) {
	for name, id := range map[string]any{
		"string": "ID:1", "ulong": uint64(1<<40 + 1), "uuid": msgcodec.UUID{1, 2, 3, 15: 9}, "binary": []byte{0, 0xff},
	} {
		t.Run(name, func(t *testing.T) {
			sent := msgcodec.AppendProperties(nil, &msgcodec.Properties{MessageID: id, CorrelationID: id, UserID: []byte("u")})
			m := roundTrip(t, append(sent, text("x")...))
			if !bytes.Equal(m.sections().Properties, sent) {
				t.Errorf("came as % x, sent % x", m.sections().Properties, sent)
			}
		})
	}
}

// Row 55.
func TestJMSAnnotationsArriveUnchanged(t *testing.T) {
	notes := msgcodec.AppendMessageAnnotations(nil, msgcodec.Map{
		{Key: msgcodec.Symbol("x-opt-jms-msg-type"), Value: int8(5)},
		{Key: msgcodec.Symbol("x-opt-jms-dest"), Value: int8(0)},
		{Key: msgcodec.Symbol("x-opt-jms-reply-to"), Value: int8(2)},
	})
	m := roundTrip(t, append(notes, text("x")...))
	if !bytes.Equal(m.sections().MessageAnnotations, notes) {
		t.Errorf("came as % x, sent % x", m.sections().MessageAnnotations, notes)
	}
}

// The anonymous relay routes by properties.to. A missing or unknown address is rejected, and the error names
// the delivery.
//
// Row 58.
func TestAnonymousRelayRoutesByAddress(t *testing.T) {
	q := queueName(t)
	p := open(t)
	found := false
	for _, c := range p.open.OfferedCapabilities {
		found = found || c == amqp.CapAnonymousRelay
	}
	if !found {
		t.Fatalf("offered: %v", p.open.OfferedCapabilities)
	}
	s := p.begin()
	l := s.sender("")
	l.want(l.send(addressed(q, "1")), &amqp.Accepted{})
	l.send(addressed(q, "2"), func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) })
	for payload, condition := range map[string]msgcodec.Symbol{
		string(text("x")): amqp.ErrCondInvalidField, string(addressed("$nobody", "x")): amqp.ErrCondNotFound,
	} {
		tag := []byte{9, 9}
		e := l.wantRejected(l.send([]byte(payload), func(x *amqp.Transfer) { x.DeliveryTag = tag }), condition)
		wantTag(t, e, tag)
	}
	p.closeExpectingNothing()
	wantQueue(t, q, "1", "2")
}

// wantTag checks that an error of the relay names its delivery.
func wantTag(t *testing.T, e *amqp.Error, tag []byte) {
	t.Helper()
	v, _ := e.Info.Lookup("delivery-tag")
	if b, ok := v.([]byte); !ok || !bytes.Equal(b, tag) {
		t.Errorf("the error's info is %+v, want delivery-tag %x", e.Info, tag)
	}
}

// If a sender cannot receive a rejection, the relay detaches the link with the same error.
//
// Row 58.
func TestAnonymousRelayDetachesIfItCannotReject(t *testing.T) {
	tag := []byte{7}
	bad := addressed("$nobody", "x")
	p := open(t)
	s := p.begin()
	l := s.sender("")
	l.send(bad, func(x *amqp.Transfer) { x.DeliveryTag, x.Settled = tag, msgcodec.Some(true) })
	wantTag(t, l.wantDetach(amqp.ErrCondNotFound), tag)
	l = s.sender("", func(a *amqp.Attach) { a.Source.Outcomes = []msgcodec.Symbol{amqp.OutcomeAccepted} })
	l.send(bad, func(x *amqp.Transfer) { x.DeliveryTag = tag })
	wantTag(t, l.wantDetach(amqp.ErrCondNotFound), tag)
	p.closeExpectingNothing()
}

// Pre-settled transfers are stored and not answered, even with an empty or missing tag.
//
// Row 60.
func TestPresettledTransfersAreStoredUnanswered(t *testing.T) {
	q := queueName(t)
	p := open(t)
	l := p.begin().sender(q)
	for i, tag := range [][]byte{{1}, {}, {}, nil} {
		l.send(text(string(rune('1'+i))), func(x *amqp.Transfer) { x.DeliveryTag, x.Settled = tag, msgcodec.Some(true) })
	}
	l.want(l.send(text("5")), &amqp.Accepted{})
	p.closeExpectingNothing()
	wantQueue(t, q, "1", "2", "3", "4", "5")
}

// A tag can be reused once its delivery is settled. Reusing it earlier detaches that link only. Two links may
// use the same tag.
//
// Row 61.
func TestDeliveryTagIsReusableOnlyAfterSettlement(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	l, other := s.sender(q), s.sender(q)
	same := func(x *amqp.Transfer) { x.DeliveryTag = []byte{1} }
	l.want(l.send(text("1"), same), &amqp.Accepted{})
	l.want(l.send(text("2"), same), &amqp.Accepted{})
	other.want(other.send(text("3"), same), &amqp.Accepted{})
	second := s.sender(q, func(a *amqp.Attach) { a.ReceiverSettleMode = amqp.ReceiverSettleSecond })
	first := second.send(text("4"), same)
	if d := expect[*amqp.Disposition](p); d.First != first || d.Settled {
		t.Fatalf("got %+v, want the unsettled answer", d)
	}
	second.send(text("never"), same)
	second.wantDetach(amqp.ErrCondNotAllowed, amqp.ErrCondIllegalState, amqp.ErrCondInvalidField)
	other.want(other.send(text("5")), &amqp.Accepted{})
	p.closeExpectingNothing()
	wantQueue(t, q, "1", "2", "3", "4", "5")
}

// A transfer without a delivery-id or a tag, or with a tag that is too long, detaches its link only.
//
// Row 61.
func TestInvalidTransferFieldsDetachTheLink(t *testing.T) {
	for name, change := range map[string]func(*amqp.Transfer){
		"no delivery-id":  func(x *amqp.Transfer) { x.DeliveryID = msgcodec.Opt[uint32]{} },
		"no delivery-tag": func(x *amqp.Transfer) { x.DeliveryTag = nil },
		"long tag":        func(x *amqp.Transfer) { x.DeliveryTag = make([]byte, 33) },
	} {
		t.Run(name, func(t *testing.T) {
			q := queueName(t)
			p := open(t)
			l, other := p.begin().sender(q), p.begin().sender(q)
			l.send(text("never"), change)
			l.wantDetach(amqp.ErrCondInvalidField)
			other.want(other.send(text("x")), &amqp.Accepted{})
			p.closeExpectingNothing()
			wantQueue(t, q, "x")
		})
	}
}

// Later frames of a delivery may repeat or omit the optional fields. The frames of two links may interleave,
// but those of two deliveries on one link may not.
//
// Row 62.
func TestFramesInterleaveOnlyAcrossLinks(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	a, b := s.sender(q), s.sender(q)
	one, two := text("one"), text("two")
	first, second := a.transfer(), b.transfer()
	first.More, second.More = true, true
	a.put(first, one[:3])
	b.put(second, two[:4])
	a.put(&amqp.Transfer{Handle: a.handle, DeliveryID: first.DeliveryID, More: true}, one[3:4])
	a.put(&amqp.Transfer{Handle: a.handle, DeliveryTag: first.DeliveryTag, More: true}, nil)
	a.put(&amqp.Transfer{Handle: a.handle}, one[4:])
	a.want(first.DeliveryID.V, &amqp.Accepted{})
	b.put(&amqp.Transfer{Handle: b.handle, MessageFormat: msgcodec.Some(uint32(0))}, two[4:])
	b.want(second.DeliveryID.V, &amqp.Accepted{})
	x := a.transfer()
	x.More = true
	a.put(x, one[:3])
	y := a.transfer()
	a.put(y, two)
	a.wantDetach(amqp.ErrCondInvalidField)
	p.closeExpectingNothing()
	wantQueue(t, q, "one", "two")
}

// An aborted delivery is neither stored nor answered, and its tag is free again.
//
// Row 62.
func TestAbortedDeliveryLeavesNoTrace(t *testing.T) {
	q := queueName(t)
	p := open(t)
	l := p.begin().sender(q)
	x := l.transfer()
	x.More, x.DeliveryTag = true, []byte{1}
	l.put(x, text("never")[:4])
	l.put(&amqp.Transfer{Handle: l.handle, Aborted: true}, text("never")[4:])
	y := l.transfer()
	y.Aborted, y.DeliveryTag = true, []byte{1}
	l.put(y, text("never"))
	l.want(l.send(text("x"), func(x *amqp.Transfer) { x.DeliveryTag = []byte{1} }), &amqp.Accepted{})
	p.closeExpectingNothing()
	wantQueue(t, q, "x")
}

// A partial delivery is discarded when its link, session or connection ends.
//
// Row 62.
func TestPartialDeliveryIsDiscardedWithItsLink(t *testing.T) {
	q := queueName(t)
	half := func(l *link) {
		x := l.transfer()
		x.More = true
		l.put(x, text("never")[:4])
	}
	p := open(t)
	s := p.begin()
	l := s.sender(q)
	half(l)
	l.detach(true)
	l = s.sender(q)
	half(l)
	s.end()
	half(p.begin().sender(q))
	p.close()
	wantQueue(t, q)
}

// withPriority returns a message of the given priority.
func withPriority(priority uint8, s string) []byte {
	return append(msgcodec.AppendHeader(nil, &msgcodec.Header{Priority: priority}), text(s)...)
}

// Higher priorities go first, and older messages within a priority. A message without a header has priority 4.
// A released message keeps its position.
//
// Row 51.
func TestHigherPrioritiesAreDeliveredFirst(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	l := s.sender(q)
	for i, priority := range []uint8{4, 0, 9, 5, 4, 9, 200, 1} {
		l.want(l.send(withPriority(priority, fmt.Sprint(priority, " ", i))), &amqp.Accepted{})
	}
	l.want(l.send(text("none")), &amqp.Accepted{})
	r := s.receiver(q)
	r.flow(3)
	for _, want := range []string{"9 2", "9 5", "200 6"} {
		m := r.receive().wantText(want)
		if h := m.header(); want == "200 6" && h.Priority != 200 || want != "200 6" && h.Priority != 9 {
			t.Errorf("%s: priority %d", want, h.Priority)
		}
		if want == "9 5" {
			s.settle(m.id, &amqp.Released{})
		} else {
			s.settle(m.id, &amqp.Accepted{})
		}
	}
	r.flow(3)
	for _, want := range []string{"9 5", "5 3", "4 0"} {
		s.settle(r.receive().wantText(want).id, &amqp.Accepted{})
	}
	// A new message overtakes the waiting ones of lower priority.
	l.want(l.send(withPriority(7, "7")), &amqp.Accepted{})
	r.flow(9)
	for _, want := range []string{"7", "4 4", "none", "1 7", "0 1"} {
		s.settle(r.receive().wantText(want).id, &amqp.Accepted{})
	}
	p.closeExpectingNothing()
}

// A ttl counts from the message's arrival, and absolute-expiry-time is a point in time. Waiting messages
// expire, but a consumer may still accept one that it holds.
//
// Row 52.
func TestWaitingMessagesExpire(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	l := s.sender(q)
	brief := func(s string) []byte {
		return append(msgcodec.AppendHeader(nil, &msgcodec.Header{Priority: 4, TTL: msgcodec.Some(uint32(300))}), text(s)...)
	}
	absolute := func(s string, at time.Time) []byte {
		return append(msgcodec.AppendProperties(nil,
			&msgcodec.Properties{AbsoluteExpiryTime: msgcodec.Some(msgcodec.Timestamp(at.UnixMilli()))}), text(s)...)
	}
	r := open(t).begin().receiver(q)
	r.flow(1)
	r.s.sender(q) // once this is answered the credit is applied, so the first message is delivered on arrival
	l.want(l.send(brief("held")), &amqp.Accepted{})
	held := r.receive().wantText("held")
	for _, m := range [][]byte{
		brief("brief"), text("for ever"), absolute("past", time.Now().Add(-time.Hour)),
		absolute("soon", time.Now().Add(300*time.Millisecond)), absolute("late", time.Now().Add(time.Hour)),
	} {
		l.want(l.send(m), &amqp.Accepted{})
	}
	for end := time.Now().Add(waitTimeout); ; {
		all := peekTexts(t, q)
		if got := strings.Join(all, ","); got == "for ever,late" {
			break
		} else if time.Now().After(end) {
			t.Fatalf("there are still %q", all)
		}
	}
	r.s.settle(held.id, &amqp.Accepted{})
	r.s.p.close()
	wantQueue(t, q, "for ever", "late")
}

// peekTexts receives the available messages of a queue without settling them, and returns their texts.
func peekTexts(t *testing.T, queue string) []string {
	t.Helper()
	p := open(t)
	l := p.begin().receiver(queue)
	l.flow(1000, func(f *amqp.Flow) { f.Drain = true })
	var all []message
	for {
		switch x, payload := nextBody(p); x := x.(type) {
		case *amqp.Transfer:
			all = append(all, l.collect(x, payload))
		case *amqp.Flow:
			if x.Handle.Set && x.Drain {
				p.close() // an orderly close releases them
				return texts(all)
			}
		}
	}
}

func nextBody(p *peer) (amqp.Performative, []byte) {
	_, body, payload := p.next()
	return body, payload
}

// No receiver gets a message before its delivery time, with or without a selector. Later messages do not wait
// for it.
//
// Row 53.
func TestDelayedMessageIsNotDeliveredEarly(t *testing.T) {
	q := queueName(t)
	p := open(t, func(o *amqp.Open) { o.DesiredCapabilities = []msgcodec.Symbol{amqp.CapDelayedDelivery} })
	if !slices.Contains(p.open.OfferedCapabilities, amqp.CapDelayedDelivery) {
		t.Errorf("the node offers %v", p.open.OfferedCapabilities)
	}
	s := p.begin()
	l := s.sender(q)
	annotated := func(key string, value any, s string) []byte {
		return append(msgcodec.AppendMessageAnnotations(nil, msgcodec.Map{{Key: msgcodec.Symbol(key), Value: value}}),
			text(s)...)
	}
	l.want(l.send(annotated("x-opt-delivery-time", time.Now().Add(time.Hour).UnixMilli(), "later")), &amqp.Accepted{})
	l.want(l.send(annotated("x-opt-delivery-delay", int32(3_600_000), "later")), &amqp.Accepted{})
	l.want(l.send(annotated("x-opt-delivery-time", time.Now().Add(-time.Hour).UnixMilli(), "past")), &amqp.Accepted{})
	all := s.receiver(q)
	all.wantTexts("past")
	selective := s.receiver(q, selecting(amqp.FilterKeyJMS, amqp.FilterSelectorCode, "JMSPriority = 4"))
	selective.wantTexts()
	all.flow(2)
	due := time.Now().Add(300 * time.Millisecond).Truncate(time.Millisecond)
	sender := open(t).begin().sender(q)
	sender.want(sender.send(annotated("x-opt-delivery-time", due.UnixMilli(), "time")), &amqp.Accepted{})
	sender.want(sender.send(annotated("x-opt-delivery-delay", int32(300), "delay")), &amqp.Accepted{})
	var came []string
	for range 2 {
		m := all.receive()
		came = append(came, m.text())
		if m.text() == "time" && time.Now().Before(due) {
			t.Errorf("it came %s early", time.Until(due))
		}
		s.settle(m.id, &amqp.Accepted{})
	}
	slices.Sort(came)
	if !slices.Equal(came, []string{"delay", "time"}) {
		t.Errorf("%q came", came)
	}
	p.closeExpectingNothing()
}
