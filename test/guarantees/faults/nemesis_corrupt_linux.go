package faults

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// This file has the nemesis's faults that corrupt data, and those that an operator causes.

// scrubFlags make nodes keep little data and scrub it continuously. Corruption must be found in its own round,
// or two nodes could be corrupt in the next.
var scrubFlags = []string{
	"--scrub-every=3s", "--scrub-rate=1GiB", "--log-segment=4MiB", "--flush-log=8MiB",
	"--retain-log=32MiB",
}

// corrupt calls change on a node's directory, unless the node is dead or this round has already corrupted one.
func (x *Nemesis) corrupt(n *cluster.Node, change func() string) func() {
	if x.corrupted != nil || x.dead[n.ID] {
		return nil
	}
	x.corrupted = n
	forgetRecoveries(x.sc.tb, n.Dir)
	before := n.CountInLog(recoveryMessage)
	x.sc.Note("node %d: %s", n.ID, change())
	x.after = append(x.after, func() { x.awaitDetection(n, before) })
	return func() {}
}

// awaitDetection waits until a node has detected the corruption, or has finished a whole scrub without finding
// any. The corrupt file may have been replaced, or the bit may be harmless.
func (x *Nemesis) awaitDetection(n *cluster.Node, before int) {
	x.sc.tb.Helper()
	n.WaitReady()
	passes := x.sc.status(n).Scrub.Passes
	took := x.sc.Until(time.Minute, fmt.Sprintf("node %d to detect the corruption or finish a scrub", n.ID), func() bool {
		if n.CountInLog(recoveryMessage) > before {
			return true
		}
		st := x.sc.status(n)
		return st.Scrub.Passes >= passes+2 && st.Scrub.Corruption == ""
	})
	n.WaitReady()
	x.sc.Note("node %d has recovered %d times, %v after the fault ended", n.ID, n.CountInLog(recoveryMessage)-before,
		took.Round(time.Millisecond))
}

// randomSite returns a random site for which fits is true.
func (x *Nemesis) randomSite(fits func(k *Site) bool) *Site {
	for {
		if k := &Sites[x.rng.IntN(len(Sites))]; fits(k) {
			return k
		}
	}
}

// bitIn returns a fault that kills a node and flips a bit in a subdirectory of its data, or in "." for the top
// level.
func (x *Nemesis) bitIn(dir string) func(n *cluster.Node) func() {
	return func(n *cluster.Node) func() {
		k := x.randomSite(func(k *Site) bool { return filepath.Dir(k.Pattern) == dir })
		return x.corrupt(n, func() string {
			x.end(x.sc.Kill, n)
			return fmt.Sprintf("flipped a bit, %s: %v", k.Name, k.Corrupt(x.sc.tb, n.Dir))
		})
	}
}

// bitWhileRunning flips a bit in the data of a running node.
func (x *Nemesis) bitWhileRunning(n *cluster.Node) func() {
	k := x.randomSite(func(k *Site) bool { return k.Scrubbed })
	return x.corrupt(n, func() string {
		return fmt.Sprintf("flipped a bit while it runs, %s: %v", k.Name, k.Corrupt(x.sc.tb, n.Dir))
	})
}

// truncateSegment kills a node, and truncates its first log segment to at most two blocks.
func (x *Nemesis) truncateSegment(n *cluster.Node) func() {
	blocks := x.rng.Int64N(3)
	return x.corrupt(n, func() string {
		x.end(x.sc.Kill, n)
		return fmt.Sprintf("the first segment is cut after %d blocks: %v", blocks,
			os.Truncate(oldest(n.Dir, "log/*.seg"), blocks*block))
	})
}

// removeFile kills a node, and removes a log segment or a table of its state.
func (x *Nemesis) removeFile(n *cluster.Node) func() {
	pattern := []string{"log/*.seg", "state/*.sst"}[x.rng.IntN(2)]
	return x.corrupt(n, func() string {
		x.end(x.sc.Kill, n)
		path := oldest(n.Dir, pattern)
		return fmt.Sprintf("%s is gone: %v", path, os.Remove(path))
	})
}

// call posts to a node's admin API once. It has a short timeout, because the node may be unable to answer.
func (x *Nemesis) call(n *cluster.Node, path string, body any) error {
	ctx, cancel := context.WithTimeout(x.sc.ctx, 3*time.Second)
	defer cancel()
	err := adminapi.Call(ctx, n.Admin, http.MethodPost, path, body, nil)
	x.sc.Note("node %d is asked for %s %v: %v", n.ID, path, body, err)
	return err
}

// transfer tries to move leadership to a node.
func (x *Nemesis) transfer(n *cluster.Node) func() {
	_ = x.call(n, "/api/v1/cluster/transfer", map[string]int{"to": n.ID})
	return func() {}
}

// drain moves leadership and clients away from a node, and keeps them away until the end of the round.
func (x *Nemesis) drain(n *cluster.Node) func() {
	if x.dead[n.ID] {
		return nil
	}
	// Undrain even if the drain gets no answer, because a paused node executes it when it resumes, perhaps
	// after the first undrain. This must come before the steps that wait for the node to be ready.
	x.after = slices.Insert(x.after, 0, func() {
		x.sc.Until(testkit.Patience, fmt.Sprintf("node %d to be undrained", n.ID), func() bool {
			ctx, cancel := context.WithTimeout(x.sc.ctx, time.Second)
			defer cancel()
			return x.call(n, "/api/v1/node/undrain", nil) == nil && n.Node.WaitReady(ctx) == nil
		})
	})
	if x.call(n, "/api/v1/node/drain", map[string]string{"over": "1s"}) != nil {
		return nil
	}
	return func() {}
}

// status returns a node's status, or the zero value if it does not answer.
func (sc *Scenario) status(n *cluster.Node) adminapi.Status {
	st, err := n.Status(sc.ctx)
	if err != nil {
		return adminapi.Status{}
	}
	return st
}
