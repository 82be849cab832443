package forming

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/state"
)

// Some mistakes do no harm until a volume is lost. The nodes keep serving, and report them.

// volumeOf returns the name of the member whose data this node has, if the node's own name belongs to another member.
// Otherwise it returns "". A node with a name that is free has only been renamed.
func (v *View) volumeOf(name string) string {
	self := v.member(v.status.Node)
	taken := slices.ContainsFunc(v.Members, func(x state.MemberInfo) bool { return x.Name == name && !x.Leaving })
	if !v.live || !taken || self.Name == name {
		return ""
	}
	return self.Name
}

// Alarms returns a sentence for each setting of this node that would turn the loss of a volume into an outage. It
// needs no cluster secret, and both name and list may be empty.
func (v *View) Alarms(name string, list List) []string {
	return misfits(Status{Name: name, Volume: v.volumeOf(name), Voters: len(v.status.Configuration.Voters)}, list)
}

// misfits returns the alarms of the node with that status and list.
func misfits(s Status, list List) (all []string) {
	if s.Volume != "" {
		all = append(all, fmt.Sprintf("%s runs on the volume of %s, so a lost node cannot be replaced by its name: "+
			"give each node its own volume and name", s.Name, s.Volume))
	}
	if len(list) == 1 && s.Voters > 1 {
		all = append(all, s.Name+" lists only itself, so it could create a second cluster after losing its volume: "+
			"give it the whole list of members")
	}
	return all
}

// faults returns the alarms of the members of this node's cluster, and names those that have another secret.
func (m *Machine) faults(own Status, others map[string]Status) []string {
	all := misfits(own, m.list)
	for s := range maps.Values(others) {
		if sameCluster(s, own) {
			all = append(all, misfits(s, m.listOf(s))...)
		}
	}
	for _, a := range m.last {
		if strings.HasSuffix(a.Problem, SecretsDiffer) {
			all = append(all, a.Name+" has another cluster secret")
		}
	}
	return all
}
