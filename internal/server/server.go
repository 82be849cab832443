package server

import (
	"cmp"
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/security/logins"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// Config configures a node's client listeners. A field that is zero gets its default.
type Config struct {
	// Listen is the host:port of the plaintext listener, or empty for none. If no listener is configured, it
	// defaults to 127.0.0.1:5672. It must be on loopback unless Insecure is set.
	Listen string
	// ListenTLS is the host:port of the TLS listener, or empty for none. TLS is its configuration.
	ListenTLS string
	TLS       *tls.Config
	// WSS, if not nil, takes the place of TLS for ListenWSS.
	WSS *tls.Config
	// Certificates tells when a client certificate is withdrawn. It may be nil.
	Certificates *certs.Listener
	// TrustsNetwork, if not nil, reports whether a client may send a password or a token without TLS.
	TrustsNetwork func(client netip.Addr) bool
	// IsProxy, if not nil, reports whether a peer must name its client in a header of the PROXY protocol.
	IsProxy func(peer netip.Addr) bool
	// ListenWS and ListenWSS are the host:port of the WebSocket listeners without and with TLS, or empty. They
	// follow the same rules as Listen and ListenTLS. Origins are the hosts whose web pages may connect (see
	// websocket.Accept).
	ListenWS, ListenWSS string
	Origins             []string
	// ListenOpenMQ and ListenCore are host:port of further plaintext listeners, each for one protocol, or empty. Other
	// machines may reach the first even without Insecure, but then only for its port mapper.
	ListenOpenMQ, ListenCore string
	// Advertise and AdvertiseTLS are the host:port at which clients reach Listen and ListenTLS, or empty.
	Advertise, AdvertiseTLS string
	// Dev admits anonymous clients, on loopback only.
	Dev bool
	// InsecureDev lets the plaintext listeners of a Dev node have any address. Such a node is usually behind a mapped
	// port, so its port mapper names only the port of Advertise.
	InsecureDev bool
	// Guests accepts any password for a name that belongs to no user. It has no effect without Dev.
	Guests bool
	// Users looks up the users that may connect by password or certificate. It may be nil only with Dev, and
	// all clients are then anonymous.
	Users Users
	// Logins admits external users, and has the rules for logins that a reload can change. It may be nil.
	Logins *logins.Service
	// Lockout is shared with Logins and the admin API. By default the server has its own.
	Lockout *auth.Lockout
	// Plain permits cleartext passwords, over TLS or from this machine, whatever those rules are.
	Plain bool
	// Insecure permits a plaintext listener that other machines can reach. It has no effect with Dev.
	Insecure bool
	// Protocols are served on every listener, and are told apart by their first bytes. The first one also takes
	// bytes that are not recognised. On WebSocket listeners, the subprotocol chooses.
	Protocols []protocol.Protocol
	// Gateway holds the settings of all connections. Its Dev field is overwritten with Dev.
	Gateway gateway.Config
	// Logger receives the server's log messages. By default they are discarded.
	Logger *slog.Logger
	// OnBusy is called with true when the first connection is accepted, and with false when the last one is
	// gone. The calls are in order. It must not block.
	OnBusy func(busy bool)

	// TLSTimeout limits a proxy's header, the TLS handshake and the WebSocket's (default 5 s each). LoginTimeout limits
	// the login after them, and OpenTimeout the wait for the client to open the connection (default 10 s each).
	TLSTimeout, LoginTimeout, OpenTimeout time.Duration
	// HostTimeout ends a connection whose peer's TCP stack answers nothing for this long (default 40 s).
	HostTimeout time.Duration
	// StallTimeout limits how long the unread output of a closed connection keeps others from memory (default 1 min).
	StallTimeout time.Duration
	// StopTimeout limits the wait for commits in flight when a connection is told to end (default 5 s).
	StopTimeout time.Duration
	// MaxPending limits the connections that are accepted and not yet opened (default 1,000). MaxPendingPeer
	// limits those from one IP address other than loopback (default 200). MaxConnections limits all connections
	// (default 10,000).
	MaxPending, MaxPendingPeer, MaxConnections int
	// TopologyChanged reports whether the nodes that protocols announce have changed since its last call. It may be nil.
	TopologyChanged func() bool
}

// ErrConfig is wrapped by the errors that New returns for an invalid configuration.
var ErrConfig = errors.New("oncemq: client listener")

// withDefaults returns c with the defaults filled in.
func (c Config) withDefaults() Config {
	def := func(v *time.Duration, d time.Duration) {
		if *v == 0 {
			*v = d
		}
	}
	limit := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	def(&c.TLSTimeout, 5*time.Second)
	def(&c.LoginTimeout, 10*time.Second)
	def(&c.OpenTimeout, 10*time.Second)
	def(&c.HostTimeout, 40*time.Second)
	def(&c.StallTimeout, time.Minute)
	def(&c.StopTimeout, 5*time.Second)
	limit(&c.MaxPending, 1000)
	limit(&c.MaxPendingPeer, 200)
	limit(&c.MaxConnections, 10_000)
	if c.Listen == "" && c.ListenTLS == "" && c.ListenWS == "" && c.ListenWSS == "" {
		c.Listen = "127.0.0.1:5672"
	}
	if c.Lockout == nil {
		c.Lockout = auth.NewLockout(time.Now)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Gateway.Dev, c.Guests = c.Dev, c.Guests && c.Dev
	return c
}

// Server is a node's listeners and their connections. It implements replica's Mailbox.
type Server struct {
	cfg       Config
	listeners []listener
	log       *slog.Logger
	passwords *auth.Verifier

	mu         sync.Mutex
	node       *gateway.Node // nil until Run
	epoch      command.Epoch // 0 while the node has no epoch, and accepts no connections
	stopped    bool
	stoppedAt  time.Time
	last       uint64 // the last local connection ID; IDs are never reused
	all        map[*conn]struct{}
	sockets    int            // the number of accepted connections, opened or not
	pending    map[string]int // the number of unopened connections, by host
	waiting    list.List      // the unopened connections as *conn, oldest first
	closed     map[string]uint64
	logins     map[Login]uint64
	byProtocol map[string]uint64 // the number of logged-in connections, by protocol
	faults     map[string]uint64 // the number of connections closed for bad input, by protocol
	drained    bool              // Drain was called
	barred     bool              // see SetBarred
	cutOff     bool              // see SetCutOff
	// shedding counts the calls of Shed that still keep clients away.
	shedding int
	warnedAt time.Time // when the limit of connections was last logged

	table    sync.Map // local ID → *conn, for Deliver
	orphans  orphans
	refusals refused.Tracker
	outboxes refused.Outboxes
	accepted atomic.Uint64
	panics   atomic.Uint64
	wg       sync.WaitGroup

	detachLines      *rate.Limiter // see conn.detached
	unloggedDetaches atomic.Uint64

	lingering atomic.Int64 // the number of sockets that outlive their connections

	warnedOfMapping sync.Once
}

// New checks the configuration and binds the listeners, but starts no goroutine. If Run is never called, call
// Close.
func New(cfg Config) (*Server, error) {
	cfg = cfg.withDefaults()
	if !cfg.Dev && cfg.Users == nil {
		return nil, fmt.Errorf("%w: it needs users, or --dev, which allows anyone on this machine", ErrConfig)
	}
	if secure := cmp.Or(cfg.ListenTLS, cfg.ListenWSS); secure != "" && cfg.TLS == nil {
		return nil, fmt.Errorf("%w %s: it needs a certificate and a key", ErrConfig, secure)
	}
	listeners, err := bind(&cfg)
	if err != nil {
		return nil, err
	}
	s := &Server{
		cfg: cfg, listeners: listeners, log: cfg.Logger, all: make(map[*conn]struct{}), pending: make(map[string]int),
		closed: map[string]uint64{"refused": 0, "unopened": 0, "ended": 0}, logins: map[Login]uint64{},
		byProtocol: map[string]uint64{}, faults: map[string]uint64{},
		passwords:   auth.NewVerifier(cfg.Lockout, max(1, runtime.GOMAXPROCS(0)/2)),
		orphans:     orphans{signal: make(chan struct{}, 1)},
		detachLines: rate.NewLimiter(rate.Every(time.Second), detachLinesAtOnce),
	}
	for _, l := range listeners {
		l.port.Refused = s.NoteWrongPort
	}
	for _, p := range cfg.Protocols {
		name := ProtocolName(p)
		s.byProtocol[name], s.faults[name] = 0, 0
	}
	return s, nil
}

// Addr returns the bound address of the plaintext listener, or of the first listener if there is none.
func (s *Server) Addr() net.Addr { return s.listeners[0].Addr() }

// AddrTLS returns the bound address of the TLS listener, or nil.
func (s *Server) AddrTLS() net.Addr { return s.addr(true, false) }

// AddrWS returns the bound address of the plaintext WebSocket listener, or nil.
func (s *Server) AddrWS() net.Addr { return s.addr(false, true) }

// AddrWSS returns the bound address of the WebSocket listener with TLS, or nil.
func (s *Server) AddrWSS() net.Addr { return s.addr(true, true) }

func (s *Server) addr(secure, web bool) net.Addr {
	for _, l := range s.listeners {
		if (l.tls != nil) == secure && l.web == web && l.only == sniff.Unknown {
			return l.Addr()
		}
	}
	return nil
}

// Exposed reports whether other machines can connect as clients. Such a node must have users.
func (s *Server) Exposed() bool {
	for _, l := range s.listeners {
		if !l.loopback() && !l.directoryOnly {
			return true
		}
	}
	return false
}

// Run accepts connections, whose commands go to log, until ctx ends. It then answers the commits in flight,
// closes all connections, and returns nil once its goroutines have exited. Connections are refused while the
// node has no epoch.
func (s *Server) Run(ctx context.Context, log gateway.Log) error {
	if len(s.cfg.Protocols) == 0 {
		return errors.Join(fmt.Errorf("%w: it serves no protocol", ErrConfig), s.Close())
	}
	s.mu.Lock()
	node := gateway.NewNode(s.cfg.Gateway, log)
	s.node = node
	node.EpochBegun(s.epoch)
	s.mu.Unlock()
	done := make(chan struct{})
	var helpers sync.WaitGroup
	helpers.Go(func() { s.orphans.run(node, done) })
	helpers.Go(func() { s.poll(node, done) })
	closed := make(chan struct{})
	unhook := context.AfterFunc(ctx, func() { defer close(closed); s.closeListeners() })
	err := s.acceptAll()
	if !unhook() {
		// Wait for the other Close, or the address could still be in use when Run returns. A second Close of a
		// listener does not wait for the first.
		<-closed
	}
	reason := "this node's listener failed: connect to another node"
	if ctx.Err() != nil {
		err, reason = nil, stoppingReason
	}
	s.stop(reason)
	timer := time.AfterFunc(s.cfg.StopTimeout, func() { s.stop(reason) })
	s.wg.Wait()
	timer.Stop()
	close(done)
	helpers.Wait()
	return err
}

// admit starts serving a connection, unless there are too many or the node cannot serve any. It refuses at the
// TCP level, because that is the only refusal that no client treats as permanent (conformance.md, row 112).
func (s *Server) admit(nc net.Conn, l *listener) {
	s.accepted.Add(1)
	c := newConn(s, nc, l)
	ctx, cancel := context.WithCancelCause(context.Background())
	c.cancel = cancel
	s.mu.Lock()
	var refusal error
	serves := func() bool { return !s.stopped && s.node != nil && s.canServe() }
	if serves() && !s.awaitSlot(c) {
		refusal = errCrowded
	} else if !serves() { // that may have changed during the wait
		refusal = errNotServing
	}
	if refusal != nil {
		s.closed["refused"]++
	} else {
		s.sockets++
		s.addPending(c)
		s.all[c] = struct{}{}
		s.wg.Add(1)
		s.notifyBusy(s.sockets == 1)
	}
	s.mu.Unlock()
	if refusal != nil {
		c.logEnd(refusal)
		c.interrupt(refusal)
		return
	}
	go c.run(ctx)
}

// notifyBusy calls OnBusy if changed is set. The caller holds s.mu, which keeps the calls in order.
func (s *Server) notifyBusy(changed bool) {
	if changed && s.cfg.OnBusy != nil {
		s.cfg.OnBusy(s.sockets > 0)
	}
}

// register assigns a local ID to a connection that has logged in. It returns nil if the node can no longer
// serve it.
func (s *Server) register(c *conn) *gateway.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch == 0 || (s.stopped && c.protocol != command.ProtocolCore) { // see tellToEnd
		return nil
	}
	s.last++
	c.local = s.last
	s.table.Store(s.last, c)
	s.byProtocol[c.protocol.String()]++
	return s.node
}

// opened removes a connection from the unopened ones.
func (s *Server) opened(c *conn) {
	s.log.Debug("a client has connected", "event", "connection.opened", "user", c.principal, "peer", c.socket.RemoteAddr().String())
	s.mu.Lock()
	s.removePending(c)
	s.updateListening()
	full := s.full()
	if full && time.Since(s.warnedAt) >= time.Minute {
		s.warnedAt = time.Now()
		s.log.Warn("the node has as many connections as it allows, and refuses more: see max-connections",
			"event", "connection.limit", "connections", s.sockets)
	}
	s.mu.Unlock()
	// While clients come and go, the node is at its limit only for moments. The alarm would end too soon to raise an
	// alert, so this also counts as a refusal.
	if full {
		s.refusals.Note(refused.Refusal{Reason: refused.Connections, Error: "a node is at max-connections"}, time.Now())
	}
}

func (s *Server) addPending(c *conn) {
	c.pending = s.waiting.PushBack(c)
	s.pending[c.host]++
}

func (s *Server) removePending(c *conn) {
	if c.pending == nil {
		return
	}
	s.waiting.Remove(c.pending)
	c.pending = nil
	if s.pending[c.host]--; s.pending[c.host] == 0 {
		delete(s.pending, c.host)
	}
}

// remove stops counting a connection that is over. It may be called more than once.
func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.all[c]; !ok {
		return
	}
	how := "unopened"
	if c.opened {
		how = "ended"
	}
	s.closed[how]++
	if c.local != 0 {
		s.byProtocol[c.protocol.String()]--
	}
	s.removePending(c)
	delete(s.all, c)
	s.sockets--
	s.updateListening()
	s.notifyBusy(s.sockets == 0)
}

