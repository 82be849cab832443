package faults

import (
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// setting reads a number from the environment.
func setting(t *testing.T, name string, otherwise uint64) uint64 {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		t.Fatalf("%s=%q: want a whole number", name, text)
	}
	return n
}

// ONCEMQ_SOAK_MINUTES sets the duration and ONCEMQ_SEED the seed. "make test-soak" sets both.
//
// Row 104.
func TestRandomFaultCombinationsLoseNothing(t *testing.T) {
	testkit.LongOnly(t)
	minutes, seed := setting(t, "ONCEMQ_SOAK_MINUTES", 1), setting(t, "ONCEMQ_SEED", 1)
	// A round can prevent a majority for 15 s, and on a busy machine the nodes need as long again to return.
	o := Options{Proxies: true, Rate: 150, CallTimeout: 2 * time.Minute, Flags: scrubFlags}
	if _, err := exec.LookPath("mkfs.ext4"); err == nil && os.Getenv(inNamespacesEnv) != "" {
		o.Disks = NewLoopDisk
	}
	sc := New(t, o)
	t.Logf("seed %d; to repeat: make test-soak MINUTES=%d SEED=%d", seed, minutes, seed)
	x := sc.NewNemesis(seed)
	begun := time.Now()
	res := sc.Run(func() {
		for end := begun.Add(time.Duration(minutes) * time.Minute); time.Now().Before(end); {
			sc.Note("round %d", x.rounds()+1)
			x.Round()
		}
	})
	t.Logf("seed %d\n%s", seed, x.Table(res.Committed, time.Since(begun)))
	for _, h := range x.faults {
		if x.counts[h.name] == 0 && x.rounds() >= len(x.faults) {
			t.Errorf("%s never happened in %d rounds", h.name, x.rounds())
		}
	}
}
