package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage"
)

func unsafe(o *Options) { o.SafetyOff = true }

// With safety off, a killed leader loses the last commands that it answered, and can then restart.
func TestSafetyOffLoses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, unsafe)
	answered := uint64(0)
	// Try several times, because the entries are sometimes replicated just before the kill.
	for range 5 {
		l := c.leader()
		begin := answered
		for at := time.Now(); time.Since(at) < lazyEvery/2 || answered < begin+10; answered++ {
			c.write(l, fmt.Sprint(answered))
		}
		c.kill(l.id)
		c.start(l.id)
		c.ready()
		if got := c.follower(); got.Propose(body("x")) {
			t.Error("a follower has clients")
		}
		c.write(c.leader(), "next")
		answered++
		if n := c.awaitSameBodies(); n < answered {
			return
		}
	}
	t.Errorf("%d bodies answered and applied: nothing was lost", answered)
}

// A leader that was cut off, and answered commands that the others never got, stops itself. It restarts with
// their state.
func TestSafetyOffDiverges(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, unsafe)
	old := c.leader()
	c.isolate(old.id, true)
	c.write(old, "answered by the old leader alone")
	l := c.leaderExcept(old.id)
	c.wait("an epoch", func() bool { return l.Ready() == nil })
	c.write(l, "the others go on")
	c.isolate(old.id, false)
	if err := <-old.ran; !errors.Is(err, ErrDiverged) {
		t.Fatalf("Run: %v, want ErrDiverged", err)
	}
	c.start(old.id)
	c.ready()
	if n := c.awaitSameBodies(); n != 1 {
		t.Errorf("%d bodies, want 1", n)
	}
	c.kill(old.id)
	opts := c.options(old.id, &recordingMailbox{})
	opts.SafetyOff = false
	if _, err := Open(opts); !errors.Is(err, storage.ErrSafety) {
		t.Errorf("opened with safety on: %v, want ErrSafety", err)
	}
}
