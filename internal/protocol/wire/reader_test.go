package wire

import "testing"

func TestReaderReadsBigEndianFields(t *testing.T) {
	r := Reader{Rest: []byte("ID:\x01\x02\x00\x03abcd")}
	if r.Skip("XX") || !r.Skip("ID:") {
		t.Fatalf("Skip has left %q", r.Rest)
	}
	number, text := r.Number(2), r.Sized(2)
	if number != 0x102 || string(text) != "abc" || string(r.Rest) != "d" || r.Failed() {
		t.Errorf("got %#x and %q, and the reader is %+v", number, text, r)
	}
	if cap(text) != len(text) {
		t.Error("appending to a field would overwrite the next one")
	}
}

func TestReaderKeepsItsFirstFailure(t *testing.T) {
	for name, read := range map[string]func(*Reader) []byte{
		"too many bytes":   func(r *Reader) []byte { return r.Take(10) },
		"a negative count": func(r *Reader) []byte { return r.Take(-1) },
		"a large length":   func(r *Reader) []byte { return r.Sized(4) },
		"a huge length":    func(r *Reader) []byte { return r.Sized(8) },
	} {
		r := Reader{Rest: []byte("\x80\x00\x00\x00\x00\x00\x00\x01x")}
		field := read(&r)
		r.Fail("later")
		if field != nil || r.Number(1) != 0 || r.Failure != "a field runs past the end" {
			t.Errorf("%s: got %q, and the reader is %+v", name, field, r)
		}
	}
}
