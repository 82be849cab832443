package wal_test

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// FuzzRecord opens arbitrary bytes as a segment. Open must not panic, and must fail only with one of the
// storage errors. The checksums are optionally fixed first, so that the fuzzer reaches the code after the
// checksum checks.
func FuzzRecord(f *testing.F) {
	recordSeeds(f)
	f.Fuzz(func(t *testing.T, b []byte, fix bool) {
		if len(b) > 16<<10 {
			return
		}
		mem := vfs.NewMem()
		d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1, Random: func() uint64 { return 1 }})
		testkit.Must(t, err)
		defer d.Close()
		b = expand(b)
		if fix {
			fixChecksums(b, 1, wal.Salt(1, 1))
		}
		testkit.Must(t, mem.MkdirAll("/data/log", 0o700))
		file, err := mem.Create("/data/log/"+wal.SegmentName(1), vfs.WriteCategoryUnspecified)
		testkit.Must(t, err)
		file.Write(b)
		file.Close()
		l, err := d.OpenLog(dirtest.SmallLog)
		if err != nil {
			if !errors.Is(err, storage.ErrCorrupt) && !errors.Is(err, storage.ErrVersion) &&
				!errors.Is(err, storage.ErrForeign) {
				t.Fatal(err)
			}
			return
		}
		defer l.Close()
		if first, last := l.FirstIndex(), l.LastIndex(); first <= last {
			if got, err := l.Entries(nil, first, last+1, 0); err != nil || uint64(len(got)) != last+1-first {
				t.Fatalf("%d to %d: %d, %v", first, last, len(got), err)
			}
		}
		last := l.LastIndex()
		if last == 1<<64-1 {
			return
		}
		if err := l.Append(wal.Append{
			State:   wal.HardState{Term: 9},
			Entries: []wal.Entry{{Index: last + 1, Term: 9, Data: []byte("x")}},
		}); err != nil {
			t.Fatal(err)
		}
	})
}

// recordSeeds adds real segments, without padding.
func recordSeeds(f *testing.F) {
	w := writeLog(f)
	for seq := uint64(1); seq <= 3; seq += 2 {
		w.edit(f, seq, func(b []byte) []byte {
			compact := append([]byte(nil), b[:wal.SegmentHeaderBytes]...)
			for _, p := range w.batches {
				if p.seq == seq && p.used < 600 {
					compact = append(compact, b[p.start:p.start+p.used]...)
				}
			}
			f.Add(compact, true)
			f.Add(compact[:len(compact)-20], false)
			return b
		})
	}
	f.Add([]byte{}, false)
}

// expand restores the padding that the fuzzer's inputs leave out in order to stay short.
func expand(b []byte) (out []byte) {
	n := min(len(b), wal.SegmentHeaderBytes)
	for {
		out = append(out, b[:n]...)
		b = b[n:]
		if len(b) == 0 {
			return out
		}
		out = append(out, make([]byte, int(wal.RoundUp(int64(len(out))))-len(out))...)
		n = len(b)
		if n >= wal.BatchHeaderBytes {
			n = int(min(wal.BatchHeaderBytes+uint64(binary.LittleEndian.Uint32(b[28:])), uint64(n)))
		}
	}
}

// fixChecksums gives the headers and records in b valid checksums.
func fixChecksums(b []byte, seq uint64, salt uint32) {
	le := binary.LittleEndian
	if len(b) >= wal.SegmentHeaderBytes {
		le.PutUint64(b, wal.SegmentMagic)
		le.PutUint64(b[16:], seq)
		le.PutUint32(b[8:], crc32.Checksum(b[12:wal.SegmentHeaderBytes], castagnoli))
	}
	var prev uint32
	if len(b) >= wal.SegmentHeaderBytes {
		prev = le.Uint32(b[8:])
	}
	for offset := wal.BlockBytes; offset+wal.BatchHeaderBytes <= len(b); {
		h := b[offset:]
		le.PutUint32(h, wal.BatchMagic)
		le.PutUint64(h[8:], seq)
		le.PutUint32(h[40:], prev)
		sum, at, n := uint32(0), wal.BatchHeaderBytes, uint32(0)
		for end := wal.BatchHeaderBytes + int64(le.Uint32(h[28:])); int64(at) < end && end <= int64(len(h)); n++ {
			size := wal.RecordBytes(h[at:])
			if size == 0 || int64(at)+size > end {
				break
			}
			le.PutUint32(h[at:], crc32.Update(salt, castagnoli, h[at+4:int64(at)+size]))
			sum = crc32.Update(sum, castagnoli, h[at:at+4])
			at += int(size)
		}
		le.PutUint32(h[32:], n)
		le.PutUint32(h[36:], sum)
		prev = crc32.Update(salt, castagnoli, h[8:wal.BatchHeaderBytes])
		le.PutUint32(h[4:], prev)
		offset += int(wal.RoundUp(int64(at)))
	}
}
