package frontend

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// Config holds a node's AMQP settings. A zero field selects its default.
type Config struct {
	// ContainerID names this node in its Open (default oncemq). Version is sent in the Open's properties.
	ContainerID string
	Version     string
	// Cluster tells where clients can reach the other nodes. It may be nil.
	Cluster protocol.Cluster
	// IdleTimeout is how long a client may be silent (default 40 s). Half of it is announced [1.5].
	IdleTimeout time.Duration
}

// DefaultIdleTimeout is the default of Config.IdleTimeout.
const DefaultIdleTimeout = 40 * time.Second

// Protocol is AMQP 1.0. It implements protocol.Protocol.
type Protocol struct{ cfg Config }

// New returns the protocol with a node's settings.
func New(cfg Config) *Protocol {
	cfg.ContainerID = cmp.Or(cfg.ContainerID, "oncemq")
	cfg.IdleTimeout = cmp.Or(cfg.IdleTimeout, DefaultIdleTimeout)
	return &Protocol{cfg}
}

// Speaks implements protocol.Protocol.
func (*Protocol) Speaks() sniff.Protocol { return sniff.AMQP }

// MaxRequest implements protocol.Protocol. The engine refuses a larger frame by its first bytes.
func (*Protocol) MaxRequest() (handshake, open int) { return maxTokenFrame, amqp.DefaultMaxFrameSize }

// Codec is the gateway.Adapter for a connection that has passed SASL. Its input begins with the AMQP protocol header.
func (p *Protocol) Codec(gw *gateway.Conn) gateway.Codec {
	return &conn{cfg: &p.cfg, gw: gw, names: make(map[linkKey]*engine.Link), eng: engine.New(engine.Config{
		Server: true, IdleTimeout: p.cfg.IdleTimeout, MaxMessageSize: uint64(gw.MaxMessageSize()),
		MaxUnsettled: gateway.MaxUnsettled, ExtraUnsettled: command.MaxTxOperations,
		ChannelMax: maxSessions - 1, HandleMax: maxLinks - 1, MaxLinks: maxLinks,
	})}
}

// The limits of one connection. rhea and go-amqp put all links on one session, and ignore its handle-max. A JMS pool
// puts up to 500 sessions on one connection.
const (
	maxSessions = 2048
	maxLinks    = 65_536
)

// conn is one AMQP connection. It implements gateway.Codec.
type conn struct {
	cfg *Config
	gw  *gateway.Conn
	eng *engine.Conn
	// resumable is set if the client asked for OncemQ's extensions. Such a client resumes its sessions after a
	// failover, and gets heartbeats while it waits for a reply.
	resumable     bool
	wantsTagFlags bool
	// handlers is its value of amqp.PropHandlers, or nil.
	handlers any
	quirks   quirks
	names    map[linkKey]*engine.Link
	detaches []delayedDetach // oldest first
	// deliveries is scratch space for one disposition.
	deliveries []*gateway.Delivery
	// pieces and tag are scratch space for one transfer.
	pieces [3][]byte
	tag    [tagSize + 8]byte
}

// heartbeat is an empty frame.
var heartbeat = amqp.AppendFrame(nil, 0, nil, nil)

func (c *conn) Input(b []byte, now time.Time) int {
	if bytes.Equal(b, heartbeat) {
		c.gw.NoteOnlyHeartbeat()
	}
	consumed, _ := c.eng.Input(b, now) // the event Closed reports the error too
	c.events()
	return consumed
}

func (c *conn) Tick(now time.Time) time.Time {
	c.eng.ResetIdleTimer(c.gw.SilentSince())
	next := c.eng.Tick(now)
	c.events()
	if due := c.answerOverdueDetaches(now); !due.IsZero() && (next.IsZero() || due.Before(next)) {
		return due
	}
	return next
}

func (c *conn) TakeOutput(spare []byte, now time.Time) []byte { return c.eng.TakeOutput(spare, now) }

