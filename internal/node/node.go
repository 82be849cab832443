package node

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/security/logins"
	"github.com/oncemq/oncemq/internal/server"
	"github.com/oncemq/oncemq/internal/transport/nowait"
)

// stopTimeout limits each stage of a graceful shutdown, except for the final flush.
const stopTimeout = 5 * time.Second

// ErrKilled simulates a crash, if it is the cause of the cancellation of a node's context: the node stops
// without notifying its peers and without a flush.
var ErrKilled = errors.New("oncemq: killed")

// Options are what a node needs besides its configuration.
type Options struct {
	Config config.Serve
	// Version is reported in the status and in the AMQP connection properties.
	Version string
	// Ready receives one line when the node has a leader and an epoch.
	Ready io.Writer
	// Logger receives the node's log.
	Logger *slog.Logger
	// Fatal must end the process. It is called after an error from which only a restart can recover.
	Fatal func(error)
	// Values are the settings from which Config was parsed, and Sources is where they were read. Without them
	// the node cannot reload. Each signal on Reload, which may be nil, triggers a reload.
	Values  config.Values
	Sources config.Sources
	Reload  <-chan os.Signal
	// NotifySocket is the path of systemd's notification socket, or empty.
	NotifySocket string
	// StrictLogin makes a --dev node refuse unknown user names, as other nodes do. Anonymous clients can still
	// connect.
	StrictLogin bool
	// DevRoutes adds the routes that the benchmarks use. It may be nil.
	DevRoutes DevRoutes

	process   *process
	formation *formation // nil without a cluster secret
	announced bool       // the ready line was printed before Serve reopened the node

	definitions string // the text of that setting's file
}

// Node is one assembled node.
type Node struct {
	opts    Options
	server  *server.Server
	budget  *budget.Budget // of the server and the admin API
	replica *replica.Replica
	users   *users
	admin   *admin.Server
	peerTLS *peerTLS
	view    *adminNode
	service *service
	stop    stopFlag

	directory *os.File    // the data directory, kept open so that its inode number stays valid
	announced atomic.Bool // the ready line has been printed
	defining  atomic.Bool // the definitions have yet to be applied
	admit     func()      // ends the refusal of clients that lasts while defining is set
}

// Open binds the listeners and opens the data directory. It starts nothing.
func Open(opts Options) (*Node, error) {
	if err := opts.startProcess(); err != nil {
		return nil, err
	}
	warnOfTestDisk(opts.Logger)
	pki, secure, err := resolve(&opts.Config)
	if err != nil {
		return nil, err
	}
	n := &Node{
		opts: opts, users: &users{logger: opts.Logger, deriving: make(chan struct{}, 1)},
		peerTLS: &peerTLS{logger: opts.Logger},
	}
	n.service = &service{node: n}
	n.users.lockout = auth.NewLockout(time.Now)
	n.users.logins = logins.New(opts.process.logins.Load, n.users.lockout, opts.Logger)
	clients, admins := connectionLimits(descriptors())
	if err := n.listen(clients); err != nil {
		return nil, err
	}
	n.server.SetBarred(!opts.formation.serves())
	if opts.Config.Definitions != "" && !opts.announced {
		n.defining.Store(true)
		n.admit = n.server.RefuseUntil()
	}
	if secure {
		if n.peerTLS, err = openPeerTLS(&opts.Config, pki, opts.Logger); err != nil {
			return nil, errors.Join(err, n.server.Close())
		}
	}
	if err := n.openReplica(); err != nil {
		return nil, errors.Join(err, n.server.Close(), n.peerTLS.close())
	}
	if n.directory, err = os.Open(opts.Config.Data); err != nil {
		return nil, errors.Join(err, n.server.Close(), n.replica.Close())
	}
	if err := n.listenAdmin(admins); err != nil {
		return nil, errors.Join(err, n.server.Close(), n.replica.Close(), n.directory.Close())
	}
	return n, nil
}

