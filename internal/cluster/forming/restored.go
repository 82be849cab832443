package forming

import (
	"fmt"
	"strings"
)

// A restored node is a majority by itself, although the old cluster may still have one at the listed addresses. A
// machine that is gone and one that is slow to start are equally silent. So the node waits for a while, and then serves
// with an alarm. It waits without a limit only if a voter of the old cluster answers, which the operator can empty.

// SetRestored records whether the node's data comes from a backup that was restored on this very node.
func (m *Machine) SetRestored(restored bool) { m.restored = restored }

// awaitOldMajority returns a text for the operator while a restored node cannot rule out that the old cluster has a
// majority. waits is set if the node must not begin to serve.
func (m *Machine) awaitOldMajority(own Status) (fault string, waits bool) {
	if !m.restored || own.Voters > 1 {
		return "", false
	}
	silent, old := m.possibleMajority(own, "")
	if silent == nil && old == nil {
		silent, old = m.possibleMajority(own, m.self.Site)
	}
	m.restoredRounds++
	switch {
	case old != nil:
		return fmt.Sprintf("this node was restored from a backup, but the old cluster may still have a majority (%s): "+
			"start those nodes to keep its data, or empty them to keep the backup",
			strings.Join(append(old, silent...), ", ")), true
	case silent != nil:
		return fmt.Sprintf("this node was restored from a backup, and gets no status from %s: if they return with "+
			"their data, it halts, and they lack what it has confirmed; start them empty, or take them off the list",
			strings.Join(silent, ", ")), m.restoredRounds < listenRounds
	}
	return "", false
}

// possibleMajority returns the members at a site that give no status, and those that wait for a majority of another
// cluster. It returns none unless they are most of that site.
func (m *Machine) possibleMajority(own Status, site string) (silent, old []string) {
	all := 0
	for i, a := range m.last {
		if m.list[i].Site != site {
			continue
		}
		all++
		rival := a.State == Member && !sameCluster(a.Status, own) && m.listOf(a.Status).has(m.self)
		switch {
		case a.Problem != "":
			silent = append(silent, a.Name)
		case rival && !a.Live && !a.Halted && !a.Standby:
			old = append(old, a.Name)
		}
	}
	if 2*(len(silent)+len(old)) <= all {
		return nil, nil
	}
	return silent, old
}
