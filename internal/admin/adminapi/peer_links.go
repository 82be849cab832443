package adminapi

import (
	"fmt"
	"slices"
	"strings"
)

// PeerLinks has the peers to which each member is connected, by its ID. It lacks the members that have not told, such
// as those of an older release.
type PeerLinks map[uint64][]uint64

// PeerLinksOf collects what the answers say.
func PeerLinksOf(answers []Resources) PeerLinks {
	links := PeerLinks{}
	for i := range answers {
		if r := &answers[i]; r.Connected != nil {
			links[r.Node] = r.Connected
		}
	}
	return links
}

// Broken reports whether one of two nodes says that it is not connected to the other.
func (l PeerLinks) Broken(a, b uint64) bool { return l.misses(a, b) || l.misses(b, a) }

func (l PeerLinks) misses(from, to uint64) bool {
	peers, told := l[from]
	return told && !slices.Contains(peers, to)
}

// isRunning reports whether a node has told of its links, or another is connected to it.
func (l PeerLinks) isRunning(node uint64) bool {
	for from, peers := range l {
		if from == node || slices.Contains(peers, node) {
			return true
		}
	}
	return false
}

// Faults has a sentence for each two of the nodes that are running and cannot reach each other.
func (l PeerLinks) Faults(nodes []uint64, names Names) (faults []string) {
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			if l.Broken(a, b) && l.isRunning(a) && l.isRunning(b) {
				faults = append(faults, fmt.Sprintf("%s and %s cannot reach each other: "+
					"check the firewalls and routes between their peer addresses", names.Of(a), names.Of(b)))
			}
		}
	}
	return faults
}

// Unchecked describes the links between those of the running nodes that have not told, or returns "" if all are known.
func (l PeerLinks) Unchecked(nodes []uint64, names Names) string {
	var silent []string
	for _, node := range nodes {
		if _, told := l[node]; !told {
			silent = append(silent, names.Of(node))
		}
	}
	if len(silent) < 2 {
		return ""
	}
	return "an older release does not report the links between " + strings.Join(silent, " and ")
}

// CanElect reports whether one of the nodes reaches at least that many of them, including itself. An unknown link
// counts as working.
func (l PeerLinks) CanElect(nodes []uint64, majority int) bool {
	return slices.ContainsFunc(nodes, func(candidate uint64) bool {
		votes := 0
		for _, voter := range nodes {
			if voter == candidate || !l.Broken(candidate, voter) {
				votes++
			}
		}
		return votes >= majority
	})
}
