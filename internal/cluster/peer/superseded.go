package peer

import (
	"fmt"
	"slices"
)

// A promoted standby keeps the cluster's ID and certificates, and starts a higher timeline. The nodes of the old
// timeline keep dialling it, and learn from its refusal what has happened.

// Verdict is what a promotion means for a node of the old timeline. The values are on the wire.
type Verdict string

// The verdicts.
const (
	// Kept means that the node is a member of the new timeline, and must fetch its data.
	Kept Verdict = "kept"
	// Dropped means that it is not, and must never serve again.
	Dropped Verdict = "dropped"
	// Fenced means that the refusing node has been dropped, and with it the rest of its site.
	Fenced Verdict = "fenced"
)

// Succession reports that the node Promoted has started a higher timeline of this cluster.
type Succession struct {
	Timeline uint16
	Promoted uint64
	Verdict  Verdict
}

const successionFormat = "superseded: timeline %d of node %d, %s"

// succession returns the refusal for a node whose timeline has ended, or nil. A node that does not know the members of
// its own timeline yet gives no verdict.
func (n *Network) succession(own, other Identity) error {
	s := n.config.Fenced
	if s.Timeline == 0 && len(own.Voters) == 1 && !n.config.FetchOnly {
		n.book.mu.RLock()
		defer n.book.mu.RUnlock()
		if _, member := n.book.members.Addresses[other.Node]; member && n.book.members.Last != 0 {
			s = Succession{own.Timeline, own.Voters[0], Kept}
		} else if n.book.members.Last != 0 {
			s = Succession{own.Timeline, own.Voters[0], Dropped}
		}
	}
	if own.Cluster != other.Cluster || s.Timeline <= other.Timeline {
		return nil
	}
	return fmt.Errorf(successionFormat, s.Timeline, s.Promoted, s.Verdict)
}

// noteRefusal passes a peer's refusal to Config.Superseded, if it reports a succession.
func (n *Network) noteRefusal(peer uint64, text string) {
	var s Succession
	_, err := fmt.Sscanf(text, successionFormat, &s.Timeline, &s.Promoted, &s.Verdict)
	if err == nil && n.config.Superseded != nil && s.Timeline > n.currentIdentity().Timeline {
		n.config.Superseded(peer, s)
	}
}

// rivals reports whether two nodes of one cluster and timeline descend from different promotions. That happens if two
// standbys that cannot reach each other are both promoted. Their logs differ at the same terms and indexes.
func rivals(own, other Identity) bool {
	return own.Timeline > 0 && len(own.Voters) == 1 && len(other.Voters) == 1 && !slices.Equal(own.Voters, other.Voters)
}
