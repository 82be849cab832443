package server

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// The server's own reasons for ending a connection. The gateway and the adapters give theirs as text.
var (
	errNotServing = errors.New("this node accepts no clients now")
	errCrowded    = errors.New("too many other clients are connecting")
	errEvicted    = errors.New("the client was slow to connect, and another needed its place")
	errNoLogin    = errors.New("the client did not log in in a way that this node accepts")
	errNotOpened  = errors.New("the client logged in, but did not open its connection in time")
	errOversize   = errors.New("the client sent a request that is too large")
	errVanished   = errors.New("the client's host has stopped answering")
	errProbe      = errors.New("another connection wants its client ID, and it did not respond to a probe")
	errPanic      = errors.New("the node has a bug: see the event connection.panic")
)

// routineError is an end that the client has chosen, or that another event has explained already.
type routineError string

func (e routineError) Error() string { return string(e) }

var (
	errClientLeft    error = routineError("the client closed the connection")
	errPortQuery     error = routineError("the client only asked for a port")
	errWrongProtocol error = routineError("the client speaks another protocol") // see the event connection.protocol
	errLoginRefused  error = routineError("the login was refused")              // see the event audit.refused
)

// stageError explains an error of the socket, or of its TLS or WebSocket layer, during the named stage.
func stageError(stage string, err error) error {
	switch {
	case errors.Is(err, sniff.ErrRefused):
		return errWrongProtocol
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.ErrClosedPipe),
		errors.Is(err, net.ErrClosed), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return fmt.Errorf("%w: %w", errClientLeft, err)
	case isTimeout(err):
		return fmt.Errorf("the client did not complete %s in time", stage)
	}
	return fmt.Errorf("%s failed: %w", stage, err)
}

func isTimeout(err error) bool {
	var t net.Error
	return errors.As(err, &t) && t.Timeout()
}

// socketFailed ends the connection after an error of the reader or the writer.
func (c *conn) socketFailed(err error, now time.Time) {
	switch {
	case errors.Is(err, io.EOF) && c.driver.Closing(): // a client may shut its half down, and still read the answer
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.lose(command.EndSilent, errNotOpened, now)
	case isTimeout(err), errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		c.lose(command.EndSilent, errVanished, now)
	default:
		c.lose(command.EndReset, stageError("the connection", err), now)
	}
}

// lose ends the connection for a reason that the server has found, unless it is over already.
func (c *conn) lose(cause command.EndCause, why error, now time.Time) {
	if !c.driver.Done() {
		c.lost = why
		c.driver.Lost(cause, now)
	}
}

// logEnd says why a connection has ended. The log limits the rate of each event code, so unauthenticated peers have a
// code of their own, and cannot crowd out the lines about clients.
func (c *conn) logEnd(why error) {
	// A reason can quote the client, so its length is limited.
	log := c.s.log.With("peer", c.socket.RemoteAddr().String(), "reason", fmt.Sprintf("%.500s", why))
	switch {
	case errors.As(why, new(routineError)):
	case c.principal == "":
		log.Info("the node has ended a connection before its login", "event", "connection.rejected")
	default:
		log.Info("the node has ended a client's connection", "event", "connection.ended",
			"protocol", c.protocol.String(), "user", c.principal, "client_name", c.clientName())
	}
	if c.opened {
		log.Debug("a client's connection has ended", "event", "connection.closed", "user", c.principal)
	}
}
