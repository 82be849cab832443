package replica

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const (
	// maxUnloggedUptimeMillis is how much cluster uptime may pass without an entry while one of the state's
	// timers waits for a certain uptime. Cluster uptime is a clock that runs only while there is a leader (see
	// clock.go). Uptime that a leader has not written to the log is lost with its leadership. Without this
	// limit, frequent elections could keep a timer from ever firing (see [4.5] in internal/rules.md).
	maxUnloggedUptimeMillis = 1000
	// tickPause limits the pause between two Tick commands, which give the state an entry in which to fire its
	// timers. Below this limit, the pause is as long as the previous Tick took to be applied.
	tickPause = 20 * time.Millisecond
)

// ticker proposes Tick commands. A Tick is unrelated to Raft's ticks: it gives the state an entry in which to fire
// timers and continue long jobs, such as a purge.
type ticker struct {
	index uint64        // the applied index when the last Tick was proposed
	entry uint64        // the expected index of that Tick's entry
	at    time.Duration // when that Tick was proposed, or 0 once it is applied
	after time.Duration // the earliest time for the next Tick, unless the state has an unfinished job
}

// elected stops waiting for a Tick of an earlier term, which may be lost.
func (t *ticker) elected() { *t = ticker{at: t.at, after: t.after} }

// propose proposes a Tick if the state has work due.
//
// It proposes at most one per applied index, and the next only after this Tick's entry is applied. Otherwise every
// client entry in between would trigger another Tick. They would pile up, and each would do the maximum work that an
// entry may do [4.2].
func (t *ticker) propose(l *leader) {
	applied, due := l.progress.index, l.progress.due
	lastUnderWay := applied < t.entry && !l.packer.idle()
	if t.index == applied || len(l.packer.system) > 0 || lastUnderWay {
		return
	}
	// A million messages may expire at once. The pause leaves about half of the time to other commands.
	if !due.Job && l.now < t.after {
		return
	}
	wall, uptime := l.clock.times(l.raftView)
	mustLogUptime := due.Uptime != state.Never && uptime-l.clock.uptime >= maxUnloggedUptimeMillis
	if due.Now(wall, uptime) || mustLogUptime {
		t.index = applied
		t.entry = l.packer.nextIndex(applied)
		t.at = l.now
		l.proposeSystem(&command.Tick{})
	}
}

// applied starts the pause once the last Tick's entry is applied.
func (t *ticker) applied(index uint64, now time.Duration) {
	if t.at > 0 && index >= t.entry {
		t.after = now + min(now-t.at, tickPause)
		t.at = 0
	}
}
