package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// secondSite is the site that the operator adds in a run with Config.Standby.
const secondSite = "dr"

// planStandby plans a site of one or three standbys, and usually switchovers to it and back.
func (o *operator) planStandby() {
	w, size := o.w, 3
	if w.chance(30) {
		size = 1
	}
	w.singleVoter = size == 1 || len(w.nodes) == 1
	o.site = secondSite
	for range size {
		o.join(nil)
	}
	for _, site := range []string{secondSite, command.MainSite, secondSite}[:w.rng.IntN(4)] {
		o.steps = append(o.steps, func() { o.switchover(site, 20) })
	}
}

// switchover asks for a switchover, and tries again while a member of the site is down.
func (o *operator) switchover(site string, tries int) {
	w := o.w
	o.switched = true
	w.logf("the operator switches over to %s", site)
	o.ask(func() command.Command { return &command.Switchover{Site: site} }, func(e command.Effect) {
		switch {
		case e.Refusal == nil:
			w.count("switchover to " + site)
		case e.Refusal.Condition != command.CondPrecondition:
			w.fail("K10", "a switchover is refused: %s", e.Refusal.Description)
		case tries > 0 && !w.windingDown:
			w.count("switchover refused")
			w.after(200*time.Millisecond, func() { o.switchover(site, tries-1) })
			return
		}
		o.done()
	})
}

// checkSites checks that all voters are at one site, and at the second only if the operator has asked for that (K8).
func (w *cluster) checkSites(m *state.Machine, c *state.Configuration) {
	if !w.cfg.Standby {
		return
	}
	first, _ := m.Member(c.Voters[0])
	for _, id := range c.Voters {
		if x, _ := m.Member(id); x.Site != first.Site || x.Site == secondSite && !w.operator.switched {
			w.fail("K8", "the voters are %v, although n%d is at the site %s", c.Voters, id, x.Site)
		}
	}
}

// activeMembers returns the members of the active site.
func activeMembers(m *state.Machine) []state.MemberInfo {
	return slices.DeleteFunc(m.Members(), func(x state.MemberInfo) bool { return x.Standby })
}

// loseSite ends a run with two sites. While clients commit, the standbys are cut off one after another, and then the
// active site is destroyed. The promoted site must come to serve, and answer no outcome falsely.
func (w *simulation) loseSite() {
	c := w.cluster
	if w.knobs.real { // the recovery of the other standbys needs Disk.Restore, which only fake disks have
		return
	}
	if !w.cfg.Standby || w.fatal != "" || len(w.violations) > 0 || len(c.dead) > 0 || c.unsettled() != "" {
		return
	}
	standbys := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool {
		return !n.up || n.lostData || !n.step.Status().Standby
	})
	if len(standbys) == 0 || len(standbys) != len(c.machine().Members())-len(activeMembers(c.machine())) {
		return
	}
	w.workload.killAll()
	w.windingDown = false
	before := len(w.checker.history.txs)
	w.workload.newProducer("last-p", "a", 200)
	w.workload.newMover("last-t", "a", []string{"b"}, 200)
	for _, n := range standbys {
		w.after(w.between(200*time.Millisecond, time.Second), func() { n.eachLink(func(l *link, _ bool) { l.block() }) })
	}
	c.runUntil(w.now+1200*time.Millisecond, nil)
	w.logf("the active site burns down")
	w.workload.killAll()
	for _, n := range c.nodes {
		if !slices.Contains(standbys, n) {
			n.crash(true)
			n.gone = true
		}
	}
	c.promote(standbys)
	for _, n := range standbys {
		w.injector.reconnect(n)
	}
	c.settleMembers()
	if m := c.machine(); m == nil || len(m.Members()) != len(standbys) {
		w.fail("K10", "the promoted site has not kept its %d members", len(standbys))
	}
	w.askAfterPromotion(w.checker.history.txs[before:])
	w.checkPromotedRecords(standbys)
}

func (w *workload) killAll() {
	for _, a := range w.agents {
		a.die(false)
	}
}

// promote does what a promotion does to the standbys' directories. The chosen log must have every committed entry
// that any standby has (K9).
func (w *cluster) promote(standbys []*node) {
	var all []replica.Position
	for _, n := range standbys {
		all = append(all, n.step.Position())
	}
	chosen := w.nodeAt(int(replica.MostAdvanced(all).Node))
	w.count("promotion")
	w.logf("n%d is promoted", chosen.id)
	last := len(chosen.durable.entries)
	if last < len(w.committed) {
		w.count("promotion loses entries")
		if w.holdsAny(standbys, uint64(last)+1) {
			w.fail("K9", "n%d is promoted without entry %d, which another standby has", chosen.id, last+1)
		}
	}
	if err := chosen.disk.flush(); err != nil { // the old configurations must not be applied again
		w.fail("K14", "n%d can't flush its state: %v", chosen.id, err)
	}
	for _, n := range standbys {
		n.crash(false)
	}
	w.committed, w.entries = w.committed[:min(last, len(w.committed))], w.entries[:last]
	clear(w.digests)
	clear(w.leaders)
	w.initialVoters = []command.NodeID{command.NodeID(chosen.id)}
	w.configs = []configured{{0, state.Configuration{Voters: w.initialVoters}}}
	w.timeline++
	w.operator.joined = nil
	w.operator.switched = true
	w.lossy = nil
	chosen.start()
	for _, n := range standbys {
		if n != chosen {
			n.durable, n.recovering = durableLog{}, true
			n.ask([16]byte{byte(n.id)})
		}
	}
}

// holdsAny reports whether one of the nodes has a committed entry on disk.
func (w *cluster) holdsAny(nodes []*node, index uint64) bool {
	return slices.ContainsFunc(nodes, func(n *node) bool { return n.durable.has(index, w.committed[index-1]) })
}

// askAfterPromotion asks for the outcomes of transactions of the old timeline. An answer must be "expired", or what
// the client was told (K5).
func (w *simulation) askAfterPromotion(txs []*txn) {
	for _, t := range txs {
		if !t.named || t.decided == pending || len(w.violations) > 0 {
			continue
		}
		answered := false
		query := func() command.Command { return &command.Outcome{Tx: command.TxID(t.id), Decide: true} }
		w.cluster.operator.ask(query, func(e command.Effect) {
			answered = true
			w.count("outcome asked after a promotion")
			if e.Outcome != command.TxExpired && (e.Outcome == command.TxCommitted) != (t.decided == done) {
				w.fail("K5", "%s was %v, and the promoted site answers %v", t.name, t.decided, e.Outcome)
			}
		})
		w.cluster.runUntil(w.now+askBound, func() bool { return answered })
		if !answered {
			w.fail("K10", "%s: the promoted site gives no outcome", t.name)
		}
	}
}
