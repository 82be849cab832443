package workers

import (
	"syscall"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// ordersPerFault is how many orders are sent at a time. A fault hits one, and the worker may have buffered the others.
const ordersPerFault = 5

// inject lets skip commits pass, and hits the next one with f.
func (r *run) inject(f fault, skip int) {
	r.Helper()
	if r.consumers > 0 {
		r.awaitConsumers(r.consumers)
	}
	r.order(ordersPerFault)
	if r.shuffled {
		skip = 0 // the trap counts commits that arrive together as one, so it could run out of orders
	}
	trap := r.site.traps.set(f, skip)
	r.worker.serve("the fault has happened", trap.sprung.Load)
}

// cut loses that many commits, and as many replies.
func (r *run) cut(times int) {
	for i := range 2 * times {
		r.inject(fault{atReply: i%2 == 0, cut: true}, i%3)
		r.worker.drain()
	}
}

// kill kills that many nodes, each at another stage of a commit. The worker must go on before the node is back.
func (r *run) kill(times int) {
	stages := []fault{{atReply: true, cut: true}, {}, {cut: true}, {atReply: true}}
	for i := range times {
		f := stages[i%len(stages)]
		victim := r.site.Leader()
		f.act = func(own *cluster.Node) {
			if f.cut || f.atReply {
				victim = own
			}
			killNode(victim)
		}
		r.inject(f, i%3)
		r.worker.drain()
		r.restart(victim)
	}
}

// killNode also closes the proxy's port, because some clients leave a node only if they cannot connect.
func killNode(n *cluster.Node) {
	n.Proxy.StopListening()
	n.Signal(syscall.SIGKILL)
}

func (r *run) restart(nodes ...*cluster.Node) {
	for _, n := range nodes {
		n.Wait()
		n.Start()
	}
	for _, n := range nodes {
		n.WaitReady()
		r.check(n.Proxy.Listen())
	}
}

// times returns a number of faults. Usually only the Go client meets more than one. A nightly run has fewer
// for stock clients, which take seconds for each failover.
func (r *run) times(usual, nightly int) int {
	if r.client != goClient {
		usual = 1
	}
	if !r.client.ours {
		nightly /= 4
	}
	return testkit.ByNight(usual, nightly)
}

func losesCommits(r *run) {
	r.start()
	r.cut(r.times(3, 40))
}

func outlastsKills(r *run) {
	r.start()
	r.kill(r.times(4, 50))
}

func runsThreadsUnderFaults(r *run) {
	r.shuffled = true
	if !r.client.ours {
		r.consumers = 8 // a core client that is cut while it restores its sessions waits 30 s for each
	}
	r.start("workers=8", "prefetch=5")
	r.order(50)
	r.cut(r.times(1, 50))
	r.order(50)
	r.kill(r.times(1, 40))
}

// commitInto has a new worker commit two sends, which meet the fault. The worker need not learn that outcome.
func (r *run) commitInto(f fault) {
	r.Helper()
	r.shuffled = true
	r.order(ordersPerFault)
	w := r.start()
	trap := r.site.traps.set(f, 0)
	w.await("the fault has happened", func() bool {
		if len(w.waiting) > 0 {
			a := w.take().send().send()
			a.mayStayUnknown = true
			if r.client.has(ownCommit) {
				a.do("commit")
			}
			a.do("return")
		}
		return trap.sprung.Load()
	})
}

func interruptsCommits(r *run) {
	for _, f := range []fault{{}, {atReply: true}, {cut: true}, {atReply: true, cut: true}} {
		f.act = func(*cluster.Node) { r.worker.say("interrupt") }
		r.commitInto(f)
		r.worker.awaitStopping()
		r.worker.stop()
	}
}

func losesConnectionInHandler(r *run) {
	r.order(ordersPerFault)
	a := r.start().next(1).send().sync()
	for _, n := range r.site.Nodes {
		n.Proxy.Cut()
	}
	r.pass(1000) // a client that reconnects in the background has done so
	a.succeed()
}

func stopsInOutage(r *run) {
	r.commitInto(fault{atReply: true, cut: true, act: func(*cluster.Node) {
		for _, n := range r.site.Nodes {
			n.Proxy.StopListening()
		}
	}})
	r.worker.say("interrupt")
	r.worker.awaitStopping()
	r.worker.stop()
	for _, n := range r.site.Nodes {
		r.check(n.Proxy.Listen())
	}
}

func leavesFrozenNode(r *run) {
	w := r.start()
	r.inject(fault{act: func(own *cluster.Node) {
		r.site.frozen.Store(own)
		own.Signal(syscall.SIGSTOP)
	}}, 1)
	defer r.site.frozen.Load().Signal(syscall.SIGCONT) // the node then reads the commit
	w.drain()
}

func outlastsLostMajority(r *run) {
	r.lostMajority = true
	w := r.start()
	var survivor *cluster.Node
	r.inject(fault{act: func(own *cluster.Node) {
		survivor = own
		for _, n := range r.site.Others(own) {
			killNode(n)
		}
	}}, 1)
	connections := survivor.Proxy.Accepted()
	w.serve("the worker looks for another node", func() bool { return survivor.Proxy.Accepted() > connections })
	w.awaitOwnReport()
	r.restart(r.site.Others(survivor)...)
}
