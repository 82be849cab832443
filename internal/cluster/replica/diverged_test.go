package replica

import (
	"bytes"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// misreadingMachine is the real state machine, except that it reads "right" as "wrong".
type misreadingMachine struct{ *state.Machine }

func (m misreadingMachine) Apply(index uint64, entry []byte, out state.Changes,
	effects []command.Effect,
) ([]command.Effect, error) {
	return m.Machine.Apply(index, bytes.ReplaceAll(entry, []byte("right"), []byte("wrong")), out, effects)
}

func misreadingOnNode3(o *Options) {
	o.testMachine = nil
	if o.Node == 3 {
		o.testMachine = func(s State) (machine, error) {
			m, err := stored.LoadMachine(s)
			return misreadingMachine{m}, err
		}
	}
}

// passDigestPeriod advances the simulated time.
func passDigestPeriod() { testdisk.Advance(digestPeriodMillis * time.Millisecond) }

func (c *cluster) createQueueOn(id command.NodeID, name string) {
	c.t.Helper()
	_, err := c.nodes[id].Request(c.shortCtx(), &command.QueueCreate{Name: name})
	testkit.Must(c.t, err)
}

func TestQuietClusterFindsADivergedNodeWhichKeepsEvidence(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		c := newCluster(t, 3, misreadingOnNode3)
		c.createQueueOn(1, "right")
		passDigestPeriod()
		c.createQueueOn(1, "next")
		c.wait("node 3 stops", func() bool { return len(c.nodes[3].ran) > 0 })
		c.opts = realMachine
		why := c.reopen(3, <-c.nodes[3].ran).Recovering()
		if !errors.Is(why, ErrDiffers) || strings.Contains(why.Error(), "damaged") {
			t.Errorf("it recovers from: %v", why)
		}
		c.recoverNode(3)

		// This repeats the last comparison, which must not count against the repaired node.
		testkit.Must(t, c.nodes[2].Stop(t.Context()))
		c.start(2)
		c.ready()
		c.createQueueOn(3, "repaired")

		if report := c.nodes[3].Divergence(); !strings.Contains(report, "differs from that of 2 others") {
			t.Errorf("the report is %q", report)
		}
		kept, err := offline.Preview(nil, filepath.Join(c.dirs[3], datadir.DivergedDir))
		if err != nil || kept.Queues != 2 || len(kept.Corruption) > 0 {
			t.Errorf("the evidence is %+v, %v", kept, err)
		}
		_, err = datadir.ClearDivergence(nil, c.dirs[3])
		testkit.Must(t, err)
		c.wait("the alarm ends", func() bool { return c.nodes[3].Divergence() == "" })
	})
}

func TestComparingDigestsLeavesAnIdleClusterIdle(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		c := newCluster(t, 3, realMachine)
		passDigestPeriod()
		c.createQueueOn(1, "compared")
		passDigestPeriod()
		before := c.nodes[1].Status().Applied
		passDigestPeriod()
		if after := c.nodes[1].Status().Applied; after != before {
			t.Errorf("the log grew from %d to %d", before, after)
		}
	})
}

func TestRepeatedPanicInACheckIsLoggedOnceWithItsStack(t *testing.T) {
	var log strings.Builder
	a := &applier{node: 1, machine: statetest.New(command.Level).Machine, logger: slog.New(slog.NewTextHandler(&log, nil))}
	a.mailbox = &recordingMailbox{}
	bug := command.Effect{Kind: command.EffectCheckPanicked, Payload: []byte("frames")}
	a.deliver([]command.Effect{bug, bug})
	if strings.Count(log.String(), "stack=frames") != 1 {
		t.Errorf("the log has: %s", &log)
	}
}
