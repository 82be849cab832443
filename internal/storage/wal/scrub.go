package wal

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Scrub reads all of the log once, from its first segment in use on, and checks every checksum. Damage is ErrCorrupt.
// It may be called by any goroutine, and stands in nobody's way but that of a file's removal, for one read.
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
			if offset, buf, err = l.scrubSome(seq, offset, buf); err != nil {
				return err
			}
		}
	}
	return nil
}

// use finds a segment in use and keeps its file open until inUse is unlocked; nil: it isn't in use any more. end is how
// much of it was appended to.
func (l *Log) use(seq uint64) (seg *segment, end int64) {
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

// scrubSome checks batches from offset on, about as many as are read at once, and returns the offset behind them: -1 at
// the end.
func (l *Log) scrubSome(seq uint64, offset int64, buf []byte) (next int64, _ []byte, err error) {
	seg, end := l.use(seq)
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
		if now, _ := l.use(seq); now == nil {
			return -1, w.buf, nil // it was cut, and overwritten while it was read
		}
		seg.inUse.RUnlock()
		if err == nil {
			err = errors.New("bad checksum")
		}
		return bad, w.buf, storage.Damaged(storage.LostLog, fmt.Errorf(
			"%w: log segment %s at offset %d: %w; found by the background scrub", storage.ErrCorrupt, l.path(seq), bad, err))
	}
	if next >= end {
		next = -1
	}
	return next, w.buf, nil
}

// scrubBatch checks what lies at offset, the header or a batch, and returns how many bytes it takes with its padding; 0
// where it is damaged.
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
