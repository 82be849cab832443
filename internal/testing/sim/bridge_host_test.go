package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/bridge"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/client"
)

// bridgeHost runs the bridge on one node, as package host does. It is slower to notice that it no longer leads, and a
// frozen node's bridge goes on, so that two nodes often work for the bridge at once.
type bridgeHost struct {
	home, away *workload // the cluster of the node, and the other one
	third      *workload // the cluster that a list with wrongHost reaches
	n          *node
	runs       *bridge.Runs
	current    *hostedBridge
	highest    *uint64 // the highest run that has moved messages on any node
}

// wrongHost marks a list of hosts as that of a third cluster.
const wrongHost = "n9:5672"

// hostedBridge connects a bridge's clients to the simulated network.
type hostedBridge struct {
	*bridge.Bridge
	h           *bridgeHost
	cfg         bridge.Config
	incarnation int
	ends        [2]*bridgeEnd
	timer       timer
	stepping    bool
	late        bool // a higher run was moving messages before its current one began
}

// bridgeEnd adapts one client of a run to its agent.
type bridgeEnd struct {
	*goMachine
	b *hostedBridge
}

func (e *bridgeEnd) events() bool        { e.b.step(); return false }
func (e *bridgeEnd) deadline() time.Time { return time.Time{} }

func (h *bridgeHost) poll() {
	w, n := h.home, h.n
	w.after(w.between(50*time.Millisecond, 200*time.Millisecond), h.poll)
	if h.current != nil && h.current.step() {
		h.current = nil
	}
	if !n.up || n.paused {
		return
	}
	var info *state.BridgeInfo
	if all := n.step.Machine().Bridges(n.wall()); n.leads && len(all) > 0 && all[0].State.Active() {
		info = &all[0]
	}
	if term := n.step.Status().Term; h.runs == nil || n.leads && h.runs.Term != term {
		h.runs = &bridge.Runs{Term: term}
	}
	switch b := h.current; {
	case b != nil && info != nil && !b.cfg.Outdated(info) && b.cfg.Runs == h.runs:
		if report := b.Status().Report(info, command.NodeID(n.id), began.Add(w.now)); report != nil {
			_ = n.step.Request(report, func(command.Effect, error) {}) // the next poll repeats it
			n.kick()
		}
	case b != nil:
		linger := time.Duration(0)
		if !n.leads && !w.healed {
			w.count("bridge outlives its leadership")
			linger = w.between(0, 4*time.Second)
		}
		h.current = nil
		w.after(linger, func() { b.Stop(began.Add(w.now)); b.step() })
	case info != nil:
		local := n.id
		if w.chance(50) && !w.healed { // so that it reaches its cluster even if its own node is cut off
			local = w.cluster.anyNode().id
		}
		cfg := bridge.Config{BridgeInfo: *info, Local: address(local), Runs: h.runs, Seed: w.rng.Uint64()}
		h.current = &hostedBridge{Bridge: bridge.New(cfg), h: h, cfg: cfg, incarnation: n.incarnation}
		h.current.timer.run = func(b *hostedBridge) func() { return func() { b.step() } }(h.current)
		w.logf("n%d runs the bridge, which is %s", n.id, info.State)
		h.current.step()
	}
}

// step lets the bridge work, and reports whether its process has died.
func (b *hostedBridge) step() (dead bool) {
	w, n := b.h.home, b.h.n
	dead = n.incarnation != b.incarnation
	if b.stepping {
		return dead
	}
	b.stepping = true
	defer func() { b.stepping = false }()
	if !dead {
		was := b.Status()
		b.Step(began.Add(w.now))
		if b.Status() != was {
			w.logf("the bridge on n%d: %+v", n.id, b.Status())
			w.count("bridge " + b.Status().State.String())
			b.checkFencing(was)
		}
	}
	for side, e := range b.ends {
		c := b.Client(bridge.Side(side))
		if e != nil && (dead || e.c != c) {
			e.a.die(dead && n.poweredOff)
			b.ends[side] = nil
		}
		switch {
		case dead || c == nil:
		case b.ends[side] == nil:
			b.connect(bridge.Side(side), c)
		case c.HasOutput() && !e.a.stuck && !e.a.busy || serialOf(c) != e.a.serial:
			w.after(0, e.a.pump)
		}
	}
	if due := b.Deadline(); !dead && !b.Done() && (!due.IsZero() || b.Client(bridge.Source) == nil) {
		b.timer.set(w.kernel, max(due.Sub(began), w.now+time.Microsecond))
	}
	return dead
}

// checkFencing fails the simulation if a run gets to move messages although it began after a higher one did (C12).
func (b *hostedBridge) checkFencing(was bridge.Status) {
	now := b.Status()
	if now.Run != was.Run {
		b.late = now.Run < *b.h.highest
	}
	if now.State != command.BridgeRunning || was.State == now.State {
		return
	}
	*b.h.highest = max(*b.h.highest, now.Run)
	if b.late {
		b.h.home.fail("K8", "n%d moves messages although it has lost the bridge", b.h.n.id)
	}
}

func serialOf(c *client.Client) uint32 {
	serial, _ := c.Socket()
	return serial
}

func (b *hostedBridge) connect(side bridge.Side, c *client.Client) {
	a := &agent{w: b.h.away, name: "bridge-" + side.String(), user: b.cfg.User}
	if slices.Contains(b.cfg.End(side).Hosts, wrongHost) {
		a.w = b.h.third
	}
	if b.cfg.End(side).Local() {
		a.w, a.user = b.h.home, command.BridgePrincipal
	}
	b.ends[side] = &bridgeEnd{&goMachine{a: a, c: c}, b}
	a.m = b.ends[side]
	a.w.after(0, a.pump)
}
