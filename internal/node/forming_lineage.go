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

// maxLineage limits the IDs in a lineage, which must fit into a status request.
const maxLineage = 16

// lineage has cluster IDs in hex, newest first. Each cluster has replaced those after it by a forced recovery.
type lineage []string

// loadLineage returns what save has stored, or nil.
func loadLineage(data string) (lineage, error) {
	text, err := os.ReadFile(filepath.Join(data, lineageName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

func (l lineage) save(data string) error {
	return certs.WriteFile(filepath.Join(data, lineageName), []byte(strings.Join(l, " ")+"\n"))
}

// before returns the clusters that the given one has replaced, and whether the lineage has that cluster.
func (l lineage) before(cluster [16]byte) (older lineage, found bool) {
	i := slices.Index(l, hex.EncodeToString(cluster[:]))
	if i < 0 {
		return nil, false
	}
	return l[i+1:], true
}

// extendLineage durably records that cluster replaces old. It is safe to repeat.
func extendLineage(data string, cluster, old [16]byte) error {
	l, err := loadLineage(data)
	if err != nil {
		return err
	}
	older, _ := l.before(old)
	l = append(lineage{hex.EncodeToString(cluster[:]), hex.EncodeToString(old[:])}, older...)
	return l[:min(len(l), maxLineage)].save(data)
}

// replaces returns forming.Status.Replaces for the node with that identity. v0.5.0 and earlier write no lineage, so it
// falls back on the traces.
func (l lineage) replaces(id peer.Identity, t traces) string {
	older, found := l.before(id.Cluster)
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
