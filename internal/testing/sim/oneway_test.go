package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var allPatterns = flag.Bool("all-patterns", false, "whether to try every pattern of one-way links among five nodes")

// recoveryBound is how soon clients must work again after links have failed.
const recoveryBound = 10 * time.Second

// linkPattern is a cluster whose first nodes are a connected majority. Up to the numbering of the nodes, every failure
// of links that leaves a majority is one of these.
type linkPattern struct {
	nodes  int
	leader int    // the first node, or the last
	cut    uint32 // one bit for each direction of each link that has an end outside the majority
}

// optionalLinks lists the links that a pattern may cut, as pairs of sender and receiver.
func optionalLinks(nodes int) (links [][2]int) {
	for from := 1; from <= nodes; from++ {
		for to := 1; to <= nodes; to++ {
			if from != to && max(from, to) > nodes/2+1 {
				links = append(links, [2]int{from, to})
			}
		}
	}
	return links
}

// linkPatterns leaves out most patterns that differ from an earlier one only in the numbering of the followers.
func linkPatterns(nodes int) (all []linkPattern) {
	links := optionalLinks(nodes)
	for cut := range uint32(1) << len(links) {
		for _, leader := range []int{1, nodes} {
			first := true
			for a := 1; a < nodes; a++ {
				interchangeable := a != nodes/2+1 && a != leader && a+1 != leader
				first = first && (!interchangeable || cut <= swapNodes(links, cut, a, a+1))
			}
			if first {
				all = append(all, linkPattern{nodes, leader, cut})
			}
		}
	}
	return all
}

// swapNodes returns the cut links after nodes a and b have changed places.
func swapNodes(links [][2]int, cut uint32, a, b int) (swapped uint32) {
	other := map[int]int{a: b, b: a}
	for i, l := range links {
		moved := [2]int{cmp.Or(other[l[0]], l[0]), cmp.Or(other[l[1]], l[1])}
		swapped |= cut >> i & 1 << slices.Index(links, moved)
	}
	return swapped
}

// run cuts the links under working clients, and returns what is wrong recoveryBound later, and at the end.
func (p linkPattern) run(seed uint64) []string {
	w := newSimulation(Config{Seed: seed, Nodes: p.nodes, MaxSteps: 300_000})
	w.knobs = quiet()
	w.knobs.think = 150 * time.Millisecond
	w.bootstrap()
	leader := w.cluster.nodes[p.leader-1]
	leader.step.Transfer(command.NodeID(p.leader))
	w.cluster.leader().kick()
	w.cluster.runUntil(w.now+time.Second, func() bool { return leader.leads })
	if !leader.leads {
		return []string{"the leader could not be chosen"}
	}
	for _, n := range w.cluster.nodes {
		// A node without clients learns of its isolation later than the others.
		w.workload.firstNode = n.id
		if n.id == p.nodes || w.chance(50) {
			w.workload.jobs = append(w.workload.jobs,
				w.workload.newProducer(fmt.Sprintf("p%d", n.id), "a", 10),
				w.workload.newMover(fmt.Sprintf("t%d", n.id), "a", []string{"b"}, 1000),
				w.workload.newQpidClient(fmt.Sprintf("j%d", n.id), "a", "c", 1000))
		}
	}
	w.workload.firstNode = 0
	w.cluster.runUntil(w.now+700*time.Millisecond, nil)
	for i, l := range optionalLinks(p.nodes) {
		if p.cut>>i&1 == 1 {
			w.cluster.link(w.cluster.nodes[l[0]-1], w.cluster.nodes[l[1]-1]).cutForGood()
		}
	}
	deadline := w.now + recoveryBound
	w.cluster.runUntil(w.now+workUnderFaults, nil)
	w.windingDown = true
	w.cluster.runUntil(deadline, nil)
	expectServed(w)
	return w.violations
}

// expectServed checks that every client has its answers, and is connected to a node that the cluster knows as serving.
func expectServed(w *simulation) {
	for _, j := range w.workload.jobs {
		if !j.over() {
			w.fail("K10", "%s and is not done", j.about())
		}
	}
	leader := w.cluster.leader()
	for _, a := range w.workload.agents {
		if a.sock == nil {
			w.fail("K10", "%s has no connection", a.name)
		} else if n := a.sock.node; n != leader && !n.reaches(leader) {
			w.fail("K10", "%s is still on n%d, which is cut off from the leader", a.name, n.id)
		}
	}
	if what := w.stranded(); what != "" {
		w.fail("K10", "%s", what)
	}
}

func TestClientsWorkAgainWhateverLinksFailOneWay(t *testing.T) {
	testkit.Slow(t)
	five := linkPatterns(5)
	if !*allPatterns {
		rand.New(rand.NewPCG(1, 1)).Shuffle(len(five), func(i, j int) { five[i], five[j] = five[j], five[i] })
		five = five[:testkit.ByForm(3, 40)]
	}
	patterns, failed := append(linkPatterns(3), five...), 0
	for i, p := range patterns {
		if wrong := p.run(uint64(i)); len(wrong) > 0 {
			t.Errorf("%+v, seed %d: %s", p, i, strings.Join(wrong, "; "))
			if failed++; failed == 10 {
				t.FailNow()
			}
		}
	}
	t.Logf("%d patterns, %d failed", len(patterns), failed)
}
