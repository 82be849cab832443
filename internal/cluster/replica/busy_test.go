package replica

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/transport/nowait"
)

// slowMailbox takes a while to begin an epoch, which the apply step waits for.
type slowMailbox struct {
	Mailbox
	takes time.Duration
}

func (m slowMailbox) EpochBegun(e command.Epoch) {
	testdisk.Advance(m.takes)
	m.Mailbox.EpochBegun(e)
}

func TestBusyTimeCountsWorkButNotSyncs(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		const write, sync, apply = time.Millisecond, 80 * time.Millisecond, 7 * time.Millisecond
		c := newCluster(t, 1, func(o *Options) {
			o.Mailbox = slowMailbox{o.Mailbox, apply}
			o.testFault = func() error {
				testdisk.Advance(write)
				return nil
			}
			o.FS = &testdisk.WatchedFS{FS: o.FS, After: func(op string) {
				if strings.HasPrefix(op, "syncdata") && strings.HasSuffix(op, ".seg") {
					testdisk.Advance(sync)
				}
			}}
		})
		node := c.leader()
		c.write(node, "slow")
		if busy := node.Busy(); busy.Append < write || busy.Append >= sync || busy.Apply != apply {
			t.Errorf("%+v, want %v for each append and %v for apply", busy, write, apply)
		}
	})
}

func TestBusyTimeOfRaftLeavesOutThePausesBetweenSteps(t *testing.T) {
	var now time.Duration
	r := &raftRunner{clock: func() time.Duration { return now }, timer: nowait.RuntimeTimer(func() {})}
	defer r.timer.Close()
	r.step = func() time.Duration {
		now += time.Millisecond
		return time.Hour
	}
	for range 3 {
		now += time.Second
		r.try()
	}
	if got := r.busy.total(); got != 3*time.Millisecond {
		t.Errorf("busy for %v, want 3ms", got)
	}
}