// stop closes the listeners and tells all connections to end. After a second call they no longer wait for
// commits in flight.
func (s *Server) stop(reason string) {
	s.closeListeners()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped {
		s.stopped, s.stoppedAt = true, time.Now()
	}
	for c := range s.all {
		s.tellToEnd(c, reason, false)
	}
}

// Close frees the listeners of a Server whose Run was never called.
func (s *Server) Close() error {
	var errs []error
	for _, l := range s.listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// Deliver implements replica's Mailbox. It copies one connection's effects, and never blocks.
func (s *Server) Deliver(local uint64, effects []command.Effect) {
	if c := s.post(local, effects); c != nil {
		c.mail.wake()
	}
}

// DeliverLast implements replica's EagerMailbox.
func (s *Server) DeliverLast(local uint64, effects []command.Effect) interface{ Finish() } {
	if !quick(effects) {
		s.Deliver(local, effects)
	} else if c := s.post(local, effects); c != nil {
		return &c.turns
	}
	return nil
}

// post puts effects into a connection's mailbox, and returns the connection, or nil if it is gone.
func (s *Server) post(local uint64, effects []command.Effect) *conn {
	if v, ok := s.table.Load(local); ok && v.(*conn).mail.deliver(effects) {
		return v.(*conn)
	}
	for i := range effects {
		if effects[i].Kind == command.EffectConnOpened {
			s.orphans.add(effects[i])
		}
	}
	return nil
}

// EpochBegun implements replica's Mailbox. The server accepts connections from now on.
func (s *Server) EpochBegun(epoch command.Epoch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch = epoch
	s.updateListening()
	if s.node != nil {
		s.node.EpochBegun(epoch)
	}
}

// HasEpoch reports whether Run has begun, and the server has been told of a current epoch.
func (s *Server) HasEpoch() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.node != nil && s.epoch != 0
}

// EpochEnded implements replica's Mailbox. The server closes all connections, and accepts none until the next
// epoch.
func (s *Server) EpochEnded(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch = 0
	if s.node != nil {
		s.node.EpochEnded()
	}
	s.updateListening() // before closing them, or the clients would come straight back
	for c := range s.all {
		c.mail.endEpoch(reason)
	}
}
