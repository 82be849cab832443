package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/refused"
)

// Refusals returns the recent refusals of this node's clients.
func (s *Server) Refusals() []refused.Series { return s.refusals.Recent(time.Now()) }

// Blocked returns the blocked outbox rows that relays have recently reported to this node.
func (s *Server) Blocked() []refused.Blocked { return s.outboxes.Recent(time.Now()) }

func (c *conn) noteBlocked(user string, r refused.RelayReport) {
	host, _, _ := net.SplitHostPort(c.socket.RemoteAddr().String())
	c.s.outboxes.Note(user, host, r, time.Now())
}

// Alarms has a sentence while the node is at max-connections. The kernel then refuses clients, so nothing counts them.
func (s *Server) Alarms() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.full() {
		return nil
	}
	return []string{fmt.Sprintf(`this node has %d connections, and refuses more: see who has them with "oncemq conn ls", `+
		"or raise max-connections and the limit on open files", s.sockets)}
}

// noteRefusal leaves out the node's own connections, because bridges have their own alert.
func (c *conn) noteRefusal(r refused.Refusal) {
	if c.listener.internal == nil {
		r.Host, _, _ = net.SplitHostPort(c.socket.RemoteAddr().String())
		c.s.refusals.Note(r, time.Now())
	}
}

// NoteWrongPort counts a messaging client that any port of the node has turned away with that text.
func (s *Server) NoteWrongPort(client net.Addr, text string) {
	host, _, _ := net.SplitHostPort(client.String())
	s.refusals.Note(refused.Refusal{Reason: refused.WrongPort, Host: host, Error: text}, time.Now())
}

// tlsRefusal matches the errors of crypto/tls, which have no public types, for a client that:
//   - refuses the node's certificate; OpenSSL says so without encryption, which looks like a bad record;
//   - lacks a certificate that the node demands;
//   - speaks TLS 1.2 at most.
var tlsRefusal = regexp.MustCompile(
	`^remote error.*certificate|bad record MAC|didn't provide a certificate|unsupported versions: \[303`)

// noteTLSFailure notes a handshake in which one side has refused the other. Port scans fail in other ways.
func (c *conn) noteTLSFailure(err error) {
	_, invalid := errors.AsType[*tls.CertificateVerificationError](err)
	if invalid || tlsRefusal.MatchString(err.Error()) {
		c.noteRefusal(refused.Refusal{Reason: refused.Certificate, Error: err.Error()})
	}
}

var errNoMechanism = errors.New("the client chose none of the SASL mechanisms, so it may have no password")

// noteFailure notes a failed login. A name that may be made up appears only in the text.
func (x *attempt) noteFailure(err error) {
	r := refused.Refusal{Reason: refused.Login, Error: strings.TrimPrefix(err.Error(), "oncemq: ")}
	if x.user == x.existing {
		r.User = x.user
	} else if x.user != "" {
		r.Error = fmt.Sprintf("as %q: %s", x.user, r.Error)
	}
	x.c.noteRefusal(r)
}
