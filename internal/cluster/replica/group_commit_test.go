package replica

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// afterGroup returns a groupCommit whose syncs take syncTime, and whose last entry had the given number of records.
func afterGroup(records int, syncTime time.Duration) *groupCommit {
	g := &groupCommit{syncTime: syncTime}
	g.hold(time.Millisecond, pendingWork{queued: records})
	g.proposed(time.Millisecond)
	return g
}

func TestEntryWaitsOnlyForAGroupThatIsWorthIt(t *testing.T) {
	for name, c := range map[string]struct {
		before int
		work   pendingWork
		want   bool
	}{
		"a single client":       {1, pendingWork{queued: 1}, false},
		"the first of four":     {4, pendingWork{queued: 1}, false},
		"the first of sixteen":  {16, pendingWork{queued: 1}, true},
		"half of sixteen":       {16, pendingWork{queued: 8}, true},
		"most of sixteen":       {16, pendingWork{queued: 13}, false},
		"others are unanswered": {1, pendingWork{queued: 1, unapplied: 15}, true},
		"a large entry":         {16, pendingWork{queued: 1, enough: true}, false},
	} {
		if got := afterGroup(c.before, time.Millisecond).hold(time.Second, c.work); got != c.want {
			t.Errorf("%s: waits is %t, want %t", name, got, c.want)
		}
	}
}

func TestWaitForAGroupEndsAfterTwoSyncTimes(t *testing.T) {
	for syncTime, want := range map[time.Duration]time.Duration{
		200 * time.Microsecond: 400 * time.Microsecond, 4 * time.Millisecond: gatherFor,
	} {
		g, end := afterGroup(16, syncTime), time.Second+want
		g.hold(time.Second, pendingWork{queued: 1})
		if !g.hold(end-1, pendingWork{queued: 2}) || g.until != end || g.hold(end, pendingWork{queued: 2}) {
			t.Errorf("with syncs of %v the wait ends after %v, want %v", syncTime, g.until-time.Second, want)
		}
		g.proposed(end)
		if g.hold(2*time.Second, pendingWork{queued: 1}) {
			t.Error("a second entry waits for clients that have gone")
		}
	}
}

func TestWaitForThePreviousEntryExcludesTheNetwork(t *testing.T) {
	var g groupCommit
	g.proposed(time.Second)
	g.synced(time.Second+time.Millisecond, time.Millisecond, true)
	work, end := pendingWork{queued: 1, unapplied: 1, uncommitted: true}, time.Second+2*time.Millisecond
	if !g.hold(end-1, work) || g.hold(end, work) {
		t.Errorf("the wait ends at %v, want %v", g.until, end)
	}
}

// At a distance, a steady stream has many records under way, but they never arrive together.
func TestEntriesRarelyWaitWhileNoGroupsForm(t *testing.T) {
	g, now := afterGroup(16, time.Millisecond), time.Second
	waitsOf := func(entries, arriving int) (waits int) {
		for range entries {
			if g.hold(now, pendingWork{queued: 1, unapplied: 15}) {
				waits++
				g.hold(g.until, pendingWork{queued: 1 + arriving, unapplied: 15 - arriving})
			}
			now += time.Second
			g.proposed(now)
		}
		return waits
	}
	if waits := waitsOf(1000, 0); waits > 25 {
		t.Errorf("%d of 1,000 entries waited in vain", waits)
	}
	if waits := waitsOf(1000, 15); waits < 1000-maxGroupBackoff {
		t.Errorf("once groups formed again, only %d of 1,000 entries waited", waits)
	}
}

func TestPackerHoldsRecordsButNotTheLeadersCommands(t *testing.T) {
	const limit = 256 << 10
	p := packerOf(1)
	p.streams[1].records = make([]queuedRecord, 15)
	p.appended(1, len(p.next(limit, command.EntryHeader{})), time.Second)
	now := time.Second + time.Millisecond
	p.onSynced(1, now)
	p.streams[1].records = make([]queuedRecord, 1)
	if !p.hold(now, 1, p.waiting(limit), limit) {
		t.Error("one record goes alone although 15 clients are about to be answered")
	}
	p.system = append(p.system, &command.Tick{})
	if p.hold(now, 1, p.waiting(limit), limit) {
		t.Error("a command of the leader waits for clients")
	}
	p.applied(1)
	if p.finished != p.packed {
		t.Errorf("%d records still count as unapplied", p.packed-p.finished)
	}
}

func TestSmallRecordDoesNotWaitForAFlood(t *testing.T) {
	const limit = 256 << 10
	for size, want := range map[int]bool{1 << 10: true, 64 << 10: false} {
		p := packerOf(1)
		p.isShared = true
		p.streams[1].records = []queuedRecord{{encoded: make([]byte, size)}}
		p.appended(1, len(p.next(limit, command.EntryHeader{})), time.Second)
		p.group.proposed(time.Second)
		p.streams[1].records = make([]queuedRecord, 1)
		if got := p.hold(time.Second, 0, p.waiting(limit), limit); got != want {
			t.Errorf("behind an uncommitted record of %d bytes: held is %t", size, got)
		}
	}
}

func TestRecordsOfAFloodShareAnEntry(t *testing.T) {
	const limit = 256 << 10
	for size, isShared := range map[int]bool{32 << 10: true, 1 << 10: false} {
		p := packerOf(1)
		p.isShared = isShared
		p.streams[1].records = []queuedRecord{{encoded: make([]byte, 32<<10)}}
		p.appended(1, len(p.next(limit, command.EntryHeader{})), time.Second)
		p.group.proposed(time.Second)
		p.streams[1].records = []queuedRecord{{encoded: make([]byte, size)}}
		if !p.hold(time.Second, 0, p.waiting(limit), limit) {
			t.Errorf("a record of %d bytes gets an entry to itself while the disks are busy with the one before", size)
		}
	}
}

func TestLastPartOfALargeCommandDoesNotWaitForTheOthers(t *testing.T) {
	const limit = 256 << 10
	p := packerOf(1)
	p.streams[1].records = []queuedRecord{{encoded: make([]byte, partBytes)}, {encoded: make([]byte, 40<<10)}}
	p.appended(1, len(p.next(limit, command.EntryHeader{})), time.Second)
	p.group.proposed(time.Second)
	if p.hold(time.Second, 0, p.waiting(limit), limit) {
		t.Error("the send takes two rounds through the log")
	}
}