func (c *conn) Held() bool       { return c.eng.InputPaused() }
func (c *conn) OutputFull() bool { return c.eng.OutputFull() }
func (c *conn) Pending() int     { return c.eng.WritableBacklog() }
func (c *conn) Deferrable() bool { return c.eng.OnlyLazyOutput() }
func (c *conn) Flush()           { c.eng.Flush() }
func (c *conn) Heartbeat()       { c.eng.Heartbeat() }

func (c *conn) Memory() gateway.CodecMemory {
	return gateway.CodecMemory{Input: c.eng.PartialBytes(), Incomplete: c.eng.Partials(), Spare: c.eng.OutputCapacity()}
}

func (c *conn) Shed() { c.eng.ShedOutput() }

func (c *conn) events() {
	for ev, ok := c.eng.Next(); ok; ev, ok = c.eng.Next() {
		if !c.gw.Done() {
			c.event(&ev)
		}
	}
}

func (c *conn) event(ev *engine.Event) {
	switch ev.Kind {
	case engine.Opened:
		c.onOpen(ev.Open)
	case engine.Closed:
		c.onClosed(ev.Err)
	case engine.SessionBegun:
		c.onBegin(ev.Session, ev.Begin)
	case engine.SessionEnded:
		c.onEnd(ev.Session, ev.Err)
	case engine.WindowOpened:
		if s, ok := ev.Session.Data.(*session); ok {
			s.gw.WindowOpened()
		}
	case engine.LinkAttached:
		if s, ok := ev.Session.Data.(*session); ok {
			s.onAttach(ev.Link)
		}
	case engine.LinkDetached:
		c.onDetach(ev.Link, ev.Closed, ev.Err)
	case engine.Received, engine.Aborted, engine.Disposed, engine.Credit:
		if l, ok := ev.Link.Data.(linkHandler); ok {
			onLinkEvent(l, ev)
		}
	case engine.Stray:
		c.onStray(ev.State)
	case engine.Drained, engine.SenderFlow:
		// The broker never requests a drain, and ignores how many messages a sender has available.
	}
}

// onLinkEvent uses a type switch instead of an interface method, which would move every event to the heap.
func onLinkEvent(l linkHandler, ev *engine.Event) {
	switch x := l.(type) {
	case *sender:
		x.onEvent(ev)
	case *receiver:
		x.onEvent(ev)
	case *coordinator:
		if ev.Kind == engine.Received {
			x.onControl(ev.Delivery)
		}
	}
}

// onClosed ends the connection because the client closed it, was silent for too long, or violated the protocol.
func (c *conn) onClosed(err *engine.Error) {
	answer := func() { _ = c.eng.Close(nil) }
	switch {
	case err == nil:
		c.gw.CloseAndAnswer(command.EndClosed, answer)
	case err.Remote && err.AMQP.Condition == amqp.ErrCondResourceLimitExceeded && !c.resumable:
		// The client's idle time-out has passed. Its application may have seen any of the deliveries, as after a loss.
		c.gw.CloseAndAnswer(command.EndForced, answer)
	case err.Remote:
		c.gw.CloseAndAnswer(command.EndFailed, answer)
	case errors.Is(err, engine.ErrIdle):
		c.gw.Close(command.EndSilent, fmt.Sprintf("the client was silent for %v (idle-timeout)", c.cfg.IdleTimeout))
	default:
		c.gw.Close(command.EndReset, fmt.Sprintf("%s: %s", err.AMQP.Condition, err.AMQP.Description))
	}
}

// Closed queues a Close frame. Only a client that is known to follow a redirect gets one. Others would treat it
// as a final error, whereas amqp:connection:forced makes them reconnect.
func (c *conn) Closed(r *gateway.Refusal, moved bool) {
	err := amqpError(r)
	if moved && c.quirks.followsRedirect {
		servers := slices.DeleteFunc(c.others(), func(m protocol.Member) bool { return m.Standby })
		if len(servers) > 0 {
			to := protocol.RedirectTarget(servers, c.gw.Peer().Local)
			err.Condition = amqp.ErrCondConnectionRedirect
			err.Info = message.Map{{Key: amqp.InfoNetworkHost, Value: to.Host}, {Key: amqp.InfoPort, Value: to.Port}}
		}
	}
	_ = c.eng.Close(err)
}
