package wal_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// For each kind of corruption, Inspect reports exactly the readable pieces, and whether the hard state is
// certain.
func TestInspectPieces(t *testing.T) {
	w := writeLog(t)
	last := uint64(len(w.model.Entries))
	batch := func(i uint64) batchPos { return w.batches[i-1] } // one entry each
	firstOf3 := uint64(0)
	for i := uint64(1); i <= last && firstOf3 == 0; i++ {
		if batch(i).seq == 3 {
			firstOf3 = i
		}
	}
	flip := func(seq uint64, offset int64) fsys.FS {
		return w.edit(t, seq, func(b []byte) []byte { b[offset] ^= 4; return b })
	}
	gone := func(seq uint64) fsys.FS {
		fs := testdisk.CrashFS(w.mem, 1, 100)
		testkit.Must(t, fs.Remove("/data/log/"+wal.SegmentName(seq)))
		return fs
	}
	firstOf2 := uint64(0)
	for i := uint64(1); firstOf2 == 0; i++ {
		if batch(i).seq == 2 {
			firstOf2 = i
		}
	}
	for _, tc := range []struct {
		name    string
		fs      fsys.FS
		want    string
		certain bool
	}{
		{"nothing", w.mem, fmt.Sprintf("1-%d", last), true},
		{
			"a record in the middle", flip(2, batch(firstOf2+1).start+wal.BatchHeaderBytes+9),
			fmt.Sprintf("1-%d %d-%d", firstOf2, firstOf2+2, last), true,
		},
		{"a header of a batch in the middle", flip(2, batch(firstOf2+1).start+9), fmt.Sprintf("1-%d %d-%d", firstOf2, firstOf2+2, last), true},
		{"a batch of the last segment", flip(3, batch(firstOf3+1).start+9), fmt.Sprintf("1-%d %d-%d", firstOf3, firstOf3+2, last), false},
		{"a segment's header", flip(2, 20), fmt.Sprintf("1-%d|%d-%d", firstOf2-1, firstOf2, last), true},
		{"the last segment's header", flip(3, 20), fmt.Sprintf("1-%d|%d-%d", firstOf3-1, firstOf3, last), true},
		{"a segment's first batch", flip(2, batch(firstOf2).start+9), fmt.Sprintf("1-%d %d-%d", firstOf2-1, firstOf2+1, last), true},
		{"the very first batch", flip(1, batch(1).start+9), fmt.Sprintf("2-%d", last), true},
		{"a segment is gone", gone(2), fmt.Sprintf("1-%d %d-%d", firstOf2-1, firstOf3, last), true},
		{"the last segment is gone", gone(3), fmt.Sprintf("1-%d", firstOf3-1), true},
		{
			"the last segment is cut to a block", w.edit(t, 3, func(b []byte) []byte { return b[:wal.BlockBytes] }),
			fmt.Sprintf("1-%d", firstOf3-1), true,
		},
		{"the last batch", flip(3, batch(last).start+9), fmt.Sprintf("1-%d", last-1), true},
		{"the last two batches", w.edit(t, 3, func(b []byte) []byte {
			b[batch(last-1).start+9] ^= 1
			b[batch(last).start+wal.BatchHeaderBytes+9] ^= 1
			return b
		}), fmt.Sprintf("1-%d…", last-2), false},
	} {
		x, err := dirtest.InspectLog(tc.fs)
		testkit.Must(t, err)
		if got := dirtest.Pieces(x.Log); got != tc.want || x.Log.StateCertain != tc.certain {
			t.Errorf("%s: %s, hard state certain: %v; want %s, %v; %+v", tc.name, got, x.Log.StateCertain, tc.want, tc.certain,
				x.Corruption)
		}
		if err := w.model.CheckPieces(x.Log); err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
		x.Close()
	}
}

// The first entry or base record after a hole places the next piece, even if votes come before it, or a new
// leader has replaced entries down to the hole or below. If only votes follow the hole, the end of the log is
// lost.
func TestInspectPlacesThePieceAfterAHole(t *testing.T) {
	entry := func(term uint64, indexes ...uint64) (list []wal.Append) {
		for _, i := range indexes {
			list = append(list, wal.Append{
				State:   wal.HardState{Term: term},
				Entries: []wal.Entry{{Index: i, Term: term, Data: []byte("data")}},
			})
		}
		return list
	}
	vote := func(term uint64) []wal.Append { return []wal.Append{{State: wal.HardState{Term: term, Vote: 2}}} }
	for _, c := range []struct {
		name    string
		log     []wal.Append
		lose    []int // indexes into log of the appends to corrupt
		want    string
		certain bool
		term    uint64 // term of the entry before the last piece, or 0 if unknown
	}{
		{"a vote, then entries", slices.Concat(entry(1, 1, 2, 3, 4), vote(2), entry(2, 5, 6)), []int{2, 3}, "1-2 5-6", true, 0},
		{"two votes, then entries", slices.Concat(entry(1, 1, 2, 3, 4), vote(2), vote(3), entry(3, 5, 6)), []int{2, 3}, "1-2 5-6", true, 0},
		{"votes alone", slices.Concat(entry(1, 1, 2, 3, 4), vote(2), vote(3)), []int{2, 3}, "1-2…", false, 0},
		{"replaced down to it", slices.Concat(entry(1, 1, 2, 3, 4, 5, 6), entry(2, 5, 6), vote(3), vote(4)), []int{2, 3}, "1-2 5-6", true, 1},
		{"replaced below it", slices.Concat(entry(1, 1, 2, 3, 4, 5, 6), entry(2, 2, 3), vote(3), vote(4)), []int{2, 3}, "1-1 2-3", true, 1},
	} {
		mem := vfs.NewCrashableMem()
		d, l, err := dirtest.OpenDirLog(mem, dirtest.SmallLog)
		testkit.Must(t, err)
		var at []int64
		for _, a := range c.log {
			testkit.Must(t, l.Append(a))
			at = append(at, l.Live()[0].End()-int64(len(l.Buf())))
		}
		l.Close()
		d.Close()
		for _, i := range c.lose {
			dirtest.FlipByte(t, mem, "/data/log/"+wal.SegmentName(1), at[i]+wal.BatchHeaderBytes+9)
		}
		x, err := dirtest.InspectLog(mem)
		testkit.Must(t, err)
		if got := dirtest.Pieces(x.Log); got != c.want || x.Log.StateCertain != c.certain {
			t.Errorf("%s: %s, hard state certain: %v; want %s, %v; %+v", c.name, got, x.Log.StateCertain, c.want, c.certain,
				x.Corruption)
		}
		if last := x.Log.Newest(); last.PrevTerm() != c.term && !x.Log.TailLost {
			t.Errorf("%s: the entry before the last piece is of term %d, want %d", c.name, last.PrevTerm(), c.term)
		}
		x.Close()
	}
}
