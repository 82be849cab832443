package storage

import "errors"

// The errors of the storage packages. They are wrapped with the operation, the file and advice for the
// operator, so match them with errors.Is.
var (
	// ErrLocked means that another process has the directory open.
	ErrLocked = errors.New("oncemq: the data directory is in use by another process")

	// ErrForeign means that the directory belongs to a different node or cluster than the caller.
	ErrForeign = errors.New("oncemq: the data directory belongs to another node or cluster")

	// ErrVersion means that a file has a format that this binary does not know. Nothing was written.
	ErrVersion = errors.New("oncemq: the data directory was written by a newer version")

	// ErrSafety means that the directory was created with safety off and opened with safety on, or the reverse.
	ErrSafety = errors.New("oncemq: the data directory was created with another safety setting")

	// ErrCorrupt means that bytes that were once synced have changed or are missing. The node must not vote or
	// serve from this data, and must not delete any of it (C14).
	ErrCorrupt = errors.New("oncemq: the data directory is damaged")

	// ErrDiffers means that the node's state has diverged from that of the other nodes. It wraps ErrCorrupt, because
	// the remedy is the same, but its text does not blame the disk.
	ErrDiffers error = differsError{}

	// ErrUnreadable means that a read failed for a reason unrelated to the data, such as a lack of file
	// descriptors.
	ErrUnreadable = errors.New("oncemq: a file can't be read now")

	// ErrDisk means that a write or a sync failed. The process must exit, and every later call returns the
	// error again.
	ErrDisk = errors.New("oncemq: a write to the disk failed")

	// ErrCut means that the requested entry is below the log's FirstIndex, because it was cut from the front of
	// the log. Package replica passes it to Raft as ErrCompacted.
	ErrCut = errors.New("oncemq: the log entry was cut")

	// ErrFetched means that a checkpoint fetched from another node does not match its manifest. Nothing was
	// installed.
	ErrFetched = errors.New("oncemq: the fetched checkpoint is damaged")

	// ErrFull means that the disk is full. Nothing was changed or lost, so the caller can retry the same call.
	ErrFull = errors.New("oncemq: the disk is full")

	// ErrNotEmpty means that the target directory of a restore is not empty.
	ErrNotEmpty = errors.New("oncemq: the data directory isn't empty")

	// ErrUnfinished means that a restore into the directory was interrupted, so no node can start from it.
	ErrUnfinished = errors.New("oncemq: restoring a backup into the data directory did not finish")

	// ErrUnavailable means that the requested entry is above the log's LastIndex.
	ErrUnavailable = errors.New("oncemq: the log has no such entry yet")
)

type differsError struct{}

func (differsError) Error() string { return "oncemq: this node's state differs" }
func (differsError) Unwrap() error { return ErrCorrupt }
