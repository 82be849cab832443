package sim

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Every queue in a node's memory must be bounded (K12). A run is too short to reach most bounds, so the simulator
// watches an idle cluster with faults until no queue grows any more. It finds the queues by reflection, so that a new
// one cannot be forgotten.

const (
	// maxQueueItems is more than any queue may hold in a run.
	maxQueueItems = 10_000
	// A queue is unbounded if it has grown in each of maxGrowths successive periods of growthPeriod. That is longer
	// than a leader takes to fill its window with one entry a second.
	growthPeriod = 4 * time.Second
	maxGrowths   = 25
	// itemsPerEntry is the growth that each committed entry excuses. Timers can cause entries for minutes, and the
	// queues that hold them on a lagging node are bounded by more than that.
	itemsPerEntry = 4
	// stallEvery is the number of seeds per run in which a majority's disks stay full.
	stallEvery = 50
	// stallProposals is Limits.UnansweredProposals in such a run, which a few clients must be able to reach.
	stallProposals = 20
)

// measuredPackages are parts of the import paths whose types are measured. The replicated state is not among them,
// because it has a budget of its own.
var measuredPackages = []string{"/internal/cluster/", "/internal/gateway", "go.etcd.io/raft"}

// census counts the items in all slices, maps and channels that can be reached from some values.
type census struct {
	items map[queueName]int
	seen  map[reflect.Value]bool
}

// queueName is the field that holds a queue. The queues of all values of its type are counted together.
type queueName struct {
	owner reflect.Type
	field int
}

func (q queueName) String() string { return q.owner.String() + "." + q.owner.Field(q.field).Name }

// countQueues returns the sizes of the queues that can be reached from the roots.
func countQueues(roots ...any) map[queueName]int {
	c := census{items: map[queueName]int{}, seen: map[reflect.Value]bool{}}
	for _, root := range roots {
		c.visit(reflect.ValueOf(root), queueName{})
	}
	return c.items
}

func (c *census) visit(v reflect.Value, name queueName) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if to := v.Elem(); to.IsValid() && !c.seen[to] {
			c.seen[to] = true
			c.visit(to, name)
		}
	case reflect.Struct:
		if isMeasured(v.Type()) {
			for i := range v.NumField() {
				c.visit(v.Field(i), queueName{v.Type(), i})
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		c.items[name] += v.Len()
		for i := range v.Len() {
			c.visit(v.Index(i), name)
		}
	case reflect.Map:
		c.items[name] += v.Len()
		for _, item := range v.Seq2() {
			c.visit(item, name)
		}
	case reflect.Chan:
		c.items[name] += v.Len()
	default:
	}
}

func isMeasured(t reflect.Type) bool {
	for _, part := range measuredPackages {
		if strings.Contains(t.PkgPath(), part) {
			return true
		}
	}
	return t.PkgPath() == ""
}

// growth is what is known of one queue of one node.
type growth struct {
	most    int // its largest size so far
	periods int // the successive periods in which it has exceeded that
}

// watchMemory lets the cluster idle until no queue of any node grows.
func (w *simulation) watchMemory() {
	w.count("memory watched")
	queues := map[string]growth{}
	for excused := 0; w.fatal == "" && len(w.violations) == 0 && w.measureQueues(queues, excused); {
		before, steps := len(w.cluster.committed), w.steps
		w.cluster.runUntil(w.now+growthPeriod, nil)
		w.cfg.MaxSteps += w.steps - steps // waiting on purpose is no sign of a livelock
		excused = itemsPerEntry * (len(w.cluster.committed) - before)
	}
}

// measureQueues updates queues, and reports whether any has grown by more than excused items.
func (w *simulation) measureQueues(queues map[string]growth, excused int) (grown bool) {
	sizes := map[string]int{}
	for _, n := range w.cluster.nodes {
		if !n.up || n.lasting.appendHangs { // a real node exits if an append hangs
			continue
		}
		for name, size := range countQueues(n.step, n.gateway) {
			if size > 0 {
				sizes[fmt.Sprintf("%v of n%d", name, n.id)] += size
			}
		}
	}
	for _, name := range sortedKeys(sizes) {
		g := queues[name]
		if sizes[name] <= g.most+excused {
			queues[name] = growth{most: max(g.most, sizes[name])}
			continue
		}
		grown = true
		g = growth{sizes[name], g.periods + 1}
		queues[name] = g
		if g.periods > w.allowedGrowths() || g.most > maxQueueItems {
			w.fail("K12", "%s has %d items after growing for %v", name, g.most, time.Duration(g.periods-1)*growthPeriod)
		}
	}
	return grown
}

// allowedGrowths is maxGrowths, except in a stall. There slow clients that are spread over five nodes need over
// three minutes to bring them all to stallProposals.
func (w *simulation) allowedGrowths() int {
	if w.hasStall() {
		return 3 * maxGrowths
	}
	return maxGrowths
}

// hasStall reports whether the disks of a majority stay full for a while near the end of the run.
func (w *simulation) hasStall() bool { return w.cfg.Seed%stallEvery == 31 && w.cfg.Nodes == 0 }

// watchFaultyCluster watches the memory of a cluster with lasting faults. In some other runs, it first fills the disks
// of all followers, so that the leader can commit nothing.
func (w *simulation) watchFaultyCluster() {
	c := w.cluster
	if w.fatal != "" || len(w.workload.jobs) == 0 {
		return
	}
	if len(c.faulty) > 0 {
		w.watchMemory()
		return
	}
	if !w.hasStall() {
		return
	}
	leader := c.leader()
	if !leader.up || leader.step.Request(&command.PolicyPut{Pattern: "stall"}, func(command.Effect, error) {}) != nil {
		return
	}
	w.count("majority stays full")
	leader.kick()
	for _, n := range c.nodes {
		if n != leader {
			n.disk.Fill()
		}
	}
	w.watchMemory()
	for _, n := range c.nodes {
		n.disk.Empty()
	}
}
