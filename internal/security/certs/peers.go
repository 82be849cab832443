package certs

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// The ALPN protocols of a node's peer listener.
const (
	PeerProtocol = "oncemq-peer/1" // between members, each with its certificate
	JoinProtocol = "oncemq-join/1" // from a node that has a join token and is not a member yet
)

// nodeKeys holds a node's certificate and the CAs that it trusts.
type nodeKeys struct {
	pair    tls.Certificate
	joining tls.Certificate // pair with the CA appended, for a joining node that knows only its fingerprint
	roots   *x509.CertPool
	ca      []byte // the root CA of pair, in DER
	expires time.Time
}

// Peers provides the TLS configurations for connections between nodes, and reloads them when their files
// change. On such a connection, both nodes have presented a certificate that a CA of the cluster signed, with
// the cluster's ID and their own. It is safe for concurrent use.
type Peers struct {
	id   Identity
	keys *watched[*nodeKeys]
	// cas apply while keys cannot be reloaded, so that a broken key does not delay the removal of a CA.
	cas *watched[*x509.CertPool]

	outOfDate sync.Map // the time at which each node's certificate was last refused for its dates, by node ID
}

// NewPeers reads a node's directory. Errors wrap ErrFiles, also if the certificate has expired or is for
// another node.
func NewPeers(dir Directory, id Identity, logger *slog.Logger) (*Peers, error) {
	w, err := watch(logger, func() (*nodeKeys, error) { return dir.keys(id) }, dir.path(nodeCertName), dir.path(nodeKeyName), dir.path(caCertName))
	if err != nil {
		return nil, err
	}
	p := &Peers{id: id, keys: w}
	p.cas, err = watch(logger, func() (*x509.CertPool, error) { return p.loadCAs(dir) }, dir.path(caCertName))
	if err != nil {
		return nil, err
	}
	return p, nil
}

// loadCAs refuses CAs that would shut out this node itself.
func (p *Peers) loadCAs(dir Directory) (*x509.CertPool, error) {
	roots, err := pool(dir.path(caCertName))
	if err != nil {
		return nil, err
	}
	pair := p.keys.current(time.Now()).pair
	_, err = verifyOwn(&pair, dir.path(nodeCertName), roots, p.id)
	return roots, err
}

// roots returns the CAs that other nodes need.
func (p *Peers) roots(now time.Time) *x509.CertPool {
	keys := p.keys.current(now)
	if p.keys.failure() == nil {
		return keys.roots
	}
	if roots := p.cas.current(now); p.cas.failure() == nil {
		return roots
	}
	return keys.roots
}

// Expires returns when this node's current certificate expires, or a CA above it if that is sooner.
func (p *Peers) Expires() time.Time { return p.keys.current(time.Now()).expires }

// CACertificate returns the root CA of this node's certificate, in DER. A join token holds its fingerprint.
func (p *Peers) CACertificate() []byte { return p.keys.current(time.Now()).ca }

// Server returns the configuration of the peer listener. The ALPN protocol in the client's hello selects
// between a member and a joining node.
func (p *Peers) Server() *tls.Config {
	c := base()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		keys := p.keys.current(time.Now())
		if slices.Contains(hello.SupportedProtos, JoinProtocol) {
			return joinServer(keys), nil
		}
		return p.peerServer(keys), nil
	}
	return c
}

func (p *Peers) peerServer(keys *nodeKeys) *tls.Config {
	c := base()
	c.Certificates = []tls.Certificate{keys.pair}
	c.ClientCAs = p.roots(time.Now())
	c.ClientAuth = tls.RequireAndVerifyClientCert
	c.NextProtos = []string{PeerProtocol}
	c.SessionTicketsDisabled = true // a resumed session would present no certificate
	c.VerifyConnection = func(st tls.ConnectionState) error {
		_, err := p.Node(st)
		return err
	}
	return c
}

