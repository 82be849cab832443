package replica

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// scrubbing makes a node scrub its data continuously.
func scrubbing(o *Options) {
	manySegments(o)
	o.Limits.OfferFor = time.Second
	o.Limits.ScrubEvery, o.Limits.ScrubBytes = 50*time.Millisecond, 1<<30
}

// flipLog flips a bit in every log segment of a running node, because the set of segments in use may be
// changing.
func (c *cluster) flipLog(id command.NodeID, at int64) {
	c.t.Helper()
	for _, path := range c.files(id, "log/*.seg") {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		var b [1]byte
		if err == nil {
			_, err = f.ReadAt(b[:], at)
		}
		if err == nil {
			b[0] ^= 4
			_, err = f.WriteAt(b[:], at)
		}
		if err != nil && !errors.Is(err, io.EOF) { // a segment that was just created may be empty
			c.t.Fatal(err)
		}
		f.Close()
	}
}

// The scrub finds corruption that no reader has hit, and the node repairs it from the others (C14).
// Covers row 56 of faults.md.
func TestScrub(t *testing.T) { testdisk.InSimulatedTime(t, testScrub) }

func testScrub(t *testing.T) {
	c := newCluster(t, 3, scrubbing)
	c.fill("before")
	for i, at := range []int64{20, 4096 + 60} { // in the header, and in the first append
		m := c.follower()
		c.wait("all is read once", func() bool { return m.ScrubStatus().Passes > 0 })
		if s := m.ScrubStatus(); s.Corruption != "" || s.Bytes == 0 {
			t.Fatalf("%+v", s)
		}
		c.flipLog(m.id, at)
		select {
		case err := <-m.ran:
			if !errors.Is(err, ErrCorruptDir) {
				t.Fatalf("the node ended with %v", err)
			}
		case <-time.After(testkit.Patience):
			t.Fatalf("the scrub has not found the flipped bit at %d", at)
		}
		delete(c.nodes, m.id)
		m, _ = c.recoverNode(m.id)
		c.write(m, "through the node that recovered")
		c.awaitSameDigest()
		if i == 0 {
			c.fill("again")
		}
	}
}

// A single node has no peer to recover from, so it reports the corruption and keeps running.
func TestSingleNodeReportsCorruptionAndContinues(t *testing.T) {
	testdisk.InSimulatedTime(t, testSingleNodeReportsCorruptionAndContinues)
}

func testSingleNodeReportsCorruptionAndContinues(t *testing.T) {
	c := newCluster(t, 1, scrubbing)
	c.fill("before")
	m := c.leader()
	c.flipLog(m.id, 4096+60)
	c.wait("the corruption is reported", func() bool { return m.ScrubStatus().Corruption != "" })
	c.write(m, "it goes on")
}
