package peer

import (
	"net"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/transport/nowait"
)

const (
	// writeBytes is about how much goes into one write.
	writeBytes = 256 << 10
	// writeTimeout ends a stream whose other side takes nothing.
	writeTimeout = 10 * time.Second
	// directBytes is the largest item that is written by whoever puts it.
	directBytes = 32 << 10
	// itemBytes is what a queued item counts beside its payload.
	itemBytes = 64
)

// item is one thing to be sent.
type item struct {
	kind    byte
	payload Payload
	records Records
	note    Note
}

func (it *item) size() int {
	if it.kind == frameRaft {
		return it.payload.Size() + itemBytes
	}
	return len(it.records.Data) + len(it.note.Data) + itemBytes
}

func (it *item) appendTo(dst []byte) []byte {
	start := len(dst)
	dst = beginFrame(dst, it.kind)
	switch it.kind {
	case frameRaft:
		dst = it.payload.AppendTo(dst)
	case frameRecords:
		dst = appendRecords(dst, it.records)
	case frameNote:
		dst = appendNote(dst, it.note)
	}
	endFrame(dst, start)
	return dst
}

// outgoing is a connection that this node has dialed.
type outgoing struct {
	net.Conn              // socket, or TLS on top of it
	socket   *nowait.Conn // nil: every item goes to the writer
}

// queue is what waits for one stream's writer, which takes all of it at once. While the stream is idle, a small item
// is written by whoever puts it, which saves the writer's wake-up.
type queue struct {
	limit int
	wake  chan struct{} // capacity 1
	conn  outgoing

	mu    sync.Mutex
	items []item // guarded by mu
	bytes int    // of items; guarded by mu
	busy  bool   // the writer has work; guarded by mu
	frame []byte // reused for direct writes; guarded by mu
}

func newQueue(limit int) *queue { return &queue{limit: limit, wake: make(chan struct{}, 1)} }

// put reports false where the queue is full. One item always fits.
func (q *queue) put(it item) bool {
	size := it.size()
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.bytes > 0 && q.bytes+size > q.limit:
		return false
	case !q.busy && size <= directBytes && q.conn.socket != nil:
		if q.frame = it.appendTo(q.frame[:0]); q.conn.socket.Hurry(q.conn.Conn, q.frame) {
			return true
		}
	default:
		q.items = append(q.items, it)
		q.bytes += size
	}
	q.busy = true
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return true
}

// take returns everything queued and leaves into in its place. If that is nothing, the stream is idle.
func (q *queue) take(into []item) []item {
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.items
	q.items, q.bytes, q.busy = into[:0], 0, len(items) > 0
	return items
}

// writeLoop writes what is queued until the connection fails or stop is closed. It flushes
// whenever the queue is empty.
func (q *queue) writeLoop(stop <-chan struct{}) {
	var buf []byte
	var items []item
	for {
		select {
		case <-q.wake:
		case <-stop:
			return
		}
		q.mu.Lock()
		q.busy = true // the signal may be an old one
		q.mu.Unlock()
		if !q.write(nil) {
			return
		}
		for items = q.take(items); len(items) > 0; items = q.take(items) {
			for i := range items {
				buf = items[i].appendTo(buf)
				items[i] = item{}
				if len(buf) >= writeBytes || i == len(items)-1 {
					if !q.write(buf) {
						return
					}
					buf = buf[:0]
				}
			}
			if cap(buf) > 4*writeBytes {
				buf = nil
			}
		}
	}
}

// write writes the rest of a direct write, and then b. It closes the connection if that fails.
func (q *queue) write(b []byte) bool {
	_ = q.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	err := q.conn.socket.Flush()
	if err == nil && len(b) > 0 {
		_, err = q.conn.Write(b)
	}
	if err != nil {
		_ = q.conn.Close()
	}
	_ = q.conn.SetWriteDeadline(time.Time{}) // or it would fail later direct writes
	return err == nil
}
