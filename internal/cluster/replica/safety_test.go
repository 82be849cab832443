package replica

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

func unsafe(o *Options) { o.SafetyOff = true }

// With safety off, a killed leader loses the last commands that it answered, and can then restart.
func TestSafetyOffLoses(t *testing.T) { testdisk.InSimulatedTime(t, testSafetyOffLoses) }

func testSafetyOffLoses(t *testing.T) {
	c := newCluster(t, 3, unsafe)
	l := c.leader()
	const answered = 10
	for i := range answered { // no time passes, so the next replication is not due
		c.write(l, fmt.Sprint(i))
	}
	c.kill(l.id)
	c.leader()
	c.start(l.id)
	c.ready()
	if c.follower().Propose(body("x")) {
		t.Error("a follower has clients")
	}
	c.write(c.leader(), "next")
	if n := c.awaitSameBodies(); n > answered {
		t.Errorf("%d bodies applied: nothing was lost", n)
	}
}

// A leader that was cut off, and answered commands that the others never got, stops itself. It restarts with
// their state.
func TestSafetyOffDiverges(t *testing.T) { testdisk.InSimulatedTime(t, testSafetyOffDiverges) }

func testSafetyOffDiverges(t *testing.T) {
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
