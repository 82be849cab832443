package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
)

// Activity asks every connection what it has open, in the order of their coming; each answers between two of its turns. The error is ctx's.
func (s *Server) Activity(ctx context.Context) (all gateway.Activity, err error) {
	asked := map[uint64]*question{}
	for local, c := range s.table.Range {
		if q := c.(*conn).mail.ask(); q != nil {
			asked[local.(uint64)] = q
		}
	}
	for _, local := range slices.Sorted(maps.Keys(asked)) {
		select {
		case <-asked[local].done:
		case <-ctx.Done():
			return all, ctx.Err()
		}
		a := &asked[local].answer
		all.Connections = append(all.Connections, a.Connections...)
		all.Sessions = append(all.Sessions, a.Sessions...)
		all.Links = append(all.Links, a.Links...)
		all.Transactions = append(all.Transactions, a.Transactions...)
	}
	return all, nil
}

// question is shared by all who ask a connection before it answers.
type question struct {
	done   chan struct{}
	answer gateway.Activity
}

// ask is nil where nobody will look any more.
func (m *mailbox) ask() *question {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mail.question == nil && !m.closed {
		m.mail.question = &question{done: make(chan struct{})}
		m.wake()
	}
	return m.mail.question
}

// answer answers the question that came with the mail, if one did.
func (c *conn) answer(now time.Time) {
	if q := c.got.question; q != nil {
		defer close(q.done)
		if c.fe != nil {
			q.answer = c.fe.Activity(now)
		}
		for i := range q.answer.Connections {
			x := &q.answer.Connections[i]
			x.Address, x.Since, x.BytesIn, x.BytesOut = c.socket.RemoteAddr().String(), c.came, c.bytesIn, c.bytesOut
		}
	}
}
