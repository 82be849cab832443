package cluster

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestLongestStallIsTheDelayOfAProbe(t *testing.T) {
	for _, stalled := range []time.Duration{0, 3 * time.Second} {
		bubble.Test(t, func(t *testing.T) {
			stop := make(chan struct{})
			time.AfterFunc(time.Minute, func() { close(stop) })
			if got := longestStall(time.Now().Add(-stalled), stop); got.length != stalled {
				t.Errorf("the longest stall is %v, want %v", got.length, stalled)
			}
		})
	}
}

func TestStallThatEndsWithTheTestCounts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		close(stop)
		if got := longestStall(time.Now().Add(-probeEvery-time.Second), stop); got.length != time.Second {
			t.Errorf("the longest stall is %v, want 1s", got.length)
		}
	})
}

func TestLongestStallIsFoundInANodesLog(t *testing.T) {
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil)).With("node", 1)
	logger.Error("the disk is slow", "event", "disk.slow", "for", time.Hour)
	if got := longestStallIn(log.Bytes()).String(); got != "none" {
		t.Errorf("without an event, the longest stall is %s", got)
	}
	for _, length := range []time.Duration{2 * time.Second, time.Minute, 9 * time.Second} {
		logger.Warn("the process was stalled", "event", "node.stalled", "for", length)
	}
	if got := longestStallIn(log.Bytes()); got.length != time.Minute || got.end.IsZero() {
		t.Errorf("the longest stall is %s, want 1m0s and its end", got)
	}
}
