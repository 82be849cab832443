package openmq

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message/jms"
)

func parse(t *testing.T, b []byte) *Packet {
	t.Helper()
	var p Packet
	if err := p.Parse(b); err != nil {
		t.Fatal(err)
	}
	return &p
}

func TestCapturedPacketsAreWrittenAgainExactly(t *testing.T) {
	for _, b := range [][]byte{capturedHello, capturedAuthenticate, capturedSend, capturedHeaders} {
		if got := parse(t, b).Append([]byte{9})[1:]; !bytes.Equal(got, b) {
			t.Errorf("\n got %x\nwant %x", got, b)
		}
	}
}

func TestParametersOfALogin(t *testing.T) {
	p := parse(t, capturedHello)
	level, _ := p.Properties.Int("JMQProtocolLevel")
	version, _ := p.Properties.String("JMQVersion")
	_, mistyped := p.Properties.Long("JMQVersion")
	got := fmt.Sprint(p.Type, p.Type.Reply(), p.Flags, p.Request, level, " ", version, " ", mistyped,
		p.Properties.Bool("JMQHAClient"), p.Properties.Bool("JMQReconnectable"), p.Properties.Has("JMQClusterID"))
	if want := "HELLO HELLO_REPLY 16 1 500 6.5.0 false true false false"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	body := parse(t, capturedAuthenticate).Body
	user, proof, err := ParseCredentials(body)
	if user != "guest" || err != nil || !bytes.Equal(AppendCredentials(nil, user, proof), body) {
		t.Error(user, proof, err)
	}
	if _, _, err := ParseCredentials(body[:len(body)-1]); !errors.Is(err, ErrMalformed) {
		t.Errorf("incomplete credentials: %v", err)
	}
}

func TestAddedPropertiesLeaveTheInputAlone(t *testing.T) {
	b := bytes.Clone(capturedAuthenticate)
	p := parse(t, b)
	p.Properties.AddLong("long", 1<<40).AddString("text", "\x00😀").AddString("huge", strings.Repeat("é", 40000))
	q := parse(t, p.Append(nil))
	_, fits := q.Properties.Int("long")
	text, _ := q.Properties.String("text")
	huge, _ := q.Properties.String("huge")
	if fits || text != "\x00😀" || huge == "" || !utf8.ValidString(huge) || !q.Properties.Has("JMQAuthType") {
		t.Errorf("%t %q %d", fits, text, len(huge))
	}
	p.Reset(Ping, 1)
	p.Properties.AddBool("only", true)
	if q = parse(t, p.Append(nil)); q.Properties.count != 1 || !bytes.Equal(b, capturedAuthenticate) {
		t.Errorf("%d properties after Reset, or the input has changed", q.Properties.count)
	}
}

