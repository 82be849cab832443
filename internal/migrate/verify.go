package migrate

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/input"
)

// verify reads the finished definitions as "def apply" does. It returns an error if they grant more, or keep less,
// than the old broker did for one of the probes.
func verify(written *definitions.File, roles roles, probes []*probe, management ruling) error {
	if len(written.Policies) > maxPolicies {
		return fmt.Errorf("the settings need more than %d policies, which is the limit; replace settings for single "+
			"addresses by settings for wildcards", maxPolicies)
	}
	text, err := json.Marshal(written)
	if err != nil {
		return err
	}
	if _, err := definitions.Parse(text); err != nil {
		return fmt.Errorf("a node would refuse the definitions: %w", err)
	}
	file := &definitions.File{} // as the admin API gets it
	if err := input.JSON(text, file); err != nil {
		return err
	}
	if err := verifyPolicies(file, probes); err != nil {
		return err
	}
	var all []jointRole
	for _, old := range slices.Sorted(maps.Keys(roles.names)) {
		all = append(all, jointRole{old: []string{old}, names: roles.names[old]})
	}
	for _, key := range slices.Sorted(maps.Keys(roles.joint)) {
		all = append(all, roles.joint[key])
	}
	for _, role := range all {
		if err := verifyRole(file, role, probes, management); err != nil {
			return err
		}
	}
	return nil
}

func verifyRole(file *definitions.File, role jointRole, probes []*probe, management ruling) error {
	for _, name := range role.names {
		access, err := file.Roles[name].Parse()
		if err != nil {
			return err
		}
		permit := command.Permit{Grants: access.Grants}
		for _, p := range probes {
			denied := command.AllPerms &^ p.allowed(management, role.old...)
			for permission := command.PermSend; permission&command.AllPerms != 0; permission <<= 1 {
				if denied&permission != 0 && permit.Allows(permission, p.name) {
					return fmt.Errorf("the role %q would gain %s on %.300q", name, permission, showWitness(p.name))
				}
			}
		}
	}
	return nil
}

func verifyPolicies(file *definitions.File, probes []*probe) error {
	var list policyList
	for _, text := range slices.SortedFunc(maps.Keys(file.Policies), pattern.Compare) {
		values, err := adminapi.ParsePolicy(text, file.Policies[text])
		if err != nil {
			return err
		}
		settings := policy{}
		for _, v := range values {
			settings[v.Setting] = value{number: v.Number, text: v.Text}
		}
		list = append(list, patternPolicy{text, settings})
	}
	for _, p := range probes {
		effective := list.effective(p.name)
		for _, old := range p.policies {
			if setting := effective.keepsLess(old); setting != "" {
				return fmt.Errorf("%.300q would keep fewer messages than before, because of %s; if no policy can have "+
					"that name, rename the address", showWitness(p.name), setting)
			}
		}
	}
	return nil
}
