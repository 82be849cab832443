package forming

import (
	"strings"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Members with different secrets exchange no statuses, but each sees the cluster ID in the other's certificate. Anyone
// can forge that, so it counts only at a listed address, and only against a cluster that answers at no more of them.

// compareClaims halts the node for each unverified cluster that is at least as large as its own. Of two equal clusters
// both halt, unless one is at the main site and the other is not. It returns a text for each member of such a cluster,
// whatever its size.
func (m *Machine) compareClaims(own Status, verified map[string]Status) (faults []string) {
	if mutant.On(mutant.ClaimsNotCompared) {
		return nil
	}
	ownID, _ := own.lineage()
	sizes := map[string]int{}
	for i := range m.list {
		sizes[m.clusterAt(i)]++
	}
	for i, x := range m.list {
		winner, halted := m.winners[x.Peer]
		if verified[x.Peer].Name != "" || halted && !winner.Unverified {
			continue
		}
		id := m.clusterAt(i)
		delete(m.winners, x.Peer)
		if id == "" || id == ownID {
			continue
		}
		faults = append(faults, x.Name+" belongs to another cluster")
		winsTie := m.self.Site == "" && x.Site != ""
		if sizes[id] > sizes[ownID] || sizes[id] == sizes[ownID] && !winsTie {
			m.winners[x.Peer] = Winner{Name: x.Name, Cluster: id, Unverified: true}
		}
	}
	return faults
}

// clusterAt returns the cluster ID of the member at a position in the list, or "". A member for which this node has
// halted keeps its claim while it is silent.
func (m *Machine) clusterAt(i int) string {
	a := m.last[i]
	if a.Problem == "" {
		id, _ := a.lineage()
		return id
	}
	silent := a.Claim == "" && !strings.HasSuffix(a.Problem, SecretsDiffer)
	if winner := m.winners[m.list[i].Peer]; silent && winner.Unverified {
		return winner.Cluster
	}
	return a.Claim
}
