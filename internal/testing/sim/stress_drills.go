package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// stressDrills plays the sequences of faults that belong to a [Stress]. A drill does nothing if the nodes that it needs
// are not healthy.
type stressDrills struct {
	*injector
	traffic *steadyTraffic
}

// plan schedules a drill for a moment of the run.
func (d *stressDrills) plan(at time.Duration, drill func()) {
	d.then(at-d.now, drill)
}

// then schedules the next part of a drill, unless the faults end first.
func (d *stressDrills) then(pause time.Duration, f func()) {
	d.after(pause, func() {
		if !d.healed {
			f()
		}
	})
}

// roles returns the leader and the other healthy voters, those with the fewest clients first. There are none unless
// the leader is healthy too.
func (d *stressDrills) roles() (leader *node, followers []*node) {
	c := d.cluster
	leader = c.leader()
	if !leader.leads || !leader.healthy() {
		return leader, nil
	}
	for _, id := range c.configs[len(c.configs)-1].Voters {
		if n := c.nodeAt(int(id)); n != nil && n != leader && n.healthy() {
			followers = append(followers, n)
		}
	}
	slices.SortStableFunc(followers, func(a, b *node) int { return len(a.order) - len(b.order) })
	return leader, followers
}

// sendAt has a node's steady sender send now.
func (d *stressDrills) sendAt(n *node) {
	if n.id <= len(d.traffic.senders) {
		d.traffic.senders[n.id-1].sendPadded(0)
	}
}

// reelect passes the leadership to a third node and back, while a follower's record is on its way and that follower is
// paused. It wakes up to the same leader, which has dropped the record.
func (d *stressDrills) reelect() {
	leader, followers := d.roles()
	if len(followers) < 2 {
		return
	}
	follower, third := followers[0], followers[1]
	way := d.cluster.link(follower, leader)
	way.block()
	d.after(time.Second, way.unblock)
	d.sendAt(follower)
	d.then(100*time.Millisecond, func() {
		d.cluster.pauseNode(follower, 1200*time.Millisecond)
		d.handOver(leader, third, func() {
			way.unblock()
			d.handOver(third, leader, func() {
				d.count("same leader elected again")
				d.then(150*time.Millisecond, follower.resume)
			})
		})
	})
}

// handOver transfers the leadership, and calls next once that has happened.
func (d *stressDrills) handOver(from, to *node, next func()) {
	from.run(from.incarnation, func() {
		from.step.Transfer(command.NodeID(to.id))
		from.kick()
	})
	d.await(func() bool { return to.up && to.leads }, next)
}

// loseRecord drops a follower's next frame of records, without breaking its connection.
func (d *stressDrills) loseRecord() {
	_, followers := d.roles()
	if len(followers) == 0 {
		return
	}
	d.cluster.sent = func(l *link, stream int, _ []byte) bool {
		if d.healed || l.from != followers[0] || stream != 0 {
			return false
		}
		d.count("record lost in a busy cluster")
		d.logf("a frame from n%d to n%d is lost", l.from.id, l.to.id)
		d.cluster.sent = nil
		return true
	}
}

// refuseDials makes a living node refuse the connections of one peer, or of all. Its own connections stay open.
func (d *stressDrills) refuseDials() {
	n := d.cluster.anyNode()
	if d.chance(50) {
		n = d.cluster.leader()
	}
	one, all := d.cluster.anyNode(), d.chance(50)
	lasts := d.between(20*time.Millisecond, 3*time.Second)
	n.eachLink(func(l *link, outgoing bool) {
		if !outgoing && (all || l.from == one) {
			l.refuse(lasts)
		}
	})
}

// refuse breaks the link, and refuses its dials for a while.
func (l *link) refuse(lasts time.Duration) {
	l.w.count("living node refuses dials")
	l.w.logf("n%d refuses the dials of n%d for %v", l.to.id, l.from.id, lasts)
	l.refusesUntil = l.w.now + lasts
	l.lose()
}

