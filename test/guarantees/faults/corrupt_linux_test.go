package faults

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// smallFiles makes nodes keep their files small and scrub them continuously.
var smallFiles = []string{
	"--log-segment=1MiB", "--flush-log=2MiB", "--retain-log=16MiB", "--scrub-every=2s",
	"--scrub-rate=1GiB", "--snapshot-rate=4MiB",
}

// moment is the condition of a node when a bit flips.
type moment int

const (
	stopped moment = iota // by SIGTERM, with its state flushed
	killed                // kill -9
	running
)

func (m moment) String() string { return [...]string{"stopped", "killed", "running"}[m] }

// These are the ways in which a node can react to corruption.
const (
	hasRecovered = "recovers"
	continues    = "continues"
)

// corruptSite corrupts one site of a node. It returns the node's reaction, and how long the node took to become
// ready. It also checks that the node serves clients and votes again.
func (sc *Scenario) corruptSite(n *cluster.Node, k *Site, when moment) (what string, took time.Duration) {
	sc.tb.Helper()
	passes := sc.status(n).Scrub.Passes + 1 // the current pass may be past the site already
	switch when {
	case stopped:
		n.Signal(syscall.SIGTERM)
		sc.ExitsWith(n, 0, 3*failover)
		passes = 0
	case killed:
		sc.Kill(n)
		passes = 0
	case running:
	}
	forgetRecoveries(sc.tb, n.Dir)
	file := k.Corrupt(sc.tb, n.Dir)
	sc.Note("node %d, %v: %s: flipped a bit: %v", n.ID, when, k.Name, file)
	sc.recoveriesSeen[n.ID] = n.CountInLog(recoveryMessage)
	begun := time.Now()
	if when != running {
		sc.Commits(10, failover)
		begun = time.Now()
		n.Start()
	}
	sc.Until(time.Minute, fmt.Sprintf("node %d to react to the bit in: %s", n.ID, k.Name), func() bool {
		if n.CountInLog(recoveryMessage) > sc.recoveriesSeen[n.ID] {
			what = hasRecovered
			return true
		}
		st := sc.status(n)
		if st.Scrub.Passes > passes && st.Scrub.Corruption == "" {
			what = continues
			return true
		}
		return false
	})
	n.WaitReady()
	sc.recoveriesSeen[n.ID] = n.CountInLog(recoveryMessage)
	took = time.Since(begun)
	switch _, err := os.Stat(file); {
	case file == "":
		what = "no such place"
	case when == running && what == continues && errors.Is(err, os.ErrNotExist):
		what = "replaced it" // by a compaction that had read the site before the flip
	case k.Harmless && what != continues, !k.Harmless && !k.Perhaps && what != hasRecovered:
		sc.tb.Errorf("node %d, %v: %s: the node %s", n.ID, when, k.Name, what)
	}
	sc.Note("node %d, %v: %s: %s, %v", n.ID, when, k.Name, what, took.Round(time.Millisecond))
	sc.ServesNewClient(n, 2*failover)
	sc.Votes(n)
	return what, took
}

// Votes checks that n counts towards a majority, by pausing one of the other nodes.
func (sc *Scenario) Votes(n *cluster.Node) {
	sc.tb.Helper()
	leader := sc.Leader()
	others := sc.Others(n)
	third := others[0]
	if third == leader { // pausing a follower avoids an election
		third = others[1]
	}
	sc.CatchesUp(n, leader, 2*failover) // otherwise the send would wait for n
	sc.Pause(third)
	// Restarts may have driven all workers to the paused node. If they are idle, they leave it only after 20 s.
	sc.ServesNewClient(n, 2*failover)
	sc.Resume(third)
	third.WaitReady()
}

// bulk stores messages that are never consumed, so that the state has tables.
func (sc *Scenario) bulk() { sc.store("bulk", 300, 10<<10) }

// A bit flips in the main kinds of file while a node is stopped. The node detects it, recovers from the others,
// and serves and votes again.
//
// Row 57.
func TestFlippedBitInMainFilesIsRepaired(t *testing.T) {
	t.Parallel()
	sc := New(t, Options{Flags: smallFiles})
	sc.Run(func() {
		sc.bulk()
		for i := range Sites {
			if k := &Sites[i]; k.Short {
				sc.corruptSite(sc.Follower(0), k, stopped)
			}
		}
	})
	sc.CompareStates()
}

