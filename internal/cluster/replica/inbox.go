package replica

import "sync"

// inboxBytes is how many bytes from peers may wait for the Raft step, which drives Raft, before the goroutines
// that read from the peers block. Events from local storage are never limited, because Raft may be waiting for
// them.
const inboxBytes = 16 << 20

// inbox is a queue whose consumer takes all items at once.
type inbox[T any] struct {
	wake chan struct{} // capacity 1
	// runInline, if not nil, tries to run the consumer once on the caller's goroutine, and reports whether it
	// did.
	runInline func() bool

	mu      sync.Mutex
	notFull sync.Cond // addBounded waits on this while bytes is above inboxBytes
	items   []T       // guarded by mu
	bytes   int       // the size of the items from addBounded; guarded by mu
	closed  bool      // new items are dropped; guarded by mu
}

func newInbox[T any]() *inbox[T] {
	q := &inbox[T]{wake: make(chan struct{}, 1)}
	q.notFull.L = &q.mu
	return q
}

// put queues items and wakes the consumer. It never blocks.
func (q *inbox[T]) put(items ...T) {
	q.add(items...)
	q.kick()
}

// add queues items without waking the consumer.
func (q *inbox[T]) add(items ...T) {
	q.mu.Lock()
	if !q.closed {
		q.items = append(q.items, items...)
	}
	q.mu.Unlock()
}

// addBounded is like add, but blocks while more than inboxBytes are queued.
func (q *inbox[T]) addBounded(item T, bytes int) {
	q.mu.Lock()
	for q.bytes > inboxBytes && !q.closed {
		q.kick()
		q.notFull.Wait()
	}
	if !q.closed {
		q.items = append(q.items, item)
		q.bytes += bytes
	}
	q.mu.Unlock()
}

// run runs the consumer on the caller's goroutine if it can, and wakes the consumer's goroutine otherwise.
func (q *inbox[T]) run() {
	if q.runInline == nil || !q.runInline() {
		q.kick()
	}
}

// kick wakes the consumer.
func (q *inbox[T]) kick() { signal(q.wake) }

// signal wakes the receiver of a channel of capacity 1, without blocking.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// signalled reports whether a wake-up is pending. It and clearSignal are for consumers that poll.
func (q *inbox[T]) signalled() bool { return len(q.wake) > 0 }

func (q *inbox[T]) clearSignal() {
	select {
	case <-q.wake:
	default:
	}
}

// take removes and returns all queued items. The queue clears into and reuses its memory for the next items, so
// the caller must not use into afterwards.
func (q *inbox[T]) take(into []T) []T {
	clear(into)
	q.mu.Lock()
	items := q.items
	q.items, q.bytes = into[:0], 0
	q.notFull.Broadcast()
	q.mu.Unlock()
	return items
}

// close releases blocked producers, and drops all items that are added later.
func (q *inbox[T]) close() {
	q.mu.Lock()
	q.closed = true
	q.notFull.Broadcast()
	q.mu.Unlock()
}
