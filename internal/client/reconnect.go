package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// phase is the state of the client's connection.
type phase uint8

const (
	phaseWaiting phase = iota // backing off until retryAt
	phaseDialing
	phaseOpening // connected; SASL or the exchange of Open frames is in progress
	phaseOpen
	phaseClosing // the client has sent its Close
	phaseClosed
)

// Socket returns the address that the client wants to be connected to, and a serial number that identifies this
// dial in later calls. The serial is 0 if the client wants no socket. The caller dials each new serial once,
// and closes any other socket.
func (c *Client) Socket() (serial uint32, addr string) {
	if c.phase == phaseWaiting || c.phase == phaseClosed {
		return 0, ""
	}
	return c.serial, c.addrs[c.addrIndex]
}

// dial starts a new dial of the current address. It only changes the result of Socket; the caller of that does
// the dialling.
func (c *Client) dial() {
	c.serial++
	c.dials++
	c.phase = phaseDialing
}

// Dialed reports the result of the dial with the given serial.
func (c *Client) Dialed(serial uint32, err error, now time.Time) {
	if serial != c.serial || c.phase != phaseDialing {
		return
	}
	if err != nil {
		c.dropConnection(fmt.Errorf("dial %s: %w", c.addrs[c.addrIndex], err), now)
		return
	}
	c.phase = phaseOpening
	var mechanisms []engine.SASLMechanism
	if c.cfg.Mechanisms != nil {
		mechanisms = c.cfg.Mechanisms()
	}
	c.sasl = engine.NewSASLClient(engine.SASLClientConfig{Hostname: c.cfg.Hostname, Mechanisms: mechanisms})
	c.saslHasOutput = true
	c.conn = engine.New(engine.Config{
		IdleTimeout: c.cfg.IdleTimeout, ChannelMax: 1023, HandleMax: 1023, MaxMessageSize: maxDelivery,
	})
	c.replyDue = true
	c.dueSince = now
	c.lastInput = now
	c.moreOutput = false
	c.stallExcused = false
	c.gotReply = false
	c.engineTick = time.Time{}
}

// Lost reports that the socket with the given serial has broken.
func (c *Client) Lost(serial uint32, err error, now time.Time) {
	if serial != c.serial {
		return
	}
	switch c.phase {
	case phaseOpening, phaseOpen:
		if c.sasl != nil && c.sasl.AwaitsAnswer() {
			err = fmt.Errorf("the node did not answer the login, so it may be unable to check it now: %w", err)
		}
		c.dropConnection(fmt.Errorf("connection to %s: %w", c.addrs[c.addrIndex], err), now)
	case phaseClosing:
		c.shutDown(nil)
	default: // the socket has already been given up
	}
}

// dropConnection gives up the current dial or connection, and schedules a dial to the next address. It shuts
// the client down instead if it is closing or has been disconnected for MaxElapsed.
//
// A connection resets the backoff if the node answered a request on it, or if it lasted a second and did not
// end in silence.
func (c *Client) dropConnection(err error, now time.Time) {
	was := c.phase
	c.lastErr = err
	if was == phaseOpen {
		c.emit(Event{Kind: Disconnected, Addr: c.addrs[c.addrIndex], Err: err})
		c.lostAt, c.dials = now, 0
	} else {
		c.emit(Event{Kind: ReconnectFailed, Err: err})
	}
	switch {
	case c.gotReply && was == phaseOpen,
		was == phaseOpen && now.Sub(c.openedAt) >= time.Second && !errors.Is(err, ErrSilent):
		c.failures = 0
	default:
		c.failures++
	}
	if c.gotReply {
		c.silentNodes = 0
	}
	if errors.Is(err, ErrSilent) {
		c.silentNodes++
	}
	c.conn = nil
	c.sasl = nil
	c.replyDue = false
	c.gotReply = false
	for _, s := range c.sessions {
		s.onDisconnect()
		if s.plain && was == phaseOpen {
			s.fail(err)
		}
	}
	c.removeClosedSessions()
	if c.closing {
		c.shutDown(nil)
		return
	}
	if c.cfg.MaxElapsed > 0 && now.Sub(c.lostAt) >= c.cfg.MaxElapsed {
		c.fail(err)
		return
	}
	c.addrIndex = (c.addrIndex + 1) % len(c.addrs)
	c.scheduleDial(c.backoff(), now)
}

// backoff returns how long to wait before the next dial. A node is silent if it owed a reply and sent nothing
// for Config.Silence. There is no wait until every address has failed or a second node has been silent. The
// wait then doubles with each round of addresses or each silent node. The result is random, between half of
// that and all of it.
func (c *Client) backoff() time.Duration {
	rounds := max(c.failures/len(c.addrs), c.silentNodes-1)
	if rounds <= 0 {
		return 0
	}
	d := c.cfg.MaxBackoff
	if rounds < 30 {
		d = min(d, c.cfg.MinBackoff<<(rounds-1))
	}
	if !errors.Is(c.lastErr, ErrSilent) && c.inDoubt() {
		d = min(d, max(inDoubtBackoff, c.cfg.MinBackoff))
	}
	return d/2 + time.Duration(c.rng.Int64N(int64(d/2)+1))
}

