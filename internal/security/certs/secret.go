package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// minSecret is the length of the shortest cluster secret. Whoever answers at a member's address gets a proof, and
// can test guesses against it offline.
const minSecret = 32

// Secret is the secret that the listed members of a cluster share. Formatting it does not reveal it.
type Secret struct{ key func() []byte }

// NewSecret refuses a text that is too short.
func NewSecret(text string) (*Secret, error) {
	if len(text) < minSecret {
		return nil, fmt.Errorf(`the secret is shorter than %d characters; create one with "openssl rand -hex 32"`,
			minSecret)
	}
	return &Secret{func() []byte { return []byte(text) }}, nil
}

// Equal reports whether two secrets are the same.
func (s *Secret) Equal(other *Secret) bool { return hmac.Equal(s.key(), other.key()) }

// Proof shows that one side of a TLS connection knows the secret. It is useless on any other connection, and to the
// other side. It is nil if the connection cannot export keys.
func (s *Secret) Proof(st tls.ConnectionState, server bool) []byte {
	binding, label := Binding(st), "oncemq forming client"
	if binding == nil {
		return nil
	}
	if server {
		label = "oncemq forming server"
	}
	mac := hmac.New(sha256.New, s.key())
	mac.Write(append([]byte(label), binding...))
	return mac.Sum(nil)
}

// Proves reports whether proof is the Proof of the given side.
func (s *Secret) Proves(proof []byte, st tls.ConnectionState, server bool) bool {
	return len(proof) > 0 && hmac.Equal(proof, s.Proof(st, server))
}

// Anonymous provides TLS for status requests, with a self-signed certificate. It verifies no certificates, because an
// empty node has no CA yet: both sides must check a [Secret.Proof] instead.
type Anonymous struct {
	own     tls.Certificate
	dialled atomic.Bool
}

// NewAnonymous generates a key and its certificate.
func NewAnonymous() (*Anonymous, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	own, err := selfSigned(key, time.Now())
	return &Anonymous{own: own}, err
}

// Server returns the configuration of an empty node's peer listener.
func (a *Anonymous) Server() *tls.Config {
	c := joinServer(&nodeKeys{joining: a.own})
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, PeerProtocol) {
			a.dialled.Store(true)
		}
		return c, nil
	}
	return c
}

// TakeDialled reports whether a member of some cluster has tried to connect since the last call. The caller is not
// verified, so the result may only be a reason not to act.
func (a *Anonymous) TakeDialled() bool { return a.dialled.Swap(false) }

// Client returns the configuration for asking any node for its status.
func (a *Anonymous) Client(uint64) *tls.Config {
	c := base()
	c.Certificates, c.NextProtos = []tls.Certificate{a.own}, []string{JoinProtocol}
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(st tls.ConnectionState) error { return negotiated(st, JoinProtocol) }
	return c
}

// Node refuses every member's connection.
func (*Anonymous) Node(tls.ConnectionState) (uint64, error) {
	return 0, errors.New("this node belongs to no cluster yet")
}

// Joining reports whether an accepted connection uses JoinProtocol.
func (*Anonymous) Joining(st tls.ConnectionState) bool { return st.NegotiatedProtocol == JoinProtocol }

// ClaimedCluster returns the cluster ID, in hex, of the node that the other side's certificate names, or "". The
// certificate is not verified, so the result may only be a reason not to act.
func ClaimedCluster(st tls.ConnectionState) string {
	if len(st.PeerCertificates) == 0 {
		return ""
	}
	id, err := identityOf(st.PeerCertificates[0])
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", id.Cluster)
}
