package client

import (
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Client is the state of one client: at most one connection, and the sessions that outlive it. It does no I/O.
// Its caller, the driver, dials the sockets and moves the bytes (see the package comment).
type Client struct {
	cfg Config
	rng *rand.Rand

	// phase is the state of the connection. serial counts the dials, and identifies the current socket to the
	// driver. It is also sent to the broker, which then ignores this client's connections with lower numbers.
	phase         phase
	serial        uint32
	addrs         []string
	addrIndex     int // index in addrs of the current or next address
	dials         int // dials since the last connection was lost
	retryAt       time.Time
	lostAt        time.Time // when the last connection was lost, or the client was created
	everConnected bool      // a connection has been open before

	// failures counts the consecutive dials that failed, or whose connection was lost before it had proved
	// itself (see dropConnection). silentNodes counts the nodes that were abandoned since the last reply
	// because they stopped responding. Both lengthen the backoff.
	failures, silentNodes int
	openedAt              time.Time
	// gotReply is set once the node has answered a request on this connection, and cleared if the node then
	// ends the connection with an error. If it is set when the connection is lost, the backoff starts again
	// from zero.
	gotReply bool

	sasl          *engine.SASLClient // nil once the SASL exchange is complete
	saslHasOutput bool               // sasl may have bytes to write
	conn          *engine.Conn

	// replyDue is set while the node owes a reply. The client fails over if the node then stays silent for
	// Config.Silence, counted from dueSince or lastInput, whichever is later.
	replyDue            bool
	dueSince, lastInput time.Time
	moreOutput          bool // the last TakeOutput left more to write
	stallExcused        bool // excuseStall has already given the node more time since lastInput
	engineTick          time.Time

	txLimits        TxLimits
	cluster         int64
	sessions        []*Session
	outcomeQueries  queryQueue
	preparedQueries queryQueue
	closing         bool
	closeErr        error
	events          []Event
	nextEvent       int
	lastErr         error
}

// New returns a client that is ready to dial its first address.
func New(cfg Config, now time.Time) *Client {
	c := &Client{cfg: cfg.withDefaults(), addrs: cfg.Addrs, lostAt: now}
	c.rng = rand.New(rand.NewPCG(cfg.Seed, binary.BigEndian.Uint64(cfg.Nonce[:])))
	if len(c.addrs) == 0 {
		c.fail(ErrNoAddress)
		return c
	}
	c.dial()
	return c
}

// ClientID returns the AMQP container ID.
func (c *Client) ClientID() string { return c.cfg.ContainerID }

// Addr returns the address that the client is connected to, or "" if it has no open connection.
func (c *Client) Addr() string {
	if c.phase != phaseOpen {
		return ""
	}
	return c.addrs[c.addrIndex]
}

// IsClosed reports whether the client has shut down. Err then returns the reason.
func (c *Client) IsClosed() bool { return c.phase == phaseClosed }

// Err returns why the client has shut down, which is nil if Close was the reason. While the client is running,
// it returns why the latest dial or connection failed.
func (c *Client) Err() error {
	if c.phase == phaseClosed {
		return c.closeErr
	}
	return c.lastErr
}

// isOpen reports whether the connection is open.
func (c *Client) isOpen() bool { return c.phase == phaseOpen }

// uuid returns 16 pseudo-random bytes.
func (c *Client) uuid() (u [16]byte) {
	binary.BigEndian.PutUint64(u[:8], c.rng.Uint64())
	binary.BigEndian.PutUint64(u[8:], c.rng.Uint64())
	return u
}
