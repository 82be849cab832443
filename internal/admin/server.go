package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/security/logins"
	"github.com/oncemq/oncemq/internal/transport/sniff"
)

// Config configures a Server.
type Config struct {
	// Addr is the loopback host:port to listen on; port 0 means any.
	Addr string
	// AddrTLS is the host:port of an optional second listener, which uses TLS and may be on any interface.
	AddrTLS string
	TLS     *tls.Config
	// IsProxy, if not nil, reports whether a peer of AddrTLS must name its client in a header of the PROXY protocol.
	IsProxy func(peer netip.Addr) bool
	// Certificates tells when a client certificate is withdrawn. It may be nil.
	Certificates *certs.Listener
	// Token is the node's own token, or empty. It has every permission, but is accepted only on Addr.
	Token auth.Password
	// These are the parts of the node that the API exposes.
	Node       Node
	Users      Users
	Backups    Backups
	Members    Members
	Leadership Leadership
	Service    Service
	Process    Process
	Diagnoses  Diagnoses
	Monitor    Monitor
	Codec      Codec
	Tasks      Tasks
	// Logins admits external users. It may be nil.
	Logins *logins.Service
	// Lockout is shared with Logins and the client listeners. If it is nil, the API has its own.
	Lockout *auth.Lockout
	// Forming, if not nil, returns the reason why the node's cluster is not open yet or has given way to another,
	// or nil. While Node is nil, it must return an error.
	Forming func() error
	// HasBridgeSecrets, if not nil, reports whether the node has a directory for the passwords of bridges.
	HasBridgeSecrets func() bool
	// Console, if not nil, serves the web console's files under /console/.
	Console http.Handler
	// Activity lists the sessions, links and transactions of this node's clients.
	Activity func(context.Context) (gateway.Activity, error)
	// RequestTogether is [Node.Request] for commands that share a log entry. It returns the first refusal, or else the
	// first effect.
	RequestTogether func(context.Context, ...command.Command) (command.Effect, error)
	// Resources measures this node's memory and disk.
	Resources func() adminapi.Resources
	// Inspect is Resources with an [Inspection].
	Inspect func(context.Context) adminapi.Resources
	// WrongPort is the listeners' [sniff.Port.Refused]. It may be nil.
	WrongPort func(client net.Addr, text string)
	// PeerActivity asks another member for one of its lists, as [EncodeActivity] encodes them.
	PeerActivity func(ctx context.Context, node uint64, list string) ([]byte, error)
	// Metrics serves a scrape. If only is not nil, it serves just the series of the queues that match.
	Metrics func(w http.ResponseWriter, r *http.Request, only *regexp.Regexp)
	// Dev gives unauthenticated callers every permission, and mounts /debug/pprof and Routes.
	Dev bool
	// InsecureDev allows an Addr that is not on loopback. Requests must still name a loopback host; see [Guard].
	InsecureDev bool
	// Routes are additional handlers by net/http pattern, mounted only with Dev. RequestTimeout does not apply
	// to them, so they must set their own limits.
	Routes map[string]http.Handler
	// Logger receives the HTTP server's errors and the audit events. If it is nil, they are discarded.
	Logger *slog.Logger
	// Promoter promotes a standby site.
	Promoter Promoter
	// RequestTimeout limits each request. 0 means 10 s.
	RequestTimeout time.Duration
	// MaxConnections limits the connections of each listener. Unauthenticated connections are closed first. 0
	// means 256.
	MaxConnections int
	// Budget limits the memory for large requests and for messages that are read. It may be nil.
	Budget *budget.Budget
}

// Server is the admin listener of one node.
type Server struct {
	cfg       Config
	listeners []net.Listener // the second, if any, uses TLS
	routes    http.Handler
	http      *http.Server
}

// Listen binds the addresses and returns a server that starts to respond when Run is called. It refuses an Addr
// that is not loopback, unless InsecureDev is set.
func Listen(cfg Config) (*Server, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = 10 * time.Second
	}
	if cfg.MaxConnections == 0 {
		cfg.MaxConnections = 256
	}
	l, err := net.Listen("tcp", cfg.Addr)
	if err != nil {
		return nil, fmt.Errorf("admin listener %s: %w", cfg.Addr, err)
	}
	if a, ok := l.Addr().(*net.TCPAddr); !cfg.InsecureDev && (!ok || !a.IP.IsLoopback()) {
		l.Close()
		return nil, fmt.Errorf("admin listener %s: not a loopback address, so tokens would be sent unencrypted: "+
			"use admin-tls for remote access", cfg.Addr)
	}
	// Each listener has its own limit, so that remote clients cannot lock out the local operator.
	plain := guarded{Listener: l, port: &sniff.Port{Role: sniff.Admin, Logger: cfg.Logger, Refused: cfg.WrongPort}}
	listeners := []net.Listener{&limitedListener{Listener: plain, limit: cfg.MaxConnections}}
	if cfg.AddrTLS != "" {
		open, err := net.Listen("tcp", cfg.AddrTLS)
		if err != nil {
			l.Close()
			return nil, fmt.Errorf("admin listener %s: %w", cfg.AddrTLS, err)
		}
		port := &sniff.Port{Role: sniff.Admin, Secure: true, Logger: cfg.Logger, Refused: cfg.WrongPort}
		sockets := &limitedListener{Listener: guarded{open, port, cfg.IsProxy}, limit: cfg.MaxConnections}
		listeners = append(listeners, secureListener{sockets, cfg.TLS, port, cfg.Logger})
	}
	routes := Handler(cfg)
	return &Server{cfg: cfg, listeners: listeners, routes: routes, http: &http.Server{
		Handler:           withClientAddress(countingWebSockets(cfg.WrongPort, holdCertificates(&cfg, routes))),
		ConnContext:       withConn,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      cfg.RequestTimeout + 5*time.Second,
		IdleTimeout:       60 * time.Second,
		MaxHeaderBytes:    2 * auth.MaxToken, // Basic authentication enlarges a token by a third
		ErrorLog:          slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelDebug),
	}}, nil
}

