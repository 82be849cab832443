package message

import (
	"bytes"
	"testing"
)

func section(code byte, value ...byte) []byte { return append([]byte{0, 0x53, code}, value...) }

// The head ends at the body. Anything that is not a head section in the right order belongs to the body.
func TestSplitHead(t *testing.T) {
	header := section(SectionHeader, 0xc0, 3, 1, 0x50, 7)
	annotations := section(SectionMessageAnnotations, new(MapBuilder).Bytes()...)
	properties := section(SectionProperties, 0x45)
	long := append([]byte{0, 0x80, 0, 0, 0, 0, 0, 0, 0, SectionApplicationProperties},
		AppendValue(nil, Map{{"k", true}})...)
	body := section(0x77, 0x40)
	for name, c := range map[string]struct {
		pieces [][]byte
		size   int
	}{
		"nothing":      {nil, 0},
		"a body alone": {[][]byte{body}, 0},
		"all sections": {[][]byte{
			header, section(SectionDeliveryAnnotations, new(MapBuilder).Bytes()...), annotations, properties, long, body,
		}, -1},
		"no body":                {[][]byte{header, properties}, len(header) + len(properties)},
		"out of order":           {[][]byte{properties, header, body}, len(properties)},
		"twice":                  {[][]byte{properties, properties}, len(properties)},
		"cut in a section":       {[][]byte{header, properties[:3]}, len(header)},
		"longer than the rest":   {[][]byte{section(SectionProperties, 0xd0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0)}, 0},
		"no section at all":      {[][]byte{[]byte("plain text")}, 0},
		"descriptor of symbols":  {[][]byte{{0, 0xa3, 1, 'x', 0x45}}, 0},
		"descriptor out of code": {[][]byte{{0, 0x80, 1, 0, 0, 0, 0, 0, 0, 0x70, 0x45}}, 0},
	} {
		m := bytes.Join(c.pieces, nil)
		if c.size < 0 {
			c.size = len(m) - len(body)
		}
		if s := SplitHead(m); s.Size != c.size {
			t.Errorf("%s: a head of %d bytes, want %d", name, s.Size, c.size)
		}
	}
	s := SplitHead(bytes.Join([][]byte{header, annotations, properties, long, body}, nil))
	if !bytes.Equal(s.Header, header) || !bytes.Equal(s.MessageAnnotations, annotations) ||
		!bytes.Equal(s.Properties, properties) || !bytes.Equal(s.ApplicationProperties, long) {
		t.Errorf("%+v", s)
	}
}

// FuzzSplitHead checks that no input causes a panic, and that a head is never longer than its message.
func FuzzSplitHead(f *testing.F) {
	f.Add(AppendData(AppendApplicationProperties(nil, Map{{"colour", "b"}}), []byte("x")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s := SplitHead(b); s.Size < 0 || s.Size > len(b) {
			t.Fatal(s.Size)
		}
	})
}
