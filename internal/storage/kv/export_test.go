package kv

import "github.com/cockroachdb/pebble/v2"

// This file gives the external tests access to internals. They are external because they open a real data directory,
// and package datadir imports this package.

var (
	PrefixEnd      = prefixEnd
	UsedTables     = usedTables
	VerifyManifest = verifyManifest
)

func (s *State) DB() *pebble.DB { return s.db }

func (s *State) ReadApplied(opts *pebble.IterOptions) (uint64, error) { return s.readApplied(opts) }
