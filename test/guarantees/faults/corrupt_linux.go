package faults

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Site is a kind of place in a data directory where a bit can flip. docs/format describes the files.
type Site struct {
	Name string
	// Pattern matches the files, relative to the data directory or its current generation.
	Pattern string
	// Bit chooses a byte in one of the matching files, which are sorted. It returns -1 if they have no such
	// place.
	Bit func(files []string) (path string, at int64, err error)
	// Text, if set, is written to the file first, with a checksum. It is for files that rarely exist.
	Text string
	// Harmless means that the node never reads the place, or rewrites it. Perhaps means that the effect depends
	// on what the node had acknowledged. If neither is set, the node must recover.
	Harmless, Perhaps bool
	// Scrubbed means that the background scrub of a running node finds the corruption.
	Scrubbed bool
	// Short means that the short form of the tests includes this site.
	Short bool
}

// Sites covers every kind of file in a data directory.
var Sites = []Site{
	{Name: "identity file", Pattern: "STAMP", Bit: first(20), Short: true},
	{Name: "identity file: version", Pattern: "STAMP", Bit: first(12)},
	{Name: "bootstrap voters", Pattern: "VOTERS", Bit: first(0)},
	{Name: "members", Pattern: "MEMBERS", Bit: first(2), Harmless: true},
	{Name: "level", Pattern: "LEVEL", Bit: first(6), Harmless: true},
	{Name: "skipped entries", Pattern: "SKIP", Bit: first(6), Text: "index 1 term 1\n"},
	{Name: "recoveries", Pattern: "RECOVERIES", Bit: first(11), Text: "recoveries 1 until 1\n", Harmless: true},
	{Name: "reason for the recovery", Pattern: "DAMAGED", Bit: first(0), Harmless: true},
	{Name: "corrupt identity file", Pattern: "STAMP.damaged", Bit: first(30), Harmless: true},
	{Name: "log: first header", Pattern: "log/*.seg", Bit: first(24), Scrubbed: true},
	{Name: "log: last header", Pattern: "log/*.seg", Bit: lastHeader, Perhaps: true},
	{Name: "log: header of a batch", Pattern: "log/*.seg", Bit: batch(middle, 16), Scrubbed: true},
	{Name: "log: batch in the middle", Pattern: "log/*.seg", Bit: batch(middle, batchHeader+recordHeader), Scrubbed: true, Short: true},
	{Name: "log: last batch", Pattern: "log/*.seg", Bit: batch(last, batchHeader+recordHeader), Perhaps: true},
	{Name: "log: padding", Pattern: "log/*.seg", Bit: padding, Harmless: true},
	{Name: "log: after the end", Pattern: "log/*.seg", Bit: afterEnd, Harmless: true},
	{Name: "state: block of a table", Pattern: "state/*.sst", Bit: fraction(0.4), Scrubbed: true, Short: true},
	{Name: "state: end of a table", Pattern: "state/*.sst", Bit: fraction(1), Scrubbed: true},
	{Name: "state: list of tables", Pattern: "state/MANIFEST-*", Bit: half, Scrubbed: true, Short: true},
	{Name: "state: value file", Pattern: "state/values-*", Bit: halfOfFirst, Perhaps: true},
	{Name: "state: options", Pattern: "state/OPTIONS-*", Bit: afterText("comparer="), Perhaps: true},
}

// forgetRecoveries deletes a node's record of its recent recoveries. A test causes years' worth of corruption
// in minutes. The node would take that for a dying disk, and wait longer before each recovery, in the end for
// minutes.
func forgetRecoveries(tb testing.TB, dir string) {
	tb.Helper()
	if err := os.RemoveAll(filepath.Join(dir, "RECOVERIES")); err != nil {
		tb.Fatal(err)
	}
}

// Corrupt flips the site's bit in a data directory. It returns the file's path, or "" if there is no such
// place.
func (k *Site) Corrupt(tb testing.TB, dir string) string {
	tb.Helper()
	if k.Text != "" {
		sealed := fmt.Sprintf("%scrc32c %08x\n", k.Text, crc32.Checksum([]byte(k.Text), crc32.MakeTable(crc32.Castagnoli)))
		if err := os.WriteFile(filepath.Join(dir, k.Pattern), []byte(sealed), 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	files := matching(dir, k.Pattern)
	if len(files) == 0 {
		return ""
	}
	path, at, err := k.Bit(files)
	if err == nil && at >= 0 {
		err = flip(path, at)
	}
	if err != nil {
		tb.Fatalf("%s: %v", k.Name, err)
	}
	if at < 0 {
		return ""
	}
	return path
}

// first chooses the byte at an offset of the first file.
func first(at int64) func(files []string) (string, int64, error) {
	return func(files []string) (string, int64, error) { return files[0], at, nil }
}

// fraction chooses the byte at a fraction of the largest file's size. 1 means near its end.
func fraction(share float64) func(files []string) (string, int64, error) {
	return func(files []string) (path string, at int64, err error) {
		var size int64
		for _, f := range files {
			info, err := os.Stat(f)
			if err != nil {
				return "", 0, err
			}
			if info.Size() > size {
				path, size = f, info.Size()
			}
		}
		return path, int64(float64(size-16) * share), nil
	}
}

// half chooses the byte in the middle of the last file.
func half(files []string) (string, int64, error) {
	path := slices.Max(files)
	info, err := os.Stat(path)
	if err != nil {
		return path, -1, err
	}
	return path, info.Size() / 2, nil
}

// halfOfFirst chooses the byte in the middle of the first file.
func halfOfFirst(files []string) (string, int64, error) { return half(files[:1]) }

// afterText chooses the byte that follows a text in the last file.
func afterText(text string) func(files []string) (string, int64, error) {
	return func(files []string) (string, int64, error) {
		path := slices.Max(files)
		b, err := os.ReadFile(path)
		at := bytes.Index(b, []byte(text))
		if at >= 0 {
			at += len(text)
		}
		return path, int64(at), err
	}
}

// The parts of a segment, in bytes (docs/format/log.md).
const (
	block        = 4096
	batchHeader  = 48
	recordHeader = 32
)

// span holds the offsets of a batch in its segment: its start, the end of its records, and the start of the
// next.
type span struct{ from, end, next int64 }

// batches returns the batches of a segment. An unused segment has none.
func batches(path string) (list []span, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	seq, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(path), ".seg"), 16, 64)
	if err != nil {
		return nil, err
	}
	for at := int64(block); at+batchHeader <= int64(len(b)); {
		h := b[at:]
		if string(h[:4]) != "OMQB" || binary.LittleEndian.Uint64(h[8:]) != seq {
			break
		}
		s := span{from: at, end: at + batchHeader + int64(binary.LittleEndian.Uint32(h[28:]))}
		s.next = (s.end + block - 1) / block * block
		list = append(list, s)
		at = s.next
	}
	return list, nil
}

