package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Overreach is a stored policy that applies to an address although its pattern does not cover it, together with
// a user who may write that policy but may not manage the address. This can happen only below feature level 3.
type Overreach struct{ Policy, Address, User string }

// Overreach returns one such policy, if there is any. It does not change the state.
func (m *Machine) Overreach() (Overreach, bool) {
	if m.cluster.since(command.Level3) || len(m.policies.list) == 0 || len(m.access.granted) == 0 {
		return Overreach{}, false
	}
	var names []string
	for _, a := range m.addresses.bySlot {
		if a != nil && !a.deleting && strings.ContainsAny(a.name, "#$") {
			names = append(names, a.name)
		}
	}
	slices.Sort(names)
	for _, p := range m.policies.list {
		for _, name := range names {
			if !m.policies.applies(p, name) || command.PolicyApplies(command.Level3, p.pattern, name) {
				continue
			}
			for _, user := range sortedKeys(m.access.granted) {
				permit := m.access.permit(user)
				if permit.Allows(command.RightManage, p.pattern) && !permit.Allows(command.RightManage, name) &&
					!permit.Allows(command.RightManage, command.ClusterAddress) {
					return Overreach{p.pattern, name, user}, true
				}
			}
		}
	}
	return Overreach{}, false
}
