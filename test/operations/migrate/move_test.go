package migrate

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
)

// movesAtOnce is high because a move mostly waits for its bridges.
const movesAtOnce = 16

var movesJVM = flag.String("jvm", "", `the address that "run.sh moves-1 Moves" has printed, to save its start`)

func TestMoveFromArtemisChangesOnlyWhatTheReportSays(t *testing.T) {
	compareMoves(t, newArtemisMove, artemisReasons)
}

func TestMoveFromActiveMQChangesOnlyWhatTheReportSays(t *testing.T) {
	compareMoves(t, newClassicMove, classicReasons)
}

func compareMoves(t *testing.T, generate func(seed uint64) *move, reasons []reason) {
	needsOldBroker(t)
	javaAddr := *movesJVM
	if javaAddr == "" {
		javaAddr = clients.Start(t, "moves-1", "-Xmx1g", "-Xmn256m", "Moves").Expect("ready")
	}
	counts := make([]map[string]int, cmp.Or(*configurations, testkit.ByNight(20, 300)))
	slots := make(chan struct{}, movesAtOnce)
	var running sync.WaitGroup
	for i := range counts {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			seed := *firstSeed + uint64(i)
			t.Run(fmt.Sprint(seed), func(t *testing.T) { counts[i] = compareMove(t, javaAddr, generate(seed), reasons) })
		})
	}
	running.Wait()
	total := map[string]int{}
	for _, count := range counts {
		for what, n := range count {
			total[what] += n
		}
	}
	for _, what := range slices.Sorted(maps.Keys(total)) {
		t.Logf("%6d %s", total[what], what)
	}
	if moves := total["moves"]; moves >= 20 && (total["deliveries"] < 20*moves || total["steps skipped"] > moves) {
		t.Error("too few of the programs work on the old broker")
	}
}

// compareMove plays a move with and without OncemQ, and returns counts for the summary.
func compareMove(t *testing.T, javaAddr string, m *move, reasons []reason) map[string]int {
	var was, now *run
	defer func() {
		if t.Failed() {
			t.Log(m.transcript(was, now))
		}
	}()
	var err error
	if m.report, err = m.translate(t.Context()); err != nil {
		t.Fatal(err)
	}
	was = play(t, javaAddr, m, nil)
	now = play(t, javaAddr, m, was)
	count := map[string]int{"moves": 1, "messages sent": m.sent, "steps": len(m.steps)}
	for i, o := range was.outcomes {
		switch err := now.outcomes[i].err; {
		case o.err != nil:
			count["steps skipped"]++
			t.Logf("the old broker refuses %v: %v", m.steps[i], o.err)
		case err != nil:
			t.Errorf("step %d now fails: %v: %v", i, m.steps[i], err)
		case m.steps[i].Verb != "send":
			count["deliveries"] += len(o.events)
		}
	}
	for _, d := range differences(was, now) {
		if at := slices.IndexFunc(reasons, d.isExplainedBy); at >= 0 {
			count["reported: "+reasons[at].phrase]++
		} else {
			t.Errorf("no line in the report: %v", d)
		}
	}
	return count
}

// transcript shows the configuration, and the outcomes of the runs that are not nil.
func (m *move) transcript(runs ...*run) string {
	lines := []string{m.xml}
	for i, s := range m.steps {
		line := fmt.Sprintf("%d. %v", i, s)
		for _, r := range runs {
			if r != nil {
				line += fmt.Sprint(" => ", labels(r.outcomes[i].events))
			}
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