// Addr returns the bound address, with the port that the system chose.
func (s *Server) Addr() net.Addr { return s.listeners[0].Addr() }

// Client returns a client without credentials, whose requests reach this server without a socket.
func (s *Server) Client() adminapi.Client {
	return onBehalfOf(&http.Request{Host: "localhost"}, s.routes)
}

// AddrTLS returns the address of the TLS listener, or Addr if there is none.
func (s *Server) AddrTLS() net.Addr { return s.listeners[len(s.listeners)-1].Addr() }

// Run serves requests until ctx ends, gives those in flight one second to finish, and returns nil. If a
// listener fails first, it returns that error.
func (s *Server) Run(ctx context.Context) error {
	failed := make(chan error, len(s.listeners))
	var serving sync.WaitGroup
	defer serving.Wait()
	for _, l := range s.listeners {
		serving.Go(func() { failed <- s.http.Serve(l) })
	}
	select {
	case err := <-failed:
		s.http.Close()
		return fmt.Errorf("admin listener %s: %w", s.Addr(), err)
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := s.http.Shutdown(grace); err != nil {
		s.http.Close()
	}
	return nil
}

// Handler returns the API without a listener.
func Handler(cfg Config) http.Handler {
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = 10 * time.Second
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	mux := http.NewServeMux()
	// The API hashes on a core of its own, so that a crowd of clients cannot keep an operator out.
	passwords := auth.NewVerifier(cmp.Or(cfg.Lockout, auth.NewLockout(time.Now)), 1)
	a := &api{Config: cfg, routes: mux, passwords: passwords, sessions: sessionStore{logins: cfg.Logins}}
	a.searches = make(chan struct{}, maxSearches)
	a.mount(mux)
	if cfg.Console != nil {
		mux.Handle("GET /console/", http.StripPrefix("/console", cfg.Console))
		mux.Handle("GET /{$}", http.RedirectHandler("/console/", http.StatusFound))
	}
	if cfg.Dev {
		mountProfiles(mux)
		for pattern, h := range cfg.Routes {
			mux.Handle(pattern, withoutDeadlines(h))
		}
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, http.StatusNotFound, fmt.Errorf("no such path: %s; /api/v1/openapi.json lists them", r.URL.Path))
	})
	return Guard(whileForming(&cfg, mux))
}

// mountProfiles mounts net/http/pprof at its usual paths.
func mountProfiles(mux *http.ServeMux) {
	mux.Handle("GET /debug/pprof/", withoutDeadlines(http.HandlerFunc(pprof.Index)))
	mux.Handle("GET /debug/pprof/cmdline", http.HandlerFunc(pprof.Cmdline))
	mux.Handle("GET /debug/pprof/profile", withoutDeadlines(http.HandlerFunc(pprof.Profile)))
	mux.Handle("GET /debug/pprof/symbol", http.HandlerFunc(pprof.Symbol))
	mux.Handle("GET /debug/pprof/trace", withoutDeadlines(http.HandlerFunc(pprof.Trace)))
}

// withoutDeadlines lifts the server's time limits for a handler that sets its own.
func withoutDeadlines(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := liftDeadlines(w); err != nil {
			writeError(w, http.StatusInternalServerError, err)
			return
		}
		h.ServeHTTP(w, r)
	})
}

func liftDeadlines(w http.ResponseWriter) error {
	rc := http.NewResponseController(w)
	err := errors.Join(rc.SetWriteDeadline(time.Time{}), rc.SetReadDeadline(time.Time{}))
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

// Guard refuses what another site could make a browser send to h: a request for a name that is rebound to a plaintext
// loopback listener, and any request from another origin except for the console's files.
func Guard(h http.Handler) http.Handler {
	cross := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if ip := net.ParseIP(host); r.TLS == nil && host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			writeError(w, http.StatusForbidden, fmt.Errorf("host %q isn't a loopback address; use 127.0.0.1", r.Host))
			return
		}
		if err := cross.Check(r); err != nil {
			writeError(w, http.StatusForbidden, err)
			return
		}
		// A GET changes nothing, but a backup or a profile is costly, and --dev asks for no credentials.
		site, page := r.Header.Get("Sec-Fetch-Site"), r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/console")
		if (site == "cross-site" || site == "same-site") && !page {
			writeError(w, http.StatusForbidden, errors.New("another site cannot use the admin API through a browser"))
			return
		}
		h.ServeHTTP(w, r)
	})
}
