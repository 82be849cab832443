package sim

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp/frontend"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// node is one process of the cluster, together with its machine. The disk and the clocks outlive the process.
type node struct {
	w    *cluster
	id   int
	disk *Disk

	up          bool
	poweredOff  bool // the machine is off, so connections are neither refused nor answered
	paused      bool
	incarnation int      // incremented at each start and crash, which cancels the events of the previous process
	queue       []func() // work that waits for the end of a pause

	step       *replica.Stepper
	timed      *timedReplica // step, as the gateway uses it
	gateway    *gateway.Node
	amqp       protocol.Protocol
	epoch      command.Epoch
	started    time.Duration // the simulated time at which the process started
	rate       int64         // the speed of the monotonic clock; 1,000,000 is exact
	wallOffset time.Duration // the error of the wall clock
	limits     replica.Limits
	dies       int // steps until a planned crash; 0 if there is none

	writes   int    // writes to clients until a planned crash; 0 if there is none
	flaps    int    // how many more times the process crashes soon after it gets an epoch
	onEffect func() // called once, after the next effect and before its client learns of it

	conns     map[uint64]*conn
	order     []*conn
	backlog   []*socket // connections that the kernel accepted while the process was frozen
	lastLocal uint64

	raftPlanned, appendPlanned, applyPlanned bool
	wake                                     timer
	// its methods, bound once to avoid allocations
	steps struct{ raft, append, apply func() }
	// the current extra latency of the disk
	slow        time.Duration
	leads       bool
	diskFailing bool // the disk is failing, or is about to
	hung        bool // writes to the log block
	powerless   bool // the next disk error is a power loss

	lasting lasting // its faults in liveness mode

	durable  durableLog
	lostData bool // its disk has lost data that it reported as durable
	flipped  bool // its disk was corrupted
	held     bool // it stays down until the others have all committed entries
	gone     bool // it stays down permanently
	removed  bool // it is no longer a member
	drained  bool // it accepts no clients

	recovering bool // it is waiting for a confirmed checkpoint, and does not take part in raft

	checkpoint *checkpoint // the checkpoint that it offers, or nil
	fetching   int         // the incarnation that is fetching a checkpoint, or 0
}

// start starts a new incarnation of the process, unless the node is running or must stay down.
func (n *node) start() {
	if n.up || n.held || n.gone || n.recovering {
		return
	}
	n.up = true
	n.poweredOff = false
	n.paused = false
	n.incarnation++
	n.started = n.w.now
	n.queue = nil
	n.order = nil
	n.conns = map[uint64]*conn{}
	n.lastLocal = 0
	n.epoch = 0
	n.dies = 0
	n.writes = 0
	n.onEffect = nil
	n.drained = false
	incarnation, kick := n.incarnation, n.kick
	n.wake.run = func() { n.run(incarnation, kick) }
	n.steps.raft = n.raft
	n.steps.append = n.append
	n.steps.apply = n.apply
	n.raftPlanned = false
	n.appendPlanned = false
	n.applyPlanned = false
	n.leads = false
	if err := n.open(); err != nil {
		if n.handleDiskError("start", err) || n.leaves(err) {
			return
		}
		n.w.fail("K9", "n%d doesn't start: %v", n.id, err)
		n.w.fatal = "start"
		n.up = false
		return
	}
	n.w.logf("n%d starts, life %d", n.id, n.incarnation)
	n.step.SetFirstLevel(n.w.knobs.firstLevel)
	n.timed = &timedReplica{Stepper: n.step, n: n}
	n.gateway = gateway.NewNode(gateway.Config{Dev: true, TxIdle: n.w.knobs.txIdle, Slow: n.step.Slow}, n.timed)
	n.amqp = frontend.New(frontend.Config{ContainerID: "node", Version: "sim", IdleTimeout: n.w.knobs.idle})
	n.eachLink(func(l *link, outgoing bool) {
		if outgoing {
			l.dial(0)
			return
		}
		l.lose() // the kernel resets connections to the previous process
		l.redial()
	})
	n.kick()
	n.planKeep()
	n.planPoll()
}

// planPoll ticks all connections while the node is in trouble, as the server does.
func (n *node) planPoll() {
	n.after(gateway.PollTime, func() {
		if n.gateway.Poll(n.clock()) {
			for _, c := range slices.Clone(n.order) {
				if c.driver != nil {
					c.tick()
				}
			}
		}
		n.planPoll()
	})
}

