package amqp

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// goldenSections are single sections, written out from the specification. Each is tested in both directions.
var goldenSections = []struct {
	name  string
	wire  string
	write func(dst []byte) []byte
	read  func(s *message.Sections) (any, error)
	want  any
}{
	{
		"header, least", "00 53 70 45", func(dst []byte) []byte {
			h := message.NewHeader()
			return message.AppendHeader(dst, &h)
		},
		func(s *message.Sections) (any, error) { return message.DecodeHeader(s.Header) },
		message.Header{Priority: 4},
	},
	{
		"header, all", "00 53 70 c0 0c 05 41 50 09 70 00 00 ea 60 41 52 02",
		func(dst []byte) []byte {
			return message.AppendHeader(dst, &message.Header{
				Durable: true, Priority: 9, TTL: message.Some(uint32(60000)), FirstAcquirer: true, DeliveryCount: 2,
			})
		},
		func(s *message.Sections) (any, error) { return message.DecodeHeader(s.Header) },
		message.Header{Durable: true, Priority: 9, TTL: message.Some(uint32(60000)), FirstAcquirer: true, DeliveryCount: 2},
	},
	{
		"delivery annotations", "00 53 71 c1 06 02 a3 01 'k 52 07",
		func(dst []byte) []byte {
			return message.AppendDeliveryAnnotations(dst, message.Map{{Key: message.Symbol("k"), Value: uint32(7)}})
		},
		func(s *message.Sections) (any, error) {
			return message.DecodeDeliveryAnnotations(s.DeliveryAnnotations, message.Limits{})
		},
		message.Map{{Key: message.Symbol("k"), Value: uint32(7)}},
	},
	{
		"message annotations", "00 53 72 c1 06 02 a3 01 'k 51 05",
		func(dst []byte) []byte {
			return message.AppendMessageAnnotations(dst, message.Map{{Key: message.Symbol("k"), Value: int8(5)}})
		},
		func(s *message.Sections) (any, error) {
			return message.DecodeMessageAnnotations(s.MessageAnnotations, message.Limits{})
		},
		message.Map{{Key: message.Symbol("k"), Value: int8(5)}},
	},
	{
		"properties, least", "00 53 73 45", func(dst []byte) []byte {
			return message.AppendProperties(dst, &message.Properties{})
		},
		func(s *message.Sections) (any, error) {
			return message.DecodeProperties(s.Properties, message.Limits{})
		},
		message.Properties{},
	},
	{
		"properties, all", `00 53 73 c0 42 0d  a1 03 'ID: a0 01 'u a1 01 'q a1 01 's a1 01 'r
		98 01 02 03 04 05 06 07 08 09 0a 0b 0c 0d 0e 0f 10  a3 01 't a3 01 'e
		83 00 00 00 00 00 00 00 01  83 ff ff ff ff ff ff ff ff  a1 01 'g 43 a1 01 'p`,
		func(dst []byte) []byte { return message.AppendProperties(dst, &allProperties) },
		func(s *message.Sections) (any, error) {
			return message.DecodeProperties(s.Properties, message.Limits{})
		}, allProperties,
	},
	{
		"properties, ulong and binary ids", "00 53 73 c0 0b 06  53 07 40 40 40 40 a0 02 01 02",
		func(dst []byte) []byte {
			return message.AppendProperties(dst, &message.Properties{MessageID: uint64(7), CorrelationID: []byte{1, 2}})
		},
		func(s *message.Sections) (any, error) {
			return message.DecodeProperties(s.Properties, message.Limits{})
		},
		message.Properties{MessageID: uint64(7), CorrelationID: []byte{1, 2}},
	},
	{
		"application properties", "00 53 74 c1 0b 04 a1 01 'k a1 01 'v a1 01 'n 41",
		func(dst []byte) []byte {
			return message.AppendApplicationProperties(dst, message.Map{{Key: "k", Value: "v"}, {Key: "n", Value: true}})
		},
		func(s *message.Sections) (any, error) {
			return message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{})
		},
		message.Map{{Key: "k", Value: "v"}, {Key: "n", Value: true}},
	},
	{
		"data", "00 53 75 a0 02 'hi", func(dst []byte) []byte { return message.AppendData(dst, []byte("hi")) },
		func(s *message.Sections) (any, error) { return s.Data(nil), nil },
		[][]byte{[]byte("hi")},
	},
	{
		"sequence", "00 53 76 c0 03 01 52 07", func(dst []byte) []byte {
			return message.AppendSequence(dst, message.List{uint32(7)})
		},
		func(s *message.Sections) (any, error) { return s.Sequences(message.Limits{}) },
		[]message.List{{uint32(7)}},
	},
	{
		"value", "00 53 77 a1 02 'hi", func(dst []byte) []byte { return message.AppendAMQPValue(dst, "hi") },
		func(s *message.Sections) (any, error) { return DecodeBody(s, message.Limits{}) }, "hi",
	},
	{
		"value, null", "00 53 77 40", func(dst []byte) []byte { return message.AppendAMQPValue(dst, nil) },
		func(s *message.Sections) (any, error) { return DecodeBody(s, message.Limits{}) }, nil,
	},
	{
		"declare", "00 53 77 00 53 31 45", func(dst []byte) []byte { return message.AppendAMQPValue(dst, &Declare{}) },
		func(s *message.Sections) (any, error) { return DecodeBody(s, message.Limits{}) }, &Declare{},
	},
	{
		"discharge", "00 53 77 00 53 32 c0 05 02 a0 01 't 41",
		func(dst []byte) []byte {
			return message.AppendAMQPValue(dst, &Discharge{TxnID: []byte("t"), Fail: true})
		},
		func(s *message.Sections) (any, error) {
			return DecodeBody(s, message.Limits{})
		}, &Discharge{TxnID: []byte("t"), Fail: true},
	},
	{
		"prepare", "00 53 77 00 a3 13 'oncemq:prepare:list c0 07 02 a0 01 't a0 01 'x",
		func(dst []byte) []byte {
			return message.AppendAMQPValue(dst, &Prepare{TxnID: []byte("t"), XID: []byte("x")})
		},
		func(s *message.Sections) (any, error) {
			return DecodeBody(s, message.Limits{})
		}, &Prepare{TxnID: []byte("t"), XID: []byte("x")},
	},
	{
		"value that is described", "00 53 77 00 53 05 41",
		func(dst []byte) []byte {
			return message.AppendAMQPValue(dst, &message.Described{Descriptor: uint64(5), Value: true})
		},
		func(s *message.Sections) (any, error) {
			return DecodeBody(s, message.Limits{})
		}, &message.Described{Descriptor: uint64(5), Value: true},
	},
	{
		"value that is described by a string", "00 53 77 00 a1 01 'd 41",
		func(dst []byte) []byte {
			return message.AppendAMQPValue(dst, &message.Described{Descriptor: "d", Value: true})
		},
		func(s *message.Sections) (any, error) {
			return DecodeBody(s, message.Limits{})
		}, &message.Described{Descriptor: "d", Value: true},
	},
	{
		"footer", "00 53 78 c1 06 02 a3 01 'k 52 07", func(dst []byte) []byte {
			return message.AppendFooter(dst, message.Map{{Key: message.Symbol("k"), Value: uint32(7)}})
		},
		func(s *message.Sections) (any, error) { return message.DecodeFooter(s.Footer, message.Limits{}) },
		message.Map{{Key: message.Symbol("k"), Value: uint32(7)}},
	},
}

