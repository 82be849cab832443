package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// gates can block the log writes of individual nodes.
type gates struct {
	mu      sync.Mutex
	shut    map[command.NodeID]chan struct{}
	waiting int // the number of blocked appends
}

// stopped reports whether a majority of the nodes is blocked. The third node may have nothing to write.
func (g *gates) stopped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waiting >= 2
}

func (g *gates) openAll() {
	for id := command.NodeID(1); id <= 3; id++ {
		g.open(id)
	}
}

func (g *gates) close(id command.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut[id] = make(chan struct{})
}

func (g *gates) open(id command.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if gate := g.shut[id]; gate != nil {
		close(gate)
		delete(g.shut, id)
	}
}

// options makes a node's appends wait while its gate is closed.
func (g *gates) options(o *Options) {
	o.testFault = func() error {
		g.mu.Lock()
		gate := g.shut[o.Node]
		if gate != nil {
			g.waiting++
		}
		g.mu.Unlock()
		if gate != nil {
			<-gate
			g.mu.Lock()
			g.waiting--
			g.mu.Unlock()
		}
		return nil
	}
}

// A command is answered only after a majority has it on disk, whichever two disks are blocked (C14).
func TestNothingIsAnsweredBeforeAMajoritySynced(t *testing.T) {
	testdisk.InSimulatedTime(t, testNothingIsAnsweredBeforeAMajoritySynced)
}

func testNothingIsAnsweredBeforeAMajoritySynced(t *testing.T) {
	g := &gates{shut: map[command.NodeID]chan struct{}{}}
	c := newCluster(t, 3, g.options)
	t.Cleanup(g.openAll) // runs before the nodes are closed
	leader := c.leader()
	var followers []command.NodeID
	for id := range c.peers {
		if id != leader.id {
			followers = append(followers, id)
		}
	}
	for _, tc := range []struct {
		name string
		held []command.NodeID
	}{
		{"both followers", followers},
		{"leader and a follower", []command.NodeID{leader.id, followers[0]}},
	} {
		for _, id := range tc.held {
			g.close(id)
		}
		answered := make(chan error, 1)
		if !leader.propose(body(tc.name), func(err error) { answered <- err }) {
			t.Fatal("no epoch")
		}
		select {
		case err := <-answered:
			t.Errorf("%s held back: answered (%v) with one disk of three", tc.name, err)
		case <-time.After(300 * time.Millisecond):
		}
		for _, id := range tc.held {
			g.open(id)
		}
		if err := <-answered; err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}

// A vote counts only once it is on disk, so a candidate is not elected while its only other voter cannot write
// (C14).
func TestVoteWaitsForTheDisk(t *testing.T) { testdisk.InSimulatedTime(t, testVoteWaitsForTheDisk) }

func testVoteWaitsForTheDisk(t *testing.T) {
	g := &gates{shut: map[command.NodeID]chan struct{}{}}
	c := newCluster(t, 3, g.options)
	t.Cleanup(g.openAll) // runs before the nodes are closed
	held := c.follower()
	g.close(held.id)
	c.kill(c.leader().id)
	for range 200 {
		time.Sleep(5 * time.Millisecond)
		for _, m := range c.nodes {
			if s := m.Status(); s.Role == roleLeader {
				t.Fatalf("node %d leads term %d; the vote of node %d isn't on disk", m.id, s.Term, held.id)
			}
		}
	}
	g.open(held.id)
	c.leader()
}

// All nodes lose power at once under load. Every answered command survives, and none is applied twice (C14).
func TestPowerLoss(t *testing.T) { testdisk.InSimulatedTime(t, testPowerLoss) }

func testPowerLoss(t *testing.T) {
	disks := map[command.NodeID]fsys.FS{}
	for id := command.NodeID(1); id <= 3; id++ {
		disks[id] = testdisk.NewMemFS()
	}
	g := &gates{shut: map[command.NodeID]chan struct{}{}}
	c := newCluster(t, 3, func(o *Options) {
		o.FS = disks[o.Node]
		o.Limits.SegmentBytes = 256 << 10
		g.options(o)
	})
	t.Cleanup(g.openAll)
	total := uint64(0)
	for round := range testkit.ByForm(2, 6) {
		var answered, begun atomic.Uint64
		stop := make(chan struct{})
		var wg sync.WaitGroup
		for _, m := range c.nodes {
			for w := range 3 {
				wg.Go(func() {
					for i := 0; ; i++ {
						select {
						case <-stop:
							return
						case <-t.Context().Done():
							return
						default:
						}
						begun.Add(1)
						if m.RawWriter().Write(context.Background(), body(fmt.Sprint(round, m.id, w, i))) == nil {
							answered.Add(1)
						}
					}
				})
			}
		}
		c.wait("some work", func() bool { return answered.Load() > uint64(100+37*round) })
		// Stop all disks before copying any. If one node kept running while another was copied, the result
		// would look as if a disk had lied about a sync.
		for id := range c.peers {
			g.close(id)
		}
		c.wait("all disks standing still", g.stopped)
		synctest.Wait() // the third node may still be writing
		least := total + answered.Load()
		images := map[command.NodeID]fsys.FS{}
		for id, disk := range disks {
			images[id] = testdisk.CrashFS(disk, uint64(round), 50*(round%2))
		}
		most := total + begun.Load()
		close(stop)
		g.openAll()
		for id := range c.peers {
			c.kill(id)
		}
		wg.Wait()
		disks = images
		for id := range c.peers {
			c.start(id)
		}
		c.ready()
		if total = c.awaitSameBodies(); total < least || total > most {
			t.Fatalf("round %d: %d bodies after the loss of power, want %d (answered) to %d (begun)", round, total, least, most)
		}
	}
}
