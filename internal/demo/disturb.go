package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
)

const (
	// downTime is how long a killed node stays down.
	downTime = 2 * time.Second
	// pauseTime is how long a node is stopped (SIGSTOP).
	pauseTime = 2 * time.Second
	// isolationTime is how long a node is cut off from the others.
	isolationTime = 5 * time.Second
	// readyTimeout is how long a node may take to become ready after an event.
	readyTimeout = 30 * time.Second
	// finalQuiet is the time at the end of production in which no scheduled event begins, so that the effects
	// of the last one are still seen under load.
	finalQuiet = 3 * time.Second
)

// disturb injects the seed's events and the live page's faults, one at a time, until the run's duration is
// over.
func (d *Demo) disturb(ctx context.Context) error {
	d.controls.set(func(s *settings) {
		s.running = true
		s.deadline = time.Now().Add(d.cfg.Duration)
		s.automatic = !d.cfg.NoKill
	})
	defer d.controls.set(func(s *settings) { s.running, s.waiting = false, faultRequest{} })
	plan := newSchedule(d.cfg.Seed, d.cfg.KillMin, d.cfg.KillMax)
	e := plan.next()
	for due := time.Now().Add(e.after); ; {
		if now := time.Now(); due.Before(now) {
			due = now // the previous event overran
		}
		s := d.controls.get()
		wake, scheduled := s.deadline, s.automatic && !due.After(s.deadline.Add(-finalQuiet))
		if scheduled {
			wake = due
		}
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-d.controls.changed:
			var wanted faultRequest
			d.controls.set(func(s *settings) { wanted, s.waiting = s.waiting, faultRequest{} })
			if wanted.Node != 0 {
				err = d.inject(ctx, wanted.Fault, func(*localcluster.Node) []*localcluster.Node {
					return d.cluster.Nodes()[wanted.Node-1 : wanted.Node]
				})
			}
		case <-time.After(time.Until(wake)):
			if !scheduled {
				return nil
			}
			err = d.inject(ctx, e.fault(), func(leader *localcluster.Node) []*localcluster.Node {
				return largestMinority(d.cluster.Nodes(), d.victim(e, leader), e.pick)
			})
			e = plan.next()
			due = due.Add(e.after)
		}
		if err != nil {
			return err
		}
	}
}

