package sim

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var update = flag.Bool("update", false, "write the transcripts of testdata anew")

// scenario is one interleaving, scripted in a simulation without randomness. play asserts the rule, and the
// transcript is for reading.
type scenario struct {
	name  string // the interleaving's number and a short title; also the transcript's file name
	about string // the rule, and what would go wrong without it
	// breaks lists mutants. The scenario must fail with each of them.
	breaks []mutant.Mutant
	nodes  int  // the number of voters, 3 by default
	slow   bool // TestScenariosThatAreSlow runs it
	knobs  func(k *knobs)
	play   func(s *stage)
}

// scenarios returns all scenarios, which testdata/README.md lists too.
func scenarios() []scenario {
	return slices.Concat(identityScenarios(), transactionScenarios(), deliveryScenarios(), addressScenarios(),
		logScenarios(), snapshotScenarios(), clusterScenarios(),
		earlyCommitScenarios(), witnessScenarios())
}

// stage is a scenario's simulation. It has three nodes: n1 is the leader, n2 is the gateway node that clients
// connect to first, and n3 is the third.
type stage struct {
	*simulation
	leader, gateway, third *node

	script   bytes.Buffer
	began    time.Duration
	on       bool // lines are added to the script
	failures []string
	clients  []*scriptedClient
	generics []*generic
	each     func() // if set, it is called after each event while the scenario waits
}

// stopScenario is the panic value that ends a scenario early.
type stopScenario struct{}

// quiet returns knobs with fixed delays.
func quiet() knobs {
	ms := time.Millisecond
	even := [2]time.Duration{ms / 2, ms / 2}
	return knobs{
		clientDelay: even, nodeDelay: even, disk: [2]time.Duration{ms, ms}, apply: even, restart: even, think: ms, idle: 5 * time.Second,
	}
}

func newStage(c *scenario) *stage {
	s := &stage{}
	s.simulation = newSimulation(Config{Seed: 1, Nodes: cmp.Or(c.nodes, 3), MaxSteps: 600_000, Trace: s})
	s.simulation.knobs = quiet()
	if c.knobs != nil {
		c.knobs(&s.simulation.knobs)
	}
	s.after(20*time.Millisecond, func() {
		s.cluster.nodes[0].step.Campaign()
		s.cluster.nodes[0].kick()
	})
	s.bootstrap()
	s.simulation.rng = rand.New(rand.NewPCG(1, 2)) // independent of the random numbers that the bootstrap used
	for i, n := range s.cluster.nodes {
		n.disk.rng = rand.New(rand.NewPCG(3, uint64(i)))
	}
	s.leader, s.gateway, s.third = s.cluster.nodes[0], s.cluster.nodes[1], s.cluster.nodes[2]
	if !s.leader.leads {
		s.stop("n1 doesn't lead")
	}
	s.began, s.on = s.now, true
	return s
}

// noise matches the transcript lines that a scenario's script leaves out.
var noise = regexp.MustCompile(`^(n\d reaches n\d|\S+ is closed: <nil>|n\d breaks the stream)`)

var incarnationSuffix = regexp.MustCompile(`, life \d+$`)

// Write copies a line of the transcript to the script, with the time in seconds since the scenario began.
func (s *stage) Write(line []byte) (int, error) {
	text := strings.TrimSuffix(string(line[13:]), "\n")
	text = incarnationSuffix.ReplaceAllString(text, "")
	if s.on && !noise.MatchString(text) {
		fmt.Fprintf(&s.script, "%8.3f  %s\n", (s.now - s.began).Seconds(), text)
	}
	return len(line), nil
}

// must records a failure unless holds is true.
func (s *stage) must(holds bool, format string, args ...any) {
	if !holds {
		s.failures = append(s.failures, fmt.Sprintf(format, args...))
	}
}

// stop records a failure and ends the scenario.
func (s *stage) stop(format string, args ...any) {
	s.must(false, format, args...)
	panic(stopScenario{})
}

// until runs the simulation until holds returns true, for at most 30 s.
func (s *stage) until(what string, holds func() bool) {
	s.within(30*time.Second, what, holds)
}

func (s *stage) within(limit time.Duration, what string, holds func() bool) {
	held := holds()
	if !held {
		s.cluster.runUntil(s.now+limit, func() bool {
			if s.each != nil {
				s.each()
			}
			held = holds()
			return held || len(s.violations) > 0
		})
	}
	if s.fatal != "" || len(s.violations) > 0 {
		s.stop("the world ended (%s) before: %s; %s", s.fatal, what, strings.Join(s.violations, "; "))
	}
	if !held {
		s.stop("not within %v: %s", limit, what)
	}
}

// wait runs the simulation for d.
func (s *stage) wait(d time.Duration) { s.cluster.runUntil(s.now+d, nil) }

// depth returns the number of a queue's messages, and how many are in flight, on the most advanced node.
func (s *stage) depth(queue string) (all, inFlight int) {
	for _, q := range s.cluster.machine().Queues() {
		if q.Name == queue {
			return int(q.Depth), int(q.InFlight)
		}
	}
	return 0, 0
}

