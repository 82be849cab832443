package sim_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/sim"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed of TestSeeds; with -seeds 1 its transcript is printed")
	seeds     = flag.Int("seeds", 0, "how many seeds TestSeeds runs; 0: a few")
	atMost    = flag.Duration("for", 0, "for how long TestSeeds begins worlds at most; 0: until all seeds have run")
	// The flag is not called -skip, because go test takes that one for itself.
	skip = flag.String("without", "", "the numbers of faults that are left out, with commas, as a shrunk failure names them")
	jobs = flag.Int("jobs", 0, "how many clients there are at most, as a shrunk failure names it")
	five = flag.Bool("five", false, "whether every world has five voters")

	standby = flag.Bool("standby", false, "whether every world has a standby site")

	liveness = flag.Bool("liveness", false, "whether every world runs in liveness mode")

	vendors = flag.Bool("vendors", false, "whether every world has clients of other brokers' protocols")

	history = flag.Bool("history", false, "whether every world keeps the messages that have left")

	schedules = flag.Bool("schedules", false, "whether every world has schedules")

	stress = flag.Int("stress", 0, "the number of the sim.Stress that every world has; 0: the seed decides")
)

// firstFiveSeed is the first seed that may have five voters. The budgets for finding mutants are measured on
// the seeds below it.
const firstFiveSeed = 1000

// configOf returns the configuration of a seed. Every fourth runs in liveness mode, every seventh has five
// voters, every third has clients of other protocols, every thirteenth has a stress, and every seventeenth has history.
// These periods share no factor with those that select the other kinds of run, so all combinations occur.
func configOf(seed uint64) sim.Config {
	cfg := sim.Config{Seed: seed, Liveness: *liveness || seed%4 == 0, Jobs: *jobs, Judge: judge}
	cfg.Five = *five || seed >= firstFiveSeed && seed%7 == 3
	cfg.Standby = *standby || !cfg.Five && seed >= firstFiveSeed && seed%11 == 5
	cfg.Vendors = *vendors || seed >= firstFiveSeed && seed%3 == 1
	cfg.History = *history || seed%17 == 9
	cfg.Schedules = *schedules || seed >= firstFiveSeed && seed%59 == 21 // few, because they last for minutes
	cfg.Stress = sim.Stress(*stress)
	if cfg.Stress == 0 && seed%13 == 6 {
		cfg.Stress = sim.Stress(1 + seed/13%sim.Stresses)
	}
	for _, f := range strings.Split(*skip, ",") {
		if n, err := strconv.Atoi(f); err == nil {
			if cfg.Skip == nil {
				cfg.Skip = map[int]bool{}
			}
			cfg.Skip[n] = true
		}
	}
	return cfg
}

// tally sums the results of many runs.
type tally struct {
	mu       sync.Mutex
	seeds    int
	ops      int
	faults   int
	steps    int
	time     time.Duration // simulated time
	coverage map[string]int
	failed   []uint64
}

func (x *tally) add(r *sim.Result, seed uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.seeds++
	x.ops += r.Ops
	x.faults += r.Faults
	x.steps += r.Steps
	x.time += r.Time
	for k, n := range r.Coverage {
		x.coverage[k] += n
	}
	if len(r.Violations) > 0 {
		x.failed = append(x.failed, seed)
	}
}

func (x *tally) failures() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.failed)
}

// progressEvery is the number of seeds between two progress lines.
const progressEvery = 2_000

// report describes the speed, and the size of an average run.
func (x *tally) report(took time.Duration) string {
	n, s := float64(max(x.seeds, 1)), took.Seconds()
	return fmt.Sprintf("%d seeds in %v: %.1f seeds/s, %.0f simulated s/s; a seed has %.0f operations, %.1f faults, %.0f events, %.0f s",
		x.seeds, took.Round(time.Millisecond), n/s, x.time.Seconds()/s, float64(x.ops)/n, float64(x.faults)/n, float64(x.steps)/n, x.time.Seconds()/n)
}