// open opens the disk and creates the replica on it.
func (n *node) open() (err error) {
	log, state, err := n.disk.Open()
	n.noteInstallation()
	if err != nil {
		return err
	}
	if err := n.w.opened(n, log); err != nil {
		return err
	}
	if left := n.disk.Left(); left != (testdisk.CrashReport{}) {
		n.w.cutTail(n, left)
	}
	n.step, err = replica.NewStepper(n.withSpace(replica.StepOptions{
		Node: command.NodeID(n.id), Voters: n.w.initialVoters, Cluster: [16]byte{1, n.w.number}, Timeline: n.w.timeline,
		Log: &watchedLog{log, n}, State: state, Mailbox: n,
		Send: n.send, Rand: rand.New(rand.NewPCG(n.w.rng.Uint64(), uint64(n.id))),
		Stream: uint64(n.w.trueTime().Add(n.wallOffset).UnixMicro()), Began: n.began(), Limits: n.limits,
		Logger:     slog.New(errorLog{n}),
		Checkpoint: n.makeCheckpoint, Drop: n.dropCheckpoint,
		// In one run of eleven, every second node has avoid-leading. The seed decides, so that this draws no random number.
		AvoidLeading: n.w.cfg.Seed%11 == 7 && n.id%2 == 0,
	}))
	if err == nil && n.w.hasSlowSweeps() {
		n.step.Machine().LimitSteps(sweepSteps)
	}
	if err == nil && n.w.cfg.Seed%7 == 5 { // any dead letter, record or other copy postpones the commands after it
		n.step.Machine().LimitCopies(1)
	}
	return err
}

// send sends one of the replica's frames to a peer.
func (n *node) send(to uint64, urgent bool, frame []byte) bool {
	other := n.w.nodeAt(int(to)) // nil if the member's node has not been created yet
	return other != nil && n.w.link(n, other).send(urgent, frame)
}

// run calls f now, or when the process resumes if it is frozen. It does nothing if that incarnation has ended.
func (n *node) run(incarnation int, f func()) {
	if n.incarnation != incarnation || !n.up {
		return
	}
	if n.paused {
		n.queue = append(n.queue, f)
		return
	}
	f()
}

// runs reports whether run would call its function at once.
func (n *node) runs(incarnation int) bool { return n.incarnation == incarnation && n.up && !n.paused }

// after schedules f for the current incarnation of the process.
func (n *node) after(d time.Duration, f func()) {
	n.w.plan(d, event{run: f, count: &n.incarnation, node: n})
}

// began returns the time at which the process's monotonic clock was 0.
func (n *node) began() time.Time { return began.Add(n.started) }

// mono reads the process's monotonic clock.
func (n *node) mono() time.Duration {
	return time.Duration(int64(n.w.now-n.started) / 1000 * n.rate / 1000)
}

// clock returns mono as a time.
func (n *node) clock() time.Time { return n.began().Add(n.mono()) }

// simulatedTime returns the simulated time at which the monotonic clock shows d, rounded up.
func (n *node) simulatedTime(d time.Duration) time.Duration {
	return n.started + time.Duration(int64(d)/n.rate*1_000_000+int64(d)%n.rate*1_000_000/n.rate) + 2*time.Microsecond
}

func (n *node) moment(t time.Time) time.Duration { return n.simulatedTime(t.Sub(n.began())) }

func (n *node) wall() int64 { return n.w.trueTime().Add(n.wallOffset).UnixMilli() }

// kick schedules a raft step.
func (n *node) kick() {
	if n.raftPlanned || !n.up {
		return
	}
	n.raftPlanned = true
	n.after(n.w.between(0, n.w.knobs.wakeup), n.steps.raft)
}

func (n *node) raft() {
	n.raftPlanned = false
	if n.dying() {
		return
	}
	wake := n.step.Raft(n.mono(), n.wall())
	n.watch()
	n.timed.checkDeadline()
	n.plan()
	n.fetch()
	n.wake.set(n.w.kernel, n.simulatedTime(wake))
}

// watch records the leader of each term, and checks that there is only one (K8).
func (n *node) watch() {
	st := n.step.Status()
	leads := st.Leader == command.NodeID(n.id) && st.Role == "leader"
	if leads && !n.leads {
		n.w.logf("n%d leads term %d", n.id, st.Term)
		n.w.count("election")
		if other, ok := n.w.leaders[st.Term]; ok && other != n.id {
			n.w.fail("K8", "n%d and n%d both lead term %d", other, n.id, st.Term)
		}
		n.w.leaders[st.Term] = n.id
	}
	n.leads = leads
	if st.Standby && len(n.order) > 0 {
		n.drain(time.Second)
	}
}

// plan schedules each step of the replica that has pending work.
func (n *node) plan() {
	p := n.step.Pending()
	if p.Append && !n.appendPlanned {
		n.appendPlanned = true
		n.after(n.w.between(n.w.knobs.disk[0], n.w.knobs.disk[1])+max(n.slow, n.lasting.slow), n.steps.append)
	}
	if p.Apply && !n.applyPlanned {
		n.applyPlanned = true
		n.after(n.w.between(n.w.knobs.apply[0], n.w.knobs.apply[1]), n.steps.apply)
	}
	if p.Raft {
		n.kick()
	}
}

