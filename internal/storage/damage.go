package storage

import "strings"

// Part names what a damage is of.
type Part string

// The parts of a data directory.
const (
	PartStamp  Part = "stamp"
	PartVoters Part = "voters"
	PartLog    Part = "log"
	PartState  Part = "state"
	// PartBounds: log and state are each sound, and don't belong together.
	PartBounds Part = "bounds"
)

// Damage is a place of a directory that isn't what was once written there.
type Damage struct {
	Part Part
	// Path is the file or directory, Offset the place in it, Bytes how much from there on can't be read; 0: not known.
	Path          string
	Offset, Bytes int64
	// What it is, in plain words, without the path.
	What string
	// Newer: it isn't damaged but written by a newer version.
	Newer bool
}

// Describe is an error's text without the words of the error that it wraps, and without what to do: others say that.
func Describe(err error) string {
	text := err.Error()
	for _, known := range []error{ErrCorrupt, ErrVersion, ErrForeign, ErrFetched} {
		text = strings.TrimPrefix(text, known.Error()+": ")
	}
	text, _, _ = strings.Cut(text, "\n") // Pebble's details
	text, _, _ = strings.Cut(text, "; ")
	return text
}

// A scrub reads what lies on the disk and nobody asks for, so that damage is found while other nodes have what is lost
// by it (C14). It reads beside the work: what is cut, recycled or compacted away meanwhile is passed over, and only
// what is still in use after it could not be read is damage.

// Pace is asked before so many bytes are read, at most about 1 MiB; it may wait. An error ends the scrub, which returns
// it.
type Pace func(bytes int) error
