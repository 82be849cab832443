package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A restore gives the source's state as of the start of the backup, for any node ID and any number of voters.
func TestRoundTrip(t *testing.T) {
	src := newSource(t)
	c := src.checkpoint(t)
	defer c.Remove()
	want, index := values(t, src.state), src.index
	src.apply(t, 0, &command.Tick{}) // later changes must not reach the backup
	src.apply(t, 3, &command.QueuePurge{Request: 3, Name: "orders"})
	var stream bytes.Buffer
	if err := Write(t.Context(), &stream, &c.Manifest, c, time.UnixMilli(1_700_000_000_123), 0); err != nil {
		t.Fatal(err)
	}
	info, err := Verify(bytes.NewReader(stream.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	if m := &info.Manifest; info.Bytes != int64(stream.Len()) || info.Made.UnixMilli() != 1_700_000_000_123 || m.Index != index || m.Term != sourceTerm ||
		m.Timeline != sourceTimeline || m.Node != 3 || m.Cluster != [16]byte{8} {
		t.Errorf("its info is: %+v", info)
	}
	for _, tc := range []struct {
		node   uint64
		voters []uint64
	}{{1, []uint64{1}}, {12, []uint64{12}}, {1, []uint64{1, 2, 3}}, {40, []uint64{5, 40, 41}}} {
		files := testdisk.NewMemFS()
		if err := files.MkdirAll("/a/b/.tmp", 0o700); err != nil { // as on a volume of the Helm chart
			t.Fatal(err)
		}
		if _, err := Restore(oneByteReader{bytes.NewReader(stream.Bytes())},
			RestoreOptions{Dir: "/a/b", FS: files, Node: tc.node, Voters: tc.voters}); err != nil {
			t.Fatal(err)
		}
		if got := contents(t, files, "/a/b", tc.node, tc.voters, index); !maps.Equal(got, want) {
			t.Errorf("the restored state has %d keys, the source %d, and they differ", len(got), len(want))
		}
		_, err := Restore(bytes.NewReader(stream.Bytes()), RestoreOptions{Dir: "/a/b", FS: files, Node: tc.node, Voters: tc.voters})
		if !errors.Is(err, storage.ErrNotEmpty) {
			t.Errorf("over a directory that is in use: %v", err)
		}
	}
}

// streamOnly is a value for keepFree that is so large that Copy checks only the stream, which is quick.
const streamOnly = 1 << 60

// readers passes a stream to Save, Verify and Restore, and returns their errors. It checks that a failure
// leaves no usable result.
func readers(t *testing.T, stream []byte) map[string]error {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "backup")
	_, saved := Save(bytes.NewReader(stream), file, 0)
	if left, err := os.ReadDir(dir); saved != nil && (err != nil || len(left) != 0) {
		t.Fatalf("a backup that was incomplete has left %v, %v", left, err)
	}
	_, verified := Verify(bytes.NewReader(stream))
	files := testdisk.NewMemFS()
	_, restored := Restore(bytes.NewReader(stream), RestoreOptions{Dir: "/d", FS: files, Node: 1, Voters: []uint64{1}})
	if _, err := files.Stat("/d/STAMP"); restored != nil && err == nil {
		t.Fatal("a backup that was incomplete has become a node's directory")
	}
	return map[string]error{"save": saved, "verify": verified, "restore": restored}
}

// skipsBlock leaves the fast form the first two of n blocks, the middle one and the last.
func skipsBlock(i, n int) bool { return !testkit.Long() && i > 1 && i != n/2 && i != n-1 }

// wantCorrupt checks that every reader rejects a stream as corrupt.
func wantCorrupt(t *testing.T, what string, at int, stream []byte) {
	t.Helper()
	for who, err := range readers(t, stream) {
		if !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%s at %d: %s found %v", what, at, who, err)
		}
	}
}

// A stream that ends early is rejected, in whichever part of whichever block it ends.
func TestTruncatedBackupIsRejected(t *testing.T) {
	stream := newSource(t).backup(t)
	all := blocks(t, stream)
	for i, b := range all {
		if skipsBlock(i, len(all)) {
			continue
		}
		for _, at := range []int{b.from, b.from + 1, b.from + blockHead, (b.from + blockHead + b.to) / 2, b.to - 1} {
			wantCorrupt(t, "cut", at, stream[:at])
		}
	}
	for at := range headerBytes {
		if _, err := Copy(io.Discard, bytes.NewReader(stream[:at]), streamOnly); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("cut at %d: %v", at, err)
		}
	}
}

