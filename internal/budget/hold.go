package budget

import (
	"container/list"
	"sync"
)

// Grain is the unit of holds, in bytes. They are rounded down, so a client with less takes no lock and never waits.
const Grain = 16 << 10

// maxLight is the most that a holder can have, in bytes, and still pass those that wait.
const maxLight = 128 << 10

// share is the memory for one Use.
type share struct {
	limit int64

	mu        sync.Mutex
	used      int64
	reserved  int64     // the sum of Hold.reserved
	queue     list.List // the holders that wait, as *Hold, oldest first
	overdrawn *Hold
}

// Hold is one client's part of a share. One goroutine at a time may use it. All sizes are its totals in bytes.
type Hold struct {
	share *share
	wake  func()

	// The owner changes these under share.mu, and reads them without it.
	bytes     int64
	reserved  int64         // the part of bytes that it took from the reserve for light holders
	place     *list.Element // in share.queue, or nil
	overdrawn bool
	before    int64 // bytes when it began to overdraw
}

// Hold returns an empty hold. wake asks its owner to repeat a call of Await. It is called on any goroutine, and must
// neither block nor use the budget. It may be nil if Await is never called.
func (b *Budget) Hold(use Use, wake func()) *Hold { return &Hold{share: &b.shares[use], wake: wake} }

// Set records what the client has, whether or not that fits. If it is less than before, Set also does what Yield does.
func (h *Hold) Set(bytes int64) {
	bytes &^= Grain - 1
	if bytes == h.bytes {
		return
	}
	h.share.mu.Lock()
	defer h.share.mu.Unlock()
	h.resize(bytes)
}

// Try grows the hold to bytes if they fit into the share, and reports whether they do.
func (h *Hold) Try(bytes int64) bool { return h.try(bytes, h.admit) }

// TryHalf is Try for a client that must leave half of the share to more important ones.
func (h *Hold) TryHalf(bytes int64) bool {
	return h.try(bytes, func(bytes int64) bool { return h.share.used-h.bytes+bytes <= h.share.limit/2 })
}

func (h *Hold) try(bytes int64, admit func(bytes int64) bool) bool {
	bytes &^= Grain - 1
	if bytes <= h.bytes {
		return true
	}
	h.share.mu.Lock()
	defer h.share.mu.Unlock()
	fits := admit(bytes)
	if fits {
		h.resize(bytes)
	}
	return fits
}

// Await sets the hold to bytes if they fit, or if it is this holder's turn to overdraw. Otherwise it returns false, and
// the holder waits in line. It keeps all later ones waiting until it calls Await with success, Cancel or Close.
func (h *Hold) Await(bytes int64) bool {
	bytes &^= Grain - 1
	if bytes == 0 {
		h.Close()
		return true
	}
	s := h.share
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case h.overdrawn, h.admit(bytes):
	case s.overdrawn == nil && h.first():
		s.overdrawn = h
		h.overdrawn, h.before = true, h.bytes
	default:
		if h.place == nil {
			h.place = s.queue.PushBack(h)
		}
		return false
	}
	h.resize(bytes)
	h.leaveQueue()
	return true
}

// Cancel gives up the holder's place in line, if it has one.
func (h *Hold) Cancel() {
	if h.place == nil {
		return
	}
	h.share.mu.Lock()
	defer h.share.mu.Unlock()
	h.leaveQueue()
}

// Close gives everything back. The hold can be used again.
func (h *Hold) Close() {
	h.Cancel()
	h.Set(0)
}

// Overdrawn reports whether this is the holder that may exceed the share.
func (h *Hold) Overdrawn() bool { return h.overdrawn }

// Yield ends an overdraft, unless the share would then have no room for the next one. It reports whether the holder
// still keeps others waiting.
func (h *Hold) Yield() (blocks bool) {
	if !h.overdrawn {
		return false
	}
	h.share.mu.Lock()
	defer h.share.mu.Unlock()
	h.yield()
	return h.overdrawn && h.share.queue.Len() > 0
}

func (h *Hold) first() bool { return h.share.queue.Front() == h.place }

func (s *share) light() int64 { return min(maxLight, s.limit/8) }

// admit reports whether the hold may have bytes, and the caller must then resize it. It does not count another's
// overdraft, so that one large message stops nobody. Light holders have a further eighth of the share as a reserve.
// That is counted apart, because heavy holders can exceed the share and would use it up.
func (h *Hold) admit(bytes int64) bool {
	s := h.share
	used := s.used - h.bytes + bytes
	if other := s.overdrawn; other != nil && other != h {
		used -= max(0, other.bytes-other.before)
	}
	switch {
	case bytes > s.light():
		return used <= s.limit && h.first()
	case used <= s.limit:
		return true
	case s.reserved-h.reserved+bytes > s.limit/8:
		return false
	}
	h.setReserved(bytes)
	return true
}

func (h *Hold) setReserved(bytes int64) {
	h.share.reserved += bytes - h.reserved
	h.reserved = bytes
}

func (h *Hold) resize(bytes int64) {
	shrinks := bytes < h.bytes
	h.share.used += bytes - h.bytes
	h.bytes = bytes
	if shrinks {
		h.setReserved(min(h.reserved, bytes))
		h.yield()
		h.share.wakeFirst()
	}
}

func (h *Hold) yield() {
	s := h.share
	if h.overdrawn && (h.bytes <= max(h.before, s.light()) || s.used-s.reserved <= s.limit+s.limit/8) {
		h.overdrawn, s.overdrawn = false, nil
		s.wakeFirst()
	}
}

func (h *Hold) leaveQueue() {
	if h.place == nil {
		return
	}
	first := h.first()
	h.share.queue.Remove(h.place)
	h.place = nil
	if first {
		h.share.wakeFirst()
	}
}

func (s *share) wakeFirst() {
	if first := s.queue.Front(); first != nil {
		first.Value.(*Hold).wake()
	}
}
