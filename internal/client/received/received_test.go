package received

import (
	"runtime"
	"testing"
)

func TestOnlyTheReceivedStringIsRecognisedAndOnlyForItsAddress(t *testing.T) {
	id := ID("order-1", Origin{Address: "topic://orders::billing"})
	runtime.GC()
	for _, c := range []struct {
		name, id, address string
		want              bool
	}{
		{"the received ID", id, "orders", true},
		{"another spelling", id, "/topic/orders", true},
		{"a dead letter", ID("order-2", Origin{Address: "DLQ.orders"}), "orders", true},
		{"another address", id, "refunds", false},
		{"the program's own ID", "order-1", "orders", false},
		{"a part of the ID", id[:5], "orders", false},
		{"no ID", ID("", Origin{Address: "orders"}), "orders", false},
	} {
		if got := OriginOf(c.id).Is(c.address); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
