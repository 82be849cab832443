package amqp

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
)

// The fuzzing limits are small, so that excessive memory use shows at once.
var (
	fuzzLimits      = message.Limits{MaxElements: 4096, MaxBytes: 1 << 18}
	fuzzFrameLimits = FrameLimits{MaxFrameSize: 1 << 16, Values: fuzzLimits}
)

// checkMemory limits what a decode under fuzzLimits may allocate: twice the estimate, which allows for the
// test's own noise, plus 20 bytes for each byte of input.
func checkMemory(t *testing.T, input []byte, fn func()) {
	t.Helper()
	if used := memory(fn); used > 2<<18+20*uint64(len(input))+64<<10 {
		t.Errorf("%d bytes of memory for an input of %d", used, len(input))
	}
}

func checkDecodeError(t *testing.T, err error) {
	t.Helper()
	var de *message.DecodeError
	if err != nil && !errors.Is(err, ErrShort) && (!errors.As(err, &de) || de.What == "" ||
		de.Condition != ErrCondDecodeError && de.Condition != ErrCondFramingError) {
		t.Errorf("an error of another kind: %v", err)
	}
}

// same compares values by their encodings, so that a NaN equals itself.
func same(a, b any) bool {
	return bytes.Equal(message.AppendValue(nil, a), message.AppendValue(nil, b))
}

func FuzzValue(f *testing.F) {
	for _, g := range goldenValues {
		f.Add(wire(f, g.wire))
	}
	for _, h := range hostileValues {
		if b := hostileValue(f, h); len(b) < 10_000 {
			f.Add(b)
		}
	}
	f.Add(message.AppendValue(nil, math.NaN()))
	f.Fuzz(func(t *testing.T, b []byte) {
		var v any
		var n int
		var err error
		checkMemory(t, b, func() { v, n, err = message.DecodeValue(b, fuzzLimits) })
		checkDecodeError(t, err)
		skipped, skipErr := message.SkipValue(b, fuzzLimits)
		checkDecodeError(t, skipErr)
		if err != nil {
			return
		}
		if skipErr != nil || skipped != n {
			t.Fatalf("decoded %d bytes, skipped %d, %v", n, skipped, skipErr)
		}
		if err := message.CheckValue(v); err != nil {
			t.Fatalf("decoded what can't be written: %v", err)
		}
		out := message.AppendValue(nil, v)
		if len(out) > n && !hasZeroWidth(v) {
			t.Errorf("written longer: %x became %x", b[:n], out)
		}
		again, m, err := message.DecodeValue(out, message.Limits{MaxElements: 1 << 30, MaxBytes: 1 << 30})
		if err != nil || m != len(out) || !same(v, again) {
			t.Fatalf("%x became %x, read as %#v, %v", b[:n], out, again, err)
		}
		if !same(v, message.CloneValue(v)) {
			t.Errorf("the clone of %#v is %#v", v, message.CloneValue(v))
		}
	})
}

// hasZeroWidth reports whether v contains an array. The input may have encoded an array with zero-width
// elements or with short compounds, which we never write.
func hasZeroWidth(v any) bool {
	switch x := v.(type) {
	case message.Array:
		return true
	case message.List:
		for _, e := range x {
			if hasZeroWidth(e) {
				return true
			}
		}
	case message.Map:
		for i := range x {
			if hasZeroWidth(x[i].Key) || hasZeroWidth(x[i].Value) {
				return true
			}
		}
	case *message.Described:
		return hasZeroWidth(x.Descriptor) || hasZeroWidth(x.Value)
	}
	return false
}

func FuzzFrame(f *testing.F) {
	for _, g := range goldenFrames {
		f.Add(wire(f, g.wire))
	}
	for _, g := range goldenComposites {
		b := wire(f, g.wire)
		f.Add(frameOf(FrameAMQP, b))
		if p, ok := g.want.(Performative); ok && p.frameType() == FrameSASL {
			f.Add(frameOf(FrameSASL, b))
		}
		if s, ok := g.want.(DeliveryState); ok {
			f.Add(AppendFrame(nil, 1, &Transfer{State: s}, []byte("payload")))
		}
	}
	for _, h := range append(append([]hostile{}, hostileFrames...), hostileWhole...) {
		f.Add(wire(f, h.wire))
	}
	for _, h := range hostileBodies {
		f.Add(frameOf(FrameAMQP, wire(f, h.wire)))
	}
	for _, line := range traceLines(f, "qpid-jms-2.10.txt") {
		if m := jmsLine.FindStringSubmatch(line); m[1] == "Transfer" {
			f.Add(AppendFrame(nil, 1, &Transfer{DeliveryTag: []byte{0}}, unescape(m[4])))
		}
	}
	var d Decoder
	d.Limits = fuzzFrameLimits
	f.Fuzz(func(t *testing.T, b []byte) {
		var fr Frame
		var n int
		var err error
		checkMemory(t, b, func() { fr, n, err = DecodeFrame(b, fuzzFrameLimits) })
		checkDecodeError(t, err)
		reused, m, err2 := d.Decode(b)
		if m != n || (err == nil) != (err2 == nil) {
			t.Fatalf("the reused decoder takes %d bytes, %v; a new one %d, %v", m, err2, n, err)
		}
		if err != nil {
			if n != 0 || fr.Body != nil {
				t.Errorf("an error with a frame: %+v", fr)
			}
			return
		}
		out := AppendFrame(nil, fr.Channel, fr.Body, fr.Payload)
		if got := AppendFrame(nil, reused.Channel, reused.Body, reused.Payload); !bytes.Equal(got, out) {
			t.Fatalf("the reused decoder read %x, a new one %x", got, out)
		}
		wide := FrameLimits{MaxFrameSize: 1 << 30, Values: message.Limits{MaxElements: 1 << 30, MaxBytes: 1 << 30}}
		again, _, err := DecodeFrame(out, wide)
		if err != nil {
			t.Fatalf("%x became %x: %v", b[:n], out, err)
		}
		if third := AppendFrame(nil, again.Channel, again.Body, again.Payload); !bytes.Equal(third, out) {
			t.Fatalf("%x became %x, then %x", b[:n], out, third)
		}
		if again.Type != fr.Type || again.Channel != fr.Channel || reflect.TypeOf(again.Body) != reflect.TypeOf(fr.Body) ||
			!bytes.Equal(again.Payload, fr.Payload) {
			t.Fatalf("%+v became %+v", fr, again)
		}
	})
}