func TestMalformedPacketsAreRefused(t *testing.T) {
	const properties = 0x8c
	for name, c := range map[string]struct {
		at    int
		bytes string
	}{
		"magic": {0, "AMQP"}, "version": {atVersion, "\x00\xc8"}, "negative size": {atSize, "\xff"},
		"size below the header": {atSize + 3, "\x47"}, "larger size": {atSize + 2, "\x01"},
		"properties in the header": {atPropertiesOffset + 3, "\x40"},
		"properties outside":       {atPropertiesOffset, "\x7f"},
		"properties too long":      {atPropertiesSize, "\xff"}, "item too long": {HeaderSize + 2, "\x7f"},
		"long of four bytes": {HeaderSize + 3, "\x04"}, "properties version": {properties + 3, "\x02"},
		"huge count": {properties + 4, "\x7f"}, "count too low": {properties + 7, "\x01"},
		"count too high": {properties + 7, "\x03"}, "property type": {properties + 18, "\x0a"},
	} {
		b := bytes.Clone(capturedSend)
		copy(b[c.at:], c.bytes)
		if err := new(Packet).Parse(b); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for n := range len(capturedSend) {
		if err := new(Packet).Parse(capturedSend[:n]); !errors.Is(err, ErrMalformed) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
}

func TestOversizePacketCanBeAnswered(t *testing.T) {
	if size, err := PacketSize(capturedSend[:11], 100); size != 0 || err != nil {
		t.Errorf("before the size has arrived: %d, %v", size, err)
	}
	if size, err := PacketSize(capturedSend[:12], 100); size != len(capturedSend) || !errors.Is(err, ErrTooLarge) {
		t.Errorf("%d, %v", size, err)
	}
	var p Packet
	if err := p.ParseHeader(capturedSend[:HeaderSize]); err != nil || p.Request != 7 {
		t.Errorf("request %d, %v", p.Request, err)
	}
	if err := p.ParseHeader(capturedSend[:150]); err != nil || p.Items.Transaction == 0 {
		t.Errorf("transaction %d, %v", p.Items.Transaction, err)
	}
}

func TestSystemIDsSpellMessageIDs(t *testing.T) {
	for want, address := range map[string]string{
		"ID:-2-127.0.0.1(fd:b5:f:fd:e2:0)-45024-1798": "ff000000fdb50ffde200ffff7f000001",
		"ID:-2-10.0.0.255-45024-1798":                 "00000000000000000000ffff0a0000ff",
		"ID:-2-fe80:0:0:0:0:0:a:1-45024-1798":         "fe8000000000000000000000000a0001",
	} {
		id := NewSystemID(1798, [16]byte(unhex(address)), 45024, 1<<32-2)
		back, ok := ParseMessageID([]byte(want))
		if got := id.AppendMessageID(nil); string(got) != want || !ok || back != id {
			t.Errorf("%s: spelled %s, parsed %x", want, got, back)
		}
	}
	for _, other := range []string{"", "ID:", "ID:01-10.0.0.1-1-1", "ID:1-10.0.0.256-1-1", "ID:1-10.0.0.1-1-1x"} {
		if _, ok := ParseMessageID([]byte(other)); ok {
			t.Errorf("%q was accepted", other)
		}
	}
}

func TestSenderCannotForgeADeliverySystemID(t *testing.T) {
	id := DeliverySystemID(5, 6, 7)
	if incarnation, message, ok := id.Delivery(); incarnation != 6 || message != 7 || !ok || id.Time() != 5 {
		t.Error(incarnation, message, ok)
	}
	if _, ok := MessageSystemID(&jms.Message{MessageID: id.AppendMessageID(nil), Timestamp: 5}); ok {
		t.Error("the id was taken for a sender's")
	}
}

func TestBodiesOfRequests(t *testing.T) {
	xid := Xid{Format: -1, Global: bytes.Repeat([]byte{1}, 64), Branch: []byte{2}}
	encoded := xid.Append(nil)
	if got, err := ParseXid(encoded); err != nil || !reflect.DeepEqual(got, xid) || encoded[72] != 2 {
		t.Error(got, err)
	}
	ack := Ack{Consumer: 3, ID: SystemID{31: 4}}
	if got, err := ParseAcks(nil, AppendAck(AppendAck(nil, Ack{}), ack)); err != nil || len(got) != 2 || got[1] != ack {
		t.Error(got, err)
	}
	encoded[5] = 65
	_, longPart := ParseXid(encoded)
	_, shortXid := ParseXid(encoded[1:])
	_, shortAck := ParseAcks(nil, make([]byte, 39))
	_, shortID := ParseSystemIDs(nil, make([]byte, 33))
	for i, err := range []error{longPart, shortXid, shortAck, shortID} {
		if !errors.Is(err, ErrMalformed) {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

func TestPortMap(t *testing.T) {
	services := []Service{{"jms", false, 5672}, {"ssljms", true, 5671}}
	text := AppendPortMap(nil, "oncemq", services...)
	if string(text) != "101 oncemq 301\njms tcp NORMAL 5672\nssljms tls NORMAL 5671\n.\n" {
		t.Errorf("%q", text)
	}
}

// FuzzPacket checks that no bytes upset a parser, and that an accepted packet survives being written again.
func FuzzPacket(f *testing.F) {
	for _, b := range [][]byte{capturedHello, capturedAuthenticate, capturedSend, AppendPortMap(nil, "b", Service{})} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var p Packet
		_, _ = ParseMessageID(b)
		_ = p.ParseHeader(b)
		if p.Parse(b) != nil {
			return
		}
		_, _ = p.Properties.String("JMQVersion")
		_, _, _ = ParseCredentials(p.Body)
		_, _ = ParseXid(p.Body)
		_, _ = ParseAcks(nil, p.Body)
		written := p.Append(nil)
		if again := parse(t, written); !bytes.Equal(again.Append(nil), written) || !bytes.Equal(again.Body, p.Body) {
			t.Fatalf("%x is written as %x", b, written)
		}
	})
}
