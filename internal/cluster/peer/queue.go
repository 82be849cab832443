package peer

import (
	"net"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/transport/nowait"
)

const (
	// writeBytes is roughly the maximum size of one write.
	writeBytes = 256 << 10
	// writeTimeout closes a stream whose other side has stopped reading.
	writeTimeout = 10 * time.Second
	// directBytes is the size of the largest item that put writes on the caller's goroutine.
	directBytes = 32 << 10
	// itemBytes is the overhead that each queued item adds to the queue's size.
	itemBytes = 64
)

// item is one queued message.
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
	socket   *nowait.Conn // if nil, every item goes to the writer goroutine
}

// queue holds the items for one stream's writer goroutine, which takes all of them at once. While the stream is
// idle, put writes a small item itself, which saves waking the writer.
type queue struct {
	limit int
	wake  chan struct{} // capacity 1
	conn  outgoing

	mu    sync.Mutex
	items []item // guarded by mu
	bytes int    // the size of items; guarded by mu
	busy  bool   // the writer has work; guarded by mu
	frame []byte // reused for direct writes; guarded by mu
}

func newQueue(limit int) *queue { return &queue{limit: limit, wake: make(chan struct{}, 1)} }

// put queues or writes an item, and returns false if the queue is full. An empty queue accepts an item of any
// size.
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

// take returns all queued items, and reuses the memory of into for the next ones. If there are none, the stream
// becomes idle.
func (q *queue) take(into []item) []item {
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.items
	q.items = into[:0]
	q.bytes = 0
	q.busy = len(items) > 0
	return items
}

// writeLoop writes the queued items in batches, until the connection fails or stop is closed.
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
		q.busy = true // the signal may be stale, so put may not have set this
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

// write writes whatever a direct write has left over, and then b. It closes the connection if that fails.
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
