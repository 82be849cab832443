package forming

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Two members are rivals if they belong to different clusters although one lists the other. Both compare the same two
// statuses, so they agree on which of them halts. A halted node serves no clients, but keeps its data and its vote.

// SecretsDiffer is the refusal of a status request that does not prove the secret.
const SecretsDiffer = "the cluster secrets differ"

// maxCallers limits the statuses that Heard keeps for one round.
const maxCallers = 32

// Heard records the status that came with an authentic request, for the next Step. That is how a node learns of
// members that it cannot dial, or that only a longer list has.
func (m *Machine) Heard(caller Status) {
	list := m.listOf(caller)
	if x := list.named(caller.Name); x != m.self && list.has(m.self) && len(m.callers) < maxCallers {
		m.callers[x.Peer] = caller
	}
}

func (m *Machine) listOf(s Status) List {
	if s.List == m.own.List {
		return m.list
	}
	return parseList(s.List)
}

// Serves reports whether the node may serve clients.
func (m *Machine) Serves() bool { return m.own.State == Member && m.compared && !m.Halted() }

// Halted reports whether the node has given way to another cluster.
func (m *Machine) Halted() bool { return len(m.winners) > 0 }

// stepMember compares the node's cluster with those of the others, whose statuses are keyed by address.
func (m *Machine) stepMember(own Status, others map[string]Status) Decision {
	allyServes := slices.ContainsFunc(m.last, func(a Answer) bool { return a.Serving && sameCluster(a.Status, own) })
	if allyServes {
		// Otherwise silence changes nothing: a restart of the right cluster must not open the wrong one.
		maps.DeleteFunc(m.winners, func(peer string, _ Winner) bool { return others[peer].Name == "" })
	}
	var faults []string
	for peer, other := range others {
		rival := other.State == Member && other.Cluster != "" && !sameCluster(own, other)
		if rival {
			faults = append(faults, other.Name+" belongs to another cluster")
		}
		if rival && m.yields(own, other, m.winners[peer].is(other)) {
			m.winners[peer] = Winner{Name: other.Name, Cluster: other.Cluster, Origin: other.Origin}
		} else {
			delete(m.winners, peer)
		}
	}
	faults = append(faults, m.compareClaims(own, others)...)
	m.compared = (m.compared || own.Live) && !m.Halted()
	if m.Halted() {
		return Decision{Reason: m.HaltReason()}
	}
	for _, a := range m.last {
		if strings.HasSuffix(a.Problem, SecretsDiffer) {
			faults = append(faults, a.Name+" has another cluster secret")
		}
	}
	slices.Sort(faults)
	return Decision{Reason: strings.Join(faults, "; ")}
}

// yields reports whether this node must halt for a rival. before is set if it has done so in the last round.
func (m *Machine) yields(own, rival Status, before bool) bool {
	answering := 0
	for _, a := range m.last {
		if sameCluster(a.Status, rival) {
			answering++
		}
	}
	majority := 2*answering > len(m.list)
	switch {
	case mutant.On(mutant.ClustersNotCompared):
		return false
	case !majority && !m.listOf(rival).has(m.self):
		return false // its machine has been given to an unrelated cluster
	case rival.Halted && !own.Halted:
		return false
	case before && !rival.Halted, supersedes(rival, own):
		return true
	case supersedes(own, rival):
		return false
	case !own.Live:
		return before // it serves nobody now, and may not know its voters yet
	case rival.Voters == 0:
		return majority // it is starting, or runs v0.4.0
	}
	return (rival.Live || majority || before) && outranks(rival, own)
}

// supersedes reports whether an operator has put a's cluster in the place of b's. A promotion always does that. A
// restore or forced recovery does so only while b is out of service, so that it cannot stop a healthy cluster.
func supersedes(a, b Status) bool {
	idA, timelineA := a.lineage()
	idB, timelineB := b.lineage()
	// A sole voter is about to serve, so old nodes that start together with it must not race it.
	starting := !a.Halted && (a.Live || a.Voters == 1)
	return timelineA > timelineB && (idA == idB || a.Serving && !b.Serving || starting && b.Waiting)
}

// outranks is a total order of rivals. Its last two keys only break ties.
func outranks(a, b Status) bool {
	if size := cmp.Or(cmp.Compare(a.Listed, b.Listed), cmp.Compare(a.Voters, b.Voters)); size != 0 {
		return size > 0
	}
	if a.Serving != b.Serving {
		return a.Serving
	}
	return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Origin, b.Origin)) < 0
}

func sameCluster(a, b Status) bool {
	return a.Cluster == b.Cluster && (a.Origin == b.Origin || a.Origin == 0 || b.Origin == 0)
}

// lineage splits Cluster into its parts.
func (s *Status) lineage() (id string, timeline int) {
	id, text, found := strings.Cut(s.Cluster, "/")
	if found {
		timeline, _ = strconv.Atoi(text) // an invalid timeline supersedes nothing
	}
	return id, timeline
}