// openReplica opens the data directory.
func (n *Node) openReplica() (err error) {
	cfg := &n.opts.Config
	peers := map[command.NodeID]string{}
	for id, addr := range cfg.Peers {
		peers[command.NodeID(id)] = addr
	}
	joiner := &joinHandler{
		peerTLS: n.peerTLS, logger: n.opts.Logger, formation: n.opts.formation, observe: n.observe, members: members{n},
	}
	n.replica, err = replica.Open(replica.Options{
		Node:      command.NodeID(cfg.Node),
		Peers:     peers,
		PeerHints: cfg.PeerHints,
		Name:      cfg.Name,
		Addresses: n.addresses(),
		Dir:       cfg.Data,
		SafetyOff: cfg.SafetyOff,
		Limits:    limits(cfg),
		Synced:    n.opts.process.metrics.Synced,
		Mailbox:   n.server,
		CPUTime:   cpuTime,
		NewTimer:  nowait.SystemTimer,
		CutOff:    n.server.SetCutOff,
		Activity:  n.activity,
		WrongPort: n.server.NoteWrongPort,
		Fatal:     n.opts.Fatal,
		Version:   n.opts.Version,
		Logger:    n.opts.Logger,
		Listener:  n.peerTLS.listener, Security: n.peerTLS.security(), Joiner: joiner,
		AvoidLeading: cfg.AvoidLeading,
	})
	if err == nil {
		n.opts.process.log.NameNodes(n.replica.Names)
	}
	joiner.replica = n.replica
	n.users.replica = n.replica
	n.users.logins.Replica = n.replica
	if f := n.opts.formation; f != nil && err == nil { // opening may have completed a promotion
		id, _ := n.replica.Identity() // an error concerns only the voters
		f.setCluster(id)
	}
	return err
}

// outboxID returns the ID by which relays claim an outbox for this cluster. A single development node is known by its
// address, because developers delete its data and go on with the same database.
func (n *Node) outboxID() [16]byte {
	status := n.replica.Status()
	if n.opts.Config.Dev && status.Alone {
		sum := sha256.Sum256([]byte(n.addresses().AMQP))
		return [16]byte(sum[:])
	}
	return status.OriginalID
}

// addresses returns the addresses that this node advertises. They default to those on which it listens.
func (n *Node) addresses() command.Addresses {
	cfg := &n.opts.Config
	a := command.Addresses{Peer: n.peerTLS.address, AMQP: cfg.AMQP, AMQPS: cfg.AMQPS, Admin: cfg.Admin}
	if a.AMQP == "" && cfg.Listen != "" {
		a.AMQP = boundAddress(n.server.Addr())
	}
	if a.AMQPS == "" && cfg.ListenTLS != "" {
		a.AMQPS = boundAddress(n.server.AddrTLS())
	}
	return a
}

// boundAddress returns a listener's address, or only its port if it listens on all interfaces.
func boundAddress(addr net.Addr) string {
	if tcp, ok := addr.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		return strconv.Itoa(tcp.Port)
	}
	return addr.String()
}