// cut partitions a node from its peers. Its clients can still reach it.
func (s *stage) cut(n *node) {
	s.logf("n%d is cut off from the other nodes", n.id)
	n.eachLink(func(l *link, _ bool) { l.block() })
}

// join undoes cut.
func (s *stage) join(n *node) {
	s.logf("n%d reaches the others again", n.id)
	s.injector.reconnect(n)
}

// powerFails cuts the power of all machines, and restarts them after a second.
func (s *stage) powerFails() {
	s.logf("all machines lose power")
	s.on = false
	for _, n := range s.cluster.nodes {
		n.crash(true)
	}
	s.wait(second)
	for _, n := range s.cluster.nodes {
		n.start()
	}
	if s.fatal != "" {
		s.stop("%s", strings.Join(s.violations, "; "))
	}
	s.until("all have an epoch", func() bool { return s.leader.epoch > 0 && s.gateway.epoch > 0 && s.third.epoch > 0 })
	s.on = true
	s.logf("all are back; n%d leads", s.simulation.cluster.leader().id)
}

// end ends all faults, lets the clients finish, and runs the checkers.
func (s *stage) end() {
	s.on = false
	s.cluster.sent, s.cluster.handed = nil, nil
	s.heal()
	for _, g := range s.generics {
		g.die(false)
	}
	s.wait(10 * time.Second)
	s.finish()
	for _, p := range s.clients {
		p.leave()
	}
	s.failures = append(s.failures, s.finalChecks().Violations...)
}

// perform runs a scenario. With a mutant, a panic of the product counts as a failure.
func perform(c *scenario) (script []byte, failures []string) {
	var s *stage
	defer func() {
		switch r := recover(); {
		case s != nil:
			script, failures = s.script.Bytes(), s.failures
			if r == nil || r == (stopScenario{}) {
				return
			}
			fallthrough
		case r != nil:
			if !mutant.Enabled {
				panic(r)
			}
			failures = append(failures, fmt.Sprint("panic: ", r))
		}
	}()
	s = newStage(c)
	fmt.Fprintf(&s.script, "%s\n%s\n\n", c.name, strings.TrimSpace(c.about))
	c.play(s)
	s.end()
	return s.script.Bytes(), s.failures
}

// TestScenarios runs the scenarios, and compares their transcripts with those in testdata. The flag -update
// rewrites them.
func TestScenarios(t *testing.T) {
	if mutant.Enabled && os.Getenv("ONCEMQ_TEST_MUTANT") == "" {
		t.Log("in a binary with faults TestScenariosFind says more")
	}
	names := map[string]bool{"README.md": true}
	for _, c := range scenarios() {
		if names[c.name+".txt"] {
			t.Fatalf("%s stands twice", c.name)
		}
		names[c.name+".txt"] = true
		if !c.slow {
			t.Run(c.name, c.test)
		}
	}
	files, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if !names[f.Name()] {
			t.Errorf("testdata/%s is no scenario's transcript", f.Name())
		}
	}
}

func compareScript(t *testing.T, file string, script []byte) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, script, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || !bytes.Equal(want, script) {
		t.Errorf("%s: %v: another transcript (go test -update writes it anew): %s", file, err, firstDifference(want, script))
	}
}

func TestScenariosThatAreSlow(t *testing.T) {
	testkit.Slow(t)
	for _, c := range scenarios() {
		if c.slow {
			t.Run(c.name, c.test)
		}
	}
}

func (c *scenario) test(t *testing.T) {
	script, failures := perform(c)
	for _, f := range failures {
		t.Error(f)
	}
	if t.Failed() {
		t.Logf("\n%s", script)
		return
	}
	compareScript(t, filepath.Join("testdata", c.name+".txt"), script)
}

// TestScenariosFind checks that each scenario fails with its mutants. A scenario that cannot fail proves
// nothing.
func TestScenariosFind(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	defer mutant.Set("")
	for _, c := range scenarios() {
		for _, m := range c.breaks {
			t.Run(c.name+"/"+string(m), func(t *testing.T) {
				if !mutant.Set(m) {
					t.Fatalf("there is no fault %q", m)
				}
				_, failures := perform(&c)
				if len(failures) == 0 {
					t.Errorf("%s doesn't see the fault %s", c.name, m)
					return
				}
				t.Log(failures[0])
			})
		}
	}
}

// The table in testdata/README.md names every scenario, with its mutants.
func TestReadmeListsEveryScenario(t *testing.T) {
	table, err := os.ReadFile(filepath.Join("testdata", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range scenarios() {
		row := ""
		for line := range strings.Lines(string(table)) {
			if strings.Contains(line, "`"+c.name+"`") {
				row += line
			}
		}
		if row == "" {
			t.Errorf("testdata/README.md has no row for %s", c.name)
		}
		for _, m := range c.breaks {
			if !strings.Contains(row, "`"+string(m)+"`") {
				t.Errorf("testdata/README.md: the row of %s doesn't name the fault %s", c.name, m)
			}
		}
	}
}