var allProperties = message.Properties{
	MessageID: "ID:", UserID: []byte("u"), To: "q", Subject: "s", ReplyTo: "r",
	CorrelationID: message.UUID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}, ContentType: "t",
	ContentEncoding:    "e",
	AbsoluteExpiryTime: message.Some(message.Timestamp(1)), CreationTime: message.Some(message.Timestamp(-1)),
	GroupID: "g", GroupSequence: message.Some(uint32(0)),
	ReplyToGroupID: "p",
}

func TestGoldenSections(t *testing.T) {
	for _, g := range goldenSections {
		t.Run(g.name, func(t *testing.T) {
			b := wire(t, g.wire)
			if got := g.write(nil); !bytes.Equal(got, b) {
				t.Errorf("written %x\n   want %x", got, b)
			}
			s, err := message.ParseSections(b, message.Limits{})
			testkit.Must(t, err)
			got, err := g.read(&s)
			testkit.Must(t, err)
			if !reflect.DeepEqual(got, g.want) {
				t.Errorf("read %#v\nwant %#v", got, g.want)
			}
			for i := 1; i < len(b); i++ {
				if _, err := message.ParseSections(b[:i:i], message.Limits{}); err == nil {
					t.Errorf("%d bytes of %d are a whole section", i, len(b))
				}
			}
		})
	}
}

