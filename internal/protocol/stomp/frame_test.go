package stomp

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// readAll feeds a stream to a Reader in pieces, as a host does, and returns copies of its frames.
func readAll(v Version, stream []byte, piece int) (frames []Frame, err error) {
	r := Reader{Version: v, MaxBody: 100}
	var held []byte
	for chunk := range slices.Chunk(stream, piece) {
		for held = append(held, chunk...); ; {
			n, complete, err := r.Next(held)
			if err != nil {
				return frames, err
			}
			held = held[n:]
			if !complete {
				break
			}
			f := r.Frame
			frames = append(frames, Frame{f.Command, append([]Header{}, f.Headers...), append([]byte{}, f.Body...)})
		}
	}
	return frames, nil
}

func TestEachVersionReadsItsOwnEncoding(t *testing.T) {
	for _, c := range []struct {
		v            Version
		stream, want string
	}{
		{V10, "SEND\na: x\\c:y\n\nhi\x00", `SEND [{"a" "x\\c:y"}] "hi"`},
		{V10, "SEND\r\na:b\r\n\r\n\x00", `SEND [{"a" "b"}] ""`},
		{V11, "SEND\na\\c: x\\n\\\\n\r\n\n\x00", `SEND [{"a:" " x\n\\n\r"}] ""`},
		{V12, "\n\r\nSEND\na:\\r\r\na:2\nb:\n\r\n\x00\n", `SEND [{"a" "\r"} {"b" ""}] ""`},
		{V12, "STOMP\npasscode: a\\c\\x\n\n\x00", `STOMP [{"passcode" " a\\c\\x"}] ""`},
		{V12, "SEND\ncontent-length:2\n\n\x00\x00\x00", `SEND [{"content-length" "2"}] "\x00\x00"`},
	} {
		for _, piece := range []int{1, 1000} {
			frames, err := readAll(c.v, []byte(c.stream), piece)
			if err != nil || len(frames) != 1 {
				t.Fatalf("%q: %d frames, %v", c.stream, len(frames), err)
			}
			if got := fmt.Sprintf("%s %q %q", frames[0].Command, frames[0].Headers, frames[0].Body); got != c.want {
				t.Errorf("%q in %v is %s, want %s", c.stream, c.v, got, c.want)
			}
		}
	}
}

func TestNoHeaderBreaksAFrame(t *testing.T) {
	f := Frame{Command: "MESSAGE", Headers: []Header{{"a:b", "\\:\r\n\x00"}}, Body: []byte{0}}
	for v, header := range map[Version]string{
		V10: "a\\cb:\\:\r\\n\uFFFD", V11: "a\\cb:\\\\\\c\r\\n\uFFFD", V12: "a\\cb:\\\\\\c\\r\\n\uFFFD",
	} {
		if got, want := string(f.Append(nil, v)), "MESSAGE\n"+header+"\ncontent-length:1\n\n\x00\x00\n"; got != want {
			t.Errorf("%v: %q, want %q", v, got, want)
		}
	}
}

func TestBadFramesAreExplained(t *testing.T) {
	for stream, want := range map[string]string{
		"SEND\nab\n\n\x00":                            "lacks a name or a colon",
		"SEND\na:\\t\n\n\x00":                         "an escape that STOMP 1.1 lacks",
		"SEND\na:\\r\n\n\x00":                         "an escape that STOMP 1.1 lacks",
		"SEND\na:\xff\n\n\x00":                        "not UTF-8",
		"SEND\na:b\n\x00":                             "ends before the empty line",
		"SEND\ncontent-length:-1\n\n\x00":             "not a number of bytes",
		"SEND\ncontent-length:1\n\né\x00":             "counts bytes, not characters",
		"SEND\ncontent-length:101\n\n":                "body may have 100 bytes",
		"SEND\n\n" + strings.Repeat("x", 101):         "body may have 100 bytes",
		"SEND\na:" + strings.Repeat("x", MaxHead):     "headers may have 65536 bytes",
		"SEND\n" + strings.Repeat("a:\n", 257) + "\n": "may have 256 headers",
	} {
		if _, err := readAll(V11, []byte(stream), 50); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %s", stream, err, want)
		}
	}
}

