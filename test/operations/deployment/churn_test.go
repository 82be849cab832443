package deployment

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// churn changes a cluster's members and injects faults, in an order that a seed chooses.
type churn struct {
	*deployment
	rng   *rand.Rand
	alive map[int]*machine // the current members
	next  int              // the ID of the next node to join
	// spare is the client address for the next node. A client learns addresses only when it connects, so it would lose
	// the cluster if all nodes moved to new ones while it stayed connected.
	spare string
}

// Members are replaced, killed, corrupted and drained, and leadership moves. Every kind of fault happens once
// before any repeats. Each accepted message must be stored once, in order. ONCEMQ_SOAK_MINUTES sets the
// duration and ONCEMQ_SEED the seed.
func TestMembersUnderFaults(t *testing.T) {
	t.Parallel()
	testkit.LongOnly(t)
	number := func(name string, otherwise uint64) uint64 {
		if n, err := strconv.ParseUint(os.Getenv(name), 10, 32); err == nil {
			return n
		}
		return otherwise
	}
	minutes, seed := number("ONCEMQ_SOAK_MINUTES", 1), number("ONCEMQ_SEED", 1)
	dep := newDeployment(t)
	x := &churn{deployment: dep, rng: rand.New(rand.NewPCG(seed, 0x6d656d)), alive: map[int]*machine{}, next: 4}
	x.alive[1] = dep.bootstrap()
	for id := 2; id < x.next; id++ {
		x.alive[id] = dep.join(x.alive[1], id)
	}
	x.awaitVoters("three voters")
	x.spare = dep.addMachine(x.next).amqp
	l := dep.load()
	faults := []struct {
		name string
		do   func(m *machine)
	}{
		{"kill", x.kill},
		{"kill all", x.killAll},
		{"bit", x.flipBit},
		{"directory lost", x.loseDirectory},
		{"replaced", x.replaceRunning},
		{"transfer", func(m *machine) { x.other(m).ok("transfer", strconv.Itoa(m.number)) }},
		{"drain", func(m *machine) { m.ok("drain", "--over", "200ms"); m.ok("undrain") }},
	}
	injected := 0
	for end := time.Now().Add(time.Duration(minutes) * time.Minute); injected < len(faults) || time.Now().Before(end); {
		for _, i := range x.rng.Perm(len(faults)) {
			m := x.alive[x.pick()]
			t.Logf("%s node %d", faults[i].name, m.number)
			x.other(m).ok("await-quorum", "--timeout", "2m") // the others keep a quorum without m
			m.ok("await-quorum", "--timeout", "2m")
			faults[i].do(m)
			x.awaitVoters(faults[i].name)
			l.awaitProgress(t, faults[i].name)
			injected++
		}
	}
	l.check(dep)
	t.Logf("seed %d: %d faults and changes, members %v, %d messages", seed, injected, x.ids(), l.sent.Load())
}

func (x *churn) ids() []int { return slices.Sorted(maps.Keys(x.alive)) }

// pick returns the ID of a random member.
func (x *churn) pick() int { return x.ids()[x.rng.IntN(len(x.alive))] }

// other returns a member other than m.
func (x *churn) other(m *machine) *machine {
	for _, id := range x.ids() {
		if id != m.number {
			return x.alive[id]
		}
	}
	return nil
}

// awaitVoters waits until the cluster consists of exactly the current members, all of them running voters.
func (x *churn) awaitVoters(after string) {
	x.t.Helper()
	var want []uint64
	for _, id := range x.ids() {
		want = append(want, uint64(id))
	}
	x.alive[x.ids()[0]].await(after, voters(want...))
}

func (x *churn) kill(m *machine) {
	m.stop(syscall.SIGKILL)
	cluster.Hold(time.Duration(x.rng.IntN(2000)) * time.Millisecond)
	m.serve()
}

func (x *churn) killAll(*machine) {
	for _, id := range x.ids() {
		x.alive[id].stop(syscall.SIGKILL)
	}
	for _, id := range x.ids() {
		x.alive[id].serve()
	}
}

// flipBit stops a node, flips a bit in its identity file or its log, and starts it again.
func (x *churn) flipBit(m *machine) {
	x.t.Helper()
	m.stop([]syscall.Signal{syscall.SIGKILL, syscall.SIGTERM}[x.rng.IntN(2)])
	path, at := filepath.Join(m.data(), "STAMP"), 30
	if x.rng.IntN(2) == 0 {
		for _, pattern := range []string{"log", "gen-*/log"} {
			if list, err := filepath.Glob(filepath.Join(m.data(), pattern, "*.seg")); err == nil && len(list) > 0 {
				path, at = slices.Min(list), 4096+100
			}
		}
	}
	flip(x.t, path, at)
	m.serve()
}

// loseDirectory deletes a node's data, and lets a new node join in its place.
func (x *churn) loseDirectory(m *machine) {
	x.t.Helper()
	m.stop(syscall.SIGKILL)
	if err := os.RemoveAll(m.data()); err != nil {
		x.t.Fatal(err)
	}
	x.joinInPlaceOf(m)
}

// replaceRunning lets a new node join in place of a running one, which must exit once it has been removed.
func (x *churn) replaceRunning(m *machine) {
	x.t.Helper()
	x.joinInPlaceOf(m)
	x.awaitVoters(fmt.Sprintf("node %d in place of node %d", x.next-1, m.number))
	if code := m.waitExit(); code != 1 {
		x.t.Errorf("node %d, which has left, ends with status %d", m.number, code)
	}
}

func (x *churn) joinInPlaceOf(old *machine) {
	x.t.Helper()
	m := x.addMachine(x.next)
	m.amqp, x.spare = x.spare, old.amqp
	x.next++
	x.replace(x.other(old), m, old.number)
	delete(x.alive, old.number)
	x.alive[m.number] = m
}
