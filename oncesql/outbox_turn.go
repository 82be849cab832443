package oncesql

import (
	"reflect"
	"sync"
)

// turns has the transactions in which a call is adding to an outbox, by their Owner.
var turns = struct {
	sync.Mutex
	of map[any]*turn
}{of: map[any]*turn{}}

type turn struct {
	sync.Mutex
	callers int // guarded by turns
}

// takeTurn waits until no other goroutine adds to an outbox in tx. Their statements would interleave on one connection.
func takeTurn(tx querier) (end func()) {
	owner := tx.Owner()
	if !reflect.ValueOf(owner).Comparable() { // a program can wrap a pgx.Tx in any type
		return func() {}
	}
	turns.Lock()
	t := turns.of[owner]
	if t == nil {
		t = new(turn)
		turns.of[owner] = t
	}
	t.callers++
	turns.Unlock()
	t.Lock()
	return func() {
		t.Unlock()
		turns.Lock()
		defer turns.Unlock()
		if t.callers--; t.callers == 0 {
			delete(turns.of, owner)
		}
	}
}
