package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// corruptIdentityName is the name under which a corrupt identity file is kept after it was rebuilt.
const corruptIdentityName = "STAMP.damaged"

// rebuildIdentity replaces a missing or corrupt identity file, and returns the new identity and key. The key
// salts the log's checksums, so the log is unreadable without the old one. Only the segment headers need no
// key, and they provide the cluster and node IDs. The node has lost its vote and the entries that it
// acknowledged, so the directory is marked with LostPromise.
//
// why is the error from reading the identity file. It is returned if no segment header names the cluster.
func (d *Dir) rebuildIdentity(opts Options, why error) (Identity, uint64, error) {
	s := Identity{SafetyOff: opts.SafetyOff, HasLog: true, Loss: storage.LostPromise}
	h, generation, err := d.newestHeader()
	if err != nil {
		return s, 0, errors.Join(why, err)
	}
	if h == nil || h.Cluster == [16]byte{} {
		return s, 0, why
	}
	s.Cluster = h.Cluster
	s.Node = h.Node
	s.Timeline = h.Timeline
	s.Generation = generation
	if err := s.Check(d.path, opts); err != nil {
		return s, 0, err
	}
	if _, err := d.fs.Stat(d.Path(identityName)); err == nil {
		if err := d.fs.Rename(d.Path(identityName), d.Path(corruptIdentityName)); err != nil {
			return s, 0, fmt.Errorf("%w: renaming %s: %w", storage.ErrDisk, d.Path(identityName), err)
		}
	}
	if err := fsys.ReplaceFile(d.fs, d.path, causeName, fmt.Appendf(nil, "%v\n", why)); err != nil {
		return s, 0, err
	}
	key := d.random()
	return s, key, writeIdentityFile(d.fs, d.path, s, key)
}

// IdentityFromLog reads the cluster ID, node ID and timeline from the newest segment header, as Options.Recover
// does. It returns false if that header is missing or names no cluster. It neither writes nor locks. If files
// is nil, it uses the operating system's file system.
func IdentityFromLog(files fsys.FS, dir string) (Identity, bool, error) {
	d := unopened(files, dir)
	h, _, err := d.newestHeader()
	if err != nil || h == nil || h.Cluster == [16]byte{} {
		return Identity{}, false, err
	}
	return Identity{Cluster: h.Cluster, Node: h.Node, Timeline: h.Timeline}, true, nil
}

// KnowsOthers reports whether the directory's MEMBERS or VOTERS file lists any node other than node. It does
// not need the identity file.
func KnowsOthers(files fsys.FS, dir string, node uint64) bool {
	d := unopened(files, dir)
	members, _ := d.Members() // an unreadable file counts as empty
	voters, _ := d.Voters()
	ids := slices.AppendSeq(voters, maps.Keys(members))
	return slices.ContainsFunc(ids, func(id uint64) bool { return id != node })
}

// unopened returns a Dir without a lock or an identity, for reading single files.
func unopened(files fsys.FS, dir string) *Dir {
	if files == nil {
		files = fsys.Default
	}
	return &Dir{fs: files, path: dir}
}

// newestHeader returns the intact segment header with the highest number, or nil if there is none. A directory
// can hold several logs, one for each generation, and newestHeader searches them all. It also returns the
// highest generation that exists.
func (d *Dir) newestHeader() (newest *wal.Header, generation uint32, err error) {
	logs, err := d.segmentPaths()
	if err != nil {
		return nil, 0, err
	}
	for n, segments := range logs {
		generation = max(generation, n)
		for _, path := range segments {
			h, err := wal.ReadHeader(d.fs, path)
			if err != nil {
				return nil, 0, err
			}
			if h != nil && (newest == nil || h.Segment > newest.Segment) {
				newest = h
			}
		}
	}
	return newest, generation, nil
}

// segmentPaths returns the paths of the segments of every existing generation, by generation number.
func (d *Dir) segmentPaths() (map[uint32][]string, error) {
	names, err := d.fs.List(d.path)
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", d.path, err)
	}
	logs := map[uint32][]string{}
	for _, name := range names {
		n, ok := parseGenerationName(name)
		if !ok && name != wal.DirName {
			continue
		}
		dir := d.fs.PathJoin(d.generationDir(n), wal.DirName)
		files, err := d.fs.List(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("listing %s: %w", dir, err)
		}
		logs[n] = nil
		for _, file := range files {
			if _, ok := wal.ParseSegmentName(file); ok {
				logs[n] = append(logs[n], d.fs.PathJoin(dir, file))
			}
		}
	}
	return logs, nil
}

// nextUnusedSegment returns a segment number above all those in any generation.
func (d *Dir) nextUnusedSegment() (seq uint64, err error) {
	logs, err := d.segmentPaths()
	for _, segments := range logs {
		for _, path := range segments {
			n, _ := wal.ParseSegmentName(d.fs.PathBase(path))
			seq = max(seq, n)
		}
	}
	return seq + 1, err
}
