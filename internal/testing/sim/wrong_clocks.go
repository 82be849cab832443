package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// In some runs, the clocks of a minority are wrong by days, and stay wrong to the end. wrong_clocks_check.go compares
// the cluster's time with the true time. In the other runs, any number of clocks may be wrong by hours (shiftClock).

// wrongClocks is the state of such a run.
type wrongClocks struct {
	w        *cluster
	rng      *rand.Rand
	minority []*node
	// skipped is the true time that has passed in an instant, while all nodes were down.
	skipped time.Duration
	timeCheck
}

// hasWrongClocks selects every thirteenth seed. That shares no factor with the periods of the other kinds of run.
// The drills of most kinds of stress need a calm cluster.
func (w *kernel) hasWrongClocks() bool {
	return w.cfg.Seed%13 == 2 && w.cfg.Nodes == 0 && (w.cfg.Stress == 0 || w.cfg.Stress == Upgrade)
}

// trueTime returns what a right wall clock shows.
func (w *cluster) trueTime() time.Time {
	if w.clocks == nil {
		return began.Add(w.now)
	}
	return began.Add(w.now + w.clocks.skipped)
}

// chooseWrongClocks picks the minority. It must run before the first nodes start, because some clocks are wrong from
// the beginning.
func (w *cluster) chooseWrongClocks() {
	if !w.hasWrongClocks() || len(w.nodes) == 1 {
		return
	}
	c := &wrongClocks{w: w, rng: rand.New(rand.NewPCG(w.cfg.Seed, 0x636c6f636b))}
	w.clocks = c
	count := len(w.nodes) / 2
	if w.knobs.members {
		count = 1 // five voters may become three
	}
	for _, i := range c.rng.Perm(len(w.nodes))[:count] {
		c.minority = append(c.minority, w.nodes[i])
		if !w.knobs.members && c.rng.IntN(3) == 0 {
			w.count("clock wrong from the start")
			c.spoil(w.nodes[i])
		}
	}
}

// planWrongClocks schedules the faults, once the operator has made its plan.
func (w *cluster) planWrongClocks() {
	c := w.clocks
	if c == nil {
		return
	}
	if w.singleVoter { // one clock will be the majority
		w.clocks = nil
		return
	}
	c.stamped = map[command.EntryHeader]time.Time{}
	w.knobs.length += longestAbsence
	c.plan(w.knobs.length/8, c.jump)
	for range 2 {
		c.plan(w.knobs.length, c.jump)
		c.plan(w.knobs.length, c.elect)
	}
	if c.rng.IntN(3) > 0 && !w.knobs.ordeal {
		c.plan(w.knobs.length-longestAbsence, c.blackout)
	}
}

// plan schedules a fault for a random moment within the given time.
func (c *wrongClocks) plan(within time.Duration, fault func()) {
	c.w.after(time.Duration(c.rng.Int64N(int64(within))), func() {
		if !c.w.healed {
			fault()
		}
	})
}

func (c *wrongClocks) any() *node { return c.minority[c.rng.IntN(len(c.minority))] }

// spoil sets a clock some days forward or back.
func (c *wrongClocks) spoil(n *node) {
	n.wallOffset = []time.Duration{-40, -3, 3, 40}[c.rng.IntN(4)] * 24 * time.Hour
	c.w.logf("n%d's wall clock is off by %v", n.id, n.wallOffset)
}

// jump changes a clock of the minority, while its node runs or as it restarts.
func (c *wrongClocks) jump() {
	n := c.any()
	c.w.count("clock wrong by days")
	c.spoil(n)
	if n.up && c.rng.IntN(3) == 0 {
		n.crash(false)
		n.restartLater()
	}
}

// elect asks the leader to hand over to a node of the minority.
func (c *wrongClocks) elect() {
	n, leader := c.any(), c.w.leader()
	leader.run(leader.incarnation, func() {
		leader.step.Transfer(command.NodeID(n.id))
		leader.kick()
	})
}

// longestAbsence is how long the nodes that return last from a blackout stay down.
const longestAbsence = 8 * time.Second

// blackout stops all nodes for some hours. The minority returns with just enough others to form a majority, so that
// nobody can tell whose clock is right.
func (c *wrongClocks) blackout() {
	w := c.w
	if m := w.machine(); m == nil || !marksUnconfirmed(m) {
		return
	}
	w.count("blackout with a wrong clock")
	for _, n := range w.nodes {
		n.crash(false)
	}
	c.skipped = time.Duration(1+c.rng.IntN(10)) * time.Hour // well within the retention of outcomes
	w.logf("%v pass", c.skipped)
	late := len(c.minority)
	for _, i := range c.rng.Perm(len(w.nodes)) {
		n := w.nodes[i]
		if late == 0 || slices.Contains(c.minority, n) {
			n.start()
			continue
		}
		late--
		w.after(longestAbsence, func() {
			if !w.healed {
				n.start()
			}
		})
	}
}
