package auth

import (
	"context"
	"fmt"
	"sync"
)

// Turns lets one check at a time run for each account, so that each sees the failures of those before it. The zero
// value is ready, and safe for concurrent use.
type Turns struct {
	mu    sync.Mutex
	byKey map[string]*turn
}

type turn struct {
	taken chan struct{}
	users int // the holder and those who wait
}

// Take waits until nobody else holds key. The caller must call release once. If ctx ends first, the error wraps
// ErrLater.
func (t *Turns) Take(ctx context.Context, key string) (release func(), err error) {
	x := t.join(key)
	select {
	case x.taken <- struct{}{}:
		return func() {
			<-x.taken
			t.leave(key, x)
		}, nil
	case <-ctx.Done():
		t.leave(key, x)
		return nil, fmt.Errorf("%w: earlier logins are still being checked", ErrLater)
	}
}

func (t *Turns) join(key string) *turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byKey == nil {
		t.byKey = map[string]*turn{}
	}
	if t.byKey[key] == nil {
		t.byKey[key] = &turn{taken: make(chan struct{}, 1)}
	}
	t.byKey[key].users++
	return t.byKey[key]
}

func (t *Turns) leave(key string, x *turn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x.users--
	if x.users == 0 {
		delete(t.byKey, key)
	}
}
