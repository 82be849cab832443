package forming

import (
	"fmt"
	"strings"
)

// A restored node is a majority by itself, although the old cluster may still have one at the listed addresses. A
// machine that is gone and one that is slow to start are equally silent. So the node waits until the operator has
// settled the question: by starting those members, with or without their data, or by taking them off the list.

// SetRestored records whether the node's data comes from a backup that was restored on this very node.
func (m *Machine) SetRestored(restored bool) { m.restored = restored }

// awaitOldMajority returns why a restored node must not begin to serve, or "".
func (m *Machine) awaitOldMajority(own Status) string {
	if !m.restored || own.Voters > 1 || m.compared {
		return ""
	}
	old := m.possibleMajority(own, "")
	if old == nil {
		old = m.possibleMajority(own, m.self.Site)
	}
	if old == nil {
		return ""
	}
	return fmt.Sprintf("this node was restored from a backup, but the old cluster may still have a majority (%s): "+
		"start those nodes to keep its data; to keep the backup, start them empty, or take them off this node's list",
		strings.Join(old, ", "))
}

// possibleMajority returns the members at a site that give no status, or wait for a majority of another cluster. It
// returns none unless they are most of that site.
func (m *Machine) possibleMajority(own Status, site string) (names []string) {
	all := 0
	for i, a := range m.last {
		if m.list[i].Site != site {
			continue
		}
		all++
		rival := a.State == Member && !sameCluster(a.Status, own) && m.listOf(a.Status).has(m.self)
		leaderlessRival := rival && !a.Live && !a.Halted && !a.Standby
		if a.Problem != "" || leaderlessRival {
			names = append(names, a.Name)
		}
	}
	if 2*len(names) <= all {
		return nil
	}
	return names
}
