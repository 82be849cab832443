package gateway

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Commands for several links or transactions enter the log in the order of their numbers, not in a map's order.
func TestInOrder(t *testing.T) {
	links, c := map[uint32]uint32{}, &txTable{byID: map[command.TxID]*Tx{}}
	for n := range uint32(100) {
		links[n] = n
		x := &Tx{}
		x.id[3] = byte(n)
		c.byID[x.id] = x
	}
	if got := inOrder(links); !slices.IsSorted(got) || len(got) != 100 {
		t.Errorf("links %v", got)
	}
	for i, x := range c.inOrder() {
		if x.id[3] != byte(i) {
			t.Fatalf("transaction %d stands at place %d", x.id[3], i)
		}
	}
}
