package forming

import "strings"

// Members with different secrets answer no status requests. But each sees the cluster ID in the other's certificate,
// and the status in the other's requests. Anyone can forge both, so two rules limit their effect:
//
//   - A node halts only for a cluster that outnumbers its own at the listed addresses.
//   - Such a cluster is ignored while its requests are missing, because it then does not list this node. No request
//     cancels another, so a forged one cannot hide a real rival.

// claimRounds is how many rounds a node with another secret has to ask, if it lists this node.
const claimRounds = 10

// claimant is what a node knows of the unverified member at one listed address.
type claimant struct {
	cluster string // the ID in its certificate
	rounds  int    // for how many rounds in a row it has shown that ID

	// For how many more rounds its requests show that it is live, and that it upholds a halt.
	live, upholds int
	// early is this round's last request from another cluster than the certificate has shown so far, or nil.
	early *Status
}

// Overheard records the status that came with a request that does not prove the secret.
func (m *Machine) Overheard(caller Status) {
	list := m.listOf(caller)
	x := list.named(caller.Name)
	if !list.has(m.self) || !m.list.has(x) {
		return
	}
	c := m.claimant(x.Peer)
	id, _ := caller.splitCluster()
	gaveWay := caller.Halted && m.winsTie(m.list.named(x.Name))
	if id != c.cluster {
		c.early = &caller
		return
	}
	if gaveWay {
		return
	}
	if caller.Live {
		c.live = claimRounds
	}
	if caller.upholdsHalt() {
		c.upholds = claimRounds
	}
}

func (m *Machine) claimant(peer string) *claimant {
	if m.claimants[peer] == nil {
		m.claimants[peer] = &claimant{}
	}
	return m.claimants[peer]
}

// forgetRequests drops the requests that count for only one round.
func (m *Machine) forgetRequests() {
	clear(m.callers)
	for _, c := range m.claimants {
		c.early = nil
	}
}

// countClaims records the claims of a round.
func (m *Machine) countClaims() {
	for i, a := range m.last {
		c := m.claimant(m.list[i].Peer)
		if c.cluster != a.Claim {
			c.cluster = a.Claim
			c.rounds = 0
		}
		if c.early != nil { // waiting for its next request would let two clusters serve for another round
			m.Overheard(*c.early)
		}
		c.rounds++
		c.live = max(c.live-1, 0)
		c.upholds = max(c.upholds-1, 0)
	}
}

// compareClaims halts the node for each unverified cluster that it must give way to, and ends the other halts. It
// returns a text for each member of an unverified cluster. undecided is set while one of them may yet halt the node.
func (m *Machine) compareClaims(own Status, verified map[string]Status) (faults []string, undecided bool) {
	m.countClaims()
	ownID, _ := own.splitCluster()
	clusters := make([]string, len(m.list))
	sizes := map[string]int{}
	for i := range m.list {
		clusters[i] = m.clusterAt(i)
		sizes[clusters[i]]++
	}
	holdsSite := func(id string) bool { return m.holdsSite(func(i int) bool { return clusters[i] == id }) }
	for i, x := range m.list {
		winner, halted := m.winners[x.Peer]
		if verified[x.Peer].Name != "" || (halted && !winner.Unverified) {
			continue
		}
		id := clusters[i]
		if id == "" || id == ownID {
			delete(m.winners, x.Peer)
			continue
		}
		faults = append(faults, x.Name+" belongs to another cluster")
		// A majority of the main site halts only so that two clusters do not serve at once. Any other node may be a stray,
		// which a restart of the right cluster must not open.
		staysHalted := halted && (!m.winsTie(x) || own.Nodes <= 1 || !holdsSite(ownID))
		c, yields := m.claimant(x.Peer), false
		switch {
		case sizes[id] < sizes[ownID], sizes[id] == sizes[ownID] && m.winsTie(x):
			c.live = 0 // it halts for this cluster, so only a later request may count if this one shrinks
		case !own.Live, staysHalted && (c.cluster == "" || c.upholds > 0):
			continue
		case c.live > 0:
			yields = true
		case c.cluster != "" && c.rounds < claimRounds:
			undecided = true
			continue
		default:
			surrounded := x.Site == m.self.Site && holdsSite(id)
			yields = sizes[id] > sizes[ownID] && surrounded
		}
		delete(m.winners, x.Peer)
		if yields {
			m.winners[x.Peer] = Winner{Name: x.Name, Cluster: id, Unverified: true, Asked: c.live > 0}
		}
	}
	return faults, undecided
}

// winsTie reports whether this node is at the main site, and x is not. In any other tie both halt.
func (m *Machine) winsTie(x Item) bool { return m.self.Site == "" && x.Site != "" }

// clusterAt returns the cluster ID of the member at a position in the list, or "". A member for which this node has
// halted keeps its claim while it is silent.
func (m *Machine) clusterAt(i int) string {
	a := m.last[i]
	if a.Problem == "" {
		id, _ := a.splitCluster()
		return id
	}
	silent := a.Claim == "" && !strings.HasSuffix(a.Problem, SecretsDiffer)
	if winner := m.winners[m.list[i].Peer]; silent && winner.Unverified {
		return winner.Cluster
	}
	return a.Claim
}
