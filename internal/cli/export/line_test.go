package export

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// described is an encoded section.
func described(code uint64, v any) []byte {
	return msgcodec.AppendValue(nil, &msgcodec.Described{Descriptor: code, Value: v})
}

// everyType has a value of every AMQP type, including values that plain JSON would corrupt.
var everyType = msgcodec.List{
	nil, true, false, uint8(200), uint16(60000), uint32(math.MaxUint32), uint64(math.MaxUint64), uint64(0), int8(-128),
	int16(-32768), int32(math.MinInt32),
	int64(math.MinInt64), int64(1 << 53), int64(1<<53 + 1), float32(0.1), math.Copysign(0, -1), 1e300,
	math.SmallestNonzeroFloat64, math.Inf(1), math.Inf(-1), float32(math.Inf(1)),
	msgcodec.Decimal32{1, 2, 3, 4},
	msgcodec.Decimal64{9},
	msgcodec.Decimal128{15: 7},
	msgcodec.Char('\U0001F600'), msgcodec.Timestamp(-5), msgcodec.Timestamp(math.MaxInt64),
	msgcodec.UUID{1, 2, 3},
	[]byte{},
	[]byte{0, 255, '<'},
	"", "text <&> \u2028 \x00 \" ü", msgcodec.Symbol("x-opt-a"),
	msgcodec.List{},
	msgcodec.List{msgcodec.List{nil}},
	msgcodec.Map{},
	msgcodec.Map{{Key: "k", Value: nil}, {Key: uint64(5), Value: msgcodec.Map{{Key: msgcodec.Symbol("s"), Value: "v"}}}},
	msgcodec.Symbols("a", "b"), msgcodec.Ulongs(1, 1<<63),
	msgcodec.Array{Type: msgcodec.TypeList, Items: []any{msgcodec.List{int32(1)}}},
	msgcodec.Array{Type: msgcodec.TypeInt, Items: []any{}},
	&msgcodec.Described{Descriptor: msgcodec.Symbol("com.example:point"), Value: msgcodec.List{1.5, 2.5}},
	&msgcodec.Described{Descriptor: uint64(1 << 40), Value: "x"},
}

// messages holds complete messages, keyed by what is special about them.
var messages = map[string][]byte{
	"all sections": bytes.Join([][]byte{
		described(msgcodec.SectionHeader, msgcodec.List{true, uint8(7), uint32(60000), nil, uint32(3)}),
		described(msgcodec.SectionDeliveryAnnotations, msgcodec.Map{{Key: msgcodec.Symbol("d"), Value: uint32(1)}}),
		described(msgcodec.SectionMessageAnnotations, msgcodec.Map{
			{Key: msgcodec.Symbol("x-opt-jms-msg-type"), Value: int8(5)}, {Key: msgcodec.Symbol("x-opt-b"), Value: everyType},
		}),
		described(msgcodec.SectionProperties,
			msgcodec.List{
				msgcodec.UUID{4},
				[]byte("alice"), "to", nil, "reply", uint64(1 << 60), msgcodec.Symbol("text/plain"),
				nil, nil, msgcodec.Timestamp(1700000000000), "group", uint32(2), "other",
			}),
		described(msgcodec.SectionApplicationProperties,
			msgcodec.Map{{Key: "a", Value: int64(5)}, {Key: "b", Value: "text"}, {Key: "a", Value: "twice"}}),
		described(msgcodec.SectionData, []byte("body")),
		described(msgcodec.SectionFooter, msgcodec.Map{{Key: msgcodec.Symbol("f"), Value: true}}),
	}, nil),
	"several data sections": slicesOf(msgcodec.SectionData, []byte("a"), []byte{}, []byte("c")),
	"several sequences":     slicesOf(msgcodec.SectionAMQPSequence, everyType, msgcodec.List{}),
	"a value of each type":  described(msgcodec.SectionAMQPValue, everyType),
	"a value that is null":  described(msgcodec.SectionAMQPValue, nil),
	"a value that is text":  described(msgcodec.SectionAMQPValue, "hello"),
	"an empty header": append(described(msgcodec.SectionHeader, msgcodec.List{}),
		described(msgcodec.SectionData, []byte("x"))...),
	"not a number": described(msgcodec.SectionAMQPValue, math.Float64frombits(0x7ff8000000000001)),
	"empty maps": bytes.Join([][]byte{
		described(msgcodec.SectionMessageAnnotations, msgcodec.Map{}),
		described(msgcodec.SectionApplicationProperties, msgcodec.Map{}), described(msgcodec.SectionData, []byte{}),
	}, nil),
	"symbolic descriptors": msgcodec.AppendValue(nil,
		&msgcodec.Described{Descriptor: msgcodec.Symbol("amqp:data:binary"), Value: []byte("x")}),
}

