package kv

import (
	"errors"
	"runtime"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oncemq/oncemq/internal/storage"
)

// One log entry can create millions of keys, which must reach Pebble in one batch. On the usual way, they would be in
// memory three times at once: in the Batch, in the write buffer, and in Pebble's batch. So once the buffer is full, the
// new keys of a large batch go straight into Pebble's.

const (
	// minLargeBytes is the least size of the new keys and values in a large batch.
	minLargeBytes = 8 << 20
	// framingBytes is roughly what Pebble's batch adds to a key and its value.
	framingBytes = 5
	// linkedBytes is roughly what Pebble stores of a value that is in a value file.
	linkedBytes = 64
	// releasingFlushes is how many flushes make Pebble let go of a large batch. The first writes it, but it stays
	// reachable until Pebble's list of memtables has outgrown its array. The others are empty.
	releasingFlushes = 6
)

// sizeIfLarge estimates the bytes that b adds to Pebble's batch. It returns 0 unless b is large.
func (s *State) sizeIfLarge(b *Batch) (size int) {
	if b == nil || b.Len() < minLargeBytes {
		return 0
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	inserted := 0
	b.each(func(op *operation, key, value []byte) {
		n := framingBytes + len(key) + len(value)
		if (op.source > 0 || len(value) > maxLiteralBytes) && s.linker.mayLink(key, value) {
			n = framingBytes + len(key) + linkedBytes
		}
		size += n
		if op.kind == opInsert {
			inserted += n
		}
	})
	if inserted < max(minLargeBytes, 2*s.buffer.scatteredBytes) {
		return 0
	}
	return size
}

// applyLarge is Apply for a large batch. It returns when the batch has left memory, because the next entry may be as
// large. Only a full disk ends that wait early.
func (s *State) applyLarge(b *Batch, applied uint64, size int) error {
	runtime.GC() // Pebble's batch is one allocation, which comes too suddenly for the collector
	err := s.spillLarge(b, applied, size)
	for i := 0; i < releasingFlushes && err == nil; i++ {
		if err = s.Flush(); errors.Is(err, storage.ErrFull) {
			return nil
		}
	}
	return err
}

// spillLarge passes a large batch to Pebble. It waits for that, because readers cannot find the keys that have bypassed
// the buffer until then.
func (s *State) spillLarge(b *Batch, applied uint64, size int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.finishSpills(); err != nil {
		return err
	}
	// A batch that had to grow would need three times its size. The margin is for the runs that the spill rewrites.
	size += 2 * s.buffer.scatteredBytes
	s.spiller.batch = s.db.NewBatchWithSize(size, pebble.WithMaxRetainedSizeBytes(4*bufferBytes))
	s.buffer.bypassed = true
	s.bufferBatch(b, s.applied.Load(), applied)
	s.applied.Store(applied)
	return s.finishSpills()
}

// finishSpills is like spillAll, but returns ErrFull if a spill was abandoned. The caller must hold s.mu.
func (s *State) finishSpills() error {
	err := s.spillAll()
	if err == nil && s.abandoned {
		return s.fullError()
	}
	return err
}

// insert adds a new key to the next spill. The caller must hold s.mu.
func (s *State) insert(key, value []byte) {
	if s.buffer.bypassed && s.buffer.size() >= s.buffer.scatteredBytes {
		// The buffer's changes follow in Pebble's batch, so an earlier deletion there would remove the key.
		if _, _, known := s.buffer.get(key); !known {
			_ = s.spiller.batch.Set(key, value, nil) // only an indexed batch can fail
			return
		}
	}
	s.buffer.put(key, value, true)
}
