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
	RecoveryWindow = recoveryWindow
	SkipName       = skipName
	CauseName      = causeName
)

var (
	DecodeIdentity     = decodeIdentity
	GenerationName     = generationName
	AppendChecksumLine = appendChecksumLine
	SumFile            = sumFile
)

func (c *Checkpoint) FS() fsys.FS  { return c.fs }
func (c *Checkpoint) Path() string { return c.path }

func (d *Dir) FetchedPath(f *CheckpointFile) string { return d.fetchedPath(f) }
func (d *Dir) Key() uint64                          { return d.key }
func (d *Dir) SetFS(fs fsys.FS)                     { d.fs = fs }
func (d *Dir) SwitchTo(generation uint32) error     { return d.switchTo(generation) }

func (id Identity) Encode(key uint64) []byte { return id.encode(key) }