func slicesOf(code uint64, values ...any) (b []byte) {
	for _, v := range values {
		b = append(b, described(code, v)...)
	}
	return b
}

// A message that is exported and imported keeps the same sections, values and types.
func TestLineRoundTripIsLossless(t *testing.T) {
	for what, message := range messages {
		text, err := line{Queue: "q", Position: 9}.encode(message)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		l, err := parse(text)
		if err != nil {
			t.Fatalf("%s: %v\n%s", what, err, text)
		}
		got, err := l.message()
		if err != nil {
			t.Fatalf("%s: %v\n%s", what, err, text)
		}
		want, _ := sections(message)
		back, err := sections(got)
		if a, b := fmt.Sprintf("%#v", want), fmt.Sprintf("%#v", back); err != nil ||
			!strings.Contains(a, "message.Described") && a != b || len(want) != len(back) {
			t.Errorf("%s: %v\n%s\n%s\n%s", what, err, text, a, b)
		}
		if b := l.Encoded; (what == "an empty header") != (b != "") {
			t.Errorf("%s: encoded as well: %v\n%s", what, b != "", text)
		}
		if !bytes.Equal(got, message) && what != "symbolic descriptors" { // both use the smallest encoding
			t.Errorf("%s: other bytes\n%x\n%x", what, message, got)
		}
	}
}

// A longer encoding of the same values gives the same line. A message that cannot be decoded is exported in
// wire format.
func TestLineOfOtherEncodings(t *testing.T) {
	large := []byte{0x00, 0x80, 0, 0, 0, 0, 0, 0, 0, msgcodec.SectionData, 0xb0, 0, 0, 0, 1, 'x'} // ulong, vbin32
	text, err := line{}.encode(large)
	if want := `{"data":["eA=="]}`; err != nil || string(text) != want {
		t.Errorf("%s, %v; want %s", text, err, want)
	}
	strange := described(0x99, "no section of ours")
	text, err = line{}.encode(strange)
	if want := fmt.Sprintf(`{"encoded":%q}`, base64.StdEncoding.EncodeToString(strange)); err != nil ||
		string(text) != want {
		t.Errorf("%s, %v; want %s", text, err, want)
	}
}

// The export includes the annotations that the broker has added to a message.
func TestLineIncludesBrokerAnnotations(t *testing.T) {
	message := slicesOf(msgcodec.SectionMessageAnnotations,
		msgcodec.Map{{Key: msgcodec.Symbol("a"), Value: "old"}, {Key: msgcodec.Symbol("b"), Value: "kept"}})
	message = append(described(msgcodec.SectionHeader, msgcodec.List{true}),
		append(message, described(msgcodec.SectionData, []byte("x"))...)...)
	over := msgcodec.AppendValue(nil, msgcodec.Map{
		{Key: msgcodec.Symbol("a"), Value: "new"}, {Key: msgcodec.Symbol("c"), Value: uint32(1)},
	})
	text, err := Line("", &adminapi.Message{Encoded: message, Overlay: over})
	want := `{"header":{"durable":true},"message-annotations":[[{"symbol":"a"},"new"],[{"symbol":"b"},` +
		`"kept"],[{"symbol":"c"},{"uint":1}]],"data":["eA=="]}`
	if err != nil || string(text) != want {
		t.Errorf("%v\n%s\n%s", err, text, want)
	}
}

