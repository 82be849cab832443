package replica

import "sync"

// signal wakes the receiver of a channel of capacity 1, without blocking.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// broadcast wakes any number of goroutines. The zero value is ready.
type broadcast struct {
	mu      sync.Mutex
	awaited chan struct{} // nil while nobody waits; guarded by mu
}

// next returns a channel that the next call of wake closes.
func (b *broadcast) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.awaited == nil {
		b.awaited = make(chan struct{})
	}
	return b.awaited
}

func (b *broadcast) wake() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.awaited != nil {
		close(b.awaited)
		b.awaited = nil
	}
}
