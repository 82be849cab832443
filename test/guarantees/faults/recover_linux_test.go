package faults

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Two nodes, and then all three, are corrupted in different places while the cluster is down. They repair each
// other without a leader, and nothing acknowledged is lost.
//
// Row 59.
func TestCorruptNodesRepairEachOther(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Flags: []string{"--log-segment", "64KiB"}})
	sc.Run(func() {
		for _, changes := range [][]func(dir string) error{
			{loseState, nil, inLog(2)},
			{inLog(1), inLog(3), nil},
			{both(loseState, inLog(1)), both(loseState, inLog(3)), inLog(5)},
		} {
			for _, n := range sc.Nodes { // flushes the states and truncates the logs
				n.Signal(syscall.SIGTERM)
				sc.ExitsWith(n, 0, failover)
				sc.Start(n)
			}
			sc.Commits(600, 4*failover)
			sc.Kill(sc.Nodes...)
			var corrupted []*cluster.Node
			for i, n := range sc.Nodes {
				if changes[i] == nil {
					continue
				}
				if err := changes[i](n.Dir); err != nil {
					t.Fatal(err)
				}
				sc.Note("the directory of node %d is corrupt", n.ID)
				corrupted = append(corrupted, n)
			}
			for _, n := range sc.Nodes {
				n.Start()
			}
			for _, n := range corrupted {
				sc.Recovered(n)
			}
			sc.Commits(300, 4*failover)
		}
	})
}

// loseState deletes the state of the current generation.
func loseState(dir string) error {
	for _, path := range matching(dir, "state") {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// both combines two kinds of corruption.
func both(one, two func(string) error) func(string) error {
	return func(dir string) error { return errors.Join(one(dir), two(dir)) }
}

// inLog corrupts the first batch of the segment that is before segments older than the active one. Segment
// boundaries differ between nodes, so two nodes are sure to lose different entries only if their values of
// before differ by two.
func inLog(before int) func(dir string) error {
	return func(dir string) error {
		var begun []string
		for _, path := range matching(dir, "log/*.seg") {
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			// A recycled segment still has its old number in its header.
			if len(b) > 3*4096 && filepath.Base(path) == fmt.Sprintf("%016x.seg", binary.LittleEndian.Uint64(b[16:])) {
				begun = append(begun, path)
			}
		}
		slices.Sort(begun)
		if len(begun) < before+2 {
			return errors.New("the log is too short: " + dir)
		}
		return flip(begun[len(begun)-1-before], 4096+60)
	}
}
