package sim_test

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/sim"
)

var (
	budget = flag.Int("budget", 0, "how many seeds a mutant may survive in TestMutants; 0 skips that test")
	only   = flag.String("mutant", "", "the only mutants of TestMutants, with commas")
	share  = flag.String("share", "1/1", "K/N makes TestMutants take the Kth of every N mutants")
)

// TestMutants checks that the simulator finds every mutant within a budget of seeds, and that the first seeds
// pass without a mutant. It prints how many seeds each one took.
func TestMutants(t *testing.T) {
	if *budget == 0 {
		t.Skip("only in make test-mutants")
	}
	if !mutant.Enabled {
		t.Fatal("this build lacks the mutants' overlay: run make test-mutants")
	}
	defer mutant.Set("")
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the runs are small and many
	var nth, shares int
	if _, err := fmt.Sscanf(*share, "%d/%d", &nth, &shares); err != nil || nth < 1 || nth > shares {
		t.Fatalf("-share %s is not K/N with K from 1 to N", *share)
	}
	began := time.Now()
	if at, what, found := hunt(*budget / 10); found {
		t.Fatalf("seed %d fails without any mutant: %s", at, what)
	}
	fmt.Printf(row, "mutant", "rule", "seeds", "s", "caught by") // t.Log would print only at the end
	worlds, count := *budget/10, 0
	for i, m := range mutant.All() {
		if i%shares != nth-1 || *only != "" && !slices.Contains(strings.Split(*only, ","), string(m)) {
			continue
		}
		mutant.Set(m)
		start := time.Now()
		at, what, found := hunt(*budget)
		if !found {
			at, what = *budget, "NOTHING"
			t.Errorf("%s survived %d seeds", m, *budget)
		}
		count, worlds = count+1, worlds+at
		fmt.Printf(row, m, m.Rule(), at, time.Since(start).Round(time.Second/10), what)
	}
	fmt.Printf("%d mutants, %d worlds, %v\n", count, worlds, time.Since(began).Round(time.Second))
}

// row is the format of a line in the table.
const row = "%-32v %-6v %5v %6v  %v\n"

// hunt runs consecutive seeds, two at a time, until one fails. at is its position, counted from 1.
func hunt(seeds int) (at int, what string, found bool) {
	var next, over atomic.Int64
	var mu sync.Mutex
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for over.Load() == 0 {
				n := int(next.Add(1))
				if n > seeds {
					return
				}
				bad := fault(*firstSeed + uint64(n))
				if bad == "" {
					continue
				}
				mu.Lock()
				if !found || n < at {
					at, what, found = n, bad, true
				}
				mu.Unlock()
				over.Store(1)
			}
		})
	}
	wg.Wait()
	return at, what, found
}

// fault runs a seed, and returns the first line of its first violation, or "".
func fault(seed uint64) string {
	r := sim.Run(configOf(seed))
	if len(r.Violations) == 0 {
		return ""
	}
	bad, _, _ := strings.Cut(r.Violations[0], "\n")
	return bad[:min(len(bad), 130)]
}
