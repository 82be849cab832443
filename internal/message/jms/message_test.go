package jms

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

func everyKind() Fields {
	var f Fields
	for i, v := range []Value{
		{},
		Bool(true), Bool(false), Byte(-1), Short(-300), Char(0xd800), Int(-1), Int(math.MinInt32), Long(5),
		Long(math.MinInt64), Float(-1.5), Double(-2.5), String([]byte("a\x00é😀")), String([]byte{}),
		Bytes([]byte{0, 255}), String(bytes.Repeat([]byte("long"), 100)),
	} {
		f.Add([]byte{'a' + byte(i)}, v)
	}
	return f
}

func unnamed(f Fields) Fields {
	for i := range f {
		f[i].Name = nil
	}
	return f
}

func fullMessage() *Message {
	return &Message{
		Type: BodyText, Durable: true, Priority: 7, Timestamp: 1000, Expiration: 61000, DeliveryTime: 2000,
		MessageID: []byte("ID:1"), CorrelationID: []byte("order"), JMSType: []byte("type"), GroupID: []byte("group"),
		UserID: []byte("user"), GroupSequence: message.Some[int32](3), To: Destination{[]byte("to"), Topic},
		ReplyTo: Destination{[]byte("back"), TemporaryQueue}, Properties: everyKind(), Body: []byte("text"),
		Annotations: Fields{{[]byte("x-opt-mine"), Int(1)}},
	}
}

// describe returns everything that a JMS application can tell about a message.
func describe(m *Message) string {
	view := *m
	view.scratch = nil
	return fmt.Sprintf("%+v null=%t", view, m.Body == nil)
}

func read(t *testing.T, stored []byte) *Message {
	t.Helper()
	var m Message
	if err := m.Read(stored, nil, 0); err != nil {
		t.Fatal(err)
	}
	return &m
}

func TestMessagesSurviveStorage(t *testing.T) {
	lone := []byte("a\xed\xa0\xbd\ufffd\xed\xb8\x80")
	for name, m := range map[string]*Message{
		"all headers":  fullMessage(),
		"no body":      {},
		"plain, bytes": {Body: []byte{1}},
		"null text":    {Type: BodyText},
		"empty text":   {Type: BodyText, Body: []byte{}},
		"bytes":        {Type: BodyBytes, Body: []byte{0xff}},
		"empty bytes":  {Type: BodyBytes, Body: []byte{}},
		"object":       {Type: BodyObject, Body: []byte("\xac\xed\x00\x05\x74\x00\x01o")},
		"map":          {Type: BodyMap, Items: everyKind()},
		"empty map":    {Type: BodyMap},
		"stream":       {Type: BodyStream, Items: unnamed(everyKind())},
		"empty stream": {Type: BodyStream},
		"lone surrogates in text": {
			Type: BodyText, Body: lone, Properties: Fields{{lone, String(lone)}, {[]byte("b"), Bytes(lone)}},
		},
		"lone surrogates in a map": {
			Type: BodyMap, Items: Fields{{lone, String(lone)}}, Properties: Fields{{[]byte("n"), Int(1)}},
		},
	} {
		stored := m.Append([]byte("kept"))
		before := bytes.Clone(stored)
		if got := describe(read(t, stored[4:])); got != describe(m) || string(stored[:4]) != "kept" {
			t.Errorf("%s:\n got %s\nwant %s", name, got, describe(m))
		}
		if !bytes.Equal(stored, before) {
			t.Errorf("%s: Read changed the stored message", name)
		}
	}
}

