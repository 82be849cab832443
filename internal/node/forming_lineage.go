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

// replaces returns forming.Status.Replaces for the node with that identity.
func (l lineage) replaces(id peer.Identity) string {
	older, found := l.before(id.Cluster)
	if !found && id.Timeline > 0 && slices.Equal(id.Voters, []uint64{id.Node}) {
		return "" // it has started the timeline, perhaps by a forced recovery with an older release
	}
	return cmp.Or(strings.Join(older, ","), forming.ReplacesNothing)
}
