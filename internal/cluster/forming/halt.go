package forming

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Halt records why a node has halted. The node stores it, because it would otherwise serve after a restart while the
// winners are down. Its JSON form is described in docs/format/log.md.
type Halt struct {
	// Cluster and List are those of the halted node's Status.
	Cluster string `json:"cluster"`
	List    string `json:"members"`
	// Winners are keyed by address. A node without any has not halted.
	Winners map[string]Winner `json:"winners"`
}

// Winner is a member of another cluster, to which a node has given way.
type Winner struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	Origin  uint64 `json:"origin,omitempty"`
	// Unverified is set if Cluster is only an Answer's Claim.
	Unverified bool `json:"unverified,omitempty"`
	// Asked is set if an unverified member has shown that it lists this node.
	Asked bool `json:"asked,omitempty"`
}

func (w Winner) is(s Status) bool {
	return sameCluster(Status{Cluster: w.Cluster, Origin: w.Origin}, s)
}

// Equal reports whether two records are the same.
func (h Halt) Equal(other Halt) bool {
	return h.Cluster == other.Cluster && h.List == other.List && maps.Equal(h.Winners, other.Winners)
}

// Halt returns the record to store after a Step. It is zero unless the node has halted for a winner.
func (m *Machine) Halt() Halt {
	if len(m.winners) == 0 {
		return Halt{}
	}
	return Halt{Cluster: m.own.Cluster, List: m.own.List, Winners: maps.Clone(m.winners)}
}

// Recall restores a stored record, and must follow SetCluster. It ignores what the operator has overruled since, by a
// recovery or promotion of this node, or by a new list without the winner.
func (m *Machine) Recall(h Halt) {
	if h.Cluster != m.own.Cluster {
		return
	}
	for peer, w := range h.Winners {
		// v0.5.0 also halted for an unrelated cluster on the addresses of the other site.
		unrelated := w.Unverified && !w.Asked && m.list.named(w.Name).Site != m.self.Site
		if !unrelated && (h.List == m.own.List || m.list.has(Item{Name: w.Name, Peer: peer})) {
			m.winners[peer] = w
		}
	}
}

// HaltReason tells the operator of a halted node what to do.
func (m *Machine) HaltReason() string {
	if m.misplaced {
		return "this node's list puts it at a standby site, but its cluster has no member at the listed main site, " +
			"so it serves no clients; restart it with the list of its own cluster, " +
			"or move its data directory away to let it join the listed one"
	}
	var names []string
	secrets := ""
	for _, w := range m.winners {
		names = append(names, w.Name)
		if w.Unverified {
			secrets = "give all nodes the same cluster secret; "
		}
	}
	slices.Sort(names)
	return fmt.Sprintf("this node belongs to another cluster than %[1]s, so it serves no clients and keeps its data, "+
		"which may have confirmed messages that they lack; %[2]s"+
		"to let it join them, stop it, move its data directory away and start it; "+
		"to continue with this node's data instead, do that on %[1]s", strings.Join(names, ", "), secrets)
}
