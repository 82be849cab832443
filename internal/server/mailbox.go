package server

import (
	"sync"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// mailbox is how other goroutines reach a connection's loop. Putting never blocks: an effect's place is reserved by the
// command or the allowance that caused it, a barrier's by its asking, and the rest are flags [4.8].
type mailbox struct {
	signal chan struct{} // holds one: something is there

	mu     sync.Mutex
	mail   mail
	closed bool
}

// mail is the content of a mailbox.
type mail struct {
	gateway.Mail
	question *question
}

func (m *mailbox) wake() {
	select {
	case m.signal <- struct{}{}:
	default:
	}
}

// deliver copies effects in, and wakes nobody; false if nobody will look any more.
func (m *mailbox) deliver(effects []command.Effect) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.mail.Effects = append(m.mail.Effects, effects...)
	return true
}

// close makes deliver refuse.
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

// browsed brings the answer to a browser's question, of which it has one at a time.
func (m *mailbox) browsed(s *command.BrowseSlice) {
	m.mu.Lock()
	if !m.closed {
		m.mail.Slices = append(m.mail.Slices, s)
	}
	m.mu.Unlock()
	m.wake()
}

// stop asks for a graceful end, perhaps so that another node takes the connection; a second call for one at once.
func (m *mailbox) stop(reason string, move bool) {
	m.mu.Lock()
	m.mail.Stops++
	m.mail.Move = m.mail.Move || move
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

// orphans are answers to ConnOpen whose connection was given up meanwhile: it has to be ended in the log, but not on the
// goroutine that delivers.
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

// tend ends orphans until done is closed.
func (o *orphans) tend(node *gateway.Node, done <-chan struct{}) {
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

// take empties the mailbox into old, whose slices become the mailbox's.
func (m *mailbox) take(old *mail) {
	old.Reset()
	old.question = nil
	m.mu.Lock()
	m.mail, *old = *old, m.mail
	m.mu.Unlock()
}
