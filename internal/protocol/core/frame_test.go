package core

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var allVersions = []Version{124, 129, 130, 131, 132, 133, 134, 135, 136}

// capture is a frame of a real client or server.
type capture struct {
	version Version
	name    string
	frame   []byte
}

func captures(t testing.TB) (all []capture) {
	t.Helper()
	text, err := os.ReadFile("testdata/frames.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); words[0] != "#" {
			version, _ := strconv.Atoi(words[0])
			frame, err := hex.DecodeString(words[2])
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, capture{Version(version), words[1], frame})
		}
	}
	return all
}

func captured(t testing.TB, v Version, name string) []byte {
	t.Helper()
	for _, c := range captures(t) {
		if c.version == v && c.name == name {
			return c.frame
		}
	}
	t.Fatalf("no capture of %s in version %d", name, v)
	return nil
}

func decode(t testing.TB, v Version, frame []byte) Packet {
	t.Helper()
	f, n, err := ParseFrame(frame, len(frame))
	if err != nil || n != len(frame) {
		t.Fatalf("parsed %d of %d bytes: %v", n, len(frame), err)
	}
	p, err := (&Codec{Version: v}).Decode(f)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func encode(v Version, p Packet) []byte { return (&Codec{Version: v}).Append(nil, 11, p) }

func TestCapturedFramesAreWrittenAsTheyWereRead(t *testing.T) {
	t.Parallel()
	// These end in optional fields that are not written.
	shorter := []string{"CREATE_QUEUE_V2", "CREATE_SHARED_QUEUE_V2", "QUEUE_QUERY_RESP_V3", "CHECK_FAILOVER"}
	sameTruth := func(a, b byte) bool { return a == b || a == 1 && b == 0xff || a == 0xff && b == 1 }
	for _, c := range captures(t) {
		if c.name == "BINDING_QUERY_RESP_V5" { // it has queue defaults, which are written as null
			continue
		}
		got, want := encode(c.version, decode(t, c.version, c.frame)), c.frame
		if slices.Contains(shorter, c.name) {
			want = want[:min(len(got), len(want))]
		}
		if got[4] != want[4] || !slices.EqualFunc(got[FrameHeaderSize:], want[FrameHeaderSize:], sameTruth) {
			t.Errorf("%s in version %d:\n got %x\nwant %x", c.name, c.version, got, c.frame)
		}
	}
}

func TestCapturedFramesDecodeToTheirFields(t *testing.T) {
	t.Parallel()
	xid := Xid{Format: 7, Global: []byte("g1"), Branch: []byte("b")}
	for _, c := range []struct {
		version Version
		name    string
		want    Packet
	}{
		{136, "CREATESESSION_V2", &CreateSession{
			Name: "2cbf8e85-00d2-11f2-9638-02fc00000001", Channel: 10, Version: 136, User: "alice", Password: "secret",
			MinLarge: 102400, ConfirmationWindow: -1,
		}},
		{136, "UNIQUE_METADATA", &Metadata{Unique: true, Key: "jms-client-id", Value: "app.1", WantsReply: true}},
		{136, "CREATE_QUEUE_V2", &CreateQueue{
			Address: "q", Queue: "q", Durable: true, WantsReply: true, AutoCreated: true, Routing: Anycast,
			MaxConsumers: -1,
		}},
		{136, "CREATE_SHARED_QUEUE_V2", &CreateQueue{
			Shared: true, Address: "t", Queue: `app\.1.sd`, Durable: true, WantsReply: true, MaxConsumers: -1,
		}},
		{124, "CREATE_QUEUE", &CreateQueue{
			Address: "jms.topic.ht", Queue: `app\.1.sub`, Filter: "n = 1 AND __HQ_CID<>'app.1'", Durable: true,
			WantsReply: true, Routing: RoutingUnsaid, MaxConsumers: -1,
		}},
		{136, "BINDING_QUERY_RESP_V5", &AddressInfo{
			AutoCreateQueues: true, AutoCreateAddresses: true, MaxConsumers: -1,
		}},
		{136, "COMMIT", &Commit{Correlation: -7}},
		{124, "COMMIT", &Commit{Correlation: NoCorrelation}},
		{136, "INDIVIDUAL_ACK", &Ack{Individual: true, Message: 50}},
		{136, "XA_COMMIT", &XACall{Op: TypeXACommit, Xid: xid}},
		{136, "XA_INDOUBT_RESP", &XARecovered{Xids: []Xid{xid}}},
	} {
		if got := decode(t, c.version, captured(t, c.version, c.name)); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s in version %d:\n got %+v\nwant %+v", c.name, c.version, got, c.want)
		}
	}
}

