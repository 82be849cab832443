package openmq

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message/jms"
)

const testLimit = 1 << 20

func readMessage(t *testing.T, p *Packet) *jms.Message {
	t.Helper()
	var m jms.Message
	if err := p.ReadMessage(&m, testLimit); err != nil {
		t.Fatal(err)
	}
	return &m
}

// deliver stores m, and returns the packet that a consumer gets.
func deliver(t *testing.T, m *jms.Message) *Packet {
	t.Helper()
	var stored jms.Message
	if err := stored.Read(m.Append(nil), nil, 0); err != nil {
		t.Fatal(err)
	}
	id, ok := MessageSystemID(&stored)
	if !ok {
		id = DeliverySystemID(stored.Timestamp, 1, 2)
	}
	b, err := AppendMessage([]byte{9}, &stored, &Envelope{ID: id, Request: 3, DeliveryCount: 1})
	if err != nil {
		t.Fatal(err)
	}
	return parse(t, b[1:])
}

func describe(fields jms.Fields) string {
	var all []string
	for _, f := range fields {
		all = append(all, fmt.Sprintf("%s=%d:%x%s", f.Name, f.Value.Kind, f.Value.Bits, f.Value.Data))
	}
	return strings.Join(all, " ")
}

func TestHeadersSurviveStorage(t *testing.T) {
	sent := parse(t, capturedHeaders)
	m := readMessage(t, sent)
	const id = "ID:311-127.0.0.1(ee:dc:69:21:67:78)-39278-1798251156763"
	if string(m.MessageID) != id || string(m.GroupID) != "g" || m.To.Kind != jms.Queue || m.Durable {
		t.Errorf("%+v", m)
	}
	sent.Request, sent.Items.Producer, sent.Items.DeliveryCount = 3, 0, 1
	if got, want := deliver(t, m).Append(nil), sent.Append(nil); !bytes.Equal(got, want) {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}

func TestCapturedBodies(t *testing.T) {
	for _, c := range []struct {
		p    Packet
		want string
	}{
		{
			Packet{Type: MapMessage, Body: capturedMap},
			"nil=0:0 b=2:1 s=3:2 c=4:78 d=8:4004000000000000 t=9:0a\x00é😀 f=7:3fc00000 i=5:3 i2=5:3 " +
				"y=10:0\x01\x02 z=1:1 l=6:4",
		},
		{Packet{Type: StreamMessage, Body: capturedStream}, "=5:1 =5:2 =9:0a =9:0a =10:0\x09 =0:0"},
		{Packet{Type: StreamMessage}, ""},
		{Packet{Type: TextMessage, Flags: FlagCompressed, Body: capturedZlib}, strings.Repeat("a", 32)},
		{Packet{Type: ObjectMessage, Body: []byte("not parsed")}, "not parsed"},
	} {
		sent := readMessage(t, &c.p)
		delivered := deliver(t, sent)
		for _, m := range []*jms.Message{sent, readMessage(t, delivered)} {
			if got := describe(m.Items) + string(m.Body); got != c.want || delivered.Type != c.p.Type {
				t.Errorf("%v as %v:\n got %q\nwant %q", c.p.Type, delivered.Type, got, c.want)
			}
		}
	}
}

func TestWriterAssignsHandlesAsJavaDoes(t *testing.T) {
	m := readMessage(t, &Packet{Type: MapMessage, Body: capturedMap})
	// Java refers back to the Integer that it has written before, and the writer makes a new one.
	want := bytes.Replace(capturedMap, unhex("71007e0017"), unhex("7371007e001600000003"), 1)
	if got := deliver(t, m).Body; !bytes.Equal(got, want) {
		t.Errorf("\n got %x\nwant %x", got, want)
	}
	fields, err := ParseHashtable(AppendHashtable(nil, jms.Fields{{Name: []byte("State"), Value: jms.Int(7)}}))
	if describe(fields) != "State=5:7" || err != nil {
		t.Error(describe(fields), err)
	}
}

func TestMessageOfAnotherProtocol(t *testing.T) {
	long := bytes.Repeat([]byte("\x00"), 40000) // twice as long in modified UTF-8
	m := jms.Message{
		Type: jms.BodyStream, Timestamp: 5, MessageID: []byte("ID:other"), JMSType: bytes.Repeat([]byte("é"), 16383),
		To:      jms.Destination{Name: []byte("t😀"), Kind: jms.Topic},
		ReplyTo: jms.Destination{Name: []byte("r"), Kind: jms.TemporaryTopic},
		Items:   jms.Fields{{Value: jms.String(long)}},
	}
	m.Properties.Add([]byte("char"), jms.Char('é'))
	m.Properties.Add([]byte("bytes"), jms.Bytes([]byte{0xab}))
	m.Properties.Add([]byte("null"), jms.Value{})
	m.Properties.Add([]byte("long"), jms.String(long))
	m.Properties.Add([]byte(propertyDeliveryCount), jms.Int(2))
	p := deliver(t, &m)
	got := readMessage(t, p)
	if string(p.Items.MessageID) != "other" || string(p.Items.Destination) != "t😀" || got.Timestamp != 5 ||
		got.To.Kind != jms.Topic || got.ReplyTo.Kind != jms.TemporaryTopic || len(got.JMSType) != maxItem-1 ||
		describe(got.Items) != describe(m.Items) {
		t.Errorf("%.200q", fmt.Sprint(got))
	}
	if want := "char=9:0é bytes=9:0ab long=9:0" + string(long); describe(got.Properties) != want {
		t.Errorf("%.200q", describe(got.Properties))
	}
}

func TestOverlongHeaderOrNameIsRefused(t *testing.T) {
	long := bytes.Repeat([]byte("\x00"), maxItem+1)
	for i, m := range []jms.Message{
		{MessageID: long},
		{CorrelationID: long},
		{JMSType: long},
		{To: jms.Destination{Name: long}},
		{ReplyTo: jms.Destination{Name: long}},
		{Properties: jms.Fields{{Name: long, Value: jms.Int(1)}}},
	} {
		if b, err := AppendMessage(nil, &m, &Envelope{}); !errors.Is(err, ErrTooLarge) || len(b) > 0 {
			t.Errorf("message %d: got %d bytes and %v", i, len(b), err)
		}
	}
}

func TestOnlyDataIsAcceptedInJavaStreams(t *testing.T) {
	const number = "\x72\x00\x10java.lang.Number\x86\xac\x95\x1d\x0b\x94\xe0\x8b\x02\x00\x00\x78"
	integer := "\x73\x72" + classes[jms.KindInt].descriptor
	for name, stream := range map[string]string{
		"another class":        "\x73\x72\x00\x0cjava.net.URL\x96\x25\x37\x36\x1a\xfc\xe4\x72\x02\x00\x00\x78\x70",
		"a map inside":         string(capturedMap[4:]),
		"an abstract class":    "\x73" + number + "\x70",
		"no parent":            integer + "\x70\x00\x00\x00\x01",
		"its own parent":       integer + "\x71\x00\x7e\x00\x00\x00\x00\x00\x01",
		"a chain of parents":   integer + strings.Repeat(number, 1000),
		"a class as a value":   integer + number + "\x70\x00\x00\x00\x01\x71\x00\x7e\x00\x00",
		"a value as a class":   "\x74\x00\x00\x73\x71\x00\x7e\x00\x00",
		"a forward reference":  "\x71\x00\x7e\x00\x00",
		"a negative reference": "\x71\x00\x00\x00\x00",
		"a huge string":        "\x7c\x7f\xff\xff\xff\xff\xff\xff\xff",
		"a huge array":         "\x75\x72" + classes[classBytes].descriptor + "\x70\xff\xff\xff\xff",
		"invalid text":         "\x74\x00\x01\xff",
		"block data":           "\x77\x01\x00",
	} {
		p := Packet{Type: StreamMessage, Body: []byte(javaMagic + stream)}
		if err := p.ReadMessage(new(jms.Message), testLimit); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for n := 1; n < len(capturedMap); n++ {
		p := Packet{Type: MapMessage, Body: capturedMap[:n]}
		if err := p.ReadMessage(new(jms.Message), testLimit); !errors.Is(err, ErrMalformed) {
			t.Errorf("the first %d bytes of a map: %v", n, err)
		}
	}
}

func TestExpansionIsLimited(t *testing.T) {
	text := appendJavaValues(nil, jms.Field{Value: jms.String(make([]byte, 1000))})
	for name, c := range map[string]struct {
		p     Packet
		limit int
	}{
		"references": {Packet{Type: StreamMessage, Body: slices.Concat(text, unhex("71007e0000 71007e0000"))}, 2999},
		"zlib":       {Packet{Type: TextMessage, Flags: FlagCompressed, Body: capturedZlib}, 31},
		"plain":      {Packet{Type: BytesMessage, Body: make([]byte, 10)}, 9},
	} {
		if err := c.p.ReadMessage(new(jms.Message), c.limit); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s above the limit: %v", name, err)
		}
		if err := c.p.ReadMessage(new(jms.Message), c.limit+1); err != nil {
			t.Errorf("%s at the limit: %v", name, err)
		}
	}
	p := Packet{Type: StreamMessage, Body: []byte(javaMagic + strings.Repeat("\x70", jms.MaxFields+1))}
	if err := p.ReadMessage(new(jms.Message), 64<<20); !errors.Is(err, ErrTooLarge) {
		t.Errorf("too many values: %v", err)
	}
}

func TestTextMessageConvertsWithoutAllocating(t *testing.T) {
	var p Packet
	var m jms.Message
	var stored, out []byte
	if n := testing.AllocsPerRun(10, func() {
		err := errors.Join(p.Parse(capturedHeaders), p.ReadMessage(&m, testLimit))
		stored = m.Append(stored[:0])
		if err != nil || m.Read(stored, nil, 0) != nil {
			t.Fatal(err)
		}
		id, _ := MessageSystemID(&m)
		out, _ = AppendMessage(out[:0], &m, &Envelope{ID: id})
		p.Reset(SendReply, 1)
		p.Properties.AddInt("JMQStatus", StatusOK)
		out = p.Append(out)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzJavaStream checks that the values of an accepted map or stream survive storage and delivery.
func FuzzJavaStream(f *testing.F) {
	f.Add(capturedMap, true)
	f.Add(capturedStream, false)
	f.Fuzz(func(t *testing.T, body []byte, isMap bool) {
		p := Packet{Type: StreamMessage, Body: body}
		if isMap {
			p.Type = MapMessage
		}
		var m jms.Message
		if p.ReadMessage(&m, testLimit/8) != nil {
			return
		}
		if got := describe(readMessage(t, deliver(t, &m)).Items); got != describe(m.Items) {
			t.Fatalf("\n got %q\nwant %q", got, describe(m.Items))
		}
	})
}

// FuzzConversion checks that any accepted packet, and any stored message, is delivered as a valid message packet.
func FuzzConversion(f *testing.F) {
	f.Add(capturedHeaders)
	f.Add((&Packet{Type: BytesMessage, Flags: FlagCompressed, Body: capturedZlib}).Append(nil))
	f.Add((&jms.Message{Type: jms.BodyMap, Properties: jms.Fields{{}}, Items: jms.Fields{{}}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var p Packet
		var m jms.Message
		fromClient := p.Parse(b) == nil && p.ReadMessage(&m, testLimit/8) == nil
		if len(b) > maxItem/4 || !fromClient && m.Read(b, nil, 0) != nil {
			return
		}
		got := readMessage(t, deliver(t, &m))
		m.Properties = slices.DeleteFunc(m.Properties, func(f jms.Field) bool { return f.Value.Kind == jms.KindNull })
		if m.Type != jms.BodyNone && got.Type != m.Type || describe(got.Items) != describe(m.Items) ||
			fromClient && (len(got.Properties) != len(m.Properties) || got.Expiration != max(0, m.Expiration)) {
			t.Fatalf("\n got %+v\nwant %+v", got, m)
		}
	})
}