// A stream with any bit flipped is rejected.
func TestBackupWithAFlippedBitIsRejected(t *testing.T) {
	stream := newSource(t).backup(t)
	rng := rand.New(rand.NewPCG(1, 2))
	flip := func(at int) []byte {
		b := bytes.Clone(stream)
		b[at] ^= 1 << rng.IntN(8)
		return b
	}
	for at := range headerBytes {
		_, err := Copy(io.Discard, bytes.NewReader(flip(at)), streamOnly)
		if !errors.Is(err, ErrCorrupt) {
			t.Fatalf("flipped at %d: %v", at, err)
		}
	}
	all := blocks(t, stream)
	for i, b := range all {
		if skipsBlock(i, len(all)) {
			continue
		}
		for at := b.from; at < min(b.from+blockHead, b.to); at++ {
			if _, err := Copy(io.Discard, bytes.NewReader(flip(at)), streamOnly); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("flipped at %d, byte %d of a block: %v", at, at-b.from, err)
			}
		}
		wantCorrupt(t, "flipped", b.from, flip(b.from+blockHead+rng.IntN(b.to-b.from-blockHead)))
	}
}

// A stream is rejected if blocks are swapped, repeated, missing or from another backup, or if data follows its
// end.
func TestBackupWithReorderedBlocksIsRejected(t *testing.T) {
	src := newSource(t)
	stream := src.backup(t)
	other := src.backup(t) // the same state, with another ID
	all := blocks(t, stream)
	cut := func(b block) []byte { return stream[b.from:b.to] }
	for i := 1; i < len(all); i++ {
		if skipsBlock(i-1, len(all)-1) {
			continue
		}
		a, b := all[i-1], all[i]
		wantCorrupt(t, "swapped", a.from, slices.Concat(stream[:a.from], cut(b), cut(a), stream[b.to:]))
		wantCorrupt(t, "doubled", a.from, slices.Concat(stream[:a.to], cut(a), stream[a.to:]))
		wantCorrupt(t, "left out", a.from, slices.Concat(stream[:a.from], stream[a.to:]))
	}
	for i, x := range blocks(t, other) {
		if skipsBlock(i, len(all)) {
			continue
		}
		b := all[i]
		wantCorrupt(t, "another's block", b.from, slices.Concat(stream[:b.from], other[x.from:x.to], stream[b.to:]))
	}
	wantCorrupt(t, "more", len(stream), append(bytes.Clone(stream), 0))
	wantCorrupt(t, "twice", len(stream), slices.Concat(stream, stream))
	wantCorrupt(t, "none", 0, []byte("this is no backup, whatever its name says, and it is long enough to have a header"))
}

// A backup in a newer format is reported as newer, not as corrupt.
func TestNewerVersion(t *testing.T) {
	i := Info{ID: [16]byte{1}, Made: time.UnixMilli(5)}
	head := i.header()
	head[12] = formatVersion + 1
	copy(head[8:12], []byte{0, 0, 0, 0})
	sum := crc(head[12:])
	head[8], head[9], head[10], head[11] = byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24)
	if _, err := Copy(io.Discard, bytes.NewReader(head), 0); !errors.Is(err, ErrVersion) {
		t.Errorf("%v", err)
	}
}

func TestBackupOfAHigherLevelIsNotCalledCorrupt(t *testing.T) {
	src := newSource(t)
	b := src.state.NewBatch()
	b.Put(keys.Append(nil, stored.Group, keys.Level), []byte{command.Level + 1, 0})
	if err := src.state.Apply(b, src.index+1); err != nil {
		t.Fatal(err)
	}
	if err := readers(t, src.backup(t))["restore"]; !errors.Is(err, ErrVersion) || errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}

// A table that was corrupt before the backup has valid checksums in the stream. Every reader still detects it.
func TestCorruptTableInABackupIsFound(t *testing.T) {
	src := newSource(t)
	c := src.checkpoint(t)
	defer c.Remove()
	at := slices.IndexFunc(c.Manifest.Files, func(f datadir.CheckpointFile) bool {
		return strings.HasSuffix(f.Name, ".sst")
	})
	var stream bytes.Buffer
	if err := Write(t.Context(), &stream, &c.Manifest, corruptSource{c, uint64(at) + 1, false}, time.Now(),
		0); err != nil {
		t.Fatal(err)
	}
	for who, err := range readers(t, stream.Bytes()) {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", who, err)
		}
	}
}

func TestCorruptValueFileInABackupIsFound(t *testing.T) {
	c := newSource(t).checkpoint(t)
	defer func() { _ = c.Remove() }()
	at := slices.IndexFunc(c.Manifest.Files, func(f datadir.CheckpointFile) bool { return kv.IsValueFile(f.Name) })
	var stream bytes.Buffer
	if err := Write(t.Context(), &stream, &c.Manifest, corruptSource{c, uint64(at) + 1, true}, time.Now(), 0); err != nil {
		t.Fatal(err)
	}
	for who, err := range readers(t, stream.Bytes()) {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", who, err)
		}
	}
}

// corruptSource is a source with a wrong byte in one file.
type corruptSource struct {
	Source
	file uint64
	last bool // the wrong byte is the last one
}