func FuzzMessage(f *testing.F) {
	for _, g := range goldenSections {
		f.Add(wire(f, g.wire))
	}
	all := wireHeader + wireDA + wireMA + wireProps + wireAP
	for _, s := range []string{all + wireData + wireData + wireFooter, all + wireSeq, all + wireValue + wireFooter} {
		f.Add(wire(f, s))
	}
	for _, h := range hostileValues {
		if b := hostileValue(f, h); len(b) < 10_000 {
			f.Add(append([]byte{0x00, 0x53, 0x77}, b...))
		}
	}
	for _, line := range traceLines(f, "qpid-jms-2.10.txt") {
		if m := jmsLine.FindStringSubmatch(line); m[1] == "Transfer" {
			f.Add(unescape(m[4]))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		before := bytes.Clone(b)
		var s message.Sections
		var err error
		used := memory(func() { s, err = message.ParseSections(b, fuzzLimits) })
		if used > 16<<10 {
			t.Errorf("%d bytes of memory to find the sections", used)
		}
		checkDecodeError(t, err)
		if err != nil {
			return
		}
		joined := bytes.Join([][]byte{
			s.Header, s.DeliveryAnnotations, s.MessageAnnotations, s.Properties,
			s.ApplicationProperties, s.Body, s.Footer,
		}, nil)
		if !bytes.Equal(joined, b) {
			t.Fatalf("the sections of %x are %x", b, joined)
		}
		if rest := b[len(s.Header)+len(s.DeliveryAnnotations):]; !bytes.Equal(rest, s.Rest) {
			t.Fatalf("the rest of %x is %x", b, s.Rest)
		}
		readAll(t, b, &s)
		if !bytes.Equal(b, before) {
			t.Fatal("the input was written to")
		}
	})
}

// readAll decodes every section that ParseSections has accepted. With limits that are out of reach, none may
// fail.
func readAll(t *testing.T, b []byte, s *message.Sections) {
	lim := message.Limits{MaxElements: 1 << 24, MaxBytes: 1 << 30}
	fail := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s of %x: %v", what, b, err)
		}
	}
	h, err := message.DecodeHeader(s.Header)
	fail("header", err)
	if h2, err := message.DecodeHeader(message.AppendHeader(nil, &h)); err != nil || h2 != h {
		t.Fatalf("header %+v became %+v, %v", h, h2, err)
	}
	p, err := message.DecodeProperties(s.Properties, lim)
	fail("properties", err)
	if p2, err := message.DecodeProperties(message.AppendProperties(nil, &p), lim); err != nil ||
		!reflect.DeepEqual(p2, p) {
		t.Fatalf("properties %+v became %+v, %v", p, p2, err)
	}
	_, err = message.DecodeDeliveryAnnotations(s.DeliveryAnnotations, lim)
	fail("delivery annotations", err)
	_, err = message.DecodeMessageAnnotations(s.MessageAnnotations, lim)
	fail("message annotations", err)
	_, err = message.DecodeApplicationProperties(s.ApplicationProperties, lim)
	fail("application properties", err)
	_, err = message.DecodeFooter(s.Footer, lim)
	fail("footer", err)
	switch s.BodyKind {
	case message.BodyData:
		if n := len(s.Data(nil)); n != s.BodyCount {
			t.Fatalf("%d data sections of %d", n, s.BodyCount)
		}
	case message.BodySequence:
		l, err := s.Sequences(lim)
		fail("sequences", err)
		if len(l) != s.BodyCount {
			t.Fatalf("%d sequences of %d", len(l), s.BodyCount)
		}
	case message.BodyValue:
		// A malformed declare or discharge is a valid value, and is refused only here.
		_, err := DecodeBody(s, lim)
		checkDecodeError(t, err)
	}
}
