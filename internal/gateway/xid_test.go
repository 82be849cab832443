package gateway

import (
	"bytes"
	"math"
	"testing"
)

func TestXIDNames(t *testing.T) {
	t.Parallel()
	for want, x := range map[string]XID{
		"xa:7:order-1.tm:b_2":  {7, []byte("order-1.tm"), []byte("b_2")},
		"xa:-1:0x00ff:":        {-1, []byte{0, 0xff}, nil},
		"xa:0:0x613a62:0x3078": {0, []byte("a:b"), []byte("0x")},
	} {
		if got := x.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, name := range []string{"", "order-1", "tx:7:a:b", "xa:07:a:b", "xa:7:0x61:b", "xa:7:0xzz:b", "xa:7:a:b:c"} {
		if x, ok := parseXID(name); ok {
			t.Errorf("%q was read as %+v", name, x)
		}
	}
}

func FuzzXIDRoundTrip(f *testing.F) {
	for _, n := range []int{0, maxHexPart, maxHexPart + 1, maxXIDPart} {
		f.Add(int32(math.MinInt32), bytes.Repeat([]byte{0xfb}, n), bytes.Repeat([]byte{':'}, n))
	}
	f.Fuzz(func(t *testing.T, format int32, global, branch []byte) {
		x := XID{format, global, branch}
		if x.check() != nil {
			return
		}
		got, ok := parseXID(x.String())
		if !ok || got.Format != format || !bytes.Equal(got.Global, global) || !bytes.Equal(got.Branch, branch) {
			t.Errorf("%s was read as %+v", x, got)
		}
		if r := CheckXID(x.String()); r != nil {
			t.Errorf("%s: %s", x, r.Description)
		}
	})
}
