package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// panickingMachine is the real state machine with a bug: it panics after applying an entry that contains
// "death".
type panickingMachine struct {
	*state.Machine
	compared sync.Map // the (index, node) pairs for which a digest was proposed
}

func newPanickingMachine(s State) (machine, error) {
	m, err := stored.LoadMachine(s)
	return &panickingMachine{Machine: m}, err
}

func (m *panickingMachine) Apply(index uint64, entry []byte, out state.Changes,
	effects []command.Effect,
) ([]command.Effect, error) {
	_, records, _ := command.DecodeEntry(entry)
	for len(records) > 0 {
		var r command.Record
		r, records, _ = command.DecodeRecord(records)
		var d command.Decoder
		d.Reset(r.Body)
		if c, ok := d.Next().(*command.Digest); ok {
			m.compared.Store([2]uint64{c.Index, uint64(c.Node)}, true)
		}
	}
	effects, err := m.Machine.Apply(index, entry, out, effects)
	if bytes.Contains(entry, []byte("death")) {
		panic("the query of death")
	}
	return effects, err
}

// An entry that makes every node panic is skipped on all of them. They restart with the same state, record the
// skip, and compare their digests [4.4].
func TestSkipEntry(t *testing.T) { testdisk.InSimulatedTime(t, testSkipEntry) }

func testSkipEntry(t *testing.T) {
	var failed []error
	failures := make(chan error, 3)
	c := newCluster(t, 3, func(o *Options) {
		o.testMachine, o.Fatal = newPanickingMachine,
			func(err error) { failures <- err }
	})
	request := func(name string) error {
		_, err := c.nodes[1].Request(c.shortCtx(), &command.QueueCreate{Name: name})
		return err
	}
	if err := request("before"); err != nil {
		t.Fatal(err)
	}
	if err := request("death"); err == nil {
		t.Fatal("it was answered")
	}
	// The third node may never learn that the entry is committed, because the other two stop.
	c.wait("a majority fails", func() bool { return len(failures) >= 2 })
	for _, m := range c.nodes {
		m.Close()
	}
	for len(failures) > 0 {
		failed = append(failed, <-failures)
	}
	for _, err := range failed {
		if !errors.Is(err, ErrApplyPanicked) || !strings.Contains(err.Error(), "recover skip") {
			t.Fatal(err)
		}
	}
	all := panicEntries(t, c, 1, 2, 3)
	index := all[0].Index
	// Open still succeeds, because it applies no entries.
	reopened, err := Open(c.options(1, &recordingMailbox{}))
	if err != nil {
		t.Fatal(err)
	}
	_ = reopened.Close()

	for _, e := range all {
		has := 0
		for id := range c.peers {
			r, err := offline.SkipEntry(offline.SkipOptions{Dir: c.dirs[id], Index: e.Index})
			if err == nil && r.InLog && r.Term == e.Term && r.Commands["QueueCreate"] == 1 {
				has++
			} else {
				r, err = offline.SkipEntry(offline.SkipOptions{Dir: c.dirs[id], Index: e.Index, Term: e.Term})
			}
			if err != nil || r.Node != id {
				t.Fatalf("%+v %v", r, err)
			}
		}
		if has < 2 && e == all[0] {
			t.Errorf("%d nodes have the entry in their logs", has)
		}
	}
	if _, err := offline.SkipEntry(offline.SkipOptions{Dir: c.dirs[1], Index: index + 1000}); err == nil ||
		!strings.Contains(err.Error(), "give its term") {
		t.Errorf("an entry that isn't there: %v", err)
	}
	for id := range c.peers {
		c.start(id)
	}
	c.ready()
	if err := request("after"); err != nil {
		t.Fatal(err)
	}
	c.wait("the digests after the skipped entry were proposed", func() bool {
		for id := range c.peers {
			if _, ok := c.nodes[1].fsm.(*panickingMachine).compared.Load([2]uint64{index, uint64(id)}); !ok {
				return false
			}
		}
		return true
	})
	for id, m := range c.nodes { // wait before stopping any node, because it could not tell the others afterwards
		c.wait(fmt.Sprintf("node %d has applied all", id), func() bool { return m.Status().Applied >= c.nodes[1].Status().Applied })
	}
	for id, m := range c.nodes {
		m.Stop(t.Context())
		x := m.fsm.(*panickingMachine)
		if s := x.Skips(); len(s) == 0 || len(s) > len(all) || s[0].Index != index {
			t.Errorf("node %d: %+v; want %+v", id, s, all)
		}
		for name, want := range map[string]bool{"before": true, "death": false, "after": true} {
			if _, got := x.Queue(name); got != want {
				t.Errorf("node %d: queue %s: %v", id, name, got)
			}
		}
	}
	// The next start removes the skips that the state is already past.
	again := c.start(1)
	if left, err := again.dir.Skips(); err != nil || len(left) != 0 || len(again.skips) != 0 {
		t.Errorf("%v %v", left, err)
	}
}

