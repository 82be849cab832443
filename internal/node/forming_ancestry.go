package node

import (
	"cmp"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// maxAncestry limits the IDs in an ancestry, which must fit into a status request.
const maxAncestry = 16

// ancestry has cluster IDs in hex, newest first. Each cluster has replaced those after it by a forced recovery.
type ancestry []string

// loadAncestry returns what save has stored, or nil.
func loadAncestry(data string) (ancestry, error) {
	text, err := os.ReadFile(filepath.Join(data, ancestryName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

func (a ancestry) save(data string) error {
	return certs.WriteFile(filepath.Join(data, ancestryName), []byte(strings.Join(a, " ")+"\n"))
}

// before returns the clusters that the given one has replaced, and whether the ancestry has that cluster.
func (a ancestry) before(cluster [16]byte) (older ancestry, found bool) {
	i := slices.Index(a, hex.EncodeToString(cluster[:]))
	if i < 0 {
		return nil, false
	}
	return a[i+1:], true
}

// extendAncestry durably records that cluster replaces old. It is safe to repeat.
func extendAncestry(data string, cluster, old [16]byte) error {
	a, err := loadAncestry(data)
	if err != nil {
		return err
	}
	older, _ := a.before(old)
	a = append(ancestry{hex.EncodeToString(cluster[:]), hex.EncodeToString(old[:])}, older...)
	return a[:min(len(a), maxAncestry)].save(data)
}

// replaces returns forming.Status.Replaces for the node with that identity. v0.5.0 and earlier write no ancestry, so it
// falls back on the traces.
func (a ancestry) replaces(id peer.Identity, t traces) string {
	older, found := a.before(id.Cluster)
	switch {
	case found || !startedTimeline(id):
		return cmp.Or(strings.Join(older, ","), forming.ReplacesNothing)
	case !t.rebuilt || t.founder == hex.EncodeToString(id.Cluster[:]):
		return forming.ReplacesNothing
	case id.Timeline == 1:
		return t.founder
	}
	return ""
}

// startedTimeline reports whether the node has started its timeline alone, by a restore, a recovery or a promotion.
func startedTimeline(id peer.Identity) bool {
	return id.Timeline > 0 && slices.Equal(id.Voters, []uint64{id.Node})
}

// traces tell a restore from a forced recovery in a directory of any release.
type traces struct {
	// rebuilt is false if the log and state are the directory's first. A recovery and a promotion replace them.
	rebuilt bool
	// founder is the ID of the cluster that has created the built-in CA, in hex, or "". A recovery keeps the CA, and a
	// backup has none.
	founder string
}

// readTraces assumes a forced recovery of an unknown cluster wherever it cannot read the directory.
func readTraces(data string) (t traces) {
	identity, found, err := datadir.LookupIdentity(nil, data)
	t.rebuilt = err != nil || !found || identity.Generation > 0
	if authority, err := certs.Directory(filepath.Join(data, pkiName)).CA(); err == nil {
		t.founder = authority.Founder()
	}
	return t
}
