package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Files are a listener's PEM files.
type Files struct {
	// Cert and Key are the listener's own certificate, with its chain, and its key.
	Cert, Key string
	// ClientCA holds the CAs for client certificates, which are optional for clients. If it is empty, the
	// listener asks for none.
	ClientCA string
	// CRL holds the revocation lists for client certificates. It may be empty.
	CRL string
	// TLS12 lets clients use TLS 1.2.
	TLS12 bool
}

// Listener provides a listener's TLS configuration, and reloads it when its files change. It starts no
// goroutine, but checks the files when it is used. It is safe for concurrent use.
type Listener struct {
	files atomic.Pointer[watched[*tls.Config]]
	// The revocation lists are watched separately, so that a broken certificate does not delay a revocation.
	revocations atomic.Pointer[watched[*revocations]]
	holders     sync.Map // the keys are of type *Holder
	logger      *slog.Logger
}

// NewListener reads the files. Errors wrap ErrFiles. Errors in later reloads are logged.
func NewListener(files Files, logger *slog.Logger) (*Listener, error) {
	w, err := watch(logger, func() (*tls.Config, error) { return load(files) }, files.Cert, files.Key, files.ClientCA)
	if err != nil {
		return nil, err
	}
	lists, err := watch(logger, func() (*revocations, error) { return loadRevocations(files.CRL) }, files.CRL)
	if err != nil {
		return nil, err
	}
	l := &Listener{logger: logger}
	l.revocations.Store(lists)
	l.files.Store(w)
	return l, nil
}

// Adopt makes l use the files of other from now on.
func (l *Listener) Adopt(other *Listener) {
	l.files.Store(other.files.Load())
	l.revocations.Store(other.revocations.Load())
}

// Config returns a configuration for tls.Server that uses the current files at each handshake.
func (l *Listener) Config() *tls.Config {
	c := base()
	c.GetConfigForClient = l.configFor
	return c
}

func (l *Listener) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	t := l.trust(time.Now())
	if len(t.revocations.revoked) == 0 {
		return t.config, nil
	}
	c := t.config.Clone()
	c.VerifyConnection = func(st tls.ConnectionState) error {
		err := t.revocations.check(st.VerifiedChains)
		if err != nil {
			l.logger.Warn("a client presented a revoked certificate", "event", "audit.refused", "source", "certificate",
				"peer", hello.Conn.RemoteAddr().String(), "error", err)
		}
		return err
	}
	return c, nil
}

// AuditRefusal logs the error of a server's handshake if it is about the client's certificate, such as an expired one.
// It ignores any other error, and nil.
func AuditRefusal(logger *slog.Logger, peer net.Addr, err error) {
	if _, refused := errors.AsType[*tls.CertificateVerificationError](err); refused {
		logger.Warn("a client presented an invalid certificate", "event", "audit.refused", "source", "certificate",
			"peer", peer.String(), "error", err)
	}
}

func (l *Listener) trust(now time.Time) trust {
	return trust{l.current(now), l.revocations.Load().current(now)}
}

// Expires returns the expiry time of the current certificate.
func (l *Listener) Expires() time.Time { return expiry(&l.current(time.Now()).Certificates[0]) }

// current returns the configuration for the current files, which it checks at most once per checkInterval.
func (l *Listener) current(now time.Time) *tls.Config { return l.files.Load().current(now) }

// expiry returns the expiry time of a certificate.
func expiry(pair *tls.Certificate) time.Time {
	leaf := pair.Leaf
	if leaf == nil {
		leaf, _ = x509.ParseCertificate(pair.Certificate[0]) // it was parsed successfully before
	}
	return leaf.NotAfter
}

func load(f Files) (*tls.Config, error) {
	pair, err := keyPair(f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	c := base()
	if f.TLS12 {
		allowTLS12(c)
	}
	c.Certificates = []tls.Certificate{pair}
	// A resumed session would skip the check of certificates, which may have been replaced or lost their CA
	// since.
	c.SessionTicketsDisabled = true
	if f.ClientCA != "" {
		if c.ClientCAs, err = pool(f.ClientCA); err != nil {
			return nil, err
		}
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return c, nil
}
