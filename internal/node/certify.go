package node

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// CertifyOptions name a peer certificate that an external CA has signed.
type CertifyOptions struct {
	// Data is the node's directory. The node may be running.
	Data string
	// Cert and Key are PEM files. Key is empty if the certificate is for the key that the node already has.
	Cert, Key string
}

// Certify validates a peer certificate and installs it in the node's directory. A running node picks it up
// within seconds. Certify returns the certificate's identity and expiry time.
//
// The error wraps config.ErrUsage if the directory does not belong to a cluster member. It wraps certs.ErrFiles
// or certs.ErrIdentity if the certificate is not this node's; nothing has changed in that case.
func Certify(opts CertifyOptions) (id certs.Identity, expires time.Time, err error) {
	owner, err := stored.ReadOwner(opts.Data)
	if err != nil {
		return id, expires, err
	}
	pki := certs.Directory(filepath.Join(opts.Data, pkiName))
	if owner.Node == 0 || owner.Cluster == [16]byte{} || !pki.Exists() {
		return id, expires, fmt.Errorf(`%w: %s is not the directory of a node with peer certificates; `+
			`"oncemq cluster init" or "join" creates one`, config.ErrUsage, opts.Data)
	}
	id = certs.Identity{Cluster: owner.Cluster, Node: uint64(owner.Node)}
	expires, err = pki.Certify(opts.Cert, opts.Key, id)
	return id, expires, err
}
