package definitions

import (
	"fmt"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// policyOrder arranges changes of policies so that no step drops what the file as a whole keeps. A limit for a wide
// pattern, for example, must wait for the exception from it.
type policyOrder struct {
	now, final []adminapi.Policy
	stocked    []adminapi.Queue // the addresses and histories that have messages
}

func newPolicyOrder(have *File, all []Change) *policyOrder {
	o := &policyOrder{stocked: slices.Clone(have.histories)}
	for pattern, settings := range have.Policies {
		o.now = append(o.now, adminapi.Policy{Pattern: pattern, Settings: settings})
	}
	o.final = Policies(slices.Clone(o.now), all)
	for _, name := range slices.Sorted(maps.Keys(have.found)) {
		if q := have.found[name]; q.Depth > 0 {
			o.stocked = append(o.stocked, q)
		}
	}
	return o
}

// noteRemoval notes that the messages of an address go to its history, in case that is on.
func (o *policyOrder) noteRemoval(removed adminapi.Queue) {
	if i := slices.IndexFunc(o.stocked, func(q adminapi.Queue) bool { return q.Name == removed.Name }); i >= 0 {
		o.stocked[i].Name = command.HistoryName(removed.Name)
	}
}

// arrange keeps the order of the changes where that is safe. If none can come next, it marks one for Check to refuse.
// It modifies pending.
func (o *policyOrder) arrange(pending []Change) []Change {
	arranged := []Change{}
	for len(pending) > 0 {
		i := slices.IndexFunc(pending, func(c Change) bool { return o.lossBy(c) == "" })
		if i < 0 {
			pending[0].loss = o.lossBy(pending[0])
			break
		}
		o.now = Policies(o.now, pending[i:i+1])
		arranged = append(arranged, pending[i])
		pending = slices.Delete(pending, i, i+1)
	}
	return append(arranged, pending...)
}

// lossBy says why c cannot be the next change, or returns "".
func (o *policyOrder) lossBy(c Change) string {
	next := Policies(slices.Clone(o.now), []Change{c})
	settings, _ := c.To.(adminapi.Settings)
	for i := range o.stocked {
		q := &o.stocked[i]
		address, _ := command.CutHistory(q.Name)
		if !command.PolicyApplies(command.Level, c.Name, address) || adminapi.AtRisk(q, o.now, next) == 0 {
			continue
		}
		if omitted := adminapi.OmittedSetting(q, o.now, next, settings); omitted != "" {
			return fmt.Sprintf("%q may drop its history without the setting %s of the policy %q; keep that setting, or "+
				"first set it to what you want (history=0 drops all records)", address, omitted, c.Name)
		}
		if adminapi.AtRisk(q, o.final, next) > 0 || adminapi.AtRisk(q, o.now, o.final) == 0 {
			return fmt.Sprintf("the policy %q may drop messages of %q before the other changes are made; "+
				"first change or remove the other policies of that address", c.Name, q.Name)
		}
	}
	return ""
}
