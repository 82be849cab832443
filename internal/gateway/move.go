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
)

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

// shouldMove reports whether the client must be sent away now, because this node is slow.
func (c *Conn) shouldMove() bool {
	slow := c.node.cfg.Slow
	if slow == nil || !slow() || !c.reconnects || c.stopping != "" {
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
		case !k.open, k.presettled, k.disposable, k.browser != nil, k.topic && !k.durable:
			return true
		}
	}
	return temporary > replyQueues
}
