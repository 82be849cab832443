package server

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestChangedTopologyTicksAnIdleConnection(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	var asked, ticked atomic.Int64 // ticked counts the polls in a row that have ticked the connection
	n := start(t, func(c *Config) {
		c.Gateway.Slow = func() bool { asked.Add(1); return false } // each poll and each tick asks once
		c.TopologyChanged = func() bool {
			if asked.Swap(0) >= 2 {
				ticked.Add(1)
			} else {
				ticked.Store(0)
			}
			return true
		}
	})
	n.connect("idle")
	testkit.Await(t, "more ticks than follow the opening", func() bool { return ticked.Load() >= 4 })
}

func TestPeerIsWatchedWhenItCouldHaveVanishedOrRead(t *testing.T) {
	for state, want := range map[tcpState]time.Duration{
		{sinceAnswer: 10 * time.Second}: 30 * time.Second,
		{sinceAnswer: time.Minute}:      time.Second,
		{backlogged: true}:              time.Second,
	} {
		if got := state.nextLook(40 * time.Second); got != want {
			t.Errorf("%+v: got %v, want %v", state, got, want)
		}
	}
}