// A forced recovery skips the entries that are listed in its directory, as a normal start does [4.4, 8.7].
func TestForcedRecoverySkipsListedEntries(t *testing.T) {
	testdisk.InSimulatedTime(t, testForcedRecoverySkipsListedEntries)
}

func testForcedRecoverySkipsListedEntries(t *testing.T) {
	c := newCluster(t, 3, func(o *Options) { o.testMachine = newPanickingMachine })
	n := c.leader() // the leader learns first that an entry is committed
	for _, name := range []string{"before", "death"} {
		_, err := n.Request(c.shortCtx(), &command.QueueCreate{Name: name})
		if (err != nil) != (name == "death") {
			t.Fatalf("%s: %v", name, err)
		}
	}
	<-n.ran
	index := panicEntries(t, c, n.id)[0].Index
	if _, err := offline.SkipEntry(offline.SkipOptions{Dir: c.dirs[n.id], Index: index}); err != nil {
		t.Fatal(err)
	}
	f, err := offline.Preview(nil, c.dirs[n.id])
	if err != nil || f.Last < index {
		t.Fatalf("%+v %v", f, err)
	}
	if err := offline.ForceNewCluster(offline.ForceOptions{
		Dir: c.dirs[n.id], Cluster: [16]byte{1},
		Timeline: f.Timeline + 1,
	}); err != nil {
		t.Fatal(err)
	}
	alone := newCluster(t, 0, realMachine)
	alone.place(n.id)
	alone.dirs[n.id] = c.dirs[n.id]
	m := alone.start(n.id)
	alone.wait("it is ready", func() bool { return m.Ready() == nil })
	err = m.Read(t.Context(), func(s *state.View) {
		_, before := s.Queue("before")
		_, death := s.Queue("death")
		if skips := s.Skips(); !before || death || len(skips) != 1 || skips[0].Index != index {
			t.Errorf("queue before: %v, of the skipped entry: %v, skips %+v", before, death, skips)
		}
	})
	if err != nil {
		t.Error(err)
	}
	if left, err := m.dir.Skips(); err != nil || len(left) != 0 {
		t.Errorf("a skip that the state is past is still listed: %v %v", left, err)
	}
}

// panicEntries returns the entries that trigger the bug, from the logs of stopped nodes. There may be several,
// because a node resends a record that is not applied.
func panicEntries(t *testing.T, c *cluster, nodes ...command.NodeID) (all []datadir.Skip) {
	t.Helper()
	for _, node := range nodes {
		all = append(all, panicEntriesOf(t, c, node)...)
	}
	slices.SortFunc(all, func(a, b datadir.Skip) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Term, b.Term))
	})
	if all = slices.Compact(all); len(all) == 0 {
		t.Fatal("there is no such entry in the logs")
	}
	return all
}

func panicEntriesOf(t *testing.T, c *cluster, node command.NodeID) (found []datadir.Skip) {
	t.Helper()
	d, err := datadir.Open(datadir.Options{Dir: c.dirs[node], Node: uint64(node)})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	log, err := d.OpenLog(wal.LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	entries, err := log.Entries(nil, log.FirstIndex(), log.LastIndex()+1, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if bytes.Contains(e.Data, []byte("death")) {
			found = append(found, datadir.Skip{Index: e.Index, Term: e.Term})
		}
	}
	return found
}