// listen binds the clients' listeners.
func (n *Node) listen(clients int) error {
	cfg := n.opts.Config
	if cfg.InsecureDev {
		n.opts.Logger.Warn("INSECURE THROWAWAY NODE: no TLS and no logins; anyone who can reach its ports can read, "+
			"change and delete everything", "event", "config.insecure",
			"listen", cfg.Listen, "admin", cfg.Admin, "flag", "--"+config.InsecureDevFlag)
	} else if cfg.Insecure {
		n.opts.Logger.Warn("a listener without TLS is reachable from other machines: "+
			"anyone on the network path can read and change messages", "event", "config.insecure",
			"listen", cfg.Listen, "listen-ws", cfg.ListenWS, "flag", "--"+config.InsecureFlag)
	}
	n.budget = budget.New(PlanMemory(cfg.Sizes).Clients)
	var err error
	n.server, err = server.New(server.Config{
		Listen:    cfg.Listen,
		ListenTLS: cfg.ListenTLS, TLS: n.opts.tlsConfig(certs.ClientPort), WSS: n.opts.tlsConfig(certs.WebSocketPort),
		ListenWS: cfg.ListenWS, ListenWSS: cfg.ListenWSS, Origins: cfg.WSOrigins,
		ListenOpenMQ: cfg.ListenOpenMQ, ListenCore: cfg.ListenCore, Advertise: cfg.AMQP, AdvertiseTLS: cfg.AMQPS,
		Certificates: n.opts.process.tls, TrustsNetwork: n.opts.process.trustsNetwork, IsProxy: n.opts.process.isProxy,
		MaxConnections: n.opts.maxConnections(clients), TopologyChanged: (&topologyWatch{node: n}).changed,
		Dev: cfg.Dev, Users: n.users, Logins: n.users.logins, Lockout: n.users.lockout, Insecure: cfg.Insecure,
		Guests: !n.opts.StrictLogin, InsecureDev: cfg.InsecureDev,
		Protocols: n.protocols(), HostTimeout: cfg.IdleTimeout,
		Gateway: gateway.Config{
			Decided: n.opts.process.metrics.Decided,
			Slow:    func() bool { return n.replica.Slow() },

			ClusterTime: func(t time.Time) time.Time { return n.replica.ClusterTime(t) },
			ClusterID:   n.outboxID,
			Denied: func(user string, right command.Permission, address string) {
				n.opts.Logger.Warn("permission denied", "event", "audit.denied", "user", user,
					"permission", right.String(), "address", address)
			},
			Deleted: func(user, address string) {
				n.opts.Logger.Info("a client deleted an address", "event", "audit.deleted", "user", user, "address", address)
			},
			Browsed: func(user, address string) {
				n.opts.Logger.Info("a client opened a browser", "event", "audit.browsed", "user", user, "address", address)
			},
			Budget:  n.budget,
			TxIdle:  cfg.TxIdleTimeout,
			TxTotal: cfg.TxTimeout,
		},
		Logger: n.opts.Logger,
		// A node without clients does not renew its lease, so an idle cluster writes nothing for it.
		OnBusy: func(busy bool) { n.replica.WantLease(busy) },
	})
	return err
}

// tlsConfig returns the configuration of one of the TLS listeners, or nil if the node has none.
func (o *Options) tlsConfig(port string) *tls.Config {
	if l := o.process.tls; l != nil {
		return l.Config(port)
	}
	return nil
}

// certificates describes the certificates that the node currently presents.
func (n *Node) certificates() (all []adminapi.Certificate) {
	if n.peerTLS.peers != nil {
		all = append(all, adminapi.Certificate{For: "nodes", Expires: n.peerTLS.peers.Expires().UTC()})
	}
	if l := n.opts.process.tls; l != nil {
		all = append(all, adminapi.Certificate{For: "clients", Expires: l.Expires().UTC()})
	}
	return all
}

// jobs counts the state machine's unfinished background jobs, which are operations too large for one entry.
func (n *Node) jobs(ctx context.Context) (int, error) {
	return admin.Ask(ctx, n.replica.Read, (*state.View).Jobs)
}

