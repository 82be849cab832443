package kv

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// compactionTurn lets Pebble run one compaction at a time. It is both a pebble.CompactionScheduler and the handle that
// it grants. Pebble's own scheduler wakes an idle process ten times a second, to see whether its limit has changed.
type compactionTurn struct {
	// calling is held during calls of db. Those take Pebble's lock, under which Pebble calls TrySchedule.
	calling sync.Mutex
	db      pebble.DBForCompaction

	mu      sync.Mutex
	taken   bool // guarded by mu
	refused bool // TrySchedule has failed since Done last looked; guarded by mu
	closed  bool // changed under both locks
}

func (t *compactionTurn) Register(_ int, db pebble.DBForCompaction) { t.db = db }

func (t *compactionTurn) Unregister() {
	t.calling.Lock()
	defer t.calling.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
}

func (t *compactionTurn) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.taken || t.closed {
		t.refused = true
		return false, nil
	}
	t.taken = true
	return true, t
}

// Done passes the turn to a waiting compaction, or frees it.
func (t *compactionTurn) Done() {
	t.calling.Lock()
	defer t.calling.Unlock()
	for !t.closed {
		if t.db.Schedule(t) || t.free() {
			return
		}
	}
}

// free frees the turn, unless Pebble has asked for it meanwhile. Pebble would not ask a second time.
func (t *compactionTurn) free() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken = t.refused
	t.refused = false
	return !t.taken
}

func (*compactionTurn) UpdateGetAllowedWithoutPermission()                {}
func (*compactionTurn) Started()                                          {}
func (*compactionTurn) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (*compactionTurn) CumulativeStats(pebble.CompactionGrantHandleStats) {}
