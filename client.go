package oncemq

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"
)

// Config configures a Client. The zero value is valid. Dial copies and validates it.
type Config struct {
	// TLS is the TLS configuration for amqps:// and wss:// addresses. If nil, it is built from CAFile, CertFile and
	// KeyFile. The client always requires TLS 1.3, regardless of MinVersion.
	TLS *tls.Config
	// CAFile is a PEM file of the CA certificates that sign the nodes' certificates; if empty, the system's roots are
	// used. CertFile and KeyFile are the client's certificate and key; leave both empty for none. The files are read
	// again on every dial. They require amqps:// or wss:// addresses and cannot be combined with TLS.
	CAFile, CertFile, KeyFile string
	// Credentials authenticate the client. If they are zero, the client authenticates with its certificate (SASL
	// EXTERNAL), or anonymously (SASL ANONYMOUS) if it has none.
	Credentials Credentials
	// ClientID is the AMQP container ID; if empty, a random one is generated. Two running processes must not share one.
	// If a process restarts with the same ClientID, the broker immediately releases the deliveries that were reserved
	// for its predecessor. Durable subscriptions require a ClientID unless they are Global.
	ClientID string
	// IdleTimeout is how long a node may be silent, while no reply is pending, before the client fails over. The
	// default is 20 s.
	IdleTimeout time.Duration
	// Failover controls reconnection.
	Failover Failover
	// OnEvent, if not nil, receives connection events in order, from one goroutine. It must not block.
	OnEvent func(Event)
	// Logger receives connection events and errors that no call returns, at levels Debug and Warn. If it is nil,
	// slog.Default() is used.
	Logger *slog.Logger
	// DialContext, if not nil, replaces net.Dialer.DialContext, for example for a proxy or a test. addr is host:port.
	// The client adds TLS on top of the returned connection.
	DialContext func(ctx context.Context, network, addr string) (net.Conn, error)

	made bool // ClientID is, here
}

// Credentials identify the client to the broker.
type Credentials struct {
	// User and Password are verified with SCRAM-SHA-256 or SCRAM-SHA-512. The password never crosses the network, and
	// the client detects a node that does not know it. A User without a Password selects one of the names in the
	// client's certificate (SASL EXTERNAL).
	User, Password string
	// Plain sends the password itself (SASL PLAIN) instead of using SCRAM. It requires amqps:// or wss:// addresses.
	Plain bool
}

// String formats the credentials with the password hidden.
func (c Credentials) String() string {
	return fmt.Sprintf("{User: %q, Password: hidden, Plain: %v}", c.User, c.Plain)
}

// GoString formats the credentials with the password hidden.
func (c Credentials) GoString() string { return c.String() }

// Failover controls how a client reconnects. When a dial fails, the client tries the next address immediately. Once all
// addresses have failed, it waits before each dial. The wait has jitter and doubles with each round, from MinBackoff to
// MaxBackoff. While a Commit is waiting for its outcome, the wait is at most 250 ms, or MinBackoff if that is longer.
type Failover struct {
	// Shuffle tries the addresses in random order instead of the order given.
	Shuffle bool
	// IgnoreServerList restricts the client to the addresses passed to Dial. By default it adds the addresses that the
	// nodes advertise (AMQP's failover-server-list). Set it if the client reaches the nodes through a tunnel, proxy or
	// load balancer.
	IgnoreServerList bool
	// MinBackoff and MaxBackoff limit the wait between dials. The defaults are 20 ms and 5 s.
	MinBackoff, MaxBackoff time.Duration
	// MaxElapsed is how long the client may be without a connection before it gives up and closes. Zero means that it
	// retries forever.
	MaxElapsed time.Duration
	// ConnectTimeout limits one dial, including the TLS handshake. The default is 2 s.
	ConnectTimeout time.Duration
	// Silence is how long a node may send nothing, while a reply is pending, before the client fails over. The default
	// is 2 s; nodes send a heartbeat every 500 ms.
	Silence time.Duration
}

// Client is a connection to a cluster that fails over between nodes. It is safe for concurrent use.
type Client struct{ d *driver }

// ClientID returns the AMQP container ID in use.
func (c *Client) ClientID() string { return c.d.cfg.ClientID }

// Addr returns the address of the node that the client is connected to, or "" while it is disconnected.
func (c *Client) Addr() string {
	c.d.mu.Lock()
	defer c.d.mu.Unlock()
	return c.d.core.Addr()
}

// Close closes all sessions and the connection, and waits for the client's goroutines to exit. If ctx ends first, it
// closes the socket without the closing handshake. If ctx has already ended, as in a deferred call after a shutdown
// signal, the handshake gets 250 ms: without it, the broker would count a failure for messages that the client held.
//
// Operations in flight fail with ErrClosed, or with ErrOutcomeUnknown if they may have taken effect. Close must not be
// called from OnEvent.
func (c *Client) Close(ctx context.Context) error {
	d := c.d
	ctx, cancel := bounded(ctx)
	defer cancel()
	handshake := ctx
	if ctx.Err() != nil {
		handshake, cancel = outlive(ctx, cleanupTimeout)
		defer cancel()
	}
	d.mu.Lock()
	d.core.Close(time.Now())
	d.after()
	d.mu.Unlock()
	var err error
	select {
	case <-d.done:
	case <-handshake.Done():
		err = ctx.Err()
		d.mu.Lock()
		d.core.Abort()
		d.after()
		d.mu.Unlock()
	}
	d.join(ctx)
	return err
}
