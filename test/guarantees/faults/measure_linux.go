package faults

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Peak starts to watch a node's resident memory. grown returns how many bytes its peak is above the current
// level (K12).
func (sc *Scenario) Peak(n *cluster.Node) (grown func() int64) {
	sc.tb.Helper()
	dir := fmt.Sprintf("/proc/%d/", n.PID())
	if err := os.WriteFile(dir+"clear_refs", []byte("5"), 0); err != nil { // resets the high-water mark
		sc.tb.Fatal(err)
	}
	before := sc.memory(dir, "VmHWM")
	return func() int64 {
		sc.tb.Helper()
		more := sc.memory(dir, "VmHWM") - before
		sc.Note("node %d: %d MiB at first, %d more at its peak", n.ID, before>>20, more>>20)
		return more
	}
}

// memory returns a field of a process's status file, in bytes.
func (sc *Scenario) memory(dir, name string) int64 {
	sc.tb.Helper()
	text, err := os.ReadFile(dir + "status")
	if err != nil {
		sc.tb.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\n"+name+":")
	line, _, _ := strings.Cut(rest, " kB\n")
	kb, err := strconv.ParseInt(strings.TrimSpace(line), 10, 64)
	if err != nil {
		sc.tb.Fatalf("%s of %s: %v", name, dir, err)
	}
	return kb << 10
}

// Descriptors returns how many files and sockets a node has open (K12).
func (sc *Scenario) Descriptors(n *cluster.Node) int {
	sc.tb.Helper()
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
	if err != nil {
		sc.tb.Fatal(err)
	}
	return len(list)
}

// CatchesUp waits until n has applied all that the node with has applied now (K8).
func (sc *Scenario) CatchesUp(n, with *cluster.Node, limit time.Duration) {
	sc.tb.Helper()
	goal := sc.awaitStatus(with)
	took := sc.Until(limit, fmt.Sprintf("node %d to apply entry %d", n.ID, goal.AppliedIndex), func() bool {
		st, err := n.Status(sc.ctx)
		return err == nil && st.AppliedIndex >= goal.AppliedIndex
	})
	sc.Note("node %d has caught up after %v", n.ID, took.Round(time.Millisecond))
}

// Lag returns how many entries n has applied fewer than other.
func (sc *Scenario) Lag(n, other *cluster.Node) int64 {
	sc.tb.Helper()
	ahead := sc.awaitStatus(other)
	st := sc.awaitStatus(n)
	lag := int64(ahead.AppliedIndex) - int64(st.AppliedIndex)
	sc.Note("node %d is %d entries behind", n.ID, lag)
	return lag
}

// watchCommitGaps measures the longest time without a commit, until longest is called.
func (sc *Scenario) watchCommitGaps() (longest func() time.Duration) {
	stop, answer := make(chan struct{}), make(chan time.Duration)
	go func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		last := -1
		since := time.Now()
		longest := time.Duration(0)
		for {
			if now := sc.checker.Counts().Committed; now != last {
				last, since = now, time.Now()
			}
			longest = max(longest, time.Since(since))
			select {
			case <-tick.C:
			case <-stop:
				answer <- longest
				return
			}
		}
	}()
	return func() time.Duration { close(stop); return <-answer }
}