func TestLayoutsFollowTheVersion(t *testing.T) {
	t.Parallel()
	type layout struct {
		from Version
		typ  Type
		size int // of the fields
	}
	for _, c := range []struct {
		packet  Packet
		layouts []layout
	}{
		{&OK{}, []layout{{124, 21, 0}, {130, 21, 8}}},
		{&Exception{}, []layout{{124, 20, 5}, {130, 20, 13}}},
		{&Commit{Correlation: -2}, []layout{{124, 43, 0}, {132, 43, 8}}},
		{&Commit{Correlation: NoCorrelation}, []layout{{124, 43, 0}}},
		{&Send{}, []layout{{124, 71, 39}, {129, 71, 35}, {130, 71, 43}, {134, 71, 47}}},
		{&CreateConsumer{}, []layout{{124, 40, 15}, {130, 40, 19}}},
		{&Topology{}, []layout{{124, 114, 17}, {131, -17, 22}}},
		{&Disconnect{}, []layout{{124, 11, 1}, {131, -19, 4}}},
		{&QueueInfo{}, []layout{{124, 46, 18}, {129, -14, 26}}},
		{&AddressInfo{}, []layout{{124, 50, 5}, {129, -15, 18}, {135, -22, 20}}},
	} {
		for _, v := range allVersions {
			var want layout
			for _, l := range c.layouts {
				if l.from <= v {
					want = l
				}
			}
			frame := encode(v, c.packet)
			if typ, size := Type(frame[4]), len(frame)-FrameHeaderSize; typ != want.typ || size != want.size {
				t.Errorf("%T in version %d is %v with %d bytes, want %+v", c.packet, v, typ, size, want)
			}
		}
	}
}

func TestTextsOfEveryLengthSurvive(t *testing.T) {
	t.Parallel()
	for _, units := range []int{0, 1, 8, 9, 4094, 4095, 70000} {
		for _, char := range []string{"a", "€", "\x00"} {
			want := &Metadata{Key: strings.Repeat(char, units), Value: "nine chars 😀"}
			if got := decode(t, Newest, encode(Newest, want)); !reflect.DeepEqual(got, want) {
				t.Errorf("a text of %d times %q changed", units, char)
			}
		}
	}
}

func TestTopologyNamesEachVendorsConnector(t *testing.T) {
	t.Parallel()
	for v, want := range map[Version][2]string{
		124: {"org.hornetq.", "ssl-enabled"}, 136: {"org.apache.", "sslEnabled"},
	} {
		sent := &Topology{Node: "a", Live: NewConnector(v, "a", "::1", 5672, true), Last: true}
		got := decode(t, v, encode(v, sent)).(*Topology)
		if got.Backup != nil || !got.Last || got.Live.HostPort() != "[::1]:5672" ||
			!strings.HasPrefix(got.Live.Factory, want[0]) || got.Live.Get(want[1]) != "true" {
			t.Errorf("version %d: %+v with %+v", v, got, got.Live)
		}
	}
}

func TestQueueSettingsThatChangeBehaviourAreNamed(t *testing.T) {
	t.Parallel()
	frame := encode(Newest, &CreateQueue{Address: "q", Queue: "q"})
	frame = append(frame, 0xff, 0, 0xff, 0xff) // not exclusive; last-value
	frame = appendName(append(frame, 1), []byte("key"))
	frame = append(frame, 0, 0xff, 0, 0, 0, 0) // no non-destructive; consumers-before-dispatch 0
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	got := decode(t, Newest, frame).(*CreateQueue).Unsupported
	if want := []string{"last-value", "last-value-key"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFrameLengthsAreCheckedBeforeTheFrameArrives(t *testing.T) {
	t.Parallel()
	for length, want := range map[int32]error{-1: ErrMalformed, 8: ErrMalformed, 9: nil, 96: nil, 97: ErrTooLarge} {
		_, n, err := ParseFrame(binary.BigEndian.AppendUint32(nil, uint32(length)), 100)
		if n != 0 || !errors.Is(err, want) {
			t.Errorf("length %d: %d, %v, want %v", length, n, err, want)
		}
	}
}

func TestWrongFieldsAreRefused(t *testing.T) {
	t.Parallel()
	huge := []byte{0x7f, 0xff, 0xff, 0xff}
	for name, f := range map[string]Frame{
		"a long name":     {Type: TypeQueueQuery, Fields: huge},
		"a negative text": {Type: TypeMetadata, Fields: []byte{0xff, 0xff, 0xff, 0xff}},
		"an odd name":     {Type: TypeQueueQuery, Fields: []byte{0, 0, 0, 1, 'q'}},
		"a long list":     {Type: TypeXARecovered, Fields: huge},
		"a long body":     {Type: TypeSend, Fields: huge},
		"a negative body": {Type: TypeSend, Fields: make([]byte, 60)},
		"a short ack":     {Type: TypeAck, Fields: make([]byte, 16)},
		"many properties": {Type: TypeSendLarge, Fields: slices.Concat(make([]byte, 29), []byte{1}, huge)},
	} {
		if _, err := (&Codec{Version: Newest}).Decode(f); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := (&Codec{Version: Newest}).Decode(Frame{Type: 91}); !errors.Is(err, ErrUnknownType) {
		t.Errorf("a replication packet: %v", err)
	}
}

// FuzzDecode checks that whatever decodes is written in a form that decodes to the same bytes again.
func FuzzDecode(f *testing.F) {
	for _, c := range captures(f) {
		f.Add(uint8(slices.Index(allVersions, c.version)), c.frame[4], c.frame[FrameHeaderSize:])
	}
	f.Fuzz(func(t *testing.T, version, typ uint8, fields []byte) {
		v := allVersions[int(version)%len(allVersions)]
		p, err := (&Codec{Version: v}).Decode(Frame{Type: Type(typ), Fields: fields})
		if err != nil {
			return
		}
		first := encode(v, p)
		if second := encode(v, decode(t, v, first)); !bytes.Equal(first, second) {
			t.Fatalf("%x became %x", first, second)
		}
	})
}