// A bit flips at every site, on each node in turn, while the node is down. Nothing acknowledged is lost, and
// all nodes end with the same state.
//
// Row 57.
func TestFlippedBitInAnyFileOfAnyNodeIsRepaired(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Flags: smallFiles})
	table := newTable()
	sc.Run(func() {
		sc.bulk()
		for i := range Sites {
			for _, n := range sc.Nodes {
				when := moment((i + n.ID) % 2)
				what, took := sc.corruptSite(n, &Sites[i], when)
				table.add(Sites[i].Name, n.ID, when, what, took)
			}
		}
		for _, n := range sc.Nodes {
			if names := uncoveredFiles(t, n); len(names) > 0 {
				t.Errorf("node %d has files of kinds that no Site covers: %v", n.ID, names)
			}
		}
	})
	sc.CompareStates()
	t.Log("\n" + table.String())
}

// The scrub of a running node finds a flipped bit, and the node recovers as soon as the others can do without
// it. The segments have their default size, so that the corrupt one is not deleted first.
//
// Row 57.
func TestScrubFindsFlippedBits(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Flags: []string{"--scrub-every=2s", "--scrub-rate=1GiB"}})
	table := newTable()
	sc.Run(func() {
		sc.bulk()
		for i := range Sites {
			if !Sites[i].Scrubbed {
				continue
			}
			for _, n := range sc.Nodes {
				n.Signal(syscall.SIGTERM) // flushes the state to tables
				sc.ExitsWith(n, 0, 3*failover)
				sc.Start(n)
				what, took := sc.corruptSite(n, &Sites[i], running)
				table.add(Sites[i].Name, n.ID, running, what, took)
			}
		}
	})
	sc.CompareStates()
	t.Log("\n" + table.String())
}

// A recovering node is killed during its fetch, and a bit flips in a fetched file or in the checkpoint that the
// leader offers. The node must detect that and fetch again, instead of installing it.
//
// Row 57.
func TestCorruptCheckpointIsNeverInstalled(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Flags: smallFiles})
	table := newTable()
	sc.Run(func() {
		sc.bulk()
		for i, pattern := range []string{
			"fetch/state/*.sst", "fetch/state/MANIFEST-*", "fetch/MANIFEST",
			"fetch/CONFIRMED", "fetch/COMPLETE", "checkpoint/*/MANIFEST-*",
		} {
			n := sc.Follower(i % 2)
			what, took := sc.corruptFetched(n, pattern)
			table.add(pattern, n.ID, killed, what, took)
		}
	})
	sc.CompareStates()
	t.Log("\n" + table.String())
}

// corruptFetched forces a node to recover, kills it as soon as it or the leader has a file that matches
// pattern, and flips a bit of that file.
func (sc *Scenario) corruptFetched(n *cluster.Node, pattern string) (what string, took time.Duration) {
	sc.tb.Helper()
	for range 5 {
		n.Signal(syscall.SIGTERM)
		sc.ExitsWith(n, 0, 3*failover)
		forgetRecoveries(sc.tb, n.Dir)
		if err := flip(filepath.Join(n.Dir, "STAMP"), 20); err != nil {
			sc.tb.Fatal(err)
		}
		dir := n.Dir
		if strings.HasPrefix(pattern, "checkpoint") {
			dir = sc.Leader().Dir
		}
		n.Start()
		for end := time.Now().Add(30 * time.Second); len(matching(dir, pattern)) == 0 && time.Now().Before(end); {
			// no sleep, because the file may exist only for milliseconds
		}
		sc.Kill(n)
		begun := time.Now()
		files := matching(dir, pattern)
		if len(files) == 0 {
			sc.Note("%s was gone when node %d was dead", pattern, n.ID)
			sc.Start(n)
			continue
		}
		path, at, err := half(files)
		if err == nil {
			err = flip(path, at)
		}
		if err != nil {
			sc.Note("%s: %v", path, err) // the file was still empty
			sc.Start(n)
			continue
		}
		sc.Note("flipped a bit of %s", path)
		n.StartAndWait()
		sc.recoveriesSeen[n.ID] = n.CountInLog(recoveryMessage)
		took = time.Since(begun)
		sc.ServesNewClient(n, 2*failover)
		sc.Votes(n)
		return hasRecovered, took
	}
	return "file never seen", 0
}

// table collects the reaction of each node to each site.
type table struct {
	names []string
	cells map[string][nodes + 1]string
}

func newTable() *table { return &table{cells: map[string][nodes + 1]string{}} }

func (t *table) add(name string, node int, when moment, what string, took time.Duration) {
	row, ok := t.cells[name]
	if !ok {
		t.names = append(t.names, name)
	}
	row[node] = fmt.Sprintf("%s: %s, %.1f s", when, what, took.Seconds())
	t.cells[name] = row
}

func (t *table) String() string {
	var b strings.Builder
	for _, name := range t.names {
		fmt.Fprintf(&b, "%-26s", name)
		for id := 1; id <= nodes; id++ {
			fmt.Fprintf(&b, "%-30s", t.cells[name][id])
		}
		b.WriteByte('\n')
	}
	return b.String()
}
