package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// renewEvery is how often a node checks whether its certificate needs renewal. soonDays is how many days before
// expiry it warns about a certificate that it cannot renew.
const (
	renewEvery = 12 * time.Hour
	soonDays   = 30
)

// peerTLS holds the certificates and the listener for TLS connections between nodes. Only logger is set if the
// node has no peer certificates, as on a single node or with a fixed list of peers on loopback.
type peerTLS struct {
	pki      certs.Directory
	id       certs.Identity
	peers    *certs.Peers // nil without TLS
	listener net.Listener
	address  string // the address at which other nodes reach this one
	logger   *slog.Logger
}

// openPeerTLS reads the certificates and binds the listener.
func openPeerTLS(cfg *config.Serve, pki certs.Directory, logger *slog.Logger) (*peerTLS, error) {
	owner, err := stored.ReadOwnerForStart(cfg.Data)
	if err != nil {
		return nil, err
	}
	l := &peerTLS{pki: pki, id: certs.Identity{Cluster: owner.Cluster, Node: cfg.Node}, logger: logger}
	if l.address, err = peerAddress(cfg); err != nil {
		return nil, err
	}
	l.renew()
	if l.peers, err = certs.NewPeers(pki, l.id, logger); err != nil {
		return nil, err
	}
	if l.listener, err = net.Listen("tcp", cfg.PeerListen); err != nil {
		return nil, fmt.Errorf("listening for other nodes: %w", err)
	}
	return l, nil
}

// peerAddress returns the address at which other nodes reach this one.
func peerAddress(cfg *config.Serve) (string, error) {
	return config.ReachableAt("peer-listen", cfg.PeerListen, "advertise-peer", cfg.Peer)
}

// security returns the certificates for package replica, or a nil interface for plaintext.
func (l *peerTLS) security() peer.Security {
	if l.peers == nil {
		return nil
	}
	return l.peers
}

// keepRenewed renews the certificate before it expires, until ctx ends.
func (l *peerTLS) keepRenewed(ctx context.Context) {
	if l.peers == nil {
		return
	}
	tick := time.NewTicker(renewEvery)
	lapsed := time.NewTicker(time.Minute) // the correction of a wrong clock can end the validity at any time
	defer lapsed.Stop()
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			l.renew()
		case <-lapsed.C:
			if l.pki.AwaitsRenewal(time.Now()) {
				l.renew()
			}
		case <-ctx.Done():
			return
		}
	}
}

// renew writes a new certificate if one is due. Package certs notices the new file by itself.
func (l *peerTLS) renew() {
	renewed, expires, err := l.pki.Renew(l.id, time.Now())
	switch {
	case err != nil:
		l.logger.Warn("cannot renew the peer certificate", "event", "tls.failed", "node", l.id.Node, "error", err)
	case renewed:
		l.logger.Info("the peer certificate was renewed", "event", "tls.renewed", "node", l.id.Node, "expires", expires)
	case time.Until(expires) < soonDays*24*time.Hour:
		l.logger.Warn("the peer certificate expires soon or has expired, and this node can't sign a new one: "+
			"install one with oncemq cluster certify", "event", "tls.failed", "directory", l.pki, "expires", expires)
	}
}

// close releases the listener after Open has failed.
func (l *peerTLS) close() error {
	if l.listener == nil {
		return nil
	}
	return l.listener.Close()
}
