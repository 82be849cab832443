package wal

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// LogInspection describes the contents of a log whose segment files may be corrupt. fsck reports it, and a node
// uses it to decide what it must fetch from its peers.
type LogInspection struct {
	Path string
	// Segments is the number of files. Batches is the number of intact batches, each written by one append, and
	// Bytes is their total size.
	Segments, Batches int
	Bytes             int64
	// Pieces are the readable ranges of entries, in ascending order and without overlap. An intact log has at
	// most one piece and no Corruption. Between two pieces lies data that was once synced and is now
	// unreadable; see Missing.
	//
	// The lost data may have held a new leader's entries that replaced the end of an earlier piece. So only the
	// entries of the last piece certainly belong to the log. The entries before it can be taken from any node
	// that has the last piece's first entry with the same term (Raft's log matching property).
	Pieces []*Piece
	// Corruption lists the findings in the order of the log.
	Corruption []storage.Corruption
	// TailLost is true if data after the last piece was once synced, so the log's real last index is unknown.
	TailLost bool
	// State is the newest hard state that was found. StateCertain is true if no newer one can have been lost.
	// Otherwise the node may have forgotten a later term or a vote.
	State        HardState
	StateCertain bool
	// LastSegment is the number of the last file. A new log must start above it, because segment numbers are
	// never reused.
	LastSegment uint64

	files []*segment
}

// Range is an inclusive range of entry indexes. It is empty if Last is First-1.
type Range struct{ First, Last uint64 }

// Missing returns, for each pair of neighbouring pieces, the range of entries between them. A range is empty if
// the second piece starts right after the first, for example if only a header was lost. Entries lost after the
// last piece are not included; see TailLost.
func (x *LogInspection) Missing() []Range {
	var missing []Range
	for i := 1; i < len(x.Pieces); i++ {
		missing = append(missing, Range{x.Pieces[i-1].Last() + 1, x.Pieces[i].First() - 1})
	}
	return missing
}

// Newest returns the last piece, or nil if there is none.
func (x *LogInspection) Newest() *Piece {
	if len(x.Pieces) == 0 {
		return nil
	}
	return x.Pieces[len(x.Pieces)-1]
}

// Close closes the files that the pieces are read from.
func (x *LogInspection) Close() {
	for _, seg := range x.files {
		seg.file.Close()
	}
	x.files = nil
}

// logScan reads all segments from front to back. Each batch header holds the checksum of the previous one, so
// intact batches form chains. These are the pieces, and the unreadable parts between them are holes.
//
// A hole is either corruption, or an append that a crash interrupted and that was never acknowledged. Durable
// marks tell them apart: each header records the position up to which the log had been synced when it was
// written. classifyHoles decides at the end, by the same rules as startup (docs/format/log.md, "Where the log
// ends").
type logScan struct {
	*LogInspection
	loc   Location
	group uint16
	heads []segmentHead

	prev      uint32   // checksum of the last batch header, or 0 if unknown
	tip       position // end of the last intact batch
	maxMark   position // highest durable mark: the log was once synced up to here
	holes     []hole
	inHole    bool // no intact batch has followed the last hole yet
	untrusted bool // the log cannot be trusted: a segment has another owner or a newer format, or impossible records
}

// hole is an unreadable part of the log.
type hole struct {
	at       position
	tip      position // end of the last intact batch before the hole
	pieces   int      // number of pieces before the hole
	certain  bool     // a read error or a missing file, which is corruption whatever the durable marks show
	findings []storage.Corruption
}

// segmentHead is a segment file with the result of reading its header.
type segmentHead struct {
	seg   *segment
	h     segmentHeader
	begun bool // h is intact and has this segment's number, so the file is not an unused spare
	err   error
}

