package operators

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const usualSeeds = 300

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed")
	seeds     = flag.Uint64("seeds", usualSeeds, "the number of seeds; a single one prints its transcript")
)

// randomOperator returns the operator of a seed.
func randomOperator(seed uint64) func(*world) {
	switch {
	case seed%5 == 4:
		return (*world).mistaken
	case seed%2 == 0:
		return (*world).careful
	}
	return (*world).careless
}

// simulate runs one seed, adds its events to counts, and returns the first violation or "".
func simulate(t *testing.T, seed uint64, operator func(*world), counts map[string]int) (found violation) {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 0)), counts: counts, logf: func(string, ...any) {},
		served: map[cluster]bool{}, splits: map[[2]*host]time.Duration{},
	}
	if *seeds == 1 {
		w.logf = t.Logf
	}
	defer func() {
		switch p := recover().(type) {
		case nil:
		case violation:
			found = p
		default:
			found = violation(fmt.Sprintf("%v\n%s", p, debug.Stack()))
		}
	}()
	w.rough = w.oneIn(2)
	if w.oneIn(4) {
		w.retain = 500
	}
	for i := range []int{3, 3, 3, 3, 3, 3, 5, 6}[w.rng.IntN(8)] {
		w.listed = append(w.listed, w.addHost(fmt.Sprint("mq", i), fmt.Sprintf("mq%d:0", i), ""))
	}
	if len(w.listed) == 6 {
		for _, h := range w.listed[3:] {
			h.Site = "dr"
		}
	}
	w.configure(w.listed...)
	operator(w)
	return ""
}

// situations are the events that a run of at least usualSeeds must meet.
var situations = []string{
	"gives up its cluster", "notices another volume", "halts as a stray", "has copied settings", "grows", "shrinks",
	"is promoted", "is restored", "is replaced", "installs a checkpoint",
	"is restored beside a majority", "is restored on purpose", "is lent to a drill", "lists the main site in a drill",
	"loses the volume from which a cluster grew", "gets another member's volume", "starts before the old cluster",
	"lists the main site in a drill of an older release",
}

// It runs further seeds until it has met all situations, because 500 random ones can miss the rarest.
func TestThereIsOneClusterWhateverTheOperatorDoes(t *testing.T) {
	testkit.Slow(t)
	const maxFurtherSeeds = 10_000
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the live heap is tiny
	counts := map[string]int{}
	var missing []string
	if *seeds >= usualSeeds {
		missing = slices.Clone(situations)
	}
	var ran uint64
	for ; ran < *seeds || (len(missing) > 0 && ran < *seeds+maxFurtherSeeds); ran++ {
		seed := *firstSeed + ran
		if found := simulate(t, seed, randomOperator(seed), counts); found != "" {
			t.Errorf("seed %d: %s", seed, found)
		}
		missing = slices.DeleteFunc(missing, func(event string) bool { return counts[event] > 0 })
	}
	t.Logf("%d seeds: %v", ran, counts)
	for _, event := range missing {
		t.Errorf("in no seed a node %s", event)
	}
}

// moveDataDuringARound plays a race that few random seeds reach. The only member with data answers the first node so
// late that another has joined it, and that it has lost its volume.
func (w *world) moveDataDuringARound() {
	first, source := w.listed[0], w.listed[1]
	w.rough = false
	w.runAlone(source)
	w.mountedAt = -time.Hour
	for _, h := range w.listed {
		w.start(h)
	}
	first.process.beginRound()
	first.process.round.due[1] += slowestAnswer
	first.process.form()
	w.await("a node joins", func() bool { return w.listed[2].volume != nil })
	w.loseVolume(source)
	w.pass(2 * slowestAnswer)
}

// loseCreator takes the creator's volume away while it has the only vote. The cluster must form again by itself.
func (w *world) loseCreator() {
	w.await("a cluster is created", w.listed[0].hasReplica)
	for _, h := range w.listed[2:] {
		h.stop()
	}
	w.await("a node joins", w.listed[1].hasState)
	w.loseVolume(w.listed[0])
	w.configure(w.listed...)
	w.await("the cluster has formed again", w.green)
}

// scripts are operators for narrow cases, by the mutant that each must find.
var scripts = map[mutant.Mutant]func(*world){
	mutant.OneRoundOfAnswers: (*world).moveDataDuringARound,
	mutant.OpenBeforeAllVote: (*world).loseCreator,
}

func TestVolumeThatIsLostWhileTheClusterFormsDoesNoHarm(t *testing.T) {
	for m, script := range scripts {
		for seed := range uint64(5) {
			if found := simulate(t, seed, script, map[string]int{}); found != "" {
				t.Errorf("the script for %s, seed %d: %s", m, seed, found)
			}
		}
	}
}

func TestFormingFindsMutants(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	defer mutant.Set("")
	for _, m := range mutant.Forming() {
		if !mutant.Set(m) {
			t.Fatalf("there is no mutant %q", m)
		}
		seed, found := uint64(0), violation("")
		for ; found == "" && seed < 3000; seed++ {
			operator := randomOperator(seed)
			if script := scripts[m]; script != nil {
				operator = script
			}
			found = simulate(t, seed, operator, map[string]int{})
		}
		summary, _, _ := strings.Cut(string(found), "\n")
		t.Logf("%s: seed %d: %s", m, seed-1, summary)
		if found == "" {
			t.Errorf("%s was not found", m)
		}
	}
}
