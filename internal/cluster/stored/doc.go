// Package stored connects a data directory with the state machine. It loads a machine from a state on disk, verifies
// checkpoints against their digests, and applies entries with panics turned into errors. A running replica and the
// tools that work on stopped nodes share it.
package stored
