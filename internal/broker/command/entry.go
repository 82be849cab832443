package command

import "fmt"

const (
	// entryVersion is the first byte of every entry, apart from unconfirmedBit. Any other value stops the node.
	entryVersion = 1
	// unconfirmedBit encodes EntryHeader.Unconfirmed.
	unconfirmedBit = 0x80
)

// Record is the unit in which a gateway node sends commands to the leader, and in which an entry stores them. A
// node numbers its records without gaps within each epoch, so that the state can apply each exactly once and in
// order [1.1].
//
// The leader itself creates system records, for commands such as NodeUp, NodeDown, Tick, ClusterInit and
// Digest. Their Node, Epoch and Number are 0.
type Record struct {
	Node   NodeID
	Epoch  Epoch
	Number uint64 // starts at 1 in each epoch
	Body   []byte // a sequence of commands; see Append and Decoder
}

// AppendRecord appends the encoding of r to dst. An entry and the stream to the leader use the same encoding.
func AppendRecord(dst []byte, r Record) []byte {
	dst = appendUint(dst, uint64(r.Node))
	dst = appendUint(dst, uint64(r.Epoch))
	dst = appendUint(dst, r.Number)
	return appendBytes(dst, r.Body)
}

// DecodeRecord decodes the record at the start of src, and returns the remaining bytes. Body shares memory with
// src. Errors wrap ErrEncoding.
func DecodeRecord(src []byte) (rec Record, rest []byte, err error) {
	r := newReader(src)
	rec = Record{Node: NodeID(r.Uint()), Epoch: Epoch(r.Uint()), Number: r.Uint(), Body: r.Bytes()}
	return rec, r.Rest(), r.Err()
}

// EntryHeader holds the leader's clocks at the time when it created an entry. The state has no other source of
// time [4.5].
type EntryHeader struct {
	Wall   int64 // wall-clock time in ms since 1970
	Uptime int64 // ms since the cluster was bootstrapped, not counting time without a leader
	// Sets is the number of SetTime commands that the leader had applied. The state ignores Wall if it has
	// applied more by now.
	Sets uint64
	// Unconfirmed is set if Wall may be far from the true time. The state then measures the time since the previous
	// entry, and until the next one, in Uptime. It needs the feature UnconfirmedTimes.
	Unconfirmed bool
}

// AppendEntry appends the start of an entry to dst. The caller then adds records with AppendRecord.
func AppendEntry(dst []byte, h EntryHeader) []byte {
	first := byte(entryVersion)
	if h.Unconfirmed {
		first |= unconfirmedBit
	}
	dst = append(dst, first)
	dst = appendInt(dst, h.Wall)
	dst = appendInt(dst, h.Uptime)
	return appendUint(dst, h.Sets)
}

// DecodeEntry decodes an entry's header, and returns the bytes of its records. Call DecodeRecord on them until
// none are left.
func DecodeEntry(src []byte) (h EntryHeader, records []byte, err error) {
	r := newReader(src)
	first := r.Byte()
	if v := first &^ unconfirmedBit; r.Err() == nil && v != entryVersion {
		return h, nil, fmt.Errorf("%w: %w: the entry has format %d, and this binary knows format %d: "+
			"run the version of oncemq that wrote it",
			ErrEncoding, ErrNewer, v, entryVersion)
	}
	h.Unconfirmed = first&unconfirmedBit != 0
	h.Wall = r.Int()
	h.Uptime = r.Int()
	h.Sets = r.Uint()
	return h, r.Rest(), r.Err()
}
