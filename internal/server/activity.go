package server

import (
	"context"
	"crypto/tls"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// Activity asks every connection what it has open, and returns the answers in the order of login. Each
// connection answers between two of its turns. Activity fails only if ctx ends.
func (s *Server) Activity(ctx context.Context) (all gateway.Activity, err error) {
	asked := map[uint64]*activityRequest{}
	for local, c := range s.table.Range {
		if q := c.(*conn).mail.requestActivity(); q != nil {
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

// activityRequest is shared by all callers that ask a connection before it answers.
type activityRequest struct {
	done   chan struct{}
	answer gateway.Activity
}

// requestActivity returns the pending request, which it creates if necessary. It returns nil if the mailbox is
// closed and has none.
func (m *mailbox) requestActivity() *activityRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mail.activity == nil && !m.closed {
		m.mail.activity = &activityRequest{done: make(chan struct{})}
		m.wake()
	}
	return m.mail.activity
}

// answerActivity answers the activity request in the collected mail, if there is one.
func (c *conn) answerActivity(now time.Time) {
	if q := c.collected.activity; q != nil {
		defer close(q.done)
		if c.driver != nil {
			q.answer = c.driver.Activity(now)
		}
		for i := range q.answer.Connections {
			x := &q.answer.Connections[i]
			x.Address = c.socket.RemoteAddr().String()
			x.Since = c.acceptedAt
			x.BytesIn = c.bytesIn
			x.BytesOut = c.bytesOut
			x.TLS, x.Certificate = c.describeTLS()
			x.Login, x.Password = c.loginKind, uint64(c.password)
		}
	}
}

// describeTLS returns the version of TLS or "none", and the subject of the client's certificate or "".
func (c *conn) describeTLS() (version, subject string) {
	if c.tls == nil {
		return "none", ""
	}
	st := c.tls.ConnectionState()
	if len(st.VerifiedChains) > 0 {
		subject = certs.Subject(st.VerifiedChains[0][0])
	}
	return strings.TrimPrefix(tls.VersionName(st.Version), "TLS "), subject
}

// kind names the way in which the client has logged in.
func (x *attempt) kind() string {
	switch {
	case x.c.listener.internal != nil:
		return "internal"
	case x.principal == gateway.Anonymous:
		return "anonymous"
	case x.byCertificate:
		return "certificate"
	case x.external.Source != "":
		return x.external.Source
	case x.scram != nil:
		return "scram"
	}
	return "password"
}