// Run serves until ctx ends, then shuts down gracefully and returns nil. If a part of the node fails, Run shuts
// down the rest and returns the error.
func (n *Node) Run(ctx context.Context) error {
	// The parts must stop in order, so none of them is cancelled by ctx directly.
	base := context.WithoutCancel(ctx)
	serverCtx, stopServer := context.WithCancel(base)
	defer stopServer()
	adminCtx, stopAdmin := context.WithCancel(base)
	defer stopAdmin()
	failed := make(chan error, 3)
	var parts [3]chan struct{}
	start := func(i int, what string, run func() error) {
		parts[i] = make(chan struct{})
		go func() {
			defer close(parts[i])
			if err := run(); err != nil {
				failed <- fmt.Errorf("%s: %w", what, err)
			}
		}()
	}
	const theServer, theReplica, theAdmin = 0, 1, 2
	start(theServer, "client listener", func() error { return n.server.Run(serverCtx, n.replica) })
	start(theReplica, "replica", func() error { return n.replica.Run(base) })
	start(theAdmin, "admin listener", func() error { return n.admin.Run(adminCtx) })

	var background sync.WaitGroup
	backgroundCtx, stopBackground := context.WithCancel(base)
	defer stopBackground()
	for _, task := range []func(context.Context){
		n.peerTLS.keepRenewed, n.watch, n.recordSamples, n.supervise, n.compareMembers, n.shedWhileStandby,
		n.users.logins.Run, n.runBridges, n.watchSecurity, n.watchVolume,
	} {
		background.Go(func() { task(backgroundCtx) })
	}

	err := n.announce(ctx, failed)
	if err == nil {
		select {
		case <-ctx.Done():
			n.opts.notify("STOPPING=1")
			n.opts.Logger.Info("stopping", "event", "node.stopping", "node", n.opts.Config.Node)
		case err = <-failed:
		}
	}

	if errors.Is(context.Cause(ctx), ErrKilled) {
		err = errors.Join(err, n.replica.Close())
	} else if err == nil {
		n.service.drainToStop(base)
	}
	n.stop.set()
	stopBackground()
	background.Wait()
	n.service.end()
	stopServer()
	<-parts[theServer]
	stopCtx, cancel := context.WithTimeout(base, stopTimeout)
	defer cancel()
	err = errors.Join(err, n.replica.Stop(stopCtx))
	<-parts[theReplica]
	stopAdmin()
	<-parts[theAdmin]
	return errors.Join(err, n.directory.Close())
}

// announce waits until the node is ready, and prints the ready line. It also returns nil if ctx ends first.
func (n *Node) announce(ctx context.Context, failed <-chan error) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	var err error
	for !n.ready(ctx, &err) {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return err
		case <-tick.C:
		}
	}
	if err != nil {
		return err
	}
	n.announced.Store(true)
	if n.opts.announced {
		return nil
	}
	st, cfg := n.replica.Status(), n.opts.Config
	var urls []string
	for _, l := range []struct {
		scheme, flag string
		addr         func() net.Addr
	}{{"amqp", cfg.Listen, n.server.Addr}, {"amqps", cfg.ListenTLS, n.server.AddrTLS}, {"ws", cfg.ListenWS, n.server.AddrWS}, {"wss", cfg.ListenWSS, n.server.AddrWSS}, {"https", cfg.AdminTLS, n.admin.AddrTLS}} {
		if l.flag != "" {
			urls = append(urls, l.scheme+"://"+l.addr().String())
		}
	}
	urls = append(urls, n.server.ExtraURLs()...)
	_, err = fmt.Fprintf(n.opts.Ready, "ready: node %d of %d, leader %d, epoch %d, %s, admin http://%s, data %s, pid %d\n",
		cfg.Node, len(st.Peers)+1, st.Leader, st.Epoch, strings.Join(urls, ", "), n.admin.Addr(), cfg.Data, os.Getpid())
	return err
}

// ready reports whether the wait for readiness is over. If the node can never serve, it sets *err and returns
// true.
func (n *Node) ready(ctx context.Context, err *error) bool {
	reason := n.checkServing()
	if errors.Is(reason, errDefining) {
		*err = n.applyDefinitions(ctx)
		return *err != nil
	}
	if reason != nil {
		return false
	}
	if n.opts.Config.Dev {
		return true // no user is needed
	}
	e := n.users.check(ctx, n.server.Exposed())
	if errors.Is(e, ErrNoUser) {
		*err = e
		return true
	}
	return e == nil // any other error means that there is no quorum yet
}
