package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/certs"
)

// These are entries of a data directory.
const (
	pkiName       = "pki"      // peer certificates and keys
	joinMarker    = "JOINING"  // marks an unfinished Join
	initMarker    = "FOUNDING" // marks an unfinished Init, whose password may not have been shown
	formingMarker = "FORMING"  // holds the forming.State of a node whose cluster has not opened yet
	haltMarker    = "HALTED"   // holds the forming.Halt of a node that has given way to another cluster
	ancestryName  = "LINEAGE"  // names the clusters that a restored or recovered one has replaced
)

// ErrIncomplete refuses a data directory in which "cluster init", "cluster join" or a forced recovery was
// interrupted.
var ErrIncomplete = errors.New("oncemq: the data directory isn't complete")

// errUncertified ends the refusal of a peer listener that other machines could reach without TLS.
var errUncertified = errors.New(`"oncemq cluster init" creates the certificates for it`)

// resolve completes cfg from the data directory: it fills in the node ID, and makes a node without peers or
// certificates a single node. secure reports whether peer connections use TLS. It refuses an incomplete
// directory.
func resolve(cfg *config.Serve) (pki certs.Directory, secure bool, err error) {
	owner, err := stored.ReadOwnerForStart(cfg.Data)
	if err != nil {
		return "", false, err
	}
	for _, marker := range []struct{ name, command string }{
		{joinMarker, "cluster join"},
		{initMarker, "cluster init"},
		{forceMarker, "recover --force-new-cluster"},
	} {
		if marker.name == joinMarker && owner.Node != 0 {
			continue // the join finished, except for removing its marker
		}
		found, err := exists(filepath.Join(cfg.Data, marker.name))
		if err != nil {
			return "", false, err
		}
		if found {
			return "", false, fmt.Errorf(
				`%w: "oncemq %s" was started in %s and did not finish; run it again with the same --data`, ErrIncomplete,
				marker.command, cfg.Data)
		}
	}
	if cfg.Node == 0 {
		cfg.Node = max(uint64(owner.Node), 1)
	}
	pki = certs.Directory(filepath.Join(cfg.Data, pkiName))
	secure = pki.Exists()
	switch {
	case secure && owner.Cluster == [16]byte{}:
		return "", false, fmt.Errorf(
			"%w: %s has peer certificates but no data; put the data back, or join with an empty directory",
			ErrIncomplete, cfg.Data)
	case secure:
	case len(cfg.Peers) == 0:
		if err := config.Loopback("peer-listen", cfg.PeerListen); err != nil {
			return "", false, fmt.Errorf("%w; %w", err, errUncertified)
		}
		cfg.Peers = map[uint64]string{cfg.Node: cfg.PeerListen}
	}
	return pki, secure, nil
}

// exists reports whether a file exists.
func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
