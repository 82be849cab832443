// Package rescue applies the log of a stopped node to a copy of its state, for the case that a bug stops every node at
// the same entry. It finds that entry, judges whether skipping it is safe, and provides the state from before it.
//
// The copy consists of the stored state, opened read-only, and of the later changes in memory. So it needs no disk
// space, and only [Skip] changes the directory.
package rescue
