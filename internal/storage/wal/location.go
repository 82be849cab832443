package wal

import (
	"fmt"
	"io"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// DirName is the directory of the segments, inside Location.Parent.
const DirName = "log"

// Location is everything that a log needs from the data directory that holds it.
type Location struct {
	// FS is the file system, and Parent the directory in which the log has its own directory.
	FS     fsys.FS
	Parent string
	// Key is the data directory's random value that salts the checksums. A log can be read only with the key
	// that it was written with.
	Key uint64
	// Random generates the random value that makes each segment header unique.
	Random func() uint64
	// Owner returns the identity that segment headers carry. It is called for each new segment, because a node learns
	// its cluster after the log is opened.
	Owner func() Identity
	// Exists reports that a log was created here earlier, so that finding no segment is corruption.
	Exists bool
	// Created is called by Open after it has created a new log. It must record that fact durably, so that
	// Exists is true from then on.
	Created func() error
}

// Path is the directory of the log's segments.
func (at Location) Path() string { return at.FS.PathJoin(at.Parent, DirName) }

// Identity names the node that writes a log. Timeline is the number of restores and forced recoveries that its
// cluster has been through.
type Identity struct {
	Cluster  [16]byte // zero until the node knows its cluster
	Node     uint64
	Timeline uint16
}

// Header is what a segment reveals without the log's key: its number and the node that wrote it.
type Header struct {
	Identity
	Segment uint64
}

// ReadHeader reads a segment's header, regardless of which node wrote it. It returns nil and no error if the
// header is unreadable, corrupt or from a newer version. It fails only if the file cannot be opened.
func ReadHeader(files fsys.FS, path string) (*Header, error) {
	f, err := files.Open(path, fsys.SequentialReadsOption)
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	defer func() { _ = f.Close() }()
	var b [segmentHeaderBytes]byte
	var h segmentHeader
	if _, err := io.ReadFull(f, b[:]); err != nil || !h.decode(b[:]) || h.version > logVersion {
		return nil, nil
	}
	return &Header{Identity{Cluster: h.cluster, Node: h.node, Timeline: h.timeline}, h.seq}, nil
}