const (
	wireHeader = " 00 53 70 c0 02 01 41 "
	wireDA     = " 00 53 71 c1 01 00 "
	wireMA     = " 00 53 72 c1 01 00 "
	wireProps  = " 00 a3 14 'amqp:properties:list c0 04 01 a1 01 'i "
	wireAP     = " 00 80 00 00 00 00 00 00 00 74 d1 00 00 00 04 00 00 00 00 "
	wireData   = " 00 53 75 a0 01 'x "
	wireSeq    = " 00 53 76 45 "
	wireValue  = " 00 53 77 a1 01 'v "
	wireFooter = " 00 53 78 c1 01 00 "
)

func TestParseSections(t *testing.T) {
	all := wireHeader + wireDA + wireMA + wireProps + wireAP + wireData + wireData + wireFooter
	for _, c := range []struct {
		name                   string
		wire                   string
		rest, bare, body       string
		kind                   message.BodyKind
		count                  int
		header, da, ma, footer bool
	}{
		{
			"all", all, wireMA + wireProps + wireAP + wireData + wireData + wireFooter, wireProps + wireAP + wireData + wireData,
			wireData + wireData, message.BodyData, 2, true, true, true, true,
		},
		{"no bytes", "", "", "", "", message.BodyNone, 0, false, false, false, false},
		{"header alone", wireHeader, "", "", "", message.BodyNone, 0, true, false, false, false},
		{
			"no body, as of a plain JMS message", wireHeader + wireMA + wireProps, wireMA + wireProps, wireProps, "",
			message.BodyNone, 0,
			true, false, true, false,
		},
		{"body alone", wireValue, wireValue, wireValue, wireValue, message.BodyValue, 1, false, false, false, false},
		{
			"sequences", wireDA + wireSeq + wireSeq + wireSeq, wireSeq + wireSeq + wireSeq, wireSeq + wireSeq + wireSeq,
			wireSeq + wireSeq + wireSeq, message.BodySequence, 3, false, true, false, false,
		},
		{"footer after annotations", wireMA + wireFooter, wireMA +
			wireFooter, "", "", message.BodyNone, 0, false, false, true, true},
		{"footer alone", wireFooter, wireFooter, "", "", message.BodyNone, 0, false, false, false, true},
		{
			"footer after a value", wireHeader + wireValue + wireFooter, wireValue + wireFooter, wireValue, wireValue,
			message.BodyValue, 1,
			true, false, false, true,
		},
	} {
		s, err := message.ParseSections(wire(t, c.wire), message.Limits{})
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		for part, want := range map[string]string{"rest": c.rest, "bare": c.bare, "body": c.body} {
			got := map[string][]byte{"rest": s.Rest, "bare": s.Bare, "body": s.Body}[part]
			if !bytes.Equal(got, wire(t, want)) {
				t.Errorf("%s: %s is %x, want %x", c.name, part, got, wire(t, want))
			}
		}
		if s.BodyKind != c.kind || s.BodyCount != c.count {
			t.Errorf("%s: %d body sections of kind %d", c.name, s.BodyCount, s.BodyKind)
		}
		if s.Header != nil != c.header || s.DeliveryAnnotations != nil != c.da || s.MessageAnnotations != nil != c.ma ||
			s.Footer != nil != c.footer {
			t.Errorf("%s: the sections are %+v", c.name, s)
		}
	}
}

