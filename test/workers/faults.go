package workers

import (
	"sync"
	"syscall"

	"github.com/oncemq/oncemq/internal/testkit/faultproxy"
	"github.com/oncemq/oncemq/test/cluster"
)

// Recognizer finds the commits in the bytes of one connection. It gets all bytes of both directions, in pieces of any
// size, and must not modify them. Calls do not overlap.
type Recognizer interface {
	// Commit reads bytes from the worker, and reports whether they complete a request to commit.
	Commit(b []byte) bool
	// Reply reads bytes from the node, and reports whether they complete the reply to the latest commit.
	Reply(b []byte) bool
}

// fault is what happens to one commit.
type fault struct {
	name string
	// atReply makes the fault wait for the commit's reply. cut drops the commit or that reply, and the connection.
	atReply, cut bool
	// killOwn kills the worker's node, and killLeader the leader.
	killOwn, killLeader bool
}

var killFaults = []fault{
	{name: "kill the worker's node instead of its reply", atReply: true, cut: true, killOwn: true},
	{name: "kill the leader while the commit is on its way", killLeader: true},
	{name: "kill the worker's node before the commit arrives", cut: true, killOwn: true},
	{name: "kill the worker's node as it replies", atReply: true, killOwn: true},
}

// faults returns the plan's faults, with the kinds interleaved.
func (p Plan) faults() (all []fault) {
	for i := range max(p.Kills, p.CutReplies, p.CutCommits) {
		if i < p.CutReplies {
			all = append(all, fault{name: "cut the reply", atReply: true, cut: true})
		}
		if i < p.CutCommits {
			all = append(all, fault{name: "cut the commit", cut: true})
		}
		if i < p.Kills {
			all = append(all, killFaults[i%len(killFaults)])
		}
	}
	return all
}

// trap is a fault that waits for its commit.
type trap struct {
	fault
	skip   int // the commits that may still pass
	leader *cluster.Node
	sprung chan *cluster.Node // receives the killed node, or nil
}

// traps holds the trap that the connections of all proxies share.
type traps struct {
	mu      sync.Mutex // also guards all filters
	waiting *trap
}

func (t *traps) set(f fault, skip int, leader *cluster.Node) *trap {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting = &trap{fault: f, skip: skip, leader: leader, sprung: make(chan *cluster.Node, 1)}
	return t.waiting
}

// filter springs traps on one connection.
type filter struct {
	traps      *traps
	node       *cluster.Node
	recognizer Recognizer
	caught     *trap // waits for the reply to its commit
}

// Pass forwards b, unless a trap drops it.
func (f *filter) Pass(d faultproxy.Direction, b []byte) (forward []byte, cut bool) {
	f.traps.mu.Lock()
	defer f.traps.mu.Unlock()
	if d == faultproxy.ToClient {
		if f.recognizer.Reply(b) && f.caught != nil {
			return f.spring(b)
		}
		return b, false
	}
	t := f.traps.waiting
	if !f.recognizer.Commit(b) || t == nil {
		return b, false
	}
	if t.skip--; t.skip >= 0 {
		return b, false
	}
	if f.caught, f.traps.waiting = t, nil; t.atReply {
		return b, false
	}
	return f.spring(b)
}

func (f *filter) spring(b []byte) (forward []byte, cut bool) {
	t := f.caught
	f.caught = nil
	var victim *cluster.Node
	if t.killOwn {
		victim = f.node
	} else if t.killLeader {
		victim = t.leader
	}
	if victim != nil {
		victim.Signal(syscall.SIGKILL)
	}
	t.sprung <- victim
	if t.cut {
		return nil, true
	}
	return b, false
}

// Closed passes a trap on to the next commit if the connection ended before the reply.
func (f *filter) Closed() {
	f.traps.mu.Lock()
	defer f.traps.mu.Unlock()
	if f.caught != nil {
		f.traps.waiting = f.caught
	}
}
