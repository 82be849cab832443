package replica

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var (
	diskSeed  = flag.Uint64("disk.seed", 1, "the first seed of TestSmallDiskAlwaysAcceptsSendsAgain")
	diskSeeds = flag.Uint64("disk.seeds", testkit.ByNight[uint64](1, 3), "how many seeds it runs")
	diskMiB   = flag.Int64("disk.mib", 32, "the size of its disk")
)

const (
	// reclaimTime is how long a node may take to free the space of messages that are gone.
	reclaimTime = 2 * time.Minute
	// stuck is part of the message of a test that finds no progress.
	stuck = "no progress"
)

// A single node with the real log, state and timers runs on a small disk in memory, in simulated time. A seed chooses
// the traffic, but not the order of the goroutines.
func TestSmallDiskAlwaysAcceptsSendsAgain(t *testing.T) {
	testkit.Slow(t)
	for seed := *diskSeed; seed < *diskSeed+*diskSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			testdisk.InSimulatedTime(t, func(t *testing.T) {
				n := startSmallNode(t, *diskMiB<<20)
				rng := rand.New(rand.NewPCG(seed, 0))
				for range 3 {
					n.fillAndFree(rng)
				}
				n.fill(randomTraffic(rng))
				for _, queue := range rng.Perm(len(smallQueues)) {
					n.free(queue, rng)
				}
				n.awaitSend()
				n.checkDiskUse()
			})
		})
	}
}

// fillAndFree fills the disk, perhaps restarts the node, and empties one queue.
func (n *smallNode) fillAndFree(rng *rand.Rand) {
	n.fill(randomTraffic(rng))
	switch rng.IntN(4) {
	case 0:
		n.restart()
	case 1:
		n.restartWithoutFreeSpace()
	}
	// Senders are only sure to resume if the queue took up a large part of the disk.
	if freed := n.free(rng.IntN(len(smallQueues)), rng); freed > n.capacity/4 {
		n.awaitSend()
	}
	if rng.IntN(2) == 0 {
		n.checkDiskUse()
	}
}

// randomTraffic interleaves the queues in random shares, each with a size of its own.
func randomTraffic(rng *rand.Rand) func() (queue, size int) {
	sizes := []int{200, 1000, 5000, 30_000, 30_000, 400_000}
	var shares, size []int
	for queue := range smallQueues {
		size = append(size, sizes[rng.IntN(len(sizes))])
		for range 1 + rng.IntN(6) {
			shares = append(shares, queue)
		}
	}
	return func() (int, int) {
		queue := shares[rng.IntN(len(shares))]
		return queue, size[queue]/2 + rng.IntN(size[queue])
	}
}

// free empties a queue in a random way, and returns the bytes of its messages.
func (n *smallNode) free(queue int, rng *rand.Rand) int64 {
	bytes := int64(n.queue(queue).Bytes)
	switch {
	case queue == expiringQueue:
		n.await(smallTTL+reclaimTime, "expiry", func() bool { return n.queue(queue).Depth == 0 })
	case rng.IntN(2) == 0:
		n.consume(queue, 1+rng.Uint32N(200))
	default:
		n.request(&command.QueuePurge{Name: smallQueues[queue]})
	}
	n.depth[queue] = 0
	return bytes
}

// checkDiskUse lets the node idle, and then compares its disk usage with the size of its messages.
func (n *smallNode) checkDiskUse() {
	const recordBytes = 100 // the overhead per message
	var live int64
	for queue := range smallQueues {
		info := n.queue(queue)
		live += int64(info.Bytes + info.Depth*recordBytes)
		if queue != expiringQueue && info.Depth != n.depth[queue] {
			n.t.Fatalf("%s has %d messages, want %d", info.Name, info.Depth, n.depth[queue])
		}
	}
	testdisk.Advance(reclaimTime)
	capacity := n.CapacityStatus()
	used, allowed := int64(capacity.Total-capacity.Free), 2*live
	if capacity.Held {
		used -= int64(capacity.Reserve)
	}
	if capacity.Disk != command.CapacityOK {
		allowed = live + live/6
	}
	used -= n.meter.SmallState() * 5 / 4 // the reserves for a checkpoint and for a start
	fixed := 3 * n.opts.Limits.SegmentBytes
	n.t.Logf("%d KiB used for %d KiB of messages, %d KiB reclaimable; disk %s", used>>10, live>>10,
		capacity.Reclaimable>>10, capacity.Disk)
	if used > allowed+fixed || int64(capacity.Reclaimable) > allowed-live+fixed {
		n.t.Fatalf("%s: the space does not come back: %s", stuck, n.describe())
	}
}

func TestSmallDiskTestFindsMissingHeadroom(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSmallDiskAlwaysAcceptsSendsAgain$",
		"-test.failfast", "-test.timeout=10m", "-disk.seeds=20")
	cmd.Env = append(os.Environ(), "ONCEMQ_TEST_MUTANT="+string(mutant.NoHeadroom))
	out, err := cmd.CombinedOutput()
	// Pebble panics if it has no space for its manifest when the node starts.
	found := regexp.MustCompile("(" + stuck + "|MANIFEST flush failed).*").Find(out)
	if err == nil || found == nil {
		t.Fatalf("the node did not get stuck: %v\n%s", err, out)
	}
	t.Logf("%s", found)
}
