package storage

import "strings"

// Part names the part of a data directory in which corruption was found.
type Part string

// The parts of a data directory.
const (
	PartIdentity Part = "stamp"
	PartVoters   Part = "voters"
	PartLog      Part = "log"
	PartState    Part = "state"
	// PartBounds means that the log and the state are each intact, but their index ranges do not fit together.
	PartBounds Part = "bounds"
)

// Corruption describes a place in a data directory that no longer holds what was written there.
type Corruption struct {
	Part Part
	// Path is the file or directory. The unreadable range starts at Offset and has Bytes bytes. Offset and
	// Bytes are 0 if they are unknown.
	Path          string
	Offset, Bytes int64
	// What describes the problem in plain words, without the path.
	What string
	// Newer is true if the data is not corrupt, but was written by a newer version.
	Newer bool
}

// Describe returns only the finding from a storage error's text. It strips the sentinel's text at the start,
// and the advice after the first semicolon.
func Describe(err error) string {
	text := err.Error()
	for _, known := range []error{ErrCorrupt, ErrVersion, ErrForeign, ErrFetched} {
		text = strings.TrimPrefix(text, known.Error()+": ")
	}
	text, _, _ = strings.Cut(text, "\n") // drop Pebble's details
	text, _, _ = strings.Cut(text, "; ")
	return text
}

// Pace throttles a scrub, which is a background read of all stored data. Scrubs find corruption early, while
// other nodes still have a good copy (C14). A scrub runs concurrently with normal work, so it skips files that
// are cut, recycled or compacted away, and reports a failed read only if the data is still in use afterwards.
//
// The scrub calls Pace before each read with the number of bytes, at most about 1 MiB. Pace may block. If it
// returns an error, the scrub stops and returns that error.
type Pace func(bytes int) error