// A broker rewrites the header and the delivery annotations, and forwards the bare message byte for byte.
func TestBareMessageIsNeverEncodedAgain(t *testing.T) {
	rest := wire(t, wireMA+wireProps+wireAP+wireData+wireFooter)
	s, err := message.ParseSections(append(wire(t, wireHeader+wireDA), rest...), message.Limits{})
	testkit.Must(t, err)
	h, err := message.DecodeHeader(s.Header)
	testkit.Must(t, err)
	h.DeliveryCount, h.FirstAcquirer = 3, false
	out := append(message.AppendHeader(nil, &h), s.Rest...)
	again, err := message.ParseSections(out, message.Limits{})
	testkit.Must(t, err)
	if got, _ := message.DecodeHeader(again.Header); got.DeliveryCount != 3 || !got.Durable {
		t.Errorf("the header is %+v", got)
	}
	if !bytes.Equal(again.Rest, rest) || !bytes.Equal(again.Bare, s.Bare) || again.DeliveryAnnotations != nil {
		t.Errorf("sent %x", out)
	}
	overlay := append(message.AppendMessageAnnotations(nil, message.Map{{Key: message.Symbol("x"), Value: true}}),
		s.Rest[len(s.MessageAnnotations):]...)
	third, err := message.ParseSections(overlay, message.Limits{})
	if err != nil || !bytes.Equal(third.Bare, s.Bare) {
		t.Errorf("with other annotations: %x, %v", overlay, err)
	}
}

func TestHostileMessages(t *testing.T) {
	for _, h := range []hostile{
		{"no descriptor", "40", "a section that has no descriptor"},
		{"half a descriptor", "00", "bytes are missing"},
		{"unknown section", "00 53 79 45", "a section that is not defined"},
		{"a performative", "00 53 10 45", "a section that is not defined"},
		{"prefix of a symbolic descriptor", "00 a3 0c 'amqp:propert 45", "a section that is not defined"},
		{"header twice", wireHeader + wireHeader, "a section that comes twice"},
		{"value twice", wireValue + wireValue, "a section that comes twice"},
		{"footer twice", wireFooter + wireFooter, "a section that comes twice"},
		{"header after properties", wireProps + wireHeader, "a section that comes too late"},
		{"annotations after the body", wireData + wireMA, "a section that comes too late"},
		{"data after the footer", wireFooter + wireData, "a section that comes too late"},
		{"data and value", wireData + wireValue, "a body of two kinds"},
		{"data and sequence", wireData + wireSeq, "a body of two kinds"},
		{"sequence and data", wireSeq + wireData, "a section that comes too late"},
		{"header with six fields", "00 53 70 c0 07 06 40 40 40 40 40 40", "more fields"},
		{"header whose durable is a string", "00 53 70 c0 03 01 a1 00", "header.durable has the wrong type"},
		{"header null", "00 53 70 40", "header is not a list"},
		{"annotations that are a list", "00 53 72 45", "not a map"},
		{"annotations null", "00 53 72 40", "not a map"},
		{"annotations with an odd count", "00 53 72 c1 02 01 40", "odd count"},
		{"properties with fourteen fields", "00 53 73 c0 0f 0e 40 40 40 40 40 40 40 40 40 40 40 40 40 40", "more fields"},
		{"message-id of another type", "00 53 73 c0 02 01 41", "wrong type"},
		{"message-id that is a symbol", "00 53 73 c0 04 01 a3 01 'a", "wrong type"},
		{"correlation-id that is a uint", "00 53 73 c0 08 06 40 40 40 40 40 52 01", "wrong type"},
		{"content-type that is a string", "00 53 73 c0 0a 07 40 40 40 40 40 40 a1 01 't", "wrong type"},
		{"reply-to that is not UTF-8", "00 53 73 c0 08 05 40 40 40 40 a1 01 ff", "not UTF-8"},
		{"properties with trailing bytes", "00 53 73 c0 05 01 a1 01 'a 40", "its last field"},
		{"application properties with a symbol as key", "00 53 74 c1 06 02 a3 01 'k 52 01", "a key of application properties"},
		{"application properties with an odd count", "00 53 74 c1 04 01 a1 01 'k", "odd count"},
		{"application properties null", "00 53 74 40", "not a map"},
		{"data that is a string", "00 53 75 a1 01 'x", "not a binary"},
		{"data null", "00 53 75 40", "not a binary"},
		{"sequence that is a map", "00 53 76 c1 01 00", "not a list"},
		{"value without value", "00 53 77", "bytes are missing"},
	} {
		b := wire(t, h.wire)
		checkHostile(t, h.name, ErrCondDecodeError, h.what, func() error {
			_, err := message.ParseSections(b, message.Limits{})
			return err
		})
	}
}