// TestSeeds runs a few seeds, or as many as `make sim SEEDS=n` asks for.
func TestSeeds(t *testing.T) {
	if *seeds == 1 {
		cfg := configOf(*firstSeed)
		cfg.Trace = os.Stdout
		for _, v := range sim.Run(cfg).Violations {
			t.Error(v)
		}
		return
	}
	count := *seeds
	if count == 0 {
		count = testkit.ByForm(4, 40)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(2000)) // the runs are small and many
	began := time.Now()
	all := &tally{coverage: map[string]int{}}
	next := make(chan uint64)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed := range next {
				r := sim.Run(configOf(seed))
				for _, v := range r.Violations[:min(3, len(r.Violations))] {
					t.Errorf("seed %d: %s", seed, v)
				}
				all.add(r, seed)
			}
		})
	}
	for i := 0; i < count && all.failures() < 10 && (*atMost == 0 || time.Since(began) < *atMost); i++ {
		if i > 0 && i%progressEvery == 0 {
			t.Logf("%d of %d seeds after %v, %d failed", i, count, time.Since(began).Round(time.Second), all.failures())
		}
		next <- *firstSeed + uint64(i)
	}
	close(next)
	wg.Wait()
	t.Logf("from seed %d: %s", *firstSeed, all.report(time.Since(began)))
	if all.seeds < count {
		t.Logf("the rest: make sim SEEDS=%d SEED=%d", count-all.seeds, *firstSeed+uint64(all.seeds))
	}
	explain(t, all)
}

// found lists seeds that once exposed a bug in the product or in a checker.
var found = []uint64{
	7002477, 60380, 94773, 122597, 132855, 174265, 2519, 15765, 22324, 24566, 25047, 30326, 32756, 35508, 37093, 39157,
	50839, 53012, 54420, 55239, 57997, 9565, 72055, 82229, 207104, 5876, 1743329276, 1743330320,
}

// foundAsConfigured lists more such seeds, which need exactly the cluster that configOf gives them.
var foundAsConfigured = []uint64{
	910044472, 803337024, 803339889, 803349472, 803362762, 519543205, 519577117, 13, 1110832, 1117047, 116272769,
}

// The fast form runs every eighth of these seeds.
func TestSeedsThatOnceFailedPass(t *testing.T) {
	stuckTerm := configOf(850007231) // its leader can commit nothing, and gets barriers for minutes
	stuckTerm.Jobs = 1
	stillTime := configOf(1154) // its wall-clock time stands still while a schedule is blocked
	stillTime.Schedules = true
	configs := []sim.Config{stuckTerm, stillTime}
	for _, seed := range foundAsConfigured {
		configs = append(configs, configOf(seed))
	}
	for _, seed := range found {
		cfg := configOf(seed)
		cfg.Standby = false // none of these had a standby site
		if seed < 1e9 {     // these were found on fewer nodes, with AMQP alone
			cfg.Five, cfg.Vendors = false, false
		}
		configs = append(configs, cfg)
	}
	for i := testkit.ByForm(1, 0); i < len(configs); i += testkit.ByForm(8, 1) {
		cfg := configs[i]
		cfg.Stress = 0 // none of these had one
		for _, v := range sim.Run(cfg).Violations {
			t.Errorf("seed %d: %s", cfg.Seed, v)
		}
	}
}

// explain prints how to replay the first failure, and checks the coverage counters (K15).
func explain(t *testing.T, all *tally) {
	if len(all.failed) > 0 {
		f := shrink(configOf(slices.Min(all.failed)))
		t.Logf("%s; the end of its transcript:\n%s", f.what, f.end(60))
		t.Logf("replay: %s", f.command)
		if path, err := f.keep(filepath.Join("testdata", "failed")); err != nil {
			t.Logf("its transcript isn't kept: %v", err)
		} else {
			t.Logf("its transcript: %s", path)
		}
	}
	for _, k := range slices.Sorted(maps.Keys(all.coverage)) {
		t.Logf("%8d %s", all.coverage[k], k)
	}
	if n := undecided.Load(); n > 0 {
		t.Logf("%8d histories without a verdict of K7 within %v", n, judgeTime)
	}
	if all.seeds < 1000 || *standby { // one in three runs of 200 seeds would miss a rare event by chance
		return
	}
	wanted := mustHappen
	if all.seeds >= 10_000 {
		wanted = slices.Concat(mustHappen, mustHappenInLongRuns)
	}
	for _, k := range wanted {
		if all.coverage[k] == 0 && !(*five && strings.HasPrefix(k, "ordeal")) { // recovery drills need three nodes
			t.Errorf("K15: in %d seeds there was no %q", all.seeds, k)
		}
	}
}

