package replica

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/transport/nowait"
)

func TestRaftStepRunsInlineOnlyWhileFreeAndRunning(t *testing.T) {
	entered, leave := make(chan struct{}, 1), make(chan struct{}, 1)
	r := &raftRunner{events: newInbox[event](), clock: func() time.Duration { return 0 }, newTimer: nowait.RuntimeTimer}
	r.step = func() time.Duration {
		entered <- struct{}{}
		<-leave
		return time.Hour
	}
	if r.try() {
		t.Fatal("a step ran before the node had started")
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() { r.loop(stop); close(stopped) }()
	<-entered
	if r.try() {
		t.Fatal("two steps ran at once")
	}
	leave <- struct{}{}
	r.mu.Lock() // waits until that step has finished
	leave <- struct{}{}
	r.mu.Unlock()
	if !r.try() || len(entered) != 1 {
		t.Error("a free step did not run on the caller's goroutine")
	}
	close(stop)
	<-stopped
	if r.try() {
		t.Error("a step ran after the node had ended")
	}
}
