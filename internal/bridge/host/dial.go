package host

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/transport/tlsconn"
)

// dialTimeout limits one dial, including the TLS handshake.
const dialTimeout = 3 * time.Second

// remote returns the end of b that is on another broker.
func remote(b *command.Bridge) *command.BridgeEnd {
	if b.From.Local() {
		return &b.To
	}
	return &b.From
}

// closeWith closes conn when ctx ends.
func closeWith(ctx context.Context, conn net.Conn) {
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // nothing more is read or written
}

// dial connects to one host of the other broker, until ctx ends. binding is the TLS channel binding, or nil.
func dial(ctx context.Context, b *command.Bridge, addr string) (conn net.Conn, binding []byte, err error) {
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if conn, err = new(net.Dialer).DialContext(limited, "tcp", addr); err != nil {
		var op *net.OpError
		if errors.As(err, &op) {
			err = op.Err // the client names the address
		}
		return nil, nil, err
	}
	closeWith(ctx, conn)
	if !remote(b).TLS {
		return conn, nil, nil
	}
	cfg, _ := certs.Client("", "", "") // only files can make it fail
	cfg.ServerName, _, _ = net.SplitHostPort(addr)
	if b.CA != "" {
		cfg.RootCAs = x509.NewCertPool()
		cfg.RootCAs.AppendCertsFromPEM([]byte(b.CA)) // the admin API has checked it
	}
	secure := tlsconn.Client(conn, cfg)
	if err := secure.HandshakeContext(limited); err != nil {
		return nil, nil, tlsconn.Explain(err)
	}
	return secure, certs.Binding(secure.ConnectionState()), nil
}

// mechanisms returns the ways in which b may log in, strongest first. The password itself is sent only over TLS, to
// this machine, or if the operator has allowed it.
func mechanisms(b *command.Bridge, password command.Secret, binding []byte) (all []engine.SASLMechanism) {
	if b.User == "" {
		return nil
	}
	var unbound []engine.SASLMechanism
	for _, name := range []string{auth.ScramSHA256, auth.ScramSHA512} {
		k, err := auth.NewScram(name, b.User, auth.Password(password))
		if err != nil { // SCRAM does not allow these credentials, but the other broker may
			continue
		}
		unbound = append(unbound, k.Begin(binding))
		if len(binding) > 0 {
			all = append(all, k.BeginBound(binding))
		}
	}
	all = append(all, unbound...)
	if end := remote(b); end.TLS || b.AllowCleartext || !slices.ContainsFunc(end.Hosts, elsewhere) {
		all = append(all, engine.Plain(b.User, string(password)))
	}
	return all
}

// elsewhere reports whether host:port may be another machine.
func elsewhere(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host != "localhost" && !net.ParseIP(host).IsLoopback()
}
