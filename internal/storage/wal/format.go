package wal

import (
	"encoding/binary"
	"hash/crc32"
)

// The constants of the log's format, which docs/format/log.md describes. All integers are little-endian.
//
// The log is a sequence of numbered segment files. A segment holds a header and then batches, one for each
// append. A batch holds a header and then records. Each batch header repeats the checksum of the header before
// it, so that they form a chain. Headers also record how far the log had been synced, which lets a reader tell
// lost data from an append that a crash interrupted.
const (
	logVersion = 1
	blockBytes = 4096 // batches start and end at multiples of this size

	segmentMagic = 0x0A31474F4C514D4F // "OMQLOG1\n"
	batchMagic   = 0x42514D4F         // "OMQB"

	segmentHeaderBytes = 104
	batchHeaderBytes   = 48
	recordHeaderBytes  = 32
)

// The kinds of records.
//
// A state record holds Raft's hard state: the current term in the record's term, the commit index in its index,
// and the vote in its data.
//
// A base record declares that the log continues after the entry with the record's index and term, and voids any
// entries with a higher index that were written earlier. There is one at the start of every segment, and one
// wherever a new leader's entries replace the end of the log.
const (
	kindEntry = 1
	kindState = 2
	kindBase  = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// position is a place in the log: a segment's number and an offset in its file.
type position struct {
	seq    uint64
	offset uint32
}

func (p position) after(q position) bool {
	return p.seq > q.seq || (p.seq == q.seq && p.offset > q.offset)
}

// salt returns the initial value of a segment's checksums. It includes the data directory's random key, so that
// a client cannot forge records inside a message body. It includes the segment's number, so that the old
// records in a file become invalid when the file is reused under a new number.
func salt(key, seq uint64) uint32 {
	var b [16]byte
	binary.LittleEndian.PutUint64(b[0:], key)
	binary.LittleEndian.PutUint64(b[8:], seq)
	return crc32.Checksum(b[:], castagnoli)
}

// segmentHeader is the first block of a segment, written together with its first batch. cluster, node and
// timeline identify the writer; the timeline is the number of restores that the cluster has been through.
type segmentHeader struct {
	version  uint32
	seq      uint64
	cluster  [16]byte
	node     uint64
	timeline uint16
	first    uint64   // the index that the first entry would have when the segment was started; for information only
	prevEnd  position // where the log ended in the previous segment
	prevCRC  uint32   // checksum of the last batch header before this segment, or 0
	mark     position // the log was synced up to here when this header was written
	// A random number. It changes the header's checksum, which the first batch repeats. So if a crash makes the
	// log write this header again, old batches do not chain to the new header.
	nonce uint64

	crc uint32 // checksum of this header, which the first batch repeats
}

func (h *segmentHeader) encode(b []byte) {
	le := binary.LittleEndian
	clear(b[:segmentHeaderBytes])
	le.PutUint64(b[0:], segmentMagic)
	le.PutUint32(b[12:], h.version)
	le.PutUint64(b[16:], h.seq)
	copy(b[24:40], h.cluster[:])
	le.PutUint64(b[40:], h.node)
	le.PutUint16(b[48:], h.timeline)
	le.PutUint64(b[56:], h.first)
	le.PutUint64(b[64:], h.prevEnd.seq)
	le.PutUint32(b[72:], h.prevEnd.offset)
	le.PutUint32(b[76:], h.prevCRC)
	le.PutUint64(b[80:], h.mark.seq)
	le.PutUint32(b[88:], h.mark.offset)
	le.PutUint64(b[96:], h.nonce)
	h.crc = crc32.Checksum(b[12:segmentHeaderBytes], castagnoli)
	le.PutUint32(b[8:], h.crc)
}

// decode parses the header at the start of b and reports whether it is intact. This checksum is not salted. A
// header from another node, from an earlier use of the file or from a newer version therefore still decodes,
// and is not mistaken for corruption.
func (h *segmentHeader) decode(b []byte) bool {
	le := binary.LittleEndian
	if len(b) < segmentHeaderBytes || le.Uint64(b) != segmentMagic ||
		le.Uint32(b[8:]) != crc32.Checksum(b[12:segmentHeaderBytes], castagnoli) {
		return false
	}
	*h = segmentHeader{
		version: le.Uint32(b[12:]), seq: le.Uint64(b[16:]), cluster: [16]byte(b[24:40]), node: le.Uint64(b[40:]),
		timeline: le.Uint16(b[48:]), first: le.Uint64(b[56:]),
		prevEnd: position{le.Uint64(b[64:]), le.Uint32(b[72:])}, prevCRC: le.Uint32(b[76:]),
		mark: position{le.Uint64(b[80:]), le.Uint32(b[88:])}, nonce: le.Uint64(b[96:]), crc: le.Uint32(b[8:]),
	}
	return true
}

// batchHeader starts a batch, which holds the records of one Append and is aligned to blockBytes.
type batchHeader struct {
	crc     uint32
	mark    position // the log was synced up to here when this batch was written
	length  uint32   // total length of the records after this header
	records uint32
	sum     uint32 // checksum of the records' checksums
	prev    uint32 // checksum of the previous batch header, or of the segment header in the first batch
}

// encode writes the header to b and returns its checksum.
func (h *batchHeader) encode(b []byte, seq uint64, salt uint32) uint32 {
	le := binary.LittleEndian
	le.PutUint32(b[0:], batchMagic)
	le.PutUint64(b[8:], seq)
	le.PutUint64(b[16:], h.mark.seq)
	le.PutUint32(b[24:], h.mark.offset)
	le.PutUint32(b[28:], h.length)
	le.PutUint32(b[32:], h.records)
	le.PutUint32(b[36:], h.sum)
	le.PutUint32(b[40:], h.prev)
	le.PutUint32(b[44:], 0)
	h.crc = crc32.Update(salt, castagnoli, b[8:batchHeaderBytes])
	le.PutUint32(b[4:], h.crc)
	return h.crc
}

// decode parses the header at the start of b, and reports whether it is an intact batch header of segment seq.
func (h *batchHeader) decode(b []byte, seq uint64, salt uint32) bool {
	le := binary.LittleEndian
	if len(b) < batchHeaderBytes || le.Uint32(b) != batchMagic || le.Uint64(b[8:]) != seq {
		return false
	}
	*h = batchHeader{
		crc: le.Uint32(b[4:]), mark: position{le.Uint64(b[16:]), le.Uint32(b[24:])},
		length: le.Uint32(b[28:]), records: le.Uint32(b[32:]), sum: le.Uint32(b[36:]), prev: le.Uint32(b[40:]),
	}
	return h.crc == crc32.Update(salt, castagnoli, b[8:batchHeaderBytes])
}

// record is an entry, a hard state or a base, as kind specifies. typ is Raft's entry type for an entry, and 0
// otherwise. group is the ID of the Raft group. After decode, data shares memory with the input.
type record struct {
	crc         uint32
	kind, typ   uint8
	group       uint16
	index, term uint64
	data        []byte
}

// appendRecord appends the encoding of r to b.
func appendRecord(b []byte, r *record, salt uint32) []byte {
	le := binary.LittleEndian
	start := len(b)
	b = append(b, make([]byte, recordHeaderBytes)...)
	h := b[start:]
	le.PutUint32(h[4:], uint32(len(r.data)))
	h[8], h[9] = r.kind, r.typ
	le.PutUint16(h[10:], r.group)
	le.PutUint64(h[16:], r.index)
	le.PutUint64(h[24:], r.term)
	b = append(b, r.data...)
	r.crc = crc32.Update(salt, castagnoli, b[start+4:])
	le.PutUint32(b[start:], r.crc)
	return b
}

// recordBytes returns the length, including the header, of the record at the start of b. It returns 0 if b is
// too short for a header.
func recordBytes(b []byte) int64 {
	if len(b) < recordHeaderBytes {
		return 0
	}
	return recordHeaderBytes + int64(binary.LittleEndian.Uint32(b[4:]))
}

// decode parses the record at the start of b and returns its length, or 0 if it is incomplete or corrupt.
func (r *record) decode(b []byte, salt uint32) int {
	n := recordBytes(b)
	if n == 0 || n > int64(len(b)) {
		return 0
	}
	le := binary.LittleEndian
	*r = record{
		crc: le.Uint32(b), kind: b[8], typ: b[9], group: le.Uint16(b[10:]), index: le.Uint64(b[16:]), term: le.Uint64(b[24:]),
		data: b[recordHeaderBytes:n:n],
	}
	if r.crc != crc32.Update(salt, castagnoli, b[4:n]) {
		return 0
	}
	return int(n)
}

// decodeRecords calls fn with each record of a batch's body and the record's offset in the body. It reports
// whether the body is intact: it has as many records as h announces, all checksums match, and no bytes are left
// over. fn runs before that is known, so the caller must first verify the body by calling decodeRecords with a
// nil fn.
func (h *batchHeader) decodeRecords(body []byte, salt uint32, fn func(r *record, offset int)) bool {
	var r record
	var sum uint32
	offset := 0
	for range h.records {
		n := r.decode(body[offset:], salt)
		if n == 0 {
			return false
		}
		sum = crc32.Update(sum, castagnoli, body[offset:offset+4])
		if fn != nil {
			fn(&r, offset)
		}
		offset += n
	}
	return offset == len(body) && sum == h.sum
}

// roundUp rounds n up to whole blocks.
func roundUp(n int64) int64 { return (n + blockBytes - 1) &^ (blockBytes - 1) }
