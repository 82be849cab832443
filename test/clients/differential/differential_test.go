// Package differential runs generated programs against the real Artemis, Open MQ and ActiveMQ Classic and against
// OncemQ, and compares all that the programs can see. The generator is in test/harness/clients/src/differential.
package differential

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var (
	programs  = flag.Int("programs", 40, "the number of programs for each broker")
	firstSeed = flag.Int("seed", 1, "the seed of the first program")
	only      = flag.String("only", "", "a list of seeds with commas, which replaces -seed and -programs")
	inFlight  = flag.Int("in-flight", 3, "how many programs run at once for each broker")
	wait      = flag.Duration("wait", 30*time.Second, "how long a program waits for a message that must come")
	limit     = flag.Duration("for", 0, "start no further program after this time; 0 means no limit")
	reruns    = flag.Int("reruns", 3, "how often the real broker may repeat a program to show OncemQ's results")
)

func TestProgramsSeeWhatTheirOwnBrokerShows(t *testing.T) {
	testkit.LongOnly(t)
	r := startRunner(t)
	node := cluster.StartWith(t, localcluster.Config{Dir: scratchDir(t), Nodes: 1}).Nodes[0]
	for _, v := range vendors {
		t.Run(v.name, func(t *testing.T) {
			t.Parallel()
			c := campaign{t: t, runner: r, vendor: v, address: node.AMQP, uses: map[*known]int{}}
			c.run()
		})
	}
}

// campaign compares one real broker with OncemQ.
type campaign struct {
	t       *testing.T
	runner  *runner
	vendor  vendor
	address string

	mu                                                  sync.Mutex
	done, identical, steps, cutShort, varying, unlisted int
	// uses counts the programs in which each listed difference has occurred.
	uses map[*known]int
}

func (c *campaign) run() {
	start := time.Now()
	seeds := numbers(*only)
	for n := 0; *only == "" && n < *programs; n++ {
		seeds = append(seeds, *firstSeed+n)
	}
	var next atomic.Int64
	var workers sync.WaitGroup
	for range *inFlight {
		workers.Go(func() {
			for *limit == 0 || time.Since(start) < *limit {
				n := int(next.Add(1))
				if n > len(seeds) {
					return
				}
				if err := c.check(seeds[n-1]); err != nil {
					c.t.Errorf("seed %d: %v", seeds[n-1], err)
					return
				}
			}
		})
	}
	workers.Wait()
	for _, k := range c.vendor.known {
		if testing.Verbose() {
			c.t.Logf("%6d programs: %s (%s)", c.uses[k], k.topic, k.call)
		}
	}
	c.t.Logf("%s: %d programs from seed %d, %d steps compared, %d identical, %d with an unlisted difference; "+
		"%d cut short by a listed one; the real broker varied in %d",
		c.vendor.name, c.done, slices.Min(seeds), c.steps, c.identical, c.unlisted, c.cutShort, c.varying)
}

// check compares the program of one seed. The real brokers have races of their own, so they may repeat a program: it
// is enough that they can show what OncemQ showed. OncemQ gets no second run.
func (c *campaign) check(seed int) error {
	ours, err := c.runner.run(c.vendor.name, c.address, seed)
	if err != nil {
		return err
	}
	for rerun := 0; ; rerun++ {
		theirs, err := c.runner.run(c.vendor.name, realBroker, seed)
		if err != nil {
			return err
		}
		v := compare(theirs, ours, c.vendor.known)
		if v.unlisted != nil && rerun < *reruns {
			continue
		}
		c.count(v, rerun > 0)
		if v.unlisted != nil {
			var text strings.Builder
			for _, d := range v.unlisted {
				fmt.Fprintf(&text, "\nseed %d: %v", seed, d)
			}
			c.t.Errorf("%s\n%s", &text, formatSteps(theirs, ours, v.unlisted[0].at))
		}
		return nil
	}
}

func (c *campaign) count(v verdict, repeated bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done++
	c.steps += v.steps
	for _, k := range c.vendor.known {
		if slices.Contains(v.listed, k) {
			c.uses[k]++
		}
	}
	if v.listed == nil && v.unlisted == nil {
		c.identical++
	}
	switch {
	case v.unlisted != nil:
		c.unlisted++
	case repeated:
		c.varying++
	}
	if v.cutShort {
		c.cutShort++
	}
}
