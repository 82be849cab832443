package forming

import (
	"cmp"
	"strings"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Members with different secrets answer no status requests. But each sees the cluster ID in the other's certificate,
// and the status in the other's requests. Anyone can forge both, so a cluster weighs no more than the number of listed
// addresses at which it answers. A cluster that never asks does not list this node, and is usually unrelated.

// claimRounds is how many rounds a node with another secret has to ask, if it lists this node.
const claimRounds = 10

// claimant is what a node knows of the unverified member at one listed address.
type claimant struct {
	cluster string // the ID in its certificate
	rounds  int    // for how many rounds in a row it has shown that ID

	request Status // from its last request
	recent  int    // for how many more rounds that request counts
}

// asks reports whether the member has recently shown that it lists this node.
func (c *claimant) asks() bool {
	id, _ := c.request.lineage()
	return id == c.cluster && (c.recent > 0 || mutant.On(mutant.AskingNeverEnds))
}

// Overheard records the status that came with a request that does not prove the secret.
func (m *Machine) Overheard(caller Status) {
	list := m.listOf(caller)
	if x := list.named(caller.Name); list.has(m.self) && m.list.has(x) {
		c := m.claimant(x.Peer)
		c.request = caller
		c.recent = claimRounds
	}
}

func (m *Machine) claimant(peer string) *claimant {
	if m.claimants[peer] == nil {
		m.claimants[peer] = &claimant{}
	}
	return m.claimants[peer]
}

// countClaims records the claims of a round.
func (m *Machine) countClaims() {
	for i, a := range m.last {
		c := m.claimant(m.list[i].Peer)
		if c.cluster != a.Claim {
			c.cluster = a.Claim
			c.rounds = 0
		}
		c.rounds++
		c.recent = max(c.recent-1, 0)
	}
}

// compareClaims halts the node for each unverified cluster that it must give way to, and ends the other halts. It
// returns a text for each member of an unverified cluster. undecided is set while one of them may yet halt the node.
func (m *Machine) compareClaims(own Status, verified map[string]Status) (faults []string, undecided bool) {
	if mutant.On(mutant.ClaimsNotCompared) {
		return nil, false
	}
	m.countClaims()
	ownID, _ := own.lineage()
	clusters := make([]string, len(m.list))
	sizes := map[string]int{}
	for i := range m.list {
		clusters[i] = m.clusterAt(i)
		sizes[clusters[i]]++
	}
	for i, x := range m.list {
		winner, halted := m.winners[x.Peer]
		if verified[x.Peer].Name != "" || halted && !winner.Unverified {
			continue
		}
		id := clusters[i]
		if id == "" || id == ownID {
			delete(m.winners, x.Peer)
			continue
		}
		faults = append(faults, x.Name+" belongs to another cluster")
		c, yields := m.claimant(x.Peer), false
		switch {
		case c.cluster == "" || !own.Live:
			continue // silence changes nothing, and a node that is not live serves nobody
		case c.asks() && c.request.Live:
			yields = m.yieldsToClaim(own, sizes[ownID], x, sizes[id])
		case c.asks() && halted && c.request.upholdsHalt():
			continue // a restart of the right cluster must not open the wrong one
		case c.rounds < claimRounds:
			undecided = undecided || sizes[id] >= weight(own, sizes[ownID])
			continue
		default:
			surrounded := x.Site == m.self.Site && m.holdsSite(func(i int) bool { return clusters[i] == id })
			yields = sizes[id] > sizes[ownID] && (surrounded || mutant.On(mutant.UnrelatedClaimCounts))
		}
		delete(m.winners, x.Peer)
		if yields {
			m.winners[x.Peer] = Winner{Name: x.Name, Cluster: id, Unverified: true, Asked: c.asks()}
		}
	}
	return faults, undecided && !mutant.On(mutant.ServesBeforeClaimsAreKnown)
}

// yieldsToClaim reports whether this node must halt for the live member x, which lists it. The sizes count the listed
// addresses at which each cluster answers. Of two equal clusters at one site, both halt.
func (m *Machine) yieldsToClaim(own Status, ownSize int, x Item, size int) bool {
	rival := m.claimant(x.Peer).request
	order := cmp.Compare(weight(rival, size), weight(own, ownSize))
	switch {
	case order != 0:
		return order > 0
	case x.Site == m.self.Site:
		return size >= ownSize
	case compareNodes(rival, own) != 0:
		return compareNodes(rival, own) > 0
	case rival.Serving != own.Serving:
		return rival.Serving
	}
	return x.Site == ""
}

// weight counts the addresses at which a cluster answers, up to a majority of its voters. So it loses no weight with a
// node that it can spare, and gains none from standbys.
func weight(s Status, size int) int {
	if mutant.On(mutant.ClaimsWeighedByAddresses) {
		return size
	}
	return min(size, s.Voters/2+1)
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
