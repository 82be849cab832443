package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// jointRole has what several roles allowed only together. One grant can stand for several of the old broker's checks,
// and a user could pass each of them with another role.
type jointRole struct {
	// old is sorted. names has the roles that hold the further grants, and is empty if there are none.
	old, names []string
}

// jointKey identifies a sorted list of old roles.
func jointKey(old []string) string { return fmt.Sprintf("%q", old) }

// jointRoles adds a role to access for each set of roles that a user has, if that needs further grants.
func (g *granter) jointRoles(probes []*probe, u *users, access map[string]adminapi.Access) map[string]jointRole {
	all := map[string]jointRole{}
	for _, name := range slices.Sorted(maps.Keys(u.byName)) {
		old := u.byName[name].sortedRoles()
		if _, done := all[jointKey(old)]; done || len(old) < 2 {
			continue
		}
		stem := strings.Join(old, "+")
		if !canNameRole(stem) {
			stem = "joint"
		}
		all[jointKey(old)] = jointRole{old: old, names: g.addRoles(access, stem, g.jointGrants(probes, old))}
	}
	return all
}

// jointGrants returns the widest grants that a user with the old roles may have, and gets from none of them.
func (g *granter) jointGrants(probes []*probe, old []string) (grants []command.Grant) {
	granted := map[*probe]command.Permission{}
	for _, p := range probes {
		has := granted[p]
		for _, role := range old {
			has |= g.granted[p][role]
		}
		permissions := g.missing(p, has, old...)
		if permissions == 0 || !canName(p.pattern) {
			continue
		}
		permit := command.Permit{Grants: []command.Grant{{Pattern: p.pattern, Perms: permissions}}}
		grants = append(grants, permit.Grants...)
		for _, other := range g.matched[p] {
			if permit.Allows(permissions, other.name) {
				granted[other] |= permissions
			}
		}
	}
	return grants
}
