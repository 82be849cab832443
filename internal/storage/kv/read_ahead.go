package kv

import (
	"errors"
	"hash/crc32"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// pageKeys is the number of keys in a page. They differ only in their lowest five bits.
	pageKeys = 32
	// pageBytes limits the total size of a page's values. The page ends before the first value that does not
	// fit.
	pageBytes = 48 << 10
)

// readAhead caches the neighbours of keys that are read from Pebble. A queue's messages have consecutive
// numbers and are consumed roughly in order, and one iterator reads a page of them for about the cost of three
// lookups. A page is read only on the second request for it, so scattered reads cost nothing extra.
//
// The cache never disagrees with Pebble, because every spill invalidates the keys that it changes. It is safe
// for concurrent use.
type readAhead struct {
	mu     sync.Mutex
	pages  []page // direct-mapped: each key has one possible slot; nil until the first read
	slots  int    // number of slots; 0 disables the cache
	spills uint64 // number of spills so far, to detect one during a read
}

// page caches pageKeys consecutive keys.
type page struct {
	first         []byte // the lowest key
	read          bool   // the page was read, or is being read
	known, exists uint32 // one bit per key: it is cached, and it has a value
	ends          [pageKeys]uint32
	values        []byte // the values, concatenated; ends[i] is where the value of key i ends
}

// slot returns the slot for the page of key. Consecutive pages get different slots.
func (a *readAhead) slot(key []byte) *page {
	n := len(key) - 2
	return &a.pages[(crc32.ChecksumIEEE(key[:n])+(uint32(key[n])<<8|uint32(key[n+1]))/pageKeys)%uint32(len(a.pages))]
}

// has reports whether key belongs to the page.
func (p *page) has(key []byte) bool {
	n := len(key) - 1
	return len(p.first) == len(key) && p.first[n] == key[n]&^(pageKeys-1) && string(p.first[:n]) == string(key[:n])
}

// get appends the value of one of the page's keys to dst. known is false if the key is not cached.
func (p *page) get(key, dst []byte) (value []byte, exists, known bool) {
	at := key[len(key)-1] % pageKeys
	if p.known&p.exists>>at&1 == 0 {
		return dst, false, p.known>>at&1 != 0
	}
	from := uint32(0)
	if at > 0 {
		from = p.ends[at-1]
	}
	return append(dst, p.values[from:p.ends[at]]...), true, true
}

// get appends the cached value of key to dst, and calls fill if the key's page is due to be read. If known is
// false, the caller must look the key up in Pebble.
func (a *readAhead) get(key, dst []byte, fill func(*page) error) (value []byte, exists, known bool, err error) {
	if a.slots == 0 || len(key) < 2 {
		return dst, false, false, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pages == nil {
		a.pages = make([]page, a.slots)
	}
	p := a.slot(key)
	switch {
	case !p.has(key):
		*p = page{first: append(p.first[:0], key...), values: p.values[:0]}
		p.first[len(key)-1] &^= pageKeys - 1
	case !p.read:
		fresh, spills := page{first: append([]byte(nil), p.first...), values: p.values, read: true}, a.spills
		p.read, p.values = true, nil
		a.mu.Unlock() // do not block other readers during I/O
		err = fill(&fresh)
		a.mu.Lock()
		if err != nil {
			return dst, false, false, err
		}
		if spills == a.spills {
			*p = fresh
		} else if p.has(key) && p.known == 0 {
			p.read = false // a concurrent spill may have made the page stale, so read it again next time
		}
		p = &fresh
	}
	value, exists, known = p.get(key, dst)
	return value, exists, known, nil
}

// readPage fills a page from Pebble.
func (s *State) readPage(p *page) error {
	n := len(p.first) - 1
	last := append(append(make([]byte, 0, n+2), p.first[:n]...), p.first[n]|(pageKeys-1), 0)
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: p.first, UpperBound: last})
	if err != nil {
		return err
	}
	at := byte(0) // the keys below this position are filled in
	pass := func(to byte) {
		for ; at < to; at++ {
			p.known, p.ends[at] = p.known|1<<at, uint32(len(p.values))
		}
	}
	for it.First(); it.Valid() && p.has(it.Key()) && len(p.values)+len(it.Value()) <= pageBytes; it.Next() {
		here := it.Key()[n] % pageKeys
		pass(here)
		p.values, p.exists = append(p.values, it.Value()...), p.exists|1<<here
		pass(here + 1)
	}
	if !it.Valid() {
		pass(pageKeys)
	}
	return errors.Join(it.Error(), it.Close())
}

// forget invalidates the keys that b changes. Call it after b is in Pebble, and before Get stops consulting b.
func (a *readAhead) forget(b *buffer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spills++
	if len(b.ranges) > 0 || b.bypassed {
		a.pages = nil
	}
	if a.pages == nil {
		return
	}
	var key []byte
	for _, c := range b.blocks.all {
		for at := 0; at < blockKeys; at += pageKeys {
			key = c.id.appendKey(key[:0], at)
			if p := a.slot(key); p.has(key) {
				p.known &^= uint32((c.present | c.deleted) >> at)
			}
		}
	}
	for i := range b.changes {
		if c := &b.changes[i]; c.inUse && len(c.key) >= 2 {
			key = append(key[:0], c.key...)
			if p := a.slot(key); p.has(key) {
				p.known &^= 1 << (key[len(key)-1] % pageKeys)
			}
		}
	}
}
