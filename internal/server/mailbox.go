package server

import (
	"sync"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// mailbox is how other goroutines reach a connection's loop. Adding to it never blocks, but its size is
// bounded. Each effect results from a command or from credit of this connection, each barrier result from its
// own request, and the rest are flags [4.8].
type mailbox struct {
	signal chan struct{} // capacity 1; signals that there is mail

	mu     sync.Mutex
	mail   mail
	closed bool
}

// mail is the content of a mailbox.
type mail struct {
	gateway.Mail
	activity *activityRequest
}

func (m *mailbox) wake() {
	select {
	case m.signal <- struct{}{}:
	default:
	}
}

// deliver copies effects into the mailbox without waking the loop. It returns false if the mailbox is closed.
func (m *mailbox) deliver(effects []command.Effect) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.mail.Effects = append(m.mail.Effects, effects...)
	return true
}

// close makes deliver refuse further effects.
func (m *mailbox) close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
}

func (m *mailbox) barrier(id uint64, ok bool) {
	m.mu.Lock()
	m.mail.Barriers = append(m.mail.Barriers, gateway.BarrierResult{ID: id, OK: ok})
	m.mu.Unlock()
	m.wake()
}

// browsed delivers the answer to a browser's request. Each browser has at most one request pending.
func (m *mailbox) browsed(s *command.BrowseSlice) {
	m.mu.Lock()
	if !m.closed {
		m.mail.Slices = append(m.mail.Slices, s)
	}
	m.mu.Unlock()
	m.wake()
}

// stop asks the connection to end gracefully. move means that the client should go to another node. A second
// call ends the connection at once.
func (m *mailbox) stop(reason string, move bool) {
	m.mu.Lock()
	m.mail.Stops++
	m.mail.Move = m.mail.Move || move
	m.mail.Reason = reason
	m.mu.Unlock()
	m.wake()
}

// windDown asks the connection to move once its client has finished the messages that it holds.
func (m *mailbox) windDown(reason string) {
	m.mu.Lock()
	m.mail.WindDown = true
	m.mail.Reason = reason
	m.mu.Unlock()
	m.wake()
}

func (m *mailbox) endEpoch(reason string) {
	m.mu.Lock()
	m.mail.EpochEnded, m.mail.Reason = true, reason
	m.mu.Unlock()
	m.wake()
}

// orphans collects the answers to ConnOpen commands whose connections have closed meanwhile. Each such
// connection must still be ended in the replicated state, but not on the apply goroutine that delivers the
// answer.
type orphans struct {
	mu     sync.Mutex
	list   []command.Effect
	signal chan struct{}
}

func (o *orphans) add(e command.Effect) {
	o.mu.Lock()
	o.list = append(o.list, e)
	o.mu.Unlock()
	select {
	case o.signal <- struct{}{}:
	default:
	}
}

// run ends the orphaned connections as they arrive, until done is closed.
func (o *orphans) run(node *gateway.Node, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-o.signal:
		}
		o.mu.Lock()
		list := o.list
		o.list = nil
		o.mu.Unlock()
		for i := range list {
			node.EndOrphan(&list[i])
		}
	}
}

// take swaps the mailbox's content with old, whose slices the mailbox then reuses.
func (m *mailbox) take(old *mail) {
	old.Reset()
	old.activity = nil
	m.mu.Lock()
	m.mail, *old = *old, m.mail
	m.mu.Unlock()
}
