package engine

import (
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// Conn is one end of an AMQP connection. It and its sessions, links and deliveries are not safe for concurrent
// use.
type Conn struct {
	// Data is for the caller's use.
	Data any

	cfg Config
	dec amqp.Decoder

	// The fields ending in In record what the peer has sent, and those ending in Out what we have queued.
	// closedEmitted is set once the event Closed has been emitted.
	headerIn, headerOut bool
	openIn              *amqp.Open
	openOut             bool
	closeIn, closeOut   bool
	closedEmitted       bool
	err                 *Error

	// maxOut is the largest frame that we may send: 512 bytes until the peer's Open, and then the smaller of
	// its limit and ours.
	maxOut         uint32
	peerChannelMax uint16

	events []Event
	next   int
	runs   []*Delivery // backing array of Event.Deliveries

	// byLocal and byPeer hold the sessions by our channel and by the peer's. A session is in byPeer from the
	// peer's Begin to the peer's End. It stays in byLocal until both ends have sent End.
	byLocal, byPeer []*Session
	peerLinks       int // the entries of byPeer in all sessions

	out          wire.Output // encoded frames that TakeOutput has not returned yet
	lazyBytes    int         // length of the prefix of out that has only lazy dispositions
	taken        uint64
	pendingBytes int        // payload bytes that are queued but not yet encoded
	sendable     []*Session // sessions that may be able to send a transfer, served round-robin
	turn         int
	reopening    []*Session // sessions whose incoming window must be reopened
	free         *outgoing  // free list
	pending      pendingDisposition
	frame        frameScratch

	partials        int    // number of incomplete incoming deliveries
	partialBytes    uint64 // total size of the incomplete incoming deliveries
	lastIn, lastOut time.Time
	peerIdle        time.Duration
}

// frameScratch holds reusable performatives, so that encoding a frame on the hot path does not allocate.
type frameScratch struct {
	transfer    amqp.Transfer
	flow        amqp.Flow
	disposition amqp.Disposition
}

// New returns one end of a new connection. A client's protocol header is queued at once.
func New(cfg Config) *Conn {
	c := &Conn{cfg: cfg.withDefaults(), maxOut: amqp.MinMaxFrameSize, peerChannelMax: amqp.DefaultChannelMax}
	c.out.KeepLarge = true
	c.setLimit(c.cfg.MaxOpenSize)
	if !c.cfg.Server {
		c.queueHeader()
	}
	return c
}

// Input processes bytes from the peer, and returns how many it consumed. It consumes only whole frames. The
// caller passes the rest again once more has arrived; a buffer of Config.MaxFrameSize bytes is always enough. A
// server may also leave whole frames unconsumed (see InputPaused). Slices in the resulting events alias b, so
// the caller must take all events before the next call.
//
// An error is an *Error with ScopeConnection, and means that the peer has violated the protocol. The event
// Closed and a Close frame are then queued. The caller should write the output and close the socket. Any later
// input is discarded.
func (c *Conn) Input(b []byte, now time.Time) (consumed int, err error) {
	if len(b) > 0 {
		c.lastIn = now
	}
	clear(c.runs)
	c.runs = c.runs[:0]
	if cap(c.runs) > maxIdleEvents {
		c.runs = nil
	}
	if !c.headerIn {
		n, ok := c.readHeader(b)
		if !ok {
			return c.result(n, len(b))
		}
		consumed = n
	}
	for consumed < len(b) && !c.InputPaused() {
		if c.closeIn || c.err != nil {
			return len(b), nil
		}
		n := c.readFrame(b[consumed:])
		consumed += n
		if n == 0 || c.err != nil {
			break
		}
	}
	return c.result(consumed, len(b))
}

// result returns the results of Input. After an error, all input counts as consumed.
func (c *Conn) result(consumed, all int) (int, error) {
	if c.err != nil {
		return all, c.err
	}
	return consumed, nil
}

// InputPaused reports whether a server's Input currently consumes nothing. That is the case between the peer's
// Open and ours, and while Config.MaxBacklog bytes of output are waiting. The caller must pass the unconsumed
// bytes again once it returns false.
func (c *Conn) InputPaused() bool {
	if !c.cfg.Server || c.err != nil {
		return false
	}
	return (c.openIn != nil && !c.openOut) || c.OutputFull()
}

// OutputFull reports whether Config.MaxBacklog bytes of output are waiting.
func (c *Conn) OutputFull() bool { return c.out.Len() >= c.cfg.MaxBacklog }

// Next returns the oldest pending event, or false if there is none.
func (c *Conn) Next() (Event, bool) {
	if c.next == len(c.events) {
		return Event{}, false
	}
	ev := c.events[c.next]
	c.events[c.next] = Event{}
	c.next++
	if ev.Kind == Credit {
		ev.Link.laterFlows--
		ev.Link.earlierCredit = ev.credit
	}
	if c.next == len(c.events) {
		c.next, c.events = 0, c.events[:0]
		if cap(c.events) > maxIdleEvents {
			c.events = nil
		}
	}
	return ev, true
}

// maxIdleEvents limits the capacity that the event buffers keep after a burst.
const maxIdleEvents = 1024

// emit queues an event of the given kind, and returns it for the caller to fill in.
func (c *Conn) emit(kind EventKind) *Event {
	c.events = append(c.events, Event{Kind: kind})
	return &c.events[len(c.events)-1]
}

// dispatch handles one frame. It ignores frames on channels that have no session, so that a late frame for an
// ended session does not harm the others (checklist 16).
func (c *Conn) dispatch(channel uint16, body amqp.Performative, payload []byte) {
	if c.openIn == nil {
		if p, ok := body.(*amqp.Open); ok {
			c.peerOpen(channel, p)
			return
		}
		if p, ok := body.(*amqp.Close); ok { // some peers send Close without Open after a failed SASL exchange
			c.peerClose(p)
			return
		}
		c.fail(amqp.ErrCondFramingError, amqp.NameOf(body)+" before open")
		return
	}
	switch p := body.(type) {
	case *amqp.Open:
		c.fail(amqp.ErrCondIllegalState, "a second open")
		return
	case *amqp.Close:
		c.peerClose(p)
		return
	case *amqp.Begin:
		if !c.closeOut {
			c.peerBegin(channel, p)
		}
		return
	}
	if channel > c.cfg.ChannelMax {
		c.fail(amqp.ErrCondFramingError, "a channel above channel-max")
		return
	}
	s := c.peerSession(channel)
	if s == nil || c.closeOut {
		return
	}
	if p, ok := body.(*amqp.End); ok {
		s.peerEnd(p)
		return
	}
	if s.endOut {
		s.peerFrameAfterEnd(body)
		return
	}
	switch p := body.(type) {
	case *amqp.Attach:
		s.peerAttach(p)
	case *amqp.Flow:
		s.peerFlow(p)
	case *amqp.Transfer:
		s.peerTransfer(p, payload)
	case *amqp.Disposition:
		s.peerDisposition(p)
	case *amqp.Detach:
		s.peerDetach(p)
	default:
		c.fail(amqp.ErrCondFramingError, "an unexpected "+amqp.NameOf(body))
	}
}

// peerSession returns the session on the peer's channel, or nil.
func (c *Conn) peerSession(channel uint16) *Session {
	if int(channel) < len(c.byPeer) {
		return c.byPeer[channel]
	}
	return nil
}

// fail closes the connection because the peer has violated the protocol.
func (c *Conn) fail(condition message.Symbol, what string) { c.failFor(condition, what, nil) }

func (c *Conn) failFor(condition message.Symbol, what string, cause error) {
	if c.err != nil {
		return
	}
	c.err = &Error{Scope: ScopeConnection, AMQP: amqp.Error{Condition: condition, Description: what}, cause: cause}
	if !c.closeOut && c.headerOut {
		c.sendClose(&c.err.AMQP)
	}
	c.closeOut = true
	c.terminate(c.err)
}

// terminate drops the queued deliveries and emits the event Closed, at most once.
func (c *Conn) terminate(err *Error) {
	c.dropWaiting()
	if !c.closedEmitted {
		c.closedEmitted = true
		c.emit(Closed).Err = err
	}
}

// closeStarted reports whether either end has sent Close, so that nothing more can be sent.
func (c *Conn) closeStarted() bool { return c.closeOut || c.closeIn }

// Done reports whether both ends have sent Close or the connection has failed. The caller should then write the
// remaining output and close the socket.
func (c *Conn) Done() bool { return c.err != nil || (c.closeIn && c.closeOut) }

// Remote returns the peer's Open, or nil if it has not arrived.
func (c *Conn) Remote() *amqp.Open { return c.openIn }

// Sessions calls f for each session, in the order of our channels, until both ends have ended it.
func (c *Conn) Sessions(f func(*Session)) {
	for _, s := range c.byLocal {
		if s != nil {
			f(s)
		}
	}
}