func TestNewestCommonVersionIsChosen(t *testing.T) {
	for offer, want := range map[string]string{"1.2, 1.0": "1.2 true", "1.0,1.1,2.0": "1.1 true", "2.0": "1.0 false"} {
		if got := fmt.Sprint(Negotiate(&Frame{Headers: []Header{{"accept-version", offer}}})); got != want {
			t.Errorf("%s: %s, want %s", offer, got, want)
		}
	}
}

func TestJMSValuesBecomeText(t *testing.T) {
	var m jms.Message
	m.Reset()
	m.Type = jms.BodyMap
	for i, v := range []jms.Value{jms.Float(0.1), jms.Double(math.NaN()), jms.Bool(true), jms.Bytes([]byte{1}), {}} {
		m.Items.Add([]byte{'a' + byte(i)}, v)
	}
	m.Properties.Add([]byte("n"), jms.Long(-7))
	m.Properties.Add([]byte("content-length"), jms.Int(1))
	m.Properties.Add([]byte("priority"), jms.Int(1))
	f := Frame{Command: "MESSAGE"}
	f.AddMessage(&m, nil)
	want := "MESSAGE\ncontent-length:48\ncontent-type:application/json\npriority:4\npersistent:false\nexpires:0\n" +
		"n:-7\n\n" + `{"a":0.1,"b":"NaN","c":true,"d":"AQ==","e":null}` + "\x00\n"
	if got := string(f.Append(nil, V12)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAMQPValuesBecomeJSONAndBytesStayBytes(t *testing.T) {
	nested := message.AppendAMQPValue(nil, message.Map{{Key: int32(1), Value: message.List{"ä", math.Inf(1), nil}}})
	for _, c := range []struct {
		stored []byte
		want   string
	}{
		{nested, `{"1":["ä","+Inf",null]}`},
		{message.AppendAMQPValue(nil, int64(5)), "5"},
		{message.AppendData(nil, nested), string(nested)},
		{message.AppendAMQPValue(nil, nested), string(nested)},
	} {
		var m jms.Message
		var f Frame
		err := m.Read(c.stored, nil, 0)
		f.AddMessage(&m, c.stored)
		if err != nil || string(f.Body) != c.want {
			t.Errorf("got %q, %v; want %q", f.Body, err, c.want)
		}
	}
}

// The frames of a stream do not depend on how it is cut. Each survives being written and read, and its message being
// stored and delivered.
func FuzzReader(f *testing.F) {
	f.Add([]byte("SEND\na\\c:\\n\ncontent-length:2\npriority:9\n\n\x00x\x00\nACK\r\nid:1\r\n\r\n\x00"), byte(2), byte(3))
	f.Add([]byte("SEND\ncontent-type:text/plain\nexpiration:5\nJMSXGroupSeq:-1\n\nhi\x00"), byte(0), byte(0))
	f.Fuzz(func(t *testing.T, stream []byte, version, piece byte) {
		v := Version(version % 3)
		frames, err := readAll(v, stream, len(stream)+1)
		cut, cutErr := readAll(v, stream, int(piece)+1)
		if !reflect.DeepEqual(frames, cut) ||
			(err == nil) != (cutErr == nil) {
			t.Fatalf("whole: %q, %v; in pieces: %q, %v", frames, err, cut, cutErr)
		}
		for _, frame := range frames {
			frame.Command = "SEND"
			written := frame.Append(nil, V12)
			if again, err := readAll(V12, written, 7); len(written) < MaxHead && !reflect.DeepEqual(again, []Frame{frame}) {
				t.Fatalf("%q comes back as %q, %v", frame, again, err)
			}
			checkDelivery(t, &frame, v)
		}
	})
}

func checkDelivery(t *testing.T, sent *Frame, v Version) {
	var in, out jms.Message
	if sent.ToMessage(&in, 1) != nil {
		return
	}
	stored := in.Append(nil)
	if err := out.Read(stored, nil, 0); err != nil {
		t.Fatalf("%q is stored malformed: %v", sent, err)
	}
	f := Frame{Command: "MESSAGE"}
	f.AddMessage(&out, stored)
	written := f.Append(nil, v)
	if size := FrameSize(append(written, written...)); size != len(written) || !bytes.Equal(f.Body, sent.Body) {
		t.Fatalf("%q is delivered as %q, measured as %d bytes", sent, written, size)
	}
}