// wait sleeps for the given time. It returns ctx's error if ctx ends first.
func wait(ctx context.Context, long time.Duration) error {
	timer := time.NewTimer(long)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// inject injects a fault into the nodes that choose returns, and waits until all nodes are ready again.
func (d *Demo) inject(
	ctx context.Context, fault string, choose func(leader *localcluster.Node) []*localcluster.Node,
) error {
	limited, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	leader, err := d.cluster.Leader(limited)
	if err != nil {
		return err
	}
	switch victims := choose(leader); fault {
	case faultFreeze:
		err = d.pause(ctx, victims, leader)
	case faultIsolate:
		err = d.isolate(ctx, victims[0], leader)
	default:
		err = d.kill(ctx, victims, leader)
	}
	if err != nil {
		return err
	}
	limited, cancel = context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return d.cluster.WaitReady(limited)
}

// largestMinority returns first and as many other nodes as the cluster can lose with it. pick chooses them.
func largestMinority(all []*localcluster.Node, first *localcluster.Node, pick int) []*localcluster.Node {
	victims := []*localcluster.Node{first}
	others := slices.DeleteFunc(slices.Clone(all), func(n *localcluster.Node) bool { return n == first })
	for i := range len(all)/2 - 1 {
		victims = append(victims, others[(pick/len(all)+i)%len(others)])
	}
	return victims
}

// victim returns the node that an event hits.
func (d *Demo) victim(e event, leader *localcluster.Node) *localcluster.Node {
	all := d.cluster.Nodes()
	nodes := len(all)
	switch e.kind {
	case killFollower:
		return all[(leader.ID+e.pick%(nodes-1))%nodes] // IDs start at 1, so this is never the leader
	case killWorkersNode:
		if addr := d.workerAddrs[e.pick%workers].Load(); addr != nil {
			if n := d.cluster.ByAMQP(*addr); n != nil {
				return n
			}
		}
		return leader
	case pauseNode:
		return all[e.pick%nodes]
	case killLeader:
	}
	return leader
}

// workersOn returns the workers that are connected to n.
func (d *Demo) workersOn(n *localcluster.Node) (at []int) {
	for i := range d.workerAddrs {
		if addr := d.workerAddrs[i].Load(); addr != nil && *addr == n.AMQP {
			at = append(at, i)
		}
	}
	return at
}

// hit describes a node just before a fault.
type hit struct {
	*localcluster.Node
	pid     int
	leads   bool
	workers []int
}

// signal sends sig to all victims in quick succession.
func (d *Demo) signal(victims []*localcluster.Node, leader *localcluster.Node, sig syscall.Signal) ([]hit, error) {
	var hits []hit
	for _, n := range victims {
		hits = append(hits, hit{n, n.PID(), n == leader, d.workersOn(n)})
	}
	for _, n := range victims {
		if err := n.Signal(sig); err != nil {
			return nil, fmt.Errorf("sending signal %d to node %d: %w", sig, n.ID, err)
		}
	}
	return hits, nil
}

// kill kills the nodes together, restarts them after downTime, and waits until they are ready.
func (d *Demo) kill(ctx context.Context, victims []*localcluster.Node, leader *localcluster.Node) error {
	for _, n := range victims {
		d.network.down(n.ID)
	}
	hits, err := d.signal(victims, leader, syscall.SIGKILL)
	if err != nil {
		return err
	}
	defer d.mark(faultKill, hits)()
	signalled := time.Now()
	for _, h := range hits {
		d.kills.Add(1)
		if h.leads {
			d.watch.start(watchFailover, signalled, anyWorker)
		}
		for _, w := range h.workers {
			d.watch.start(watchWorkersNode, signalled, w)
		}
		d.logf("kill -9 node %d (pid %d): %s", h.ID, h.pid, role(h.leads, h.workers))
	}
	for _, n := range victims {
		n.Wait()
	}
	if err := wait(ctx, downTime); err != nil {
		return err
	}
	for _, n := range victims {
		if err := errors.Join(n.Start(), d.network.up(n.ID)); err != nil {
			return err
		}
	}
	begun := time.Now()
	limited, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for _, n := range victims {
		if err := n.WaitReady(limited); err != nil {
			return err
		}
		d.logf("node %d is back (pid %d), ready after %.2f s", n.ID, n.PID(), time.Since(begun).Seconds())
	}
	return nil
}

// pause stops the nodes' processes for pauseTime. Their connections stay open, but silent.
func (d *Demo) pause(ctx context.Context, victims []*localcluster.Node, leader *localcluster.Node) error {
	if !localcluster.CanFreeze {
		d.logf("no node is frozen, because this system cannot stop a process")
		return nil
	}
	hits, err := d.signal(victims, leader, localcluster.Freeze)
	if err != nil {
		return err
	}
	defer d.mark(faultFreeze, hits)()
	stopped := time.Now()
	for _, h := range hits {
		d.pauses.Add(1)
		d.watch.startFor(watchPause, stopped, h)
		d.logf("kill -STOP node %d (pid %d) for %v: %s", h.ID, h.pid, pauseTime, role(h.leads, h.workers))
	}
	err = wait(ctx, pauseTime)
	_, resumed := d.signal(victims, leader, localcluster.Thaw)
	return errors.Join(err, resumed)
}

// isolate cuts a node off from the others for a while. Its clients still reach it.
func (d *Demo) isolate(ctx context.Context, victim, leader *localcluster.Node) error {
	h := hit{victim, victim.PID(), victim == leader, d.workersOn(victim)}
	defer d.mark(faultIsolate, []hit{h})()
	defer d.network.isolate(victim.ID)()
	d.isolations.Add(1)
	d.watch.startFor(watchIsolation, time.Now(), h)
	d.logf("isolate node %d (pid %d) for %v: %s", h.ID, h.pid, isolationTime, role(h.leads, h.workers))
	return wait(ctx, isolationTime)
}

// role describes a node for the progress lines.
func role(leads bool, workers []int) string {
	text := "a follower"
	if leads {
		text = "the leader"
	}
	for i, w := range workers {
		if i == 0 {
			text += ", serving worker"
		}
		text += fmt.Sprintf(" %d", w+1)
	}
	return text
}
