package wal

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// recovery is the state of reading a log from start to end when it is opened.
//
// Each append wrote one batch, whose header holds the checksum of the previous header, so the batches form a
// chain. The log ends where the chain does. Each header also holds a durable mark: the position up to which the
// log had been synced when it was written. A mark beyond the end of the chain proves that synced data was lost.
// Without one, whatever follows the chain is an interrupted append, which was never acknowledged.
type recovery struct {
	*Log
	segs []*segment // the segments not yet moved to Log.live, in order
	win  window

	tip     position // end of the last intact batch of the chain
	lastAt  position // start of that batch
	maxMark position // highest durable mark: the log was once synced up to here
	unclean bool     // intact batch headers lie after tip, so appends must continue in a new segment
	stopped bool     // the chain has ended, so tip is final
}

// recover reads the segments and finds the end of the log (docs/format/log.md, "Where the log ends"). If there
// are no segments, it creates the first. It tags corruption as storage.LostLog, which tells the node what to
// repair.
func (l *Log) recover() error { return storage.WithLoss(storage.LostLog, l.readAll()) }

func (l *Log) readAll() error {
	l.index = index{terms: []termRun{{}}}
	seqs, err := l.listSegments()
	if err != nil {
		return err
	}
	if len(seqs) == 0 {
		return l.create()
	}
	r := &recovery{Log: l, tip: position{seqs[0], 0}}
	// segments after the end of the log are kept as spares for later appends
	defer func() { l.ready = append(l.ready, r.segs...) }()
	for _, seq := range seqs {
		seg, err := l.openSegment(seq)
		if err != nil {
			return fmt.Errorf("opening the log segment %s: %w", l.path(seq), err)
		}
		r.segs = append(r.segs, seg)
	}
	l.lastSeq = seqs[0] - 1
	for _, seg := range slices.Clone(r.segs) {
		if err := r.scanSegment(seg); err != nil {
			return err
		}
	}
	if r.maxMark.after(r.tip) {
		return fmt.Errorf("%w: log segment %s at offset %d can't be read, and what follows up to segment %d, offset "+
			"%d had been synced; the node must not vote: keep the directory, and let the node rejoin from its peers",
			storage.ErrCorrupt, l.path(r.tip.seq), r.tip.offset, r.maxMark.seq, r.maxMark.offset)
	}
	if first := seqs[0]; len(r.live) == 0 && first > 1 {
		// The oldest segment has no intact first batch. That can be an interrupted append only in segment 1,
		// because a segment is discarded only after its successor's first batch is synced.
		return fmt.Errorf("%w: log segment %s can't be read from its first batch on, and the earlier segments were "+
			"discarded; the node must not vote: keep the directory, and let the node rejoin from its peers",
			storage.ErrCorrupt, l.path(first))
	}
	return r.makeDurable()
}

