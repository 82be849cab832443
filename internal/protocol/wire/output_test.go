package wire

import "testing"

func TestOnlyRepliesFillTheOutput(t *testing.T) {
	var o Output
	o.Bytes = append(o.Bytes, make([]byte, MaxReplyBytes)...)
	o.AddReply(append(o.Bytes, make([]byte, MaxReplyBytes-1)...))
	if o.Full() {
		t.Fatal("a delivery counts as a reply")
	}
	o.AddReply(append(o.Bytes, 0))
	if !o.Full() {
		t.Fatal("replies have no limit")
	}
	if n := len(o.Take(nil)); n != 2*MaxReplyBytes || o.Full() {
		t.Errorf("took %d bytes, and %d bytes of replies are left", n, o.ReplyBytes())
	}
}

func TestOutputReusesTheSpareBuffer(t *testing.T) {
	for name, c := range map[string]struct {
		output      Output
		spare, want int
	}{
		"after a write":       {Output{Bytes: []byte("x")}, keptBuffer, keptBuffer},
		"without its own":     {Output{}, 10, 10},
		"not over its own":    {Output{Bytes: make([]byte, 0, 5)}, 10, 5},
		"not a large one":     {Output{Bytes: []byte("x")}, keptBuffer + 1, 0},
		"a large one if told": {Output{Bytes: []byte("x"), KeepLarge: true}, keptBuffer + 1, keptBuffer + 1},
	} {
		c.output.Take(make([]byte, c.spare))
		if c.output.Len() != 0 || c.output.Cap() != c.want {
			t.Errorf("%s: %d bytes wait in a buffer of %d, want none in %d", name, c.output.Len(), c.output.Cap(), c.want)
		}
	}
}

func TestShedKeepsWaitingBytes(t *testing.T) {
	o := Output{Bytes: []byte("x")}
	o.Shed()
	if got := o.Take(make([]byte, 10)); string(got) != "x" {
		t.Fatalf("took %q", got)
	}
	o.Shed()
	if o.Cap() != 0 {
		t.Errorf("an empty buffer of %d bytes is kept", o.Cap())
	}
}
