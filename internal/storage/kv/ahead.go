package kv

import (
	"errors"
	"hash/crc32"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// pageKeys is how many keys a page has: those that differ in nothing but the lowest five bits.
	pageKeys = 32
	// pageBytes bounds a page's values; it ends before the one that doesn't fit.
	pageBytes = 48 << 10
)

// readAhead keeps the neighbours of keys that were read from Pebble. A queue's messages are numbered, and its consumers take them by turns: one
// iterator brings a page of them for about what three lookups cost. A page is read when it is asked for the second time, so that who reads here and
// there pays nothing. What it says is what Pebble says: a spill takes its keys out. Safe for concurrent use.
type readAhead struct {
	mu     sync.Mutex
	pages  []page // a key has one place among them; nil until the first read
	most   int    // how many they are then; 0: nothing is read ahead
	spills uint64 // so far
}

// page is what is known of pageKeys keys.
type page struct {
	first         []byte // the lowest of them
	read          bool   // or is being read
	known, exists uint32 // a bit for each
	ends          [pageKeys]uint32
	values        []byte // one behind the other
}

// place is where a key's page stands, if it is there. Pages that follow each other don't share one.
func (a *readAhead) place(key []byte) *page {
	n := len(key) - 2
	return &a.pages[(crc32.ChecksumIEEE(key[:n])+(uint32(key[n])<<8|uint32(key[n+1]))/pageKeys)%uint32(len(a.pages))]
}

// has says that key is one of the page's.
func (p *page) has(key []byte) bool {
	n := len(key) - 1
	return len(p.first) == len(key) && p.first[n] == key[n]&^(pageKeys-1) && string(p.first[:n]) == string(key[:n])
}

// get appends the value of a key of the page to dst.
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

// get appends the value of a key to dst, of a page that fill reads; known is false where it has to be looked up.
func (a *readAhead) get(key, dst []byte, fill func(*page) error) (value []byte, exists, known bool, err error) {
	if a.most == 0 || len(key) < 2 {
		return dst, false, false, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pages == nil {
		a.pages = make([]page, a.most)
	}
	p := a.place(key)
	switch {
	case !p.has(key):
		*p = page{first: append(p.first[:0], key...), values: p.values[:0]}
		p.first[len(key)-1] &^= pageKeys - 1
	case !p.read:
		fresh, spills := page{first: append([]byte(nil), p.first...), values: p.values, read: true}, a.spills
		p.read, p.values = true, nil
		a.mu.Unlock() // nobody waits for another's disk
		err = fill(&fresh)
		a.mu.Lock()
		if err != nil {
			return dst, false, false, err
		}
		if spills == a.spills {
			*p = fresh
		} else if p.has(key) && p.known == 0 {
			p.read = false // it may lack what was spilled meanwhile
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
	at := byte(0) // all below it are known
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

// forget takes out what a buffer has changed. It is called when that is in Pebble, and before Get stops looking at the buffer.
func (a *readAhead) forget(b *buffer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.spills++; len(b.ranges) > 0 {
		a.pages = nil
	}
	if a.pages == nil {
		return
	}
	var key []byte
	for _, c := range b.blocks.all {
		for at := 0; at < blockKeys; at += pageKeys {
			key = c.id.appendKey(key[:0], at)
			if p := a.place(key); p.has(key) {
				p.known &^= uint32((c.present | c.deleted) >> at)
			}
		}
	}
	for i := range b.changes {
		if c := &b.changes[i]; c.living && len(c.key) >= 2 {
			key = append(key[:0], c.key...)
			if p := a.place(key); p.has(key) {
				p.known &^= 1 << (key[len(key)-1] % pageKeys)
			}
		}
	}
}
