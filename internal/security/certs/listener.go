package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The names of a node's TLS ports, which are those of their settings.
const (
	ClientPort    = "listen-tls"
	WebSocketPort = "listen-wss"
	AdminPort     = "admin-tls"
)

// Files are a listener's files, and its rules for clients.
type Files struct {
	// Cert and Key are the listener's own certificate, with its chain, and its key.
	Cert, Key string
	// ClientCA holds the CAs for client certificates. If it is empty, the listener asks for none.
	ClientCA string
	// Required names the ports on which a client must present a certificate. It needs ClientCA.
	Required []string
	// CRL holds the revocation lists for client certificates. It may be empty.
	CRL string
	// Revoked is where [Listener.Recheck] stores the revocations for the next start. It may be empty.
	Revoked string
	// TLS12 lets clients use TLS 1.2.
	TLS12 bool
}

// Listener provides a listener's TLS configuration, and reloads it when its files change. It starts no
// goroutine, but checks the files when it is used. It is safe for concurrent use.
type Listener struct {
	// These are watched separately, so that one broken file does not delay a withdrawal in another.
	pair    atomic.Pointer[watched[listenerPair]]
	files   atomic.Pointer[watched[*listenerSettings]]
	lists   atomic.Pointer[watched[*crlFile]]
	revoked revocationStore
	holders sync.Map // the keys are of type *Holder
	logger  *slog.Logger
}

// listenerPair is one version of a listener's own certificate.
type listenerPair struct {
	certificate tls.Certificate
	expires     time.Time
}

// listenerSettings is one version of a listener's CAs and rules. config lacks the listener's own certificate.
type listenerSettings struct {
	config   *tls.Config
	cas      []*x509.Certificate
	required []string
}

// NewListener reads the files, and writes none. Errors wrap ErrFiles. Errors in later reloads are logged.
func NewListener(files Files, logger *slog.Logger) (*Listener, error) {
	pair, err := watch(logger, files.loadPair, files.Cert, files.Key)
	if err != nil {
		return nil, err
	}
	w, err := watch(logger, files.load, files.ClientCA)
	if err != nil {
		return nil, err
	}
	lists, err := watch(logger, func() (*crlFile, error) { return loadCRLs(files.CRL) }, files.CRL)
	if err != nil {
		return nil, err
	}
	l := &Listener{logger: logger, revoked: revocationStore{path: files.Revoked, current: &revocations{}}}
	l.lists.Store(lists)
	l.files.Store(w)
	l.pair.Store(pair)
	err = l.loadRevoked(time.Now())
	if err == nil {
		err = errors.Join(l.trust(time.Now()).revocations.refused...)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: tls-crl: %w", ErrFiles, err)
	}
	return l, nil
}

// loadRevoked reads the stored revocations, if the listener has revocation lists.
func (l *Listener) loadRevoked(now time.Time) error {
	if len(l.lists.Load().current(now).lists) == 0 {
		return nil
	}
	return l.revoked.load()
}

// Adopt makes l use the files of other from now on. It keeps its revocations, unless other has no revocation lists.
func (l *Listener) Adopt(other *Listener) {
	l.pair.Store(other.pair.Load())
	l.files.Store(other.files.Load())
	l.lists.Store(other.lists.Load())
}

// Config returns a configuration for tls.Server on a port, which uses the current files at each handshake.
func (l *Listener) Config(port string) *tls.Config {
	c := base()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return l.configFor(port, hello), nil }
	return c
}

func (l *Listener) configFor(port string, hello *tls.ClientHelloInfo) *tls.Config {
	now := time.Now()
	t := l.trust(now)
	c := l.current(now)
	if t.emptied {
		c.ClientCAs = x509.NewCertPool()
	}
	if slices.Contains(t.required, port) {
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	c.VerifyConnection = func(st tls.ConnectionState) error {
		err := t.revocations.check(st.VerifiedChains)
		if err != nil {
			l.logger.Warn("a client presented a revoked certificate", "event", "audit.refused", "source", "certificate",
				"peer", hello.Conn.RemoteAddr().String(), "error", err)
		}
		return err
	}
	return c
}

// AuditRefusal logs the error of a server's handshake if it is about the client's certificate, such as an expired one.
// It ignores any other error, and nil.
func AuditRefusal(logger *slog.Logger, peer net.Addr, err error) {
	if _, refused := errors.AsType[*tls.CertificateVerificationError](err); refused {
		logger.Warn("a client presented an invalid certificate", "event", "audit.refused", "source", "certificate",
			"peer", peer.String(), "error", err)
	} else if err != nil && strings.Contains(err.Error(), "didn't provide a certificate") { // this error has no type
		logger.Warn("a client presented no certificate, but tls-require-client-cert demands one", "event", "audit.refused",
			"source", "certificate", "peer", peer.String(), "error", err)
	}
}

func (l *Listener) trust(now time.Time) trust {
	files := l.files.Load()
	settings := files.current(now)
	return trust{
		listenerSettings: settings,
		revocations:      l.revoked.update(l.lists.Load().current(now), settings, now),
		emptied:          errors.Is(files.lastingFailure(), errNoCA),
	}
}

// Expires returns when the current certificate expires, or a CA in its chain if that is sooner.
func (l *Listener) Expires() time.Time { return l.pair.Load().current(time.Now()).expires }

// ClientCAs returns the current CAs for client certificates. The caller must not change them.
func (l *Listener) ClientCAs() CAs { return l.files.Load().current(time.Now()).cas }

// Chain returns the current certificate and its chain, in DER form. The caller must not change them.
func (l *Listener) Chain() [][]byte { return l.pair.Load().current(time.Now()).certificate.Certificate }

// ValidFor reports whether the current certificate names a host.
func (l *Listener) ValidFor(host string) bool {
	leaf, err := x509.ParseCertificate(l.current(time.Now()).Certificates[0].Certificate[0])
	return err == nil && leaf.VerifyHostname(host) == nil
}

// current returns a new configuration for the current files, which it checks at most once per checkInterval.
func (l *Listener) current(now time.Time) *tls.Config {
	c := l.files.Load().current(now).config.Clone()
	c.Certificates = []tls.Certificate{l.pair.Load().current(now).certificate}
	return c
}

func (f Files) loadPair() (listenerPair, error) {
	pair, err := keyPair(f.Cert, f.Key)
	if err != nil {
		return listenerPair{}, err
	}
	return listenerPair{pair, chainExpiry(&pair, nil)}, nil
}

func (f Files) load() (*listenerSettings, error) {
	c := base()
	if f.TLS12 {
		allowTLS12(c)
	}
	// A resumed session would skip the check of certificates, which may have been replaced or lost their CA
	// since.
	c.SessionTicketsDisabled = true
	settings := &listenerSettings{config: c, required: f.Required}
	if f.ClientCA != "" {
		var err error
		if settings.cas, err = readCAs(f.ClientCA); err != nil {
			return nil, err
		}
		c.ClientCAs = poolOf(settings.cas)
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return settings, nil
}