// usedSegments returns the segments that have batches, and those batches.
func usedSegments(files []string) (paths []string, spans [][]span, err error) {
	for _, path := range files {
		list, err := batches(path)
		if err != nil {
			return nil, nil, err
		}
		if len(list) > 0 {
			paths, spans = append(paths, path), append(spans, list)
		}
	}
	if len(paths) == 0 {
		err = errors.New("no segment has a batch")
	}
	return paths, spans, err
}

func middle(n int) int { return n / 2 }
func last(n int) int   { return n - 1 }

// batch chooses the byte at an offset within a batch. which picks that batch from the n batches of the log.
func batch(which func(n int) int, at int64) func(files []string) (string, int64, error) {
	return func(files []string) (string, int64, error) {
		paths, spans, err := usedSegments(files)
		n := 0
		for _, s := range spans {
			n += len(s)
		}
		left := which(n)
		for i, s := range spans {
			if left < len(s) {
				return paths[i], s[left].from + at, nil
			}
			left -= len(s)
		}
		return "", -1, err
	}
}

// padding chooses a byte between two batches, which belongs to no record, in the newest segment that has one.
func padding(files []string) (string, int64, error) {
	paths, spans, err := usedSegments(files)
	if err != nil {
		return "", -1, err
	}
	for i := len(paths) - 1; i >= 0; i-- {
		for _, s := range spans[i][:len(spans[i])-1] {
			if s.end < s.next {
				return paths[i], s.next - 1, nil
			}
		}
	}
	return "", -1, nil
}

// afterEnd chooses a byte where the next batch will be written.
func afterEnd(files []string) (string, int64, error) {
	paths, spans, err := usedSegments(files)
	if err != nil {
		return "", -1, err
	}
	path, tip := paths[len(paths)-1], spans[len(spans)-1]
	info, err := os.Stat(path)
	if at := tip[len(tip)-1].next + block/2; err == nil && at < info.Size() {
		return path, at, nil
	}
	return "", -1, err
}

// lastHeader chooses a byte in the header of the active segment.
func lastHeader(files []string) (string, int64, error) {
	paths, _, err := usedSegments(files)
	if err != nil {
		return "", -1, err
	}
	return paths[len(paths)-1], 24, nil
}

// oldest and newest return the first and the last file that matches a pattern. If none does, they return a path
// that does not exist.
func oldest(dir, pattern string) string {
	return slices.Min(append(matching(dir, pattern), filepath.Join(dir, "~missing")))
}

func newest(dir, pattern string) string {
	return slices.Max(append(matching(dir, pattern), filepath.Join(dir, "!missing")))
}

// matching returns the sorted files that match a pattern in a data directory's generation, or else in the
// directory itself.
func matching(dir, pattern string) []string {
	for _, base := range []string{"gen-*", "."} {
		if list, err := filepath.Glob(filepath.Join(dir, base, pattern)); err == nil && len(list) > 0 {
			return list
		}
	}
	return nil
}

// flip flips one bit of a file, and syncs it.
func flip(path string, at int64) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b := []byte{0}
	if _, err := f.ReadAt(b, at); err != nil {
		return err
	}
	b[0] ^= 4
	if _, err = f.WriteAt(b, at); err != nil {
		return err
	}
	return f.Sync()
}

// uncoveredFiles returns the non-empty files of a node that no Site matches. It skips checkpoint/, which holds
// the same kinds of file and is deleted at each start.
func uncoveredFiles(tb testing.TB, n *cluster.Node) (names []string) {
	tb.Helper()
	err := filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && d.Name() == "checkpoint" {
			return fs.SkipDir
		}
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil || info.Size() == 0 {
			return err
		}
		name, err := filepath.Rel(n.Dir, path)
		if generation, rest, ok := strings.Cut(name, string(filepath.Separator)); ok && strings.HasPrefix(generation, "gen-") {
			name = rest
		}
		if !slices.ContainsFunc(Sites, func(k Site) bool { ok, _ := filepath.Match(k.Pattern, name); return ok }) {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		tb.Fatal(fmt.Errorf("listing %s: %w", n.Dir, err))
	}
	return names
}