func TestStoredFormIsThatOfQpidJMS(t *testing.T) {
	m := fullMessage()
	m.Properties, m.Annotations = Fields{{[]byte("n"), Int(1)}}, nil
	want := message.AppendHeader(nil, &message.Header{Durable: true, Priority: 7, TTL: message.Some[uint32](60000)})
	want = message.AppendMessageAnnotations(want, message.Map{
		note("x-opt-jms-msg-type", int8(5)), note("x-opt-jms-dest", int8(1)), note("x-opt-jms-reply-to", int8(2)),
		note("x-opt-delivery-time", int64(2000)),
	})
	want = message.AppendProperties(want, &message.Properties{
		MessageID: "ID:1", CorrelationID: "order", UserID: []byte("user"), To: "to", Subject: "type", ReplyTo: "back",
		AbsoluteExpiryTime: message.Some[message.Timestamp](61000), CreationTime: message.Some[message.Timestamp](1000),
		GroupID: "group", GroupSequence: message.Some[uint32](3),
	})
	want = message.AppendApplicationProperties(want, message.Map{{Key: "n", Value: int32(1)}})
	want = message.AppendAMQPValue(want, "text")
	if got := m.Append(nil); !bytes.Equal(got, want) {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}

func note(key message.Symbol, value any) message.Pair { return message.Pair{Key: key, Value: value} }

func TestIDsKeepTheirAMQPType(t *testing.T) {
	for _, c := range []struct {
		amqp                   any
		messageID, correlation string
	}{
		{"ID:a", "ID:a", ""},
		{"a", "ID:AMQP_NO_PREFIX:a", "a"},
		{"ID:AMQP_ULONG:1", "ID:AMQP_STRING:ID:AMQP_ULONG:1", ""},
		{uint64(math.MaxUint64), "ID:AMQP_ULONG:18446744073709551615", ""},
		{uint64(0), "ID:AMQP_ULONG:0", ""},
		{[]byte{0xab, 1}, "ID:AMQP_BINARY:AB01", ""},
		{message.UUID{0: 0xa1, 15: 2}, "ID:AMQP_UUID:a1000000-0000-0000-0000-000000000002", ""},
	} {
		if c.correlation == "" {
			c.correlation = c.messageID
		}
		m := read(t, message.AppendProperties(nil, &message.Properties{MessageID: c.amqp, CorrelationID: c.amqp}))
		if string(m.MessageID) != c.messageID || string(m.CorrelationID) != c.correlation {
			t.Errorf("%v reads as %s and %s", c.amqp, m.MessageID, m.CorrelationID)
		}
		reply := Message{CorrelationID: m.MessageID}
		p, err := message.DecodeProperties(message.SplitHead(reply.Append(nil)).Properties, message.Limits{})
		if err != nil || fmt.Sprintf("%#v", p.CorrelationID) != fmt.Sprintf("%#v", c.amqp) {
			t.Errorf("a reply to %#v has the correlation-id %#v (%v)", c.amqp, p.CorrelationID, err)
		}
	}
}

func TestBodiesOfOtherAMQPClients(t *testing.T) {
	typed := func(contentType message.Symbol, data string) []byte {
		head := message.AppendProperties(nil, &message.Properties{ContentType: contentType})
		return message.AppendData(head, []byte(data))
	}
	nested := message.AppendAMQPValue(nil, message.Map{{Key: "k", Value: message.List{}}})
	number := message.AppendAMQPValue(nil, int32(7))
	numberKey := message.AppendAMQPValue(nil, message.Map{{Key: int32(1), Value: nil}})
	for name, c := range map[string]struct {
		stored []byte
		want   Message
	}{
		"two data": {message.AppendData(typed("", "a"), []byte("b")), Message{Type: BodyBytes, Body: []byte("ab")}},
		"json":     {typed("application/json; charset=UTF-8", "{}"), Message{Type: BodyText, Body: []byte("{}")}},
		"latin 1":  {typed("text/plain; charset=latin1", "a"), Message{Type: BodyBytes, Body: []byte("a")}},
		"bad text": {typed("text/plain", "\xff"), Message{Type: BodyBytes, Body: []byte("\xff")}},
		"binary":   {message.AppendAMQPValue(nil, []byte{1}), Message{Type: BodyBytes, Body: []byte{1}}},
		"nested":   {nested, Message{Type: BodyBytes, Body: nested}},
		"number":   {number, Message{Type: BodyBytes, Body: number}},
		"int key":  {numberKey, Message{Type: BodyBytes, Body: numberKey}},
		"symbolic": {[]byte("\x00\xa3\x11amqp:amqp-value:*\xa1\x01a"), Message{Type: BodyText, Body: []byte("a")}},
		"two sequences": {
			message.AppendSequence(message.AppendSequence(nil, message.List{true}), message.List{nil}),
			Message{Type: BodyStream, Items: Fields{{Value: Bool(true)}, {}}},
		},
		"widened": {
			message.AppendAMQPValue(nil, message.List{
				uint8(255), uint16(65535), uint32(1 << 31), uint64(1 << 63), message.Timestamp(-1), message.Symbol("s"),
				message.Char('😀'),
				message.UUID{},
			}),
			Message{Type: BodyStream, Items: Fields{
				{Value: Short(255)},
				{Value: Int(65535)},
				{Value: Long(1 << 31)},
				{Value: String([]byte("9223372036854775808"))},
				{Value: Long(-1)},
				{Value: String([]byte("s"))},
				{Value: String([]byte("😀"))},
				{Value: String([]byte("00000000-0000-0000-0000-000000000000"))},
			}},
		},
		"list property": {
			message.AppendApplicationProperties(nil, message.Map{{Key: "l", Value: message.List{}}}),
			Message{Type: BodyBytes, Properties: Fields{{[]byte("l"), Bytes([]byte{message.CodeList0})}}},
		},
	} {
		m := read(t, c.stored)
		c.want.Priority, m.ContentType = message.DefaultPriority, nil // JMS does not see it
		if got := describe(m); got != describe(&c.want) {
			t.Errorf("%s:\n got %s\nwant %s", name, got, describe(&c.want))
		}
	}
}

func TestTooManyItemsBecomeBytes(t *testing.T) {
	stored := message.AppendSequence(nil, make(message.List, MaxFields+1))
	if m := read(t, stored); m.Type != BodyBytes || !bytes.Equal(m.Body, stored) || len(m.Items) != 0 {
		t.Errorf("type %d with %d items", m.Type, len(m.Items))
	}
}

func TestDeadLetterHasOverlayAndNoExpiration(t *testing.T) {
	var overlay message.MapBuilder
	overlay.List(forward.DeathAnnotation, nil, 0)
	overlay.Text("x-opt-mine", "new")
	var m Message
	if err := m.Read(fullMessage().Append(nil), overlay.Bytes(), 5); err != nil {
		t.Fatal(err)
	}
	if m.Expiration != 0 || len(m.Annotations) != 1 || string(m.Annotations[0].Value.Data) != "new" {
		t.Error(describe(&m))
	}
}

func TestTTLAloneGivesExpiration(t *testing.T) {
	var m Message
	stored := message.AppendHeader(nil, &message.Header{Priority: 200, TTL: message.Some[uint32](10)})
	if err := m.Read(stored, nil, 77); err != nil || m.Expiration != 77 || m.Priority != 9 {
		t.Error(describe(&m), err)
	}
}

func TestSurrogateRecordIsVoidForOtherContent(t *testing.T) {
	stored := (&Message{Type: BodyText, Body: []byte("\xed\xa0\xbd!")}).Append(nil)
	stored[len(stored)-1] = '?'
	if got := read(t, stored).Body; string(got) != "\ufffd?" {
		t.Errorf("%q", got)
	}
}

func TestScratchMemoryKeepsEarlierText(t *testing.T) {
	var m Message
	var kept [][]byte
	for i := range 300 {
		kept = append(kept, m.FromUTF16LE(AppendUTF16LE(nil, m.Keep(strings.Repeat("é", i*7)))))
	}
	for i, text := range kept {
		if text == nil || string(text) != strings.Repeat("é", i*7) {
			t.Fatalf("text %d was overwritten", i)
		}
	}
}

func TestReusedMessageDoesNotAllocate(t *testing.T) {
	stored := fullMessage().Append(nil)
	var m Message
	var out []byte
	if n := testing.AllocsPerRun(10, func() {
		if err := m.Read(stored, nil, 0); err != nil {
			t.Fatal(err)
		}
		out = m.Append(out[:0])
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzStoredMessage checks that every valid message has a view, and that storing a view again changes nothing.
func FuzzStoredMessage(f *testing.F) {
	f.Add(fullMessage().Append(nil), []byte{})
	f.Add((&Message{Type: BodyMap, Items: everyKind()}).Append(nil), []byte("\xc1\x05\x02\xa3\x01a\x40"))
	f.Add((&Message{Type: BodyStream, Items: Fields{{Value: String([]byte("\xed\xa0\x80"))}}}).Append(nil), []byte{})
	f.Fuzz(func(t *testing.T, stored, overlay []byte) {
		var m Message
		_, invalid := message.ParseSections(stored, message.Limits{})
		if err := m.Read(stored, overlay, 0); (err != nil) != (invalid != nil) {
			t.Fatalf("Read: %v; ParseSections: %v", err, invalid)
		}
		first := read(t, m.Append(nil))
		if second := read(t, first.Append(nil)); describe(first) != describe(second) {
			t.Fatalf("\n%s\n%s", describe(first), describe(second))
		}
	})
}
