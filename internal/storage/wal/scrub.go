package wal

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Scrub reads all segments in use and verifies every checksum. It returns ErrCorrupt on a mismatch or a read
// error. It calls pace before each read, and stops if that returns an error. Any goroutine may call Scrub. It
// blocks only the removal of a file, and only for the duration of one read.
func (l *Log) Scrub(pace storage.Pace) error {
	l.mu.RLock()
	var seqs []uint64
	for _, seg := range l.live {
		seqs = append(seqs, seg.seq)
	}
	l.mu.RUnlock()
	var buf []byte
	for _, seq := range seqs {
		for offset := int64(0); offset >= 0; {
			if err := pace(windowBytes); err != nil {
				return err
			}
			var err error
			if offset, buf, err = l.scrubWindow(seq, offset, buf); err != nil {
				return err
			}
		}
	}
	return nil
}

// pin returns the segment with the number seq and the end of its data, or nil if the log has discarded it. It
// read-locks seg.inUse, which keeps the file open, and the caller must unlock that.
func (l *Log) pin(seq uint64) (seg *segment, end int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, seg := range l.live {
		if seg.seq == seq {
			seg.inUse.RLock()
			return seg, seg.end
		}
	}
	return nil, 0
}

// scrubWindow verifies about windowBytes of batches from offset on. It first drops them from the page cache, so
// that it checks the disk. It returns the offset at which to continue, or -1 if the segment is finished or
// gone, and the buffer for the next call.
func (l *Log) scrubWindow(seq uint64, offset int64, buf []byte) (next int64, _ []byte, err error) {
	seg, end := l.pin(seq)
	if seg == nil {
		return -1, buf, nil
	}
	fsys.DropCached(seg.file, offset, windowBytes)
	w := window{file: seg.file, buf: buf}
	bad := int64(-1)
	for next = offset; next < end && next < offset+windowBytes; {
		var n int64
		if n, err = w.scrubBatch(seg, next); n == 0 {
			bad = next
			break
		}
		next += n
	}
	seg.inUse.RUnlock()
	if bad >= 0 {
		if now, _ := l.pin(seq); now == nil {
			return -1, w.buf, nil // not corruption: the segment was discarded, and its file reused, during the read
		}
		seg.inUse.RUnlock()
		if err == nil {
			err = errors.New("bad checksum")
		}
		return bad, w.buf, storage.WithLoss(storage.LostLog, fmt.Errorf(
			"%w: log segment %s at offset %d: %w; found by the background scrub", storage.ErrCorrupt, l.path(seq), bad, err))
	}
	if next >= end {
		next = -1
	}
	return next, w.buf, nil
}

// scrubBatch verifies the segment header or batch at offset. It returns the size including padding, or 0 if the
// data is corrupt.
func (w *window) scrubBatch(seg *segment, offset int64) (int64, error) {
	if offset == 0 {
		block, err := w.at(0, blockBytes)
		var h segmentHeader
		if err != nil || !h.decode(block) || h.seq != seg.seq {
			return 0, err
		}
		return blockBytes, nil
	}
	h, body, err := w.batch(seg.seq, seg.salt, offset)
	if err != nil || body == nil {
		return 0, err
	}
	return roundUp(batchHeaderBytes + int64(h.length)), nil
}