// A long valid body is accepted, because the element budget is only for elements that take no bytes.
func TestLongBody(t *testing.T) {
	l := make(message.List, 3*message.DefaultMaxElements)
	for i := range l {
		l[i] = true
	}
	b := message.AppendSequence(nil, l)
	used := memory(func() {
		if _, err := message.ParseSections(b, message.Limits{}); err != nil {
			t.Error(err)
		}
	})
	if used > 4096 {
		t.Errorf("%d bytes of memory to find the sections", used)
	}
}

// A control message may have other sections before its body (T2). Any other body is refused, or decoded as a
// plain value.
func TestValueOfControlMessages(t *testing.T) {
	s, err := message.ParseSections(wire(t, wireHeader+wireMA+wireProps+`
		00 53 77 00 a3 11 'amqp:declare:list d0 00 00 00 05 00 00 00 01 40`), message.Limits{})
	testkit.Must(t, err)
	if v, err := DecodeBody(&s, message.Limits{}); err != nil || !reflect.DeepEqual(v, &Declare{}) {
		t.Errorf("%#v, %v", v, err)
	}
	for name, w := range map[string]string{
		"no body":                        wireHeader,
		"data":                           wireData,
		"sequence":                       wireSeq,
		"discharge without txn-id":       "00 53 77 00 53 32 45",
		"discharge with three fields":    "00 53 77 00 53 32 c0 06 03 a0 01 't 41 40",
		"discharge in a map":             "00 53 77 00 53 32 c1 01 00",
		"prepare without xid":            "00 53 77 00 a3 13 'oncemq:prepare:list c0 04 01 a0 01 't",
		"discharge with a string txn-id": "00 53 77 00 53 32 c0 04 01 a1 01 't",
	} {
		s, err := message.ParseSections(wire(t, w), message.Limits{})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if v, err := DecodeBody(&s, message.Limits{}); err == nil {
			t.Errorf("%s: %#v", name, v)
		}
	}
}

// The internal number for the prepare descriptor is not recognised on the wire.
func TestPrepareHasNoNumber(t *testing.T) {
	for _, code := range []string{"80 00 00 00 00 00 00 00", "80 00 00 00 00 00 00 01"} {
		s, err := message.ParseSections(wire(t, "00 53 77 00 80 "+code+" c0 07 02 a0 01 't a0 01 'x"), message.Limits{})
		testkit.Must(t, err)
		v, err := DecodeBody(&s, message.Limits{})
		if _, ok := v.(*message.Described); !ok {
			t.Errorf("%s is %#v, %v", code, v, err)
		}
	}
}

func TestWrongSectionToDecode(t *testing.T) {
	if _, err := message.DecodeHeader(wire(t, wireProps)); err == nil {
		t.Error("properties are a header")
	}
	if _, err := message.DecodeProperties(wire(t, wireHeader), message.Limits{}); err == nil {
		t.Error("a header is properties")
	}
	if _, err := message.DecodeFooter(wire(t, wireMA), message.Limits{}); err == nil {
		t.Error("annotations are a footer")
	}
	if _, err := message.DecodeHeader(wire(t, wireHeader+"40")); err == nil {
		t.Error("trailing bytes after a header were accepted")
	}
	if h, err := message.DecodeHeader(nil); err != nil || h != message.NewHeader() {
		t.Errorf("no header is %+v, %v", h, err)
	}
	if p, err := message.DecodeProperties(nil, message.Limits{}); err != nil ||
		!reflect.DeepEqual(p, message.Properties{}) {
		t.Errorf("no properties are %+v, %v", p, err)
	}
	if m, err := message.DecodeMessageAnnotations(nil, message.Limits{}); err != nil || m != nil {
		t.Errorf("no annotations are %+v, %v", m, err)
	}
}
