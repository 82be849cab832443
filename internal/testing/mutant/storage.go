package mutant

// Mutants of storage.
var (
	// NoSync acknowledges an append without syncing it.
	NoSync = define("log-not-synced", "[6.2]", bySim,
		in("storage/wal Log.write").value(`l.sync(seg)`, "error", `nil`))
	// IndexApart writes the applied index and the changes in separate batches.
	IndexApart = define("index-in-a-batch-of-its-own", "[6.1]", bySim,
		in("storage/kv State.commit").after(`err = s.linker.syncNames()`,
			`if err == nil { err = s.db.Set(appendAppliedKey(key[:0], s.group), value[:], pebble.NoSync) }`))
	// NameNotSynced does not sync the directory after creating a segment.
	NameNotSynced = define("directory-not-synced", "[6.2]", bySim,
		in("storage/wal Log.createSegment").before(`if err = fsys.SyncDir(`,
			`l.ready = append(l.ready, seg)`,
			`return seg, nil`))
	// SyncAgain retries a failed sync, and trusts the result.
	SyncAgain = define("failed-sync-tried-again", "C14", bySim,
		in("storage/wal Log.write").replace(`return seg, &syncError{err}`,
			`if err = seg.file.SyncData(); err != nil { return seg, &syncError{err} }`))
	// TailNotWritten trusts log data at startup that may exist only in the page cache.
	TailNotWritten = define("tail-not-written-again", "C14", bySim,
		in("storage/wal recovery.makeDurable").before(`if _, err := last.file.WriteAt(`, `buf = nil`))
	// CorruptionIsEnd mistakes corruption for the end of the log.
	CorruptionIsEnd = define("damage-is-the-end", "C14", bySim,
		in("storage/wal Log.readAll").never(`r.maxMark.after(r.tip)`),
		in("storage/wal Log.readAll").never(`first > 1`))
	// RecordUnchecked ignores the checksums of log records.
	RecordUnchecked = define("record-checksum-ignored", "C14", bySim,
		in("storage/wal record.decode").never(`r.crc != crc32.Update(salt, castagnoli, b[4:n])`))
	// RangeUnanchored repairs a log with entries from a different log.
	RangeUnanchored = define("range-of-another-log", "C14", byRepair,
		in("storage/wal EntryRange.Check").never(`s.Entries[n-1].Term != a.Term`))
	// StateBelowLog accepts a checkpoint that the repaired log does not continue.
	StateBelowLog = define("checkpoint-below-the-log", "C14", byRepair,
		in("storage/repair Salvage.plan").never(`m.Index < s.MinCheckpointIndex()`),
		in("storage/repair Salvage.plan").never(`m.Index <= s.last`))
	// SharedSegmentReused lets the log overwrite a file that the state refers to.
	SharedSegmentReused = define("shared-segment-reused", "[6.2]", byValueFiles,
		in("storage/wal segment.shared").never(`err != nil || fsys.Links(info) > 1`))
	// ScanOfMemory lets an unflushed deletion free a value file.
	ScanOfMemory = define("census-of-unflushed-state", "[6.2]", byValueFiles,
		in("storage/kv cleaner.scanReferences").never(`durable: «true»`))
	// NewReferenceIgnored removes a value file that gained a reference after the last scan.
	NewReferenceIgnored = define("new-reference-ignored", "[6.2]", byValueFiles,
		in("storage/kv cleaner.run").never(`newest > c.scanned`),
		in("storage/kv cleaner.removeUnused").value(`c.scanned`, "uint64", `1<<64 - 1`))
	// MoveUnchecked brings a deleted value back when it empties a sparse file.
	MoveUnchecked = define("moved-value-not-looked-up", "[6.2]", byValueFiles,
		in("storage/kv State.replaceExtents").before(`changed := false`,
			`if !exists || !m.marks(key, stored) { extents = []extent{{reference: moved[0].from}} }`))
	// ValueUnchecked ignores the checksums of values in value files.
	ValueUnchecked = define("value-checksum-ignored", "C14", byValueFiles,
		in("storage/kv valueFiles.resolve").never(`!e.matches(dst[at:])`),
		in("storage/kv readValue").never(`!r.matches(dst[start:])`))
	// OldPieceUncounted removes a value file that a joined value refers to.
	OldPieceUncounted = define("old-piece-not-counted", "[6.2]", byValueFiles,
		in("storage/kv linker.refer").replace(`l.newest[e.file] = l.applied`,
			`if p.Index > l.before { l.newest[e.file] = l.applied }`))
	// UnwrittenReadAhead caches bytes of a value file before the log has written them.
	UnwrittenReadAhead = define("unwritten-bytes-read-ahead", "[6.1]", byValueFiles,
		in("storage/kv windows.limit").never(`; «ok» {`))
	// StaleRunKept serves a cached run after it has changed.
	StaleRunKept = define("stale-run-kept", "[6.1]", byValueFiles,
		in("storage/kv runReader.forget").always(`!c.inUse.Load()`))
	// SplitRunKept keeps the part of a run that a range deletion covers.
	SplitRunKept = define("split-run-kept", "[6.1]", byValueFiles,
		in("storage/kv spiller.writeRun").skip(`r.keys &^= gone`))
)
