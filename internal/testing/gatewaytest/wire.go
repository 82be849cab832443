package gatewaytest

import (
	"cmp"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// Wire is the socket between a Client and the broker.
type Wire struct {
	n         *node
	conn      *gateway.Driver
	mail      gateway.Mail
	up        []byte // from the client, not read yet
	held      []byte // read, and not consumed
	down      []byte // from the broker
	principal string
	active    bool // something has moved in this step
	over      bool
	ticks     int // how often it was ticked while time passed
	logged    []string
	tap       func(b []byte) // if set, it sees what the broker writes

	// delayed keeps the client's bytes from the broker, and deaf the broker's from the client.
	delayed, deaf bool
	// stuck makes the socket take no further write after the next one.
	stuck bool
	// stallAfter, if positive, is the number of bytes after which delayed is set.
	stallAfter int
}

// Exchange sends bytes to the broker, runs it until it is at rest, and returns what it has written. ok is false once
// the broker has closed the socket.
func (w *Wire) Exchange(out []byte) (in []byte, ok bool) {
	w.up = append(w.up, out...)
	w.n.settle()
	if w.deaf {
		return nil, true
	}
	in, w.down = w.down, nil
	return in, !w.over
}

// Redial replaces a socket that the broker has closed with a new one for the same user. It is for a Client whose
// protocol ends the connection at every error.
func (w *Wire) Redial() *Wire { return w.n.newWire(w.principal) }

// Fence ends the connection that has a token, and returns its ledger. A node does that if the connection is stuck.
func (w *Wire) Fence(token command.LedgerToken) command.Ledger {
	if ledger := w.n.log.Machine.Ledger(token); !ledger.Session.IsZero() {
		w.n.operate(&command.Fence{Session: ledger.Session, Step: command.FenceClose})
	}
	return w.n.log.Machine.Ledger(token)
}

// Now returns the suite's time.
func (w *Wire) Now() time.Time { return w.n.now }

// cut breaks the socket.
func (w *Wire) cut() {
	w.deaf, w.delayed = true, true
	w.conn.Lost(command.EndReset, w.n.now)
	w.n.settle()
}

// step gives the connection one turn, and reports whether anything moved.
func (w *Wire) step() bool {
	if w.over {
		return false
	}
	now, mail := w.n.now, w.mail
	w.mail = gateway.Mail{}
	w.active = len(mail.Effects)+len(mail.Barriers)+len(mail.Slices) > 0
	w.conn.Collect(&mail, now)
	if len(w.up) > 0 && !w.delayed && !w.conn.Holding() {
		size := min(len(w.up), cmp.Or(w.n.readBytes, len(w.up)))
		w.held = append(w.held, w.up[:size]...)
		w.up = w.up[size:]
		if w.stallAfter > 0 {
			w.stallAfter -= size
			w.delayed = w.stallAfter <= 0
		}
		w.active = true
		w.conn.Read(w.held, now)
	}
	w.conn.Turn(now)
	if w.conn.Done() {
		if last := w.conn.Finish(); len(last) > 0 {
			(*socket)(w).Write(last)
		}
		w.over = true
	}
	return w.active
}

// socket is a Wire as the gateway.Socket of its connection.
type socket Wire

func (s *socket) Now() time.Time  { return s.n.now }
func (s *socket) Check(time.Time) {}
func (s *socket) Again()          { s.n.again = true }

func (s *socket) Consumed(n int) {
	s.active = true
	if n > 0 {
		s.held = append([]byte(nil), s.held[n:]...)
	}
}

func (s *socket) Write(b []byte) (done bool) {
	if s.tap != nil {
		s.tap(b)
	}
	s.down, s.active = append(s.down, b...), true
	return !s.stuck
}