func (r corruptSource) Open(file uint64, offset int64) (io.ReadCloser, error) {
	f, err := r.Source.Open(file, offset)
	if err != nil || file != r.file {
		return f, err
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if r.last {
		b[len(b)-1] ^= 4
	} else {
		b[len(b)/3] ^= 4
	}
	return io.NopCloser(bytes.NewReader(b)), err
}

// Save refuses a backup that would fill the disk, and leaves no file. It also never overwrites a file.
func TestSaveKeepsDiskSpaceFree(t *testing.T) {
	stream := newSource(t).backup(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "backup")
	_, err := Save(bytes.NewReader(stream), file, 1<<60)
	if err == nil || !strings.Contains(err.Error(), "name a file on another disk") {
		t.Errorf("no space: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	info, err := Save(bytes.NewReader(stream), file, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, stream) || info.Bytes != int64(len(stream)) {
		t.Errorf("saved %d bytes of %d, %v", len(got), len(stream), err)
	}
	if mode, err := os.Stat(file); err != nil || mode.Mode().Perm() != 0o600 {
		t.Errorf("other users can read it: %v, %v", mode.Mode(), err)
	}
	if _, err := Save(bytes.NewReader(stream), file, 0); !errors.Is(err, errExists) {
		t.Errorf("over a file that exists: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// Write stops when its destination fails or its context ends.
func TestWriteStopsOnAnErrorOrCancellation(t *testing.T) {
	src := newSource(t)
	c := src.checkpoint(t)
	defer c.Remove()
	if err := Write(t.Context(), &fullWriter{left: 300 << 10}, &c.Manifest, c, time.Now(), 0); !errors.Is(err,
		syscall.ENOSPC) {
		t.Errorf("%v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Write(ctx, io.Discard, &c.Manifest, c, time.Now(), 1000); !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}

// fullWriter fails with ENOSPC after a number of bytes.
type fullWriter struct{ left int }

func (f *fullWriter) Write(b []byte) (int, error) {
	if f.left -= len(b); f.left < 0 {
		return 0, syscall.ENOSPC
	}
	return len(b), nil
}

// Write does not exceed its rate limit.
func TestRate(t *testing.T) {
	stream := newSource(t)
	c := stream.checkpoint(t)
	defer c.Remove()
	const rate = 8 << 20
	began := time.Now()
	var b bytes.Buffer
	if err := Write(t.Context(), &b, &c.Manifest, c, began, rate); err != nil {
		t.Fatal(err)
	}
	if least := time.Duration(float64(b.Len()) / rate * float64(time.Second)); time.Since(began) < least {
		t.Errorf("%d bytes in %s; at least %s", b.Len(), time.Since(began), least)
	}
}

// A restore fails at each of its writes in turn, followed by a loss of power. A node then either refuses the
// directory or finds the complete backup, and the next restore succeeds.
func TestInterruptedRestoreIsNeverUsed(t *testing.T) {
	src := newSource(t)
	stream, want := src.backup(t), values(t, src.state)
	opts := RestoreOptions{Dir: "/d", Node: 1, Voters: []uint64{1}}
	count := 0
	counted := opts
	counted.FS = testdisk.FaultFS(testdisk.NewMemFS(), func(string, int) testdisk.Fault {
		count++
		return testdisk.Fault{}
	})
	if _, err := Restore(bytes.NewReader(stream), counted); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d writes and syncs", count)
	unfinished, percents := 0, []int{0, 50, 100}
	for fail := range count {
		mem, n := testdisk.NewMemFS(), 0
		broken := opts
		broken.FS = testdisk.FaultFS(mem, func(string, int) testdisk.Fault {
			if n++; n > fail {
				return testdisk.Fault{Err: syscall.EIO}
			}
			return testdisk.Fault{}
		})
		if _, err := Restore(bytes.NewReader(stream), broken); err == nil {
			t.Fatalf("write %d failed, but Restore returned no error", fail)
		}
		for _, percent := range testkit.ByForm(percents[fail%3:][:1], percents) {
			files := testdisk.CrashFS(mem, uint64(fail), percent)
			d, opened := datadir.Open(datadir.Options{Dir: "/d", FS: files, Node: 1})
			var whole bool
			switch {
			case opened == nil:
				whole = d.Identity().Timeline == sourceTimeline+1
				d.Close()
				if !whole && fail >= 2 { // the restore's marker has been written and synced
					t.Fatalf("write %d, %d %% kept: a node begins with nothing of the backup", fail, percent)
				}
			case errors.Is(opened, storage.ErrUnfinished):
				unfinished++
			default:
				t.Fatalf("write %d, %d %% kept: %v", fail, percent, opened)
			}
			again := testdisk.CrashFS(mem, uint64(fail), percent)
			next := opts
			next.FS = again
			if _, err := Restore(bytes.NewReader(stream), next); err != nil && !(whole && errors.Is(err, storage.ErrNotEmpty)) {
				t.Fatalf("write %d, %d %% kept: the next restore: %v", fail, percent, err)
			}
			if got := contents(t, again, "/d", 1, []uint64{1}, src.index); !maps.Equal(got, want) {
				t.Fatalf("write %d, %d %% kept: %d keys of %d, or they differ", fail, percent, len(got), len(want))
			}
		}
	}
	if unfinished < testkit.ByForm(count/3, count) {
		t.Errorf("after %d failed writes, a node refused what was there %d times", count, unfinished)
	}
}
