package kv

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// This file gives the external tests access to internals. They are external because they open a real data directory,
// and package datadir imports this package.

var (
	PrefixEnd      = prefixEnd
	UsedTables     = usedTables
	VerifyManifest = verifyManifest
)

func (s *State) DB() *pebble.DB { return s.db }

func (s *State) ReadApplied(opts *pebble.IterOptions) (uint64, error) { return s.readApplied(opts) }

// Tombstones counts the deletions in the tables.
func (s *State) Tombstones() (points, ranges uint64) {
	levels, _ := s.db.SSTables(pebble.WithProperties())
	for _, level := range levels {
		for _, table := range level {
			p := table.Properties
			points, ranges = points+p.NumDeletions-p.NumRangeDeletions, ranges+p.NumRangeDeletions
		}
	}
	return points, ranges
}

// PebbleOperations counts the sets and deletions that Pebble has received, by the sequence number of a new batch.
func (s *State) PebbleOperations() int {
	b := s.db.NewBatch()
	defer func() { _ = b.Close() }()
	if err := errors.Join(b.Delete([]byte{0xFF, 0xFF, 't'}, nil), b.Commit(pebble.NoSync)); err != nil {
		panic(err)
	}
	return int(b.SeqNum())
}

// BufferBytes returns the size of the write buffer.
func (s *State) BufferBytes() int { return s.buffer.size() }
