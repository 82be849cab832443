package wal

// This file gives the external tests access to internals. They are external because they open a real data directory,
// and package datadir imports this package.

const (
	BatchHeaderBytes   = batchHeaderBytes
	BatchMagic         = batchMagic
	BlockBytes         = blockBytes
	MinSegmentBytes    = minSegmentBytes
	SegmentHeaderBytes = segmentHeaderBytes
	SegmentMagic       = segmentMagic
)

var (
	RecordBytes = recordBytes
	RoundUp     = roundUp
	Salt        = salt
)

type SegmentHeader = segmentHeader

func (h *segmentHeader) Decode(b []byte) bool  { return h.decode(b) }
func (h *segmentHeader) Encode(b []byte)       { h.encode(b) }
func (h *segmentHeader) SetNode(node uint64)   { h.node = node }
func (h *segmentHeader) SetCluster(c [16]byte) { h.cluster = c }
func (h *segmentHeader) SetVersion(v uint32)   { h.version = v }

func (s *segment) End() int64  { return s.end }
func (s *segment) Seq() uint64 { return s.seq }

func (l *Log) Buf() []byte                   { return l.buf }
func (l *Log) Full() bool                    { return l.rollOver }
func (l *Log) LastSeq() uint64               { return l.lastSeq }
func (l *Log) Live() []*segment              { return l.live }
func (l *Log) Ready() []*segment             { return l.ready }
func (l *Log) Options() LogOptions           { return l.opts }
func (l *Log) SegmentPath(seq uint64) string { return l.path(seq) }

func (l *Log) Encode(seg *segment, a Append, state HardState, begin bool) {
	l.encode(seg, a, state, begin)
}
