package kv

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// Get appends the value of key to dst. ok is false if the key does not exist. Keys that differ only in their
// last byte are cheap to read together.
func (s *State) Get(key, dst []byte) (value []byte, ok bool, err error) {
	return s.get(key, dst, readThroughWindows)
}

func (s *State) get(key, dst []byte, mode readMode) (value []byte, ok bool, err error) {
	s.values.reading.RLock()
	defer s.values.reading.RUnlock()
	if value, ok, err = s.getStored(key, dst); ok {
		value, err = s.values.resolve(key, value, len(dst), mode)
	}
	return value, ok && err == nil, err
}

// buffered looks key up in the changes that may not be in Pebble yet, as buffer.get does. The caller must hold
// s.mu.
func (s *State) buffered(key []byte) (value []byte, exists, known bool) {
	if value, exists, known = s.buffer.get(key); !known && s.spilling != nil {
		return s.spilling.get(key)
	}
	return value, exists, known
}

// getStored is like Get, but does not follow references.
func (s *State) getStored(key, dst []byte) (value []byte, ok bool, err error) {
	s.mu.RLock()
	v, exists, known := s.buffered(key)
	dst = append(dst, v...)
	s.mu.RUnlock()
	if known {
		return dst, exists, nil
	}
	return s.getSpilled(key, dst)
}

// getSpilled is like getStored, for a key that has no buffered change. A key can move from a run to a Pebble
// key of its own, but never the other way, so getSpilled looks in the run first.
func (s *State) getSpilled(key, dst []byte) (value []byte, exists bool, err error) {
	if s.numbering.kindOf(key) >= 0 {
		if dst, exists, err = s.runs.get(s.db, key, dst); err != nil {
			return dst, false, s.readError(err)
		} else if exists {
			return dst, true, nil
		}
	}
	var known bool
	if dst, exists, known, err = s.ahead.get(key, dst, s.readPage); err != nil {
		return dst, false, s.readError(err)
	} else if known {
		return dst, exists, nil
	}
	return s.getFromPebble(key, dst)
}

// getFromPebble appends Pebble's value for key to dst.
func (s *State) getFromPebble(key, dst []byte) (value []byte, ok bool, err error) {
	v, closer, err := s.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return dst, false, nil
	}
	if err != nil {
		return dst, false, s.readError(err)
	}
	dst = append(dst, v...)
	_ = closer.Close()
	return dst, true, nil
}

// Iterate calls fn for every key with the prefix, in order, until fn returns false. key and value are valid
// only during the call. Iterate sees a snapshot of the state from when it starts.
func (s *State) Iterate(prefix []byte, fn func(key, value []byte) bool) error {
	return s.IterateRange(prefix, prefixEnd(prefix), fn)
}

// IterateRange is like Iterate, for the keys with start <= key < end. A nil end means no upper bound.
func (s *State) IterateRange(start, end []byte, fn func(key, value []byte) bool) error {
	s.values.pinned.RLock()
	defer s.values.pinned.RUnlock()
	s.mu.Lock()
	err := s.spillAll()
	s.mu.Unlock()
	if err != nil {
		return err
	}
	var buf []byte
	var bad error
	err = s.eachStored([]keyRange{{start, end}}, false, func(key, stored []byte) bool {
		var value []byte
		value, bad = s.values.follow(key, stored, &buf)
		return bad == nil && fn(key, value)
	})
	return cmp.Or(err, bad)
}

// prefixEnd returns the lowest key above all keys with the prefix, or nil if there is none.
func prefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for n := len(end); n > 0; n-- {
		if end[n-1]++; end[n-1] != 0 {
			return end[:n]
		}
	}
	return nil
}