// Inspect reads the log of the given Raft group without changing it, and describes corruption instead of
// failing. The caller must close the result.
func Inspect(at Location, group uint16) *LogInspection {
	s := &logScan{LogInspection: &LogInspection{Path: at.Path(), StateCertain: true}, loc: at, group: group}
	if seqs := s.listSegments(); len(seqs) > 0 {
		s.tip = position{seqs[0], 0}
		for _, seq := range seqs {
			s.heads = append(s.heads, s.readHead(seq))
		}
		for i := range s.heads {
			s.scanSegment(i)
		}
		s.classifyHoles()
	}
	return s.LogInspection
}

func (s *logScan) path(seq uint64) string { return s.loc.FS.PathJoin(s.Path, SegmentName(seq)) }

func (s *logScan) addFinding(path string, offset, bytes int64, format string, args ...any) {
	s.Corruption = append(s.Corruption, storage.Corruption{
		Part: storage.PartLog, Path: path, Offset: offset, Bytes: bytes,
		What: fmt.Sprintf(format, args...),
	})
}

// listSegments returns the segment numbers in ascending order. If a log should exist and has no segments, it
// records corruption.
func (s *logScan) listSegments() (seqs []uint64) {
	names, err := s.loc.FS.List(s.Path)
	for _, name := range names {
		if seq, ok := ParseSegmentName(name); ok {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	if s.Segments = len(seqs); s.Segments > 0 {
		s.LastSegment = seqs[len(seqs)-1]
		return seqs
	}
	if s.loc.Exists {
		what := "all segments of the log are gone"
		if err != nil {
			what = fmt.Sprintf("the log can't be listed: %v", err)
		}
		s.addFinding(s.Path, 0, 0, "%s", what)
		s.TailLost, s.StateCertain = true, false
	}
	return nil
}

// readHead opens a segment and reads its header.
func (s *logScan) readHead(seq uint64) (head segmentHead) {
	head.seg = &segment{seq: seq, salt: salt(s.loc.Key, seq), inUse: new(sync.RWMutex)}
	if head.seg.file, head.err = s.loc.FS.Open(s.path(seq)); head.err != nil {
		return head
	}
	s.files = append(s.files, head.seg)
	block := make([]byte, blockBytes)
	if _, head.err = fsys.ReadFull(head.seg.file, block, 0); head.err == nil {
		head.begun = head.h.decode(block) && head.h.seq == seq
	}
	return head
}

// scanSegment scans s.heads[i], and checks that it continues the previous segment.
func (s *logScan) scanSegment(i int) {
	head := &s.heads[i]
	seq := head.seg.seq
	if i > 0 && seq != s.heads[i-1].seg.seq+1 {
		gone := s.heads[i-1].seg.seq + 1
		s.addHole(position{gone, 0}, true, storage.Corruption{Path: s.path(gone), What: fmt.Sprintf(
			"missing, as are all segments up to %s", SegmentName(seq))})
	}
	if head.err != nil {
		s.addHole(position{seq, 0}, true, storage.Corruption{
			Path: s.path(seq), Bytes: blockBytes,
			What: fmt.Sprintf("can't be read: %v", head.err),
		})
		if head.seg.file == nil {
			return
		}
	}
	i++
	limit := int64(1) << 62 // where this segment ends according to the next one's header
	if i < len(s.heads) && s.heads[i].begun {
		if end := s.heads[i].h.prevEnd; end.seq == seq {
			limit = int64(end.offset)
		}
	}
	if head.begun {
		s.checkHeader(head)
		s.noteMark(head.h.mark)
		if (len(s.Pieces) > 0 || len(s.holes) > 0) && (head.h.prevEnd != s.tip || head.h.prevCRC != s.prev) && !s.inHole {
			s.addHole(position{seq, 0}, false,
				storage.Corruption{Path: s.path(seq), What: "does not follow from the readable data " +
					"before it"})
		}
		s.prev = head.h.crc
	} else {
		s.prev = 0
	}
	s.scanBatches(head, limit)
}

// checkHeader records a finding if the segment is from another directory or a newer version.
func (s *logScan) checkHeader(head *segmentHead) {
	owner, path := s.loc.Owner(), s.path(head.seg.seq)
	if head.h.version > logVersion {
		s.untrusted = true
		s.Corruption = append(s.Corruption, storage.Corruption{
			Part: storage.PartLog, Path: path, Newer: true,
			What: fmt.Sprintf("has format %d, and this version supports %d", head.h.version, logVersion),
		})
	}
	if head.h.node != owner.Node || (head.h.cluster != [16]byte{} && head.h.cluster != owner.Cluster) {
		s.untrusted = true
		s.addFinding(path, 0, segmentHeaderBytes,
			"was written by node %d of cluster %x, the directory is that of node %d of cluster %x",
			head.h.node, head.h.cluster, owner.Node, owner.Cluster)
	}
}

// scanBatches scans the batches of a segment, and continues past unreadable blocks.
//
// limit is where this segment ends according to the next segment's header. Either side of that claim can be
// left over from a crash. If an append to this segment was interrupted, the restarted log may have moved on to
// the next segment, and the remains beyond limit are ignored. If the append that began the next segment was
// interrupted, the restarted log may have continued in this one. So batches beyond limit do count as long as
// they continue the chain.
func (s *logScan) scanBatches(head *segmentHead, limit int64) {
	seg, path := head.seg, s.path(head.seg.seq)
	win := window{file: seg.file}
	found := head.begun // a file without a header is unused, unless it turns out to contain a batch
	for offset := int64(blockBytes); ; {
		b, body, err := win.batch(seg.seq, seg.salt, offset)
		if offset >= limit && (err != nil || body == nil || b.prev != s.prev || s.inHole) {
			return
		}
		at, n := position{seg.seq, uint32(offset)}, roundUp(batchHeaderBytes+int64(b.length))
		switch {
		case (win.size > 0 && offset >= win.size) || (win.size == 0 && offset > blockBytes):
			return
		case err != nil:
			n = blockBytes
			s.addHole(at, true, storage.Corruption{
				Path: path, Offset: offset, Bytes: n,
				What: fmt.Sprintf("the disk can't read it: %v", err),
			})
		case b.records == 0:
			n = blockBytes
			if found {
				s.addHole(at, false, storage.Corruption{Path: path, Offset: offset, Bytes: n, What: "can't be read"})
			}
		default:
			if !found {
				s.addHole(position{seg.seq, 0}, false, storage.Corruption{
					Path: path, Bytes: offset,
					What: "the header of the segment can't be read",
				})
			}
			found = true
			s.noteMark(b.mark)
			if body == nil {
				s.addHole(at, false, storage.Corruption{
					Path: path, Offset: offset, Bytes: n,
					What: fmt.Sprintf("an append of %d records is damaged", b.records),
				})
			} else {
				s.addBatch(seg, &b, body, offset)
			}
			s.prev = b.crc
		}
		offset += n
	}
}

// addHole records an unreadable place with the finding d. Places with no intact batch between them form one
// hole. certain is as in hole.
func (s *logScan) addHole(at position, certain bool, d storage.Corruption) {
	d.Part = storage.PartLog
	if !s.inHole {
		s.holes = append(s.holes, hole{at: at, tip: s.tip, pieces: len(s.Pieces)})
		s.inHole = true
	}
	h := &s.holes[len(s.holes)-1]
	h.certain = h.certain || certain
	if n := len(h.findings); n > 0 {
		if last := &h.findings[n-1]; last.Path == d.Path && last.What == d.What && last.Offset+last.Bytes == d.Offset {
			last.Bytes += d.Bytes
			return
		}
	}
	h.findings = append(h.findings, d)
}

// noteMark keeps the highest durable mark.
func (s *logScan) noteMark(mark position) {
	if mark.after(s.maxMark) {
		s.maxMark = mark
	}
}

// addBatch adds an intact batch to the newest piece, or starts a new piece with it after a hole.
func (s *logScan) addBatch(seg *segment, b *batchHeader, body []byte, offset int64) {
	if !s.inHole && b.prev != s.prev {
		s.addHole(position{seg.seq, uint32(offset)}, false,
			storage.Corruption{Path: s.path(seg.seq), Offset: offset, What: "an append doesn't follow from the data before it"})
	}
	if s.inHole || len(s.Pieces) == 0 {
		s.startPiece(seg, body)
	}
	p := s.Newest()
	p.findBase(body, seg.salt)
	l := p.log
	if n := len(l.live); n == 0 || l.live[n-1].seq != seg.seq {
		l.live = append(l.live, &segment{seq: seg.seq, salt: seg.salt, file: seg.file, inUse: seg.inUse})
	}
	own := l.live[len(l.live)-1]
	if err := (&recovery{Log: l}).replay(own, b, body, offset); err != nil {
		p.findings = append(p.findings, storage.Corruption{
			Part: storage.PartLog, Path: s.path(seg.seq), Offset: offset,
			What: storage.Describe(err), Newer: errors.Is(err, storage.ErrVersion),
		})
	}
	if l.written != (HardState{}) {
		p.state = l.written
		p.stateAt = position{seg.seq, uint32(offset)}
		l.written = HardState{}
	}
	n := roundUp(batchHeaderBytes + int64(b.length))
	own.end = offset + n
	s.Batches++
	s.Bytes = s.Bytes + n
	s.tip = position{seg.seq, uint32(own.end)}
}

// classifyHoles decides whether the holes are corruption. They are if any of them is certain, or if a durable
// mark shows that the log was synced past the start of the first. It then sets the result's remaining fields,
// and shortens each piece so that it ends before the next begins.
func (s *logScan) classifyHoles() {
	holes := s.holes
	for len(holes) > 0 { // a hole after the last piece is just unused space; TailLost, below, covers synced data there
		if last := &holes[len(holes)-1]; last.pieces < len(s.Pieces) || last.certain {
			break
		}
		holes = holes[:len(holes)-1]
	}
	s.TailLost = s.maxMark.after(s.tip)
	certain := slices.ContainsFunc(holes, func(h hole) bool { return h.certain })
	if len(holes) > 0 && !certain && !s.maxMark.after(holes[0].tip) {
		// Nothing from the first hole on was ever synced. The later pieces are unsynced blocks that reached the
		// disk out of order.
		s.Pieces = s.Pieces[:holes[0].pieces]
		s.TailLost = false
		holes = nil
	}
	for _, h := range holes {
		s.Corruption = append(s.Corruption, h.findings...)
	}
	if first := s.heads[0].seg.seq; len(s.Pieces) == 0 && first > 1 && len(holes) == 0 {
		s.addFinding(s.path(first), blockBytes, 0,
			"has no readable append, although the earlier segments were already discarded")
		s.TailLost = true
	}
	if s.TailLost && s.maxMark.after(s.tip) {
		s.addFinding(s.path(s.tip.seq), int64(s.tip.offset), 0,
			"the end of the log is lost: what followed, up to segment %s, offset %d, had been synced",
			SegmentName(s.maxMark.seq), s.maxMark.offset)
	}
	last := s.Newest()
	if last != nil && last.unplaced {
		s.TailLost = true
		s.addFinding(s.path(s.tip.seq), int64(last.stateAt.offset), 0,
			"the end of the log is lost: only the node's vote remains after this point")
	}
	s.Pieces = slices.DeleteFunc(s.Pieces, func(p *Piece) bool { return p.unplaced })
	for i, p := range s.Pieces {
		for _, before := range s.Pieces[:i] {
			before.log.truncate(max(p.log.base(), before.log.base()))
		}
		if p.stateAt != (position{}) {
			s.State = p.state
		}
		s.Corruption = append(s.Corruption, p.findings...)
		s.untrusted = s.untrusted || len(p.findings) > 0
	}
	s.StateCertain = !s.TailLost && !s.untrusted &&
		(len(holes) == 0 || (last != nil && last.stateAt.after(holes[len(holes)-1].at)))
}
