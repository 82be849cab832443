package wal

import (
	"encoding/hex"
	"hash/crc32"
	"testing"
)

// The encodings in docs/format/log.md must never change.
func TestGolden(t *testing.T) {
	cluster := [16]byte{0xC1, 15: 0xC2}
	head := make([]byte, segmentHeaderBytes)
	(&segmentHeader{
		version: 1, seq: 2, cluster: cluster, node: 3, timeline: 4, first: 5, prevEnd: position{1, 0x6000},
		prevCRC: 0xDEADBEEF, mark: position{1, 0x5000}, nonce: 7,
	}).encode(head)
	batch := make([]byte, batchHeaderBytes)
	(&batchHeader{mark: position{1, 0x6000}, length: 0x123, records: 3, sum: 9, prev: 0xCAFE}).encode(batch, 2, salt(0x11, 2))
	rec := appendRecord(nil, &record{kind: kindEntry, typ: 2, group: 0x0102, index: 0x0A0B, term: 6, data: []byte("data")}, salt(0x11, 2))
	for _, c := range []struct {
		name, want string
		got        []byte
	}{
		{"segment header", goldenSegment, head},
		{"batch header", goldenBatch, batch},
		{"record", goldenRecord, rec},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

const (
	goldenSegment = "4f4d514c4f47310a3d81ad9f010000000200000000000000c10000000000000000000000000000c2030000000000000004000000000000000500000000000000010000000000000000600000efbeadde010000000000000000500000000000000700000000000000"
	goldenBatch   = "4f4d514223541e9f0200000000000000010000000000000000600000230100000300000009000000feca000000000000"
	goldenRecord  = "2acb9fdb0400000001020201000000000b0a000000000000060000000000000064617461"
)

// A batch header with the right segment number but another directory's key does not validate.
func TestBatchOfAnotherDirectory(t *testing.T) {
	key, seq := uint64(7), uint64(3)
	b := make([]byte, batchHeaderBytes)
	(&batchHeader{records: 1}).encode(b, seq, salt(key, seq))
	var h batchHeader
	if !h.decode(b, seq, salt(key, seq)) || h.decode(b, seq, salt(key+1, seq)) || h.decode(b, seq+1, salt(key, seq+1)) {
		t.Error("a batch header validates with the wrong key or number, or not with the right ones")
	}
}

// A batch refuses records that are intact but were not written with it.
func TestBatchRefusesForeignRecords(t *testing.T) {
	body := func(index uint64) []byte {
		return appendRecord(nil, &record{kind: kindEntry, index: index, term: 1, data: []byte("abc")}, 5)
	}
	h := batchHeader{records: 1}
	one := body(1)
	h.sum = sumOf(one)
	if !h.decodeRecords(one, 5, nil) || h.decodeRecords(body(2), 5, nil) || h.decodeRecords(one, 6, nil) {
		t.Error("a body validates with another record or salt, or not with its own")
	}
	if h.decodeRecords(append(one, 0), 5, nil) || h.decodeRecords(one[:len(one)-1], 5, nil) {
		t.Error("a body of the wrong length validates")
	}
}

// sumOf returns batchHeader.sum for a batch of one record.
func sumOf(record []byte) uint32 { return crc32.Checksum(record[:4], castagnoli) }