// listSegments returns the segment numbers in ascending order. A gap is corruption, because files are created,
// recycled and removed in an order in which no crash leaves one.
func (l *Log) listSegments() ([]uint64, error) {
	if err := l.fs.MkdirAll(l.dirPath, 0o700); err != nil {
		return nil, fmt.Errorf("creating the log directory %s: %w", l.dirPath, err)
	}
	for _, dir := range []string{l.loc.Parent, l.dirPath} { // a killed process may not have synced these
		if err := fsys.SyncDir(l.fs, dir); err != nil {
			return nil, fmt.Errorf("%w: syncing %s: %w", storage.ErrDisk, dir, err)
		}
	}
	names, err := l.fs.List(l.dirPath)
	if err != nil {
		return nil, fmt.Errorf("listing the log directory %s: %w", l.dirPath, err)
	}
	var seqs []uint64
	for _, name := range names {
		if seq, ok := ParseSegmentName(name); ok {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	for i := 1; i < len(seqs); i++ {
		if seqs[i] != seqs[i-1]+1 {
			return nil, fmt.Errorf("%w: log segment %s is missing; put it back, or let the node rejoin from its peers",
				storage.ErrCorrupt, l.path(seqs[i-1]+1))
		}
	}
	if len(seqs) == 0 && l.loc.Exists {
		return nil, fmt.Errorf(
			"%w: all log segments in %s are gone; put them back, or rejoin the cluster with an empty directory",
			storage.ErrCorrupt, l.dirPath)
	}
	return seqs, nil
}

// create creates the first segment, and fills its start with zeros, which speeds up the first seconds of
// appends. It then has the data directory record that a log exists.
func (l *Log) create() error {
	seg, err := l.createSegment(l.opts.SegmentBytes)
	if err == nil {
		err = l.writeZeros(seg, 4<<20)
	}
	if err != nil {
		return l.fail("creating the first log segment in", nil, err)
	}
	return l.loc.Created()
}

// scanSegment replays a segment's batches if the segment continues the chain. Otherwise it only collects
// durable marks.
func (r *recovery) scanSegment(seg *segment) error {
	r.win = window{file: seg.file, buf: r.win.buf}
	block, err := r.win.at(0, blockBytes)
	if err != nil {
		return r.unreadable(seg, 0, err)
	}
	var h segmentHeader
	known := h.decode(block)
	if known {
		if err := r.checkHeader(seg, &h); err != nil {
			return err
		}
	}
	begun := known && h.seq == seg.seq
	if begun {
		r.noteMark(h.mark)
	}
	if !r.stopped && begun && r.continues(&h) {
		return r.replayBatches(seg, &h)
	}
	// The chain has ended, but later files may prove that more was synced. A spare file need not be scanned: it
	// has zeros for a header, or the header from its earlier use. But corruption can make a used file look the
	// same. So always scan the first file after the chain. Scan a later one if its header has the file's own
	// number, or is garbage.
	first := !r.stopped
	r.stopped = true
	if first || begun || (!known && !isZero(block)) {
		return r.collectMarks(seg, blockBytes)
	}
	return nil
}

// checkHeader refuses a segment that has a newer format, or is from another node or cluster.
func (r *recovery) checkHeader(seg *segment, h *segmentHeader) error {
	if h.version > logVersion {
		return fmt.Errorf("%w: log segment %s has format %d, and this version supports %d; run a newer version",
			storage.ErrVersion, r.path(seg.seq), h.version, logVersion)
	}
	owner := r.loc.Owner()
	if h.node != owner.Node || (h.cluster != [16]byte{} && h.cluster != owner.Cluster) {
		return fmt.Errorf("%w: log segment %s was written by node %d of cluster %x, but the directory belongs to "+
			"node %d of cluster %x; files were copied between directories: put the right ones back",
			storage.ErrForeign, r.path(seg.seq), h.node, h.cluster, owner.Node, owner.Cluster)
	}
	return nil
}

// continues reports whether the segment with header h continues the chain that was read so far.
func (r *recovery) continues(h *segmentHeader) bool {
	return len(r.live) == 0 || (h.prevEnd == r.tip && h.prevCRC == r.prev)
}

// replayBatches replays a segment's batches until one is not intact or breaks the chain. It then collects the
// durable marks in the rest of the file.
func (r *recovery) replayBatches(seg *segment, h *segmentHeader) error {
	prev, offset := h.crc, int64(blockBytes)
	for {
		b, body, err := r.win.batch(seg.seq, seg.salt, offset)
		if err != nil {
			return r.unreadable(seg, offset, err)
		}
		if body == nil || b.prev != prev {
			break
		}
		if offset == blockBytes {
			r.live = append(r.live, seg)
			r.segs = r.segs[1:]
			r.lastSeq = seg.seq
			r.unclean = false
		}
		if err := r.replay(seg, &b, body, offset); err != nil {
			return err
		}
		r.noteMark(b.mark)
		prev, r.prev = b.crc, b.crc
		r.lastAt = position{seg.seq, uint32(offset)}
		offset += roundUp(batchHeaderBytes + int64(b.length))
		r.tip = position{seg.seq, uint32(offset)}
		seg.end = offset
		// A crash may have shortened the file within the batch's padding. zeroed, which comes from the file's
		// size, would then lie inside the batch, and Prepare would overwrite the batch with zeros.
		seg.zeroed = max(seg.zeroed, offset)
	}
	if offset == blockBytes {
		r.stopped = true // a segment with only a header counts as unused
	}
	return r.collectMarks(seg, offset)
}

// collectMarks scans a segment from offset on for intact batch headers. Their durable marks show whether the
// unreadable data before them had been synced.
func (r *recovery) collectMarks(seg *segment, offset int64) error {
	var h batchHeader
	for ; offset < r.win.size; offset += blockBytes {
		b, err := r.win.at(offset, batchHeaderBytes)
		if err != nil {
			return r.unreadable(seg, offset, err)
		}
		if h.decode(b, seg.seq, seg.salt) {
			r.noteMark(h.mark)
			r.unclean = true
		}
	}
	return nil
}

// noteMark keeps the highest durable mark.
func (r *recovery) noteMark(mark position) {
	if mark.after(r.maxMark) {
		r.maxMark = mark
	}
}

// unreadable reports a read error as corruption, so that it is never mistaken for the end of the log.
func (r *recovery) unreadable(seg *segment, offset int64, err error) error {
	return fmt.Errorf(
		"%w: reading log segment %s at offset %d: %w; keep the directory, and let the node rejoin from its peers",
		storage.ErrCorrupt, r.path(seg.seq), offset, err)
}

// replay applies the records of an intact batch to the index.
func (r *recovery) replay(seg *segment, b *batchHeader, body []byte, offset int64) (err error) {
	wrong := func(rec *record, what string) {
		if err == nil {
			err = fmt.Errorf("%w: log segment %s at offset %d: %s (kind %d, group %d, index %d, term %d) though its checksum is right; report this as a bug",
				storage.ErrCorrupt, r.path(seg.seq), offset, what, rec.kind, rec.group, rec.index, rec.term)
		}
	}
	b.decodeRecords(body, seg.salt, func(rec *record, at int) {
		switch {
		case err != nil:
		case rec.kind < kindEntry || rec.kind > kindBase:
			err = fmt.Errorf("%w: log segment %s at offset %d has a record of kind %d; run a newer version", storage.ErrVersion,
				r.path(seg.seq), offset, rec.kind)
		case rec.group != r.opts.Group:
			wrong(rec, "a record of another group")
		case rec.kind == kindState && len(rec.data) != 8:
			wrong(rec, "a hard state of the wrong length")
		case rec.kind == kindState:
			r.state = HardState{Term: rec.term, Vote: binary.LittleEndian.Uint64(rec.data), Commit: rec.index}
			r.written = r.state
		case rec.kind == kindBase:
			if !r.rebase(rec.index, rec.term) {
				wrong(rec, "a base that doesn't fit what is before it")
			}
		case rec.index != r.lastIndex()+1:
			wrong(rec, fmt.Sprintf("an entry after %d", r.lastIndex()))
		default:
			e := Entry{Index: rec.index, Term: rec.term}
			r.push(seg, &e, uint32(offset+batchHeaderBytes)+uint32(at))
		}
	})
	return err
}

// rebase applies a base record, which declares that the log continues after the entry (index, term), and voids
// any later entries. It returns false if that contradicts the entries read so far.
func (r *recovery) rebase(index, term uint64) bool {
	if (len(r.live) == 1 && r.count == 0) || index < r.base() {
		// This is the log's first record, or a new leader replaced entries that start in a segment that has
		// since been discarded.
		r.reset(index, term)
		return true
	}
	if index > r.lastIndex() || r.termOf(index) != term {
		return false
	}
	r.truncate(index)
	return true
}

// makeDurable syncs everything that was read, before the node relies on it. The data may exist only in the page
// cache, if the previous process was killed or its last sync failed. After a failed sync the kernel may
// consider those pages clean, so makeDurable first writes the last batch again. Only that batch can be
// affected, because each append is synced before the next begins.
func (r *recovery) makeDurable() error {
	l := r.Log
	l.rollOver = r.unclean
	if l.opts.NoSync || len(l.live) == 0 {
		return nil
	}
	last := l.live[len(l.live)-1]
	from := int64(r.lastAt.offset)
	if from == blockBytes {
		from = 0 // include the segment header, which was part of the same write
	}
	buf := make([]byte, last.end-from)
	if _, err := fsys.ReadFull(last.file, buf, from); err != nil {
		return r.unreadable(last, from, err)
	}
	if _, err := last.file.WriteAt(buf, from); err != nil {
		return l.fail("rewriting", last, err)
	}
	for _, seg := range l.live {
		if err := seg.file.SyncData(); err != nil {
			return l.fail("syncing", seg, err)
		}
	}
	l.mark = r.tip
	return nil
}

// isZero reports whether b holds only zeros.
func isZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
