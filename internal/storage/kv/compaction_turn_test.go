package kv

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// scriptedDB answers each offer of the turn with its next function.
type scriptedDB struct {
	pebble.DBForCompaction
	answers []func() bool
}

func (d *scriptedDB) Schedule(pebble.CompactionGrantHandle) bool {
	if len(d.answers) == 0 {
		return false
	}
	answer := d.answers[0]
	d.answers = d.answers[1:]
	return answer()
}

func TestCompactionThatAsksWhileAnotherEndsGetsTheTurn(t *testing.T) {
	turn := &compactionTurn{}
	ask := func() bool { granted, _ := turn.TrySchedule(); return granted }
	accept := func() bool { return true }
	db := &scriptedDB{answers: []func() bool{ask, accept}}
	turn.Register(1, db)
	if !ask() {
		t.Fatal("the first compaction was refused")
	}
	turn.Done()
	if len(db.answers) > 0 || ask() {
		t.Fatal("the compaction that was refused does not have the turn")
	}
	turn.Done()
	if !ask() {
		t.Fatal("the turn was not freed")
	}

	turn.Unregister()
	db.answers = append(db.answers, accept)
	turn.Done()
	if len(db.answers) == 0 || ask() {
		t.Error("a compaction began after the store was closed")
	}
}