func (n *node) append() {
	if n.hung || n.lasting.appendHangs {
		n.after(100*time.Millisecond, n.append)
		return
	}
	n.appendPlanned = false
	if n.dying() {
		return
	}
	if err := n.step.Append(); err != nil {
		n.broken("append", err)
		return
	}
	if n.step.Full() {
		n.w.count("append without room")
		n.appendPlanned = true
		n.after(100*time.Millisecond, n.append)
	}
	if !n.dying() {
		n.plan()
	}
}

func (n *node) apply() {
	if n.lasting.applyHangs {
		n.after(100*time.Millisecond, n.apply)
		return
	}
	n.applyPlanned = false
	if n.dying() {
		return
	}
	if err := n.step.Apply(); err != nil {
		n.broken("apply", err)
		return
	}
	n.w.applied(n)
	if !n.dying() {
		n.plan()
	}
}

func (n *node) planKeep() {
	every := n.limits.MaintainEvery
	if every == 0 {
		every = time.Second
	}
	n.after(every, func() {
		if err := n.step.Maintain(); err != nil {
			n.broken("keep", err)
			return
		}
		if n.disk.real != nil {
			if _, err := n.step.Prepare(); err != nil {
				n.broken("prepare", err)
				return
			}
		}
		n.plan()
		n.planKeep()
	})
}

// broken crashes the node after a step has failed. Only an injected disk fault may cause that (K14).
func (n *node) broken(step string, err error) {
	if n.handleDiskError(step, err) || n.leaves(err) {
		return
	}
	if errors.Is(err, replica.ErrInstalled) { // a peer has supplied the commit index, and the node restarts with it
		n.w.count("commit index learned")
		n.w.logf("n%d begins anew: %v", n.id, err)
		n.crash(false)
		n.restartLater()
		return
	}
	if !n.diskFailing {
		n.w.fail("K14", "n%d: %s: %v", n.id, step, err)
	}
	n.w.count("fault of a disk")
	n.w.logf("n%d can't go on: %s: %v", n.id, step, err)
	n.crash(n.powerless)
	n.powerless = false
	if !n.held && n.w.chance(70) {
		n.disk.Heal()
		n.diskFailing = false
	}
	n.restartLater()
}

// dying counts one step towards a planned crash, and reports whether the node has crashed.
func (n *node) dying() bool {
	if n.dies == 0 {
		return false
	}
	n.dies--
	if n.dies > 0 {
		return false
	}
	n.crash(n.w.chance(20))
	n.restartLater()
	return true
}

func (n *node) restartLater() {
	if n.gone || n.recovering {
		return
	}
	incarnation := n.incarnation
	n.w.after(n.w.between(n.w.knobs.restart[0], n.w.knobs.restart[1]), func() {
		if n.incarnation == incarnation && !n.up {
			n.start()
		}
	})
}

// crash kills the process. If power is set, the whole machine goes off, so peers and clients get no reset.
func (n *node) crash(power bool) {
	if !n.up {
		return
	}
	n.w.logf("n%d dies%s", n.id, map[bool]string{true: ", with its machine"}[power])
	n.w.count("crash")
	n.up = false
	n.paused = false
	n.poweredOff = power
	n.incarnation++
	n.queue = nil
	n.hung = false
	n.wake.stop()
	conns := n.order
	n.order, n.conns = nil, map[uint64]*conn{}
	for _, s := range n.backlog {
		s.up.vanish()
		if power {
			s.down.vanish()
		} else {
			s.down.end(true)
		}
	}
	n.backlog = nil
	for _, c := range conns {
		c.over = true
		c.timer.stop()
		if power {
			c.s.up.vanish()
			c.s.down.vanish()
		} else {
			c.s.down.end(true)
		}
	}
	n.eachLink(func(l *link, outgoing bool) {
		if outgoing {
			l.drop()
			return
		}
		if power {
			l.silent()
			return
		}
		l.lose()
	})
	mayLose := n.lostData || power && n.disk.Unsynced() || n.flipped
	lies := n.disk.Unsynced()
	if power {
		n.disk.Crash()
	} else {
		n.disk.Kill()
	}
	if power || !lies {
		n.w.checkDisk(n, mayLose)
	}
	if power && lies {
		n.hold()
	}
	n.step = nil
	n.gateway = nil
	n.epoch = 0
	n.checkpoint = nil
}

// pause freezes the process. Its events wait until resume.
func (n *node) pause() {
	if n.up && !n.paused {
		n.paused = true
		n.w.count("pause")
		n.w.logf("n%d stands still", n.id)
	}
}

func (n *node) resume() {
	if !n.paused || n.lasting.frozen {
		return
	}
	n.w.logf("n%d goes on", n.id)
	n.paused = false
	queue, incarnation := n.queue, n.incarnation
	n.queue = nil
	for _, f := range queue {
		n.run(incarnation, f)
	}
}
