package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

const (
	// requestBound is how long a node of a healthy majority may take to answer a request, apart from the time that the
	// requests before it need.
	requestBound = 10 * time.Second
	// stallGap is a pause between two Raft steps that shows that the process did not run.
	stallGap = 500 * time.Millisecond
)

// timedReplica is the replica that a node's gateway uses. It checks that each proposal and each read barrier is
// answered in time (K10), and that a new connection follows the commands of those that closed before it (K4).
type timedReplica struct {
	*replica.Stepper
	n *node

	open      []*request    // oldest first; only the first is sure to be unanswered
	steppedAt time.Duration // when the last Raft step ran
	excusedAt time.Duration // when the node last had a reason not to answer
}

// request is one proposal or read barrier.
type request struct {
	at       time.Duration
	turns    int  // how many entries may have to pass until it is answered, without those of other nodes
	closes   bool // it ends its connection
	answered bool
}

// Propose implements gateway.Log.
func (r *timedReplica) Propose(body []byte) bool {
	var closed []*request
	if command.BodyHas(body, command.KindConnOpen) {
		closed = slices.DeleteFunc(slices.Clone(r.open), func(q *request) bool { return !q.closes })
	}
	q := r.begin((r.Backlog() + len(body)) / command.MaxPartBytes)
	q.closes = command.BodyHas(body, command.KindConnEnd)
	if r.LargeBacklog() > 0 {
		r.n.w.count("request beside a waiting large body")
	}
	q.answered = !r.ProposeThen(body, func(err error) {
		q.answered = true
		if err == nil && slices.ContainsFunc(closed, func(end *request) bool { return !end.answered }) {
			r.n.w.fail("K4", "n%d opens a connection before the last commands of one that closed earlier", r.n.id)
		}
	})
	return !q.answered
}

// Barrier implements gateway.Log.
func (r *timedReplica) Barrier(done func(ok bool)) {
	q := r.begin(0)
	r.Stepper.Barrier(func(ok bool) {
		q.answered = true
		done(ok)
	})
}

// begin records a request that has to wait for that many parts of large bodies.
func (r *timedReplica) begin(parts int) *request {
	q := &request{at: r.n.w.now, turns: len(r.open) + parts + 1}
	r.open = append(r.open, q)
	return q
}

// checkDeadline judges the oldest request. Call it after each Raft step.
func (r *timedReplica) checkDeadline() {
	w := r.n.w
	if w.now-r.steppedAt > stallGap {
		r.excusedAt = w.now
	}
	r.steppedAt = w.now
	for len(r.open) > 0 && r.open[0].answered {
		r.open = r.open[1:]
	}
	if len(r.open) == 0 || w.now-r.open[0].at < time.Second {
		return
	}
	if len(r.n.order) == 0 || !w.inHealthyMajority(r.n) { // without clients, nobody waits
		r.excusedAt = w.now
	}
	oldest := r.open[0]
	waited := w.now - max(oldest.at, r.excusedAt)
	if waited > requestBound+time.Duration(oldest.turns*len(w.nodes))*w.slowestEntry() {
		w.fail("K10", "n%d has not answered a request for %v, in a healthy majority; %s",
			r.n.id, waited.Round(time.Millisecond), w.describe())
		w.fatal = "deadline"
	}
}

// slowestEntry returns how long healthy nodes can take to commit and apply one entry.
func (w *cluster) slowestEntry() time.Duration {
	k := &w.knobs
	return 2*k.nodeDelay[1] + 2*k.disk[1] + k.apply[1] + 4*k.wakeup
}

// inHealthyMajority reports whether n is one of a majority of healthy voters that all reach each other, or a healthy
// learner that reaches them. It is false while another node leads: that takes longer to resolve, so only the limits
// for whole clients apply.
func (w *cluster) inHealthyMajority(n *node) bool {
	if w.wild() || !n.healthy() {
		return false
	}
	group := []*node{n}
	for _, other := range w.nodes {
		apart := func(member *node) bool { return !w.link(member, other).works() || !w.link(other, member).works() }
		switch {
		case other == n:
		case other.healthy() && !slices.ContainsFunc(group, apart):
			group = append(group, other)
		case other.up && !other.paused && other.leads:
			return false
		}
	}
	majority := func(voters []command.NodeID) bool {
		present := 0
		for _, member := range group {
			if slices.Contains(voters, command.NodeID(member.id)) {
				present++
			}
		}
		return present > len(voters)/2
	}
	c := &w.configs[len(w.configs)-1]
	return majority(c.Voters) && (!c.Joint() || majority(c.Outgoing))
}

// healthy reports whether a member runs without any fault of its process or disk.
func (n *node) healthy() bool {
	runs := n.up && !n.paused && !n.removed && n.lasting == lasting{}
	writes := !n.hung && n.slow == 0 && !n.diskFailing && !n.disk.full && n != n.w.small
	return runs && writes && !n.lostData
}

func (l *link) works() bool { return l.up && !l.blocked }
