package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Stress selects a situation that a run adds to its random faults. Every such run also has steady traffic, and living
// nodes that refuse dials. The zero value adds nothing.
type Stress int

// The kinds of stress.
const (
	// Reelection elects the same leader again, while a follower with an unanswered request is paused.
	Reelection Stress = 1 + iota
	// LastingLearner adds a member that never gets a vote, and lets the leader refuse one of its dials.
	LastingLearner
	// LargeBodies sends messages that wait in the fair queue and travel in parts, and closes a connection among them.
	LargeBodies
	// ShrinkUnderLoad removes all voters but the leader behind a full window of entries, and then crashes the leader.
	ShrinkUnderLoad
	// Upgrade starts at an earlier feature level and raises it. It also loses the last record of a follower.
	Upgrade
	// Stresses is the number of kinds.
	Stresses = iota
)

// calmFor is how long a run with stress goes on after its last random fault has begun. Its last drill starts halfway,
// when most faults have ended and few clients are left whose commands could cure a hang.
const calmFor = 6 * time.Second

// turnStressKnobs adjusts the knobs to the run's stress.
func (w *simulation) turnStressKnobs() {
	k := &w.knobs
	k.smallDisk = k.smallDisk && w.cfg.Stress == 0
	switch w.cfg.Stress {
	case LastingLearner, ShrinkUnderLoad:
		k.members = true
		k.ordeal = false
		k.limits.EntriesInFlight = 0 // the defaults allow a mebibyte in flight
		k.limits.EntryBytes = 0
	case LargeBodies:
		k.real = !w.cfg.Standby && w.chance(50)
	case Upgrade:
		k.real = !w.cfg.Standby && w.chance(30)
		k.members = w.cfg.Standby // the usual operator expects every upgrade to be refused
		k.features = false        // their commands need the later levels
		k.prepares = false
		k.firstLevel = command.Level - 1
		if !k.members && !w.cfg.Five && !w.cfg.Vendors && !w.workload.hasMoveOperator() {
			k.firstLevel = uint32(1 + w.rng.IntN(command.Level-1))
		}
	default:
	}
}

// startStress starts the steady traffic and plans the drills. Call it after the random faults are planned.
func (w *simulation) startStress() {
	if w.cfg.Stress == 0 {
		return
	}
	nodes := len(w.cluster.nodes)
	if w.knobs.members {
		nodes++ // the first that joins
	}
	d := &stressDrills{injector: w.injector, traffic: w.workload.startSteadyTraffic(nodes)}
	d.plan(w.between(0, w.knobs.length), d.refuseDials)
	last := d.prepare()
	d.plan(w.knobs.length+calmFor/2, last)
	w.knobs.length += calmFor
}

// prepare starts what the run's stress needs early, and returns its last drill.
func (d *stressDrills) prepare() (last func()) {
	o := d.cluster.operator
	switch d.cfg.Stress {
	case LastingLearner:
		if !d.cfg.Standby { // standbys are learners already
			o.steps = nil
			o.join(nil)
		}
		return d.refuseLearner
	case LargeBodies:
		d.workload.jobs = append(d.workload.jobs, d.workload.newConsumer("large-reader", steadyQueue, 60))
		return d.closeAmongLargeSends
	case ShrinkUnderLoad:
		if d.cfg.Standby || len(d.cluster.nodes) != 3 {
			return d.reelect
		}
		o.steps = nil
		d.cluster.singleVoter = true
		return d.shrinkUnderLoad
	case Upgrade:
		u := &upgrade{operator: operator{w: d.cluster}, level: d.knobs.firstLevel}
		d.workload.jobs = append(d.workload.jobs, u)
		u.planNext()
		return func() { d.then(calmFor/2-steadyEvery, d.loseRecord) }
	default:
		d.plan(d.between(0, d.knobs.length), d.reelect)
		return d.reelect
	}
}

// upgrade is an operator who raises the feature level to the highest, one level at a time, while the clients work.
type upgrade struct {
	operator operator
	level    uint32 // the last that was confirmed
}

func (u *upgrade) planNext() {
	w := u.operator.w
	if !u.over() {
		w.after(w.between(0, 5*time.Second/time.Duration(command.Level-w.knobs.firstLevel)), u.raise)
	}
}

func (u *upgrade) raise() {
	w := u.operator.w
	finalize := func() command.Command { return &command.Finalize{Level: u.level + 1, Version: "sim"} }
	u.operator.ask(finalize, func(e command.Effect) {
		if e.Refusal == nil {
			u.level++
			w.count("feature level raised")
			w.logf("the feature level is %d", u.level)
		} else if !w.knobs.members { // a new member may not have announced its version yet
			w.fail("K6", "level %d is refused: %s", u.level+1, e.Refusal.Description)
		}
		u.planNext()
	})
}

// over is also true for a cluster whose members change, in which a member that never starts prevents the upgrade.
func (u *upgrade) over() bool {
	w := u.operator.w
	return u.level == command.Level || w.knobs.members && w.windingDown
}

func (u *upgrade) about() string { return "the operator raises the feature level" }