// Invalid lines are rejected, and corrupted lines cause no panic.
func TestInvalidLinesAreRejected(t *testing.T) {
	for _, text := range []string{
		``, `{`, `null x`, `[]`, `{"data":[5]}`, `{"data":["!"]}`, `{"unknown":1}`, `{"value":{"is":{"int":1.5}}}`,
		`{"value":{"is":{"int":99999999999}}}`,
		`{"value":{"is":{"uuid":"00"}}}`, `{"value":{"is":{"none":1}}}`, `{"value":{"is":{"a":1,"b":2}}}`,
		`{"value":{"is":5}}`, `{"value":{"is":{"map":[[1]]}}}`,
		`{"value":{"is":{"array":{"type":"71","items":["text"]}}}}`, `{"value":{"is":{"array":5}}}`,
		`{"value":{"is":{"described":["a"]}}}`, `{"header":{"none":true}}`,
		`{"data":["eA=="]} {}`, `{"sequence":[{"list":[]}]}`,
		`{"value":{"is":` + strings.Repeat(`{"list":[`, 40) + strings.Repeat(`]}`, 40) + `}}`,
	} {
		l, err := parse([]byte(text))
		if err == nil {
			_, err = l.message()
		}
		if err == nil {
			t.Errorf("%s was read as a message", text)
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for _, message := range messages {
		text, err := line{}.encode(message)
		if err != nil {
			t.Fatal(err)
		}
		for range 300 {
			corrupted := bytes.Clone(text)
			corrupted[rng.IntN(len(corrupted))] ^= 1 << rng.IntN(8)
			if l, err := parse(corrupted); err == nil {
				_, _ = l.message()
			}
		}
	}
}

func TestMovedMessageIsExportedWithoutItsOldExpiry(t *testing.T) {
	deaths := msgcodec.Map{{Key: msgcodec.Symbol(forward.DeathAnnotation), Value: msgcodec.List{"a death"}}}
	header := msgcodec.AppendHeader(nil, &msgcodec.Header{Durable: true, TTL: msgcodec.Some[uint32](5)})
	sent := msgcodec.Properties{Subject: "kept", AbsoluteExpiryTime: msgcodec.Some[msgcodec.Timestamp](7)}
	properties := msgcodec.AppendProperties(nil, &sent)
	rest := msgcodec.AppendAMQPValue(properties, "body")
	for name, c := range map[string]struct {
		annotations []byte
		expires     bool
	}{
		"moved":                {nil, false},
		"sent with its deaths": {msgcodec.AppendMessageAnnotations(nil, deaths), true},
	} {
		text, err := Line("", &adminapi.Message{
			Encoded: slices.Concat(header, c.annotations, rest), Overlay: msgcodec.AppendValue(nil, deaths),
		})
		has := func(part string) bool { return bytes.Contains(text, []byte(part)) }
		if err != nil || !has("kept") || !has("body") || has(`"ttl"`) != c.expires || has("expiry") != c.expires {
			t.Errorf("%s: %s, %v", name, text, err)
		}
	}
}

func TestLineKeepsAnEncodingThatJMSConsumersSee(t *testing.T) {
	for name, sent := range map[string][]byte{
		"a wide integer as the body": {0, 0x53, 0x77, 0x71, 0, 0, 0, 1},
		"half of a surrogate pair":   (&jms.Message{Type: jms.BodyText, Body: []byte("a\xed\xa0\xbd")}).Append(nil),
	} {
		text, err := line{}.encode(sent)
		if err != nil {
			t.Fatal(err)
		}
		m, err := lineMessage(text, ImportOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := m.MarshalBinary(); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%s has changed: %s, %v", name, text, err)
		}
	}
}