// mustHappenInLongRuns is what occurs only once or twice in 1,000 seeds, so that a short run may miss it by chance.
var mustHappenInLongRuns = []string{
	"ordeal: wrecked again",
	"full node is needed", "hand-over beside a slow node and a full one", "no space for a checkpoint", "free space taken",
	"two disks are full", "last bytes taken",
}

// mustHappen lists the situations that a few hundred seeds must reach. Without them, a pass would prove little.
var mustHappen = []string{
	"election", "crash", "fault of a disk", "partition", "pause", "clock jump", "epoch ended", "node stream lost", "node frame dropped",
	"node frame duplicated", "node frame overtaken", "node frame corrupted", "socket cut", "socket jammed", "client failover",
	"client died", "answer lost", "client away for too long", "client left a silent node", "commit", "rollback", "redelivery", "outcome unknown", "plain commit unknown", "plain send said again",
	"real disk", "disk checked", "disk fails for ever", "disk full", "append without room", "disk hangs", "disk lies", "power lost within a write", "bit flipped",
	"unsynced data lost", "torn tail cut", "forgotten data found out", "wrong bit found out",
	"digests compared at rest", "K7 history", "queue: create", "queue: delete", "queue: purge", "queue: read", "queue: send", "queue: no answer",
	"link of a deleted queue", "deleted queue added up", "send to a deleted queue", "message deleted or purged", "outcome decided by an asker", "peek",
	"peek at an open transaction",
	"died behind an answer", "flapping node", "stood still with a hand-out", "consumer stopped", "poll", "delivery lost",
	"noise from a client", "frames of a client spoiled",
	"members change", "node joined", "node removed", "node replaced", "node lost for good", "members told to go", "learner", "joint configuration",
	"removed node told so", "removed node ended", "checkpoint installed", "transfer of leadership asked for", "step-down", "node drained",
	"civil time set", "finalize refused",
	"ordeal: an old leader is asked",
	"topic: delivery", "topic: redelivery", "topic: unsubscribed", "delayed message", "message expired", "queue browsed",
	"used ID: dead letter", "outbox: send refused",
	"duplicate accepted", "duplicate id rolled back", "group moved", "exclusive consumer followed",
	"serial group goes on beside a waiting one", "retry after a default back-off",
	"all places taken beside a held message", "held message retried", "held message corrected",
	"prepared across a failover", "prepared: recovered", "prepared: decided again", "prepared: heuristic outcome",
	"operator closes a connection", "operator moves messages",
	"queue at its limit: refuse", "queue at its limit: hold", "queue at its limit: dead-letter", "message evicted",
	"outage at the memory limit",
	"clock wrong by days", "clock wrong from the start", "blackout with a wrong clock", "unconfirmed time",
	"policy changed beside back-offs",
	"route: moved", "route: copied",
	"last value replaced", "redelivery after a back-off", "queue paused", "topic: delivery by a wildcard",
	"reply in a temporary queue", "reply lost with its temporary queue", "reply to a deleted temporary queue",
	"send with a grant", "send without a grant",
	"same leader elected again", "record lost in a busy cluster", "living node refuses dials",
	"learner is refused by its leader", "leader forgets the end of a change", "commit index learned",
	"request beside a waiting large body", "connection closed among large sends", "large body delivered",
	"feature level raised",
	"lasting: link", "lasting: death", "lasting: frozen node", "lasting: full disk", "lasting: slow or hanging disk",
	"node stays full", "majority stays full", "memory watched", "idle cluster catches up",
	"real disk and members change", "checkpoint of real files fetched",
}
