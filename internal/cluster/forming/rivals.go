package forming

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Two members are rivals if they belong to different clusters although one lists the other. Both compare the same two
// statuses, so they agree on which of them halts. A halted node serves no clients, but keeps its data and its vote.

// SecretsDiffer is the refusal of a status request that does not prove the secret.
const SecretsDiffer = "the cluster secrets differ"

func (m *Machine) listOf(s Status) List {
	if s.List == m.own.List {
		return m.list
	}
	return parseList(s.List)
}

// Serves reports whether the node may serve clients.
func (m *Machine) Serves() bool { return m.own.State == Member && m.compared && !m.Halted() }

// Halted reports whether the node has given way to another cluster.
func (m *Machine) Halted() bool { return len(m.winners) > 0 || m.misplaced }

// stepMember compares the node's cluster with those of the others, whose statuses are keyed by address.
func (m *Machine) stepMember(own Status, others map[string]Status) Decision {
	allyServes := slices.ContainsFunc(m.last, func(a Answer) bool { return a.Serving && sameCluster(a.Status, own) })
	if allyServes {
		// Otherwise silence changes nothing: a restart of the right cluster must not open the wrong one.
		maps.DeleteFunc(m.winners, func(peer string, _ Winner) bool { return others[peer].Name == "" })
	}
	faults := m.faults(own, others)
	for peer, other := range others {
		rival := other.State == Member && other.Cluster != "" && !sameCluster(own, other)
		if rival {
			faults = append(faults, other.Name+" belongs to another cluster")
		}
		if rival && m.yields(own, other, m.winners[peer].is(other) && other.upholdsHalt()) {
			m.winners[peer] = Winner{Name: other.Name, Cluster: other.Cluster, Origin: other.Origin}
		} else {
			delete(m.winners, peer)
		}
	}
	claims, undecided := m.compareClaims(own, others)
	faults = append(faults, claims...)
	if doubt := m.awaitOldMajority(own); doubt != "" {
		faults = append(faults, doubt)
		undecided = true
	}
	settled := own.Live && (allyServes || !undecided)
	m.compared = (m.compared || settled) && !m.Halted()
	if m.Halted() {
		return Decision{Reason: m.HaltReason()}
	}
	slices.Sort(faults)
	return Decision{Reason: strings.Join(faults, "; ")}
}

// yields reports whether this node must halt for a rival. before is set if it has done so in the last round.
func (m *Machine) yields(own, rival Status, before bool) bool {
	surrounded := m.holdsSite(func(i int) bool { return sameCluster(m.last[i].Status, rival) })
	switch {
	case !m.related(rival, surrounded):
		return false // its machine has been given to an unrelated cluster
	case rival.Halted && !own.Halted && !m.intrudes(own, rival):
		return false
	case before && !rival.Halted, m.supersedes(rival, own):
		return true
	case m.supersedes(own, rival):
		return false
	case !own.Live:
		return before // it serves nobody now, and may not know its voters yet
	case rival.Voters == 0:
		return surrounded // it is starting, or runs v0.4.0
	}
	return (rival.Live || surrounded || before) && outranks(rival, own)
}

// upholdsHalt reports whether a node that has halted for s stays halted while s's cluster is out of service. Standbys
// alone never serve, so such a halt ends with the last voter.
func (s *Status) upholdsHalt() bool { return !s.Standby || s.Live }

// holdsSite reports whether ok holds for most of the positions in the list that are at this node's site.
func (m *Machine) holdsSite(ok func(position int) bool) bool {
	all, held := 0, 0
	for i, x := range m.list {
		if x.Site != m.self.Site {
			continue
		}
		all++
		if ok(i) {
			held++
		}
	}
	return 2*held > all
}

// related reports whether a rival's cluster is meant to have this node. One that does not list the node must have
// most of its site, and a list that only lags behind the node's own.
func (m *Machine) related(rival Status, surrounded bool) bool {
	list := m.listOf(rival)
	return list.has(m.self) || (list.partOf(m.list) && surrounded)
}

// supersedes reports whether an operator has put a's cluster in the place of b's. A promotion always does that. A
// forced recovery does so only while b is out of service, so that it cannot stop a healthy cluster. A restore never
// does, because it says nothing about the nodes that still have data.
func (m *Machine) supersedes(a, b Status) bool {
	idA, timelineA := a.splitCluster()
	idB, timelineB := b.splitCluster()
	// A sole voter is about to serve, so old nodes that start together with it must not race it.
	starting := !a.Halted && (a.Live || a.Voters == 1)
	inTime := (a.Serving && !b.Serving) || (starting && b.Waiting)
	return timelineA > timelineB && (idA == idB || (inTime && m.replaces(a, idB)))
}

// replaces reports whether a forced recovery has made s's cluster out of the one with that ID. Only the survivor knows
// that, so it speaks for the nodes that have joined it. If it is from an older release, it may have replaced any.
func (m *Machine) replaces(s Status, id string) bool {
	says := func(x Status) bool { return x.Replaces == "" || strings.Contains(x.Replaces, id) }
	allySays := func(a Answer) bool { return sameCluster(a.Status, s) && says(a.Status) }
	return says(s) || slices.ContainsFunc(m.last, allySays)
}

// intrudes reports whether a has a higher timeline than b, and has not replaced it. Nodes of v0.5.0 halt for such a
// cluster, and serve again only after it has halted too.
func (m *Machine) intrudes(a, b Status) bool {
	idA, timelineA := a.splitCluster()
	idB, timelineB := b.splitCluster()
	return timelineA > timelineB && idA != idB && !m.replaces(a, idB)
}

// outranks is a total order of rivals. Its last two keys only break ties.
func outranks(a, b Status) bool {
	size := cmp.Or(cmp.Compare(a.Listed, b.Listed), cmp.Compare(a.Voters, b.Voters), compareNodes(a, b))
	if size != 0 {
		return size > 0
	}
	if a.Serving != b.Serving {
		return a.Serving
	}
	return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Origin, b.Origin)) < 0
}

// compareNodes orders two clusters by their members. With as many voters, the one that also has standbys is the one
// that was meant to have both sites. Both sides must use the same order, so both must report the number.
func compareNodes(a, b Status) int {
	if a.Nodes == 0 || b.Nodes == 0 {
		return 0
	}
	return cmp.Compare(a.Nodes, b.Nodes)
}

func sameCluster(a, b Status) bool {
	return a.Cluster == b.Cluster && (a.Origin == b.Origin || a.Origin == 0 || b.Origin == 0)
}

// splitCluster splits Cluster into its parts.
func (s *Status) splitCluster() (id string, timeline int) {
	id, text, found := strings.Cut(s.Cluster, "/")
	if found {
		timeline, _ = strconv.Atoi(text) // an invalid timeline supersedes nothing
	}
	return id, timeline
}
