package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// onTrustedNetwork reports whether the client may send secrets without TLS because of its address.
func (c *conn) onTrustedNetwork() bool {
	peer, isTCP := c.socket.RemoteAddr().(*net.TCPAddr)
	return isTCP && c.s.cfg.TrustsNetwork != nil && c.s.cfg.TrustsNetwork(peer.AddrPort().Addr())
}

// cleartextNeeds says what would let the client send its password itself.
func (c *conn) cleartextNeeds() string {
	switch {
	case c.tls != nil:
		return "the node's setting sasl-plain"
	case c.loopback:
		return "TLS, the node's setting sasl-plain, or " + c.host + " in its setting cleartext-networks"
	}
	return "TLS, or " + c.host + " in the node's setting cleartext-networks"
}

// explainOffer adds to the error of a login that the client could not choose to send its password. SASL has no way to
// tell the client that, so the node's log must.
func (x *attempt) explainOffer(err error) error {
	if x.methods.Password || x.c.tls != nil || x.scram != nil || errors.Is(err, protocol.ErrMethod) {
		return err
	}
	return fmt.Errorf("%w; a client without SCRAM needs %s", err, x.c.cleartextNeeds())
}

// noteGivingUp notes an AMQP client that has left when it saw the mechanisms, and logs it if PLAIN was not offered.
func (x *attempt) noteGivingUp() {
	c := x.c
	if c.protocol != command.ProtocolAMQP || c.loginStarted.Load() || x.methods.Anonymous {
		return
	}
	x.noteFailure(errNoMechanism)
	if !x.methods.Password {
		c.refused("the client chose none of the SASL mechanisms; PLAIN needs " + c.cleartextNeeds())
	}
}

// holdCertificate closes the connection when its client certificate is withdrawn, even if the client has logged in
// with a password. It returns an error if that has already happened.
func (c *conn) holdCertificate(ctx context.Context, login *attempt) error {
	if c.tls == nil {
		return nil
	}
	st := c.tls.ConnectionState()
	h := certs.Holder{Chains: st.VerifiedChains, User: c.principal, Peer: c.socket.RemoteAddr().String()}
	h.Port = certs.ClientPort
	if c.web {
		h.Port = certs.WebSocketPort
	}
	if login.byCertificate {
		h.NamesUser = func() bool { return slices.Contains(c.s.cfg.Logins.CertificateNames(st), h.User) }
	}
	h.End = c.revoke
	return c.s.cfg.Certificates.Hold(ctx, h)
}
