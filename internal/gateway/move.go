package gateway

import (
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

const (
	// maxMoves is how often a slow node sends one client away in movePeriod. A client that keeps returning reaches no
	// other node, and is better served slowly.
	maxMoves   = 3
	movePeriod = 10 * time.Minute
	// maxMovedClients limits the memory of the counts.
	maxMovedClients = 100_000
	// moveGrace is how long a move waits for a moment without an undecided commit. A busy client never has one.
	moveGrace = time.Second
)

// Failover describes what a client can carry over to another node by itself.
type Failover uint8

const (
	// NoFailover is a client that could lose work, report an error or pause for long.
	NoFailover Failover = iota
	// ResolvesTransactions is a client that learns the outcome of a commit, but not of other work.
	ResolvesTransactions
	// ResumesAllWork is a client that also learns the result of each send and acknowledgement that it waits for.
	ResumesAllWork
)

// mobility tracks whether a client's way of working survives a move.
type mobility struct {
	failover Failover
	usesTxs  bool
	leaveBy  time.Time // set once a move has begun
}

// workedOutsideTx notes a send or an acknowledgement. awaited means that the client waits for its result.
func (m *mobility) workedOutsideTx(awaited bool) {
	if !awaited || m.failover != ResumesAllWork {
		m.failover = NoFailover
	}
}

func (m *mobility) canMove() bool {
	return m.failover == ResumesAllWork || (m.failover == ResolvesTransactions && m.usesTxs)
}

// moveCounts counts how often this node has sent each client away. It is safe for concurrent use.
type moveCounts struct {
	mu     sync.Mutex
	until  time.Time // the end of the period
	counts map[string]int
}

// take counts one more move of a client, or returns false if it must stay.
func (m *moveCounts) take(clientID string, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !now.Before(m.until) {
		m.until = now.Add(movePeriod)
		m.counts = map[string]int{}
	}
	if m.counts[clientID] >= maxMoves || len(m.counts) >= maxMovedClients {
		return false
	}
	m.counts[clientID]++
	return true
}

// moveIfSlow sends the client away if this node is slow.
func (c *Conn) moveIfSlow() {
	switch m := &c.mobility; {
	case !m.leaveBy.IsZero() && !c.now.Before(m.leaveBy):
		c.leave(c.stopping)
	case c.shouldMove():
		m.leaveBy = c.now.Add(moveGrace)
		c.moving = true
		c.stop("this node is much slower than the others: connect to another node")
	}
}

// shouldMove reports whether the client must be sent away now, because this node is slow.
func (c *Conn) shouldMove() bool {
	slow := c.node.cfg.Slow
	if slow == nil || !slow() || !c.mobility.canMove() || c.stopping != "" {
		return false
	}
	return !c.moveLosesMessages() && c.node.moves.take(c.clientID, c.now)
}

// moveLosesMessages reports whether the connection has something that may not survive a failover.
func (c *Conn) moveLosesMessages() bool {
	replyQueues := 0 // temporary queues that serve only the client's questions about outcomes
	for _, p := range inOrder(c.in.producers) {
		if p.temporary {
			return true
		}
		if TakesQuestions(p.address) {
			replyQueues = 1
		}
	}
	temporary := 0
	for _, k := range inOrder(c.out.consumers) {
		switch {
		case command.IsTemporary(k.address):
			temporary++
		case k.reads == sourceUnknown, k.reads == sourceNonDurable, k.presettled, k.disposable, k.browser != nil:
			return true
		}
	}
	return temporary > replyQueues
}