// inDoubtBackoff limits the wait between dials while a caller waits for the outcome of a commit. If the cluster
// comes back before the caller's deadline, the client must reconnect in time to learn the outcome (rule S6 in
// internal/rules.md). The fast dials end when the caller stops waiting. The limit does not apply after a
// node fell silent, because that node may be overloaded.
const inDoubtBackoff = 250 * time.Millisecond

// inDoubt reports whether a query is pending, or a caller is waiting for the outcome of a commit that may have
// been sent.
func (c *Client) inDoubt() bool {
	queries := len(c.outcomeQueries.pending) + len(c.preparedQueries.pending)
	return queries > 0 || slices.ContainsFunc(c.sessions, func(s *Session) bool {
		return slices.ContainsFunc(s.txs, func(tx *Tx) bool { return tx.commitSent && tx.waiters > 0 })
	})
}

func (c *Client) scheduleDial(delay time.Duration, now time.Time) {
	c.emit(Event{Kind: Reconnecting, Attempt: c.dials + 1, Delay: delay})
	if delay == 0 {
		c.dial()
		return
	}
	c.phase, c.retryAt = phaseWaiting, now.Add(delay)
}

// Deadline returns when Tick must be called next, or the zero time if there is no need. Any other call may
// change it.
func (c *Client) Deadline() time.Time {
	switch c.phase {
	case phaseWaiting:
		return c.retryAt
	case phaseOpening, phaseOpen:
		at := c.engineTick
		if c.replyDue {
			if silent := c.silenceDeadline(); at.IsZero() || silent.Before(at) {
				at = silent
			}
		}
		return at
	case phaseClosing:
		return c.silenceDeadline() // Tick ignores the engine's timers after Close
	default:
		return time.Time{}
	}
}

// silenceDeadline returns the time at which a node that owes a reply has been silent for too long.
func (c *Client) silenceDeadline() time.Time {
	since := c.lastInput
	if c.dueSince.After(since) {
		since = c.dueSince
	}
	return since.Add(c.cfg.Silence)
}

// stallThreshold is how late a Tick must be for the client to suspect that its own process was paused. It is
// also the extra time that the client then gets to read the socket.
const stallThreshold = 500 * time.Millisecond

// excuseStall extends the silence deadline if Tick came so late that this process must have been paused, and
// reports whether it did. The node's reply may then be waiting unread in the socket. The deadline is not
// extended again until more input has arrived.
func (c *Client) excuseStall(now time.Time) bool {
	if c.stallExcused || now.Sub(c.silenceDeadline()) < stallThreshold {
		return false
	}
	c.stallExcused, c.dueSince = true, now.Add(stallThreshold-c.cfg.Silence)
	return true
}

// Tick does the work that is due at now: it starts the next dial, sends heartbeats, and abandons a silent node
// (C4).
func (c *Client) Tick(now time.Time) {
	switch c.phase {
	case phaseWaiting:
		if !now.Before(c.retryAt) {
			c.dial()
		}
	case phaseOpening, phaseOpen:
		c.replyDue = c.awaitsReply()
		if c.replyDue && !now.Before(c.silenceDeadline()) && !c.excuseStall(now) {
			c.dropConnection(fmt.Errorf("connection to %s: %w", c.addrs[c.addrIndex], ErrSilent), now)
			return
		}
		if c.sasl == nil {
			c.engineTick = c.conn.Tick(now)
			c.processEvents(now)
		}
	case phaseClosing:
		if !now.Before(c.silenceDeadline()) {
			c.shutDown(nil)
		}
	default: // no timer runs while dialling or after shutdown
	}
}

// fail shuts the client down because of an error that retrying cannot fix.
func (c *Client) fail(err error) {
	c.closeErr = err
	c.shutDown(err)
}

// shutDown ends the connection, all sessions and all queries, and emits Closed. err is nil for a requested
// close.
func (c *Client) shutDown(err error) {
	if c.phase == phaseClosed {
		return
	}
	c.phase = phaseClosed
	c.conn = nil
	c.sasl = nil
	c.replyDue = false
	if err == nil {
		err = ErrClosed
	}
	for _, s := range c.sessions {
		s.onDisconnect()
		s.fail(err)
	}
	c.sessions = nil
	c.outcomeQueries.fail(err)
	c.preparedQueries.fail(err)
	c.emit(Event{Kind: Closed, Err: c.closeErr})
}
