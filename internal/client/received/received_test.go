package received

import (
	"runtime"
	"strings"
	"testing"
)

func TestOnlyTheReceivedStringIsRecognised(t *testing.T) {
	id := ID("order-1", Origin{Via: "orders"})
	runtime.GC()
	for _, c := range []struct {
		name, id string
		want     bool
	}{
		{"the received ID", id, true},
		{"the program's own ID", "order-1", false},
		{"a part of the ID", id[:5], false},
		{"no ID", ID("", Origin{Via: "orders"}), false},
	} {
		if got := OriginOf(c.id).Via == "orders"; got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestSmallIDsAreForgottenAlthoughTheirOriginsHaveSmallStrings(t *testing.T) {
	const mark = "small"
	for n := range 1000 {
		for _, id := range []any{"7", uint64(n)} {
			from := Origin{Via: strings.Clone(mark)}
			if got := Value(id, from); got != id || OriginOfValue(got) != from || OriginOfValue(id) != (Origin{}) {
				t.Fatalf("%v has become %v, from %v", id, got, OriginOfValue(got))
			}
		}
	}
	runtime.GC()
	for _, entry := range origins.Range {
		if entry := entry.(record); entry.Via == mark && entry.data.Value() != nil {
			t.Fatal("an ID is still in memory")
		}
	}
}
