package kv

import "fmt"

// minBackgroundChanges is the size from which buffering a batch takes much longer than starting a goroutine.
const minBackgroundChanges = 128

// Apply applies the batch and sets the applied index, atomically but without a sync. It empties the batch for
// reuse. A batch may hold the changes of several entries, and a nil batch only advances the index. Apply panics
// unless applied is above the previous applied index. Its errors are ErrDisk and ErrCorrupt, and may stem from
// earlier changes.
func (s *State) Apply(b *Batch, applied uint64) error {
	if before := s.applied.Load(); applied <= before {
		panic(fmt.Sprintf("oncemq: entry %d applied after entry %d", applied, before))
	}
	if size := s.sizeIfLarge(b); size > 0 {
		return s.applyLarge(b, applied, size)
	}
	if s.inBackground && b != nil && len(b.ops) >= minBackgroundChanges && !b.hasJoined() {
		return s.applyInBackground(b, applied)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	if b == nil {
		s.applied.Store(applied)
		return nil
	}
	s.bufferBatch(b, s.applied.Load(), applied)
	s.applied.Store(applied)
	s.spillIfFull()
	return s.err
}

// applyInBackground locks s.mu, and leaves it to a goroutine to buffer the batch and to unlock. Every later read, spill
// and Apply thus waits for the whole batch.
func (s *State) applyInBackground(b *Batch, applied uint64) error {
	s.mu.Lock()
	// A spill can wait for Pebble, and releases s.mu meanwhile. That must hold up the caller, or the buffer would grow
	// without a limit. So the changes of this batch are spilled by a later call.
	s.spillIfFull()
	if err := s.err; err != nil {
		s.mu.Unlock()
		return err
	}
	s.background, *b = *b, s.background
	before := s.applied.Swap(applied)
	go func() {
		defer s.mu.Unlock()
		s.bufferBatch(&s.background, before, applied)
	}()
	return nil
}

// bufferBatch moves the changes of a batch, which takes the applied index from before to applied, into the write
// buffer. The caller must hold s.mu.
func (s *State) bufferBatch(b *Batch, before, applied uint64) {
	if len(b.sources) > 0 && len(s.numbering) > 0 && !s.runs.inUse.Swap(true) {
		s.buffer.put(numberingKey(s.group), s.numbering.encode(), false)
	}
	s.linker.begin(before, applied)
	b.each(func(op *operation, key, value []byte) {
		s.linker.note(op, key)
		if op.source > 0 {
			value = s.linker.store(s.buffer, s.group, key, value, &b.sources[op.source-1], int(op.offset))
		} else if len(b.sources) > 0 && len(value) > maxLiteralBytes {
			value = s.linker.store(s.buffer, s.group, key, value, &source{}, 0)
		}
		switch op.kind {
		case opDelete:
			s.buffer.remove(key)
		case opDeleteRange:
			s.buffer.removeRange(key, value)
		case opInsert:
			s.insert(key, value)
		case opPut:
			s.buffer.put(key, value, false)
		}
	})
	b.Reset()
}