// refuseLearner lets a learner and the leader refuse each other for a moment. The learner's Raft step is late, so it
// handles the refusal together with the leader's next heartbeat.
func (d *stressDrills) refuseLearner() {
	c := d.cluster
	leader, learners := c.leader(), c.configs[len(c.configs)-1].Learners
	if len(learners) == 0 {
		return
	}
	learner := c.nodeAt(int(learners[0]))
	if learner == nil || learner == leader {
		return
	}
	d.await(func() bool { return learner.healthy() && !learner.raftPlanned }, func() {
		d.count("learner is refused by its leader")
		learner.raftPlanned = true
		learner.after(450*time.Millisecond, learner.steps.raft)
		c.link(learner, leader).refuse(20 * time.Millisecond)
		c.link(leader, learner).refuse(20 * time.Millisecond)
	})
}

// closeAmongLargeSends fills a node's window, and breaks a connection that has two large sends waiting. Another large
// send then gets between those two. The client's next connection must wait for all of them.
func (d *stressDrills) closeAmongLargeSends() {
	n := d.cluster.anyNode()
	first := d.traffic.addSender(n)
	closing := d.traffic.addSender(n)
	last := d.traffic.addSender(n)
	steps := []func(){
		func() {
			d.hangDisk(n, time.Second)
			first.sendPadded(1550 << 10)
		},
		func() {
			closing.sendPadded(260<<10 + d.rng.IntN(40<<10))
			closing.sendPadded(260<<10 + d.rng.IntN(40<<10))
		},
		func() {
			if closing.a.sock != nil && closing.open > 0 {
				d.count("connection closed among large sends")
				closing.a.sock.cut()
			}
		},
		func() { last.sendPadded(1200<<10 + d.rng.IntN(600<<10)) },
	}
	for i, step := range steps {
		d.then(500*time.Millisecond+time.Duration(i)*200*time.Millisecond, step)
	}
}

// shrinkUnderLoad removes both followers, and has the leader forget that the change is committed. The leader then needs
// their votes, which they refuse because their logs are longer. It must learn the commit index from them.
func (d *stressDrills) shrinkUnderLoad() {
	leader, followers := d.roles()
	if len(followers) != 2 {
		return
	}
	c := d.cluster
	going := []command.NodeID{command.NodeID(followers[0].id), command.NodeID(followers[1].id)}
	slices.Sort(going)
	flood := d.traffic.addSender(leader)
	d.then(300*time.Millisecond, func() { // the sender has credit by then
		c.operator.going = true
		c.operator.remove(going...)
	})
	d.await(func() bool { return c.configs[len(c.configs)-1].Joint() }, func() {
		for _, n := range followers {
			d.hangDisk(n, drillTimeout)
		}
		flood.sendPadded(1600 << 10)
		d.forgetEndOfChange(leader, followers)
	})
}

// forgetEndOfChange waits until the leader has stored the entry that ends a joint configuration. The leader then stores
// and applies nothing more, and the followers' disks work again. It crashes once they have applied that entry and
// stored a later one.
func (d *stressDrills) forgetEndOfChange(leader *node, followers []*node) {
	joint := d.cluster.configs[len(d.cluster.configs)-1].index
	hasEnd := func() bool {
		later := leader.durable.entries[min(int(joint), len(leader.durable.entries)):]
		return slices.ContainsFunc(later, func(e stored) bool { return e.kind == confChange })
	}
	lags := func(n *node) bool {
		end := len(leader.durable.entries)
		return !n.up || n.step.Status().Applied < uint64(end) || len(n.durable.entries) <= end
	}
	d.await(hasEnd, func() {
		d.hangDisk(leader, time.Second)
		leader.lasting.applyHangs = true
		d.after(time.Second, func() { leader.lasting.applyHangs = false })
		for _, n := range followers {
			n.hung = false
		}
		d.await(func() bool { return !slices.ContainsFunc(followers, lags) }, func() {
			d.count("leader forgets the end of a change")
			leader.crash(false)
			leader.restartAtOnce()
		})
	})
}
