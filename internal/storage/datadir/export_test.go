package datadir

import "github.com/oncemq/oncemq/internal/storage/fsys"

// This file gives the external tests access to internals. They are external because they use package dirtest, which
// imports this package.

const (
	CheckpointName = checkpointName
	CompleteName   = completeName
	ConfirmedBytes = confirmedBytes
	FetchName      = fetchName
	LevelName      = levelName
	RecoveryLasts  = recoveryLasts
	SkipName       = skipName
	WhyName        = whyName
)

var (
	DecodeStamp    = decodeStamp
	GenerationName = generationName
	Seal           = seal
	SumFile        = sumFile
)

func (c *Checkpoint) FS() fsys.FS  { return c.fs }
func (c *Checkpoint) Path() string { return c.path }

func (d *Dir) FetchedPath(f *CheckpointFile) string { return d.fetched(f) }
func (d *Dir) Key() uint64                          { return d.key }
func (d *Dir) SetFS(fs fsys.FS)                     { d.fs = fs }
func (d *Dir) SwitchTo(generation uint32) error     { return d.switchTo(generation) }

func (s Stamp) Encode(key uint64) []byte { return s.encode(key) }