// Client returns the configuration for dialling the given node.
func (p *Peers) Client(node uint64) *tls.Config {
	keys := p.keys.current(time.Now())
	c := base()
	c.Certificates = []tls.Certificate{keys.pair}
	c.NextProtos = []string{PeerProtocol}
	// Certificates have no host names, so replace the default verification. VerifyConnection checks the chain
	// and the node's identity at every handshake.
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(st tls.ConnectionState) error {
		id, _, err := verify(st.PeerCertificates, p.roots(time.Now()), x509.ExtKeyUsageServerAuth)
		p.noteDates(node, err)
		switch {
		case err != nil:
			return err
		case id != Identity{p.id.Cluster, node}:
			return fmt.Errorf("%w: it is for %s, but %s was dialled", ErrIdentity, id, Identity{p.id.Cluster, node})
		}
		return negotiated(st, PeerProtocol)
	}
	return c
}

func (p *Peers) noteDates(node uint64, err error) {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		p.outOfDate.Store(node, time.Now())
	} else {
		p.outOfDate.Delete(node)
	}
}

// OutOfDate returns the sorted IDs of the nodes that this one has dialled within a minute, and whose certificates had
// expired or were not valid yet by its clock.
func (p *Peers) OutOfDate() (nodes []uint64) {
	for node, at := range p.outOfDate.Range {
		if time.Since(at.(time.Time)) < time.Minute {
			nodes = append(nodes, node.(uint64))
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Node returns the ID in the peer's verified certificate, for a connection accepted with Server. It returns
// ErrIdentity if there is no such certificate, or it is from another cluster.
func (p *Peers) Node(st tls.ConnectionState) (uint64, error) {
	if err := negotiated(st, PeerProtocol); err != nil {
		return 0, err
	}
	if len(st.VerifiedChains) == 0 {
		return 0, fmt.Errorf("%w: no verified certificate", ErrIdentity)
	}
	id, err := identityOf(st.PeerCertificates[0])
	if err != nil {
		return 0, err
	}
	if id.Cluster != p.id.Cluster {
		return 0, fmt.Errorf("%w: it is for %s, but this is cluster %x", ErrIdentity, id, p.id.Cluster)
	}
	return id.Node, nil
}

// Joining reports whether the peer of a connection accepted with Server wants to join.
func (p *Peers) Joining(st tls.ConnectionState) bool { return st.NegotiatedProtocol == JoinProtocol }

// joinServer returns the configuration for accepting a joining node, whose certificate only proves possession
// of its key.
func joinServer(keys *nodeKeys) *tls.Config {
	c := base()
	c.Certificates = []tls.Certificate{keys.joining}
	c.ClientAuth = tls.RequireAnyClientCert
	c.NextProtos = []string{JoinProtocol}
	c.SessionTicketsDisabled = true
	return c
}

// Join returns the configuration with which a node joins a cluster. The server must present a chain to the CA
// with the given fingerprint. key is the key for which the node will get its certificate.
func Join(caFingerprint [32]byte, key *ecdsa.PrivateKey) (*tls.Config, error) {
	own, err := selfSigned(key, time.Now())
	if err != nil {
		return nil, err
	}
	c := base()
	c.Certificates = []tls.Certificate{own}
	c.NextProtos = []string{JoinProtocol}
	// Only the CA's fingerprint is known before the handshake, so replace the default verification.
	// VerifyConnection checks the chain at every handshake.
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(st tls.ConnectionState) error {
		if _, err := verifyMember(st, caFingerprint); err != nil {
			return err
		}
		return negotiated(st, JoinProtocol)
	}
	return c, nil
}

// verifyMember checks that the server's chain leads to the CA with the given fingerprint, and returns the
// server's identity.
func verifyMember(st tls.ConnectionState, caFingerprint [32]byte) (Identity, error) {
	for _, c := range st.PeerCertificates {
		if c.IsCA && Fingerprint(c.Raw) == caFingerprint {
			roots := x509.NewCertPool()
			roots.AddCert(c)
			id, _, err := verify(st.PeerCertificates, roots, x509.ExtKeyUsageServerAuth)
			return id, err
		}
	}
	return Identity{}, fmt.Errorf("%w: it isn't signed by the CA in the join token; "+
		"another cluster has this address, or the connection is being intercepted", ErrIdentity)
}

// negotiated checks that the handshake chose the protocol want. Without that, the two sides could speak
// different protocols.
func negotiated(st tls.ConnectionState, want string) error {
	if st.NegotiatedProtocol != want {
		return fmt.Errorf("%w: protocol %q instead of %q", ErrIdentity, st.NegotiatedProtocol, want)
	}
	return nil
}
