package migrate

import (
	"maps"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxPolicies is the number of policies that a cluster can have.
const maxPolicies = 1000

// attemptsAtOnce is how many attempts a message gets without a pause, if its policies have no redelivery-delay.
const attemptsAtOnce = 10

// patternPolicy is a policy of the definitions.
type patternPolicy struct {
	pattern  string
	settings policy
}

// policyList has the policies of the definitions. Of two that match the same name, the more specific comes later.
type policyList []patternPolicy

func (l policyList) effective(name string) policy {
	p := policy{}
	for _, x := range l {
		if command.PolicyApplies(command.Level, x.pattern, name) {
			maps.Copy(p, x.settings)
		}
	}
	return p
}

// writePolicies gives each probe's pattern the settings in which the probe differs from what it would inherit.
func writePolicies(r *report, probes []*probe) map[string]adminapi.Settings {
	var list policyList
	all := map[string]adminapi.Settings{}
	reported := map[*element]bool{}
	for _, p := range probes {
		if p.temporary() || len(list) > maxPolicies {
			continue
		}
		wanted := safest(p.policies)
		reportGivenUp(r, p, wanted, reported)
		if own := difference(wanted, list.effective(p.name)); len(own) > 0 && canName(p.pattern) {
			list = append(list, patternPolicy{p.pattern, own})
			all[p.pattern] = adminapi.Settings{}
			for s, v := range own {
				all[p.pattern][s.Info().Name] = adminapi.ShowSetting(&command.PolicyValue{
					Setting: s, Number: v.number, Text: v.text,
				})
			}
		}
	}
	return all
}

// difference returns the settings of wanted that inherited does not give. A default that the files state is kept if it
// is not simply "off". max-failures is always written, because without it a failing message is retried for an hour.
// So is a redelivery-delay of 0 for over ten attempts, because the later ones would pause.
func difference(wanted, inherited policy) policy {
	own := policy{}
	for _, info := range command.Settings {
		s, v := info.Setting, wanted.get(info.Setting)
		_, isSet := inherited[s]
		stated := !isSet && ((v.from != nil && v.number > 0) || s == command.WhenFull || s == command.MaxFailures)
		if _, chosen := wanted[s]; chosen && !isSet && s == command.DuplicateIDs {
			stated = true // OncemQ's own default has no limit
		}
		if !isSet && s == command.RedeliveryDelay && wanted.bound(command.MaxFailures) > attemptsAtOnce {
			stated = true
		}
		if wanted.matters(s) && (stated || !v.equals(inherited.get(s))) {
			own[s] = v
		}
	}
	return own
}

// reportGivenUp reports, once for each element, the values that apply to only some of what a probe represents.
func reportGivenUp(r *report, p *probe, chosen policy, reported map[*element]bool) {
	for _, old := range p.policies {
		for _, info := range command.Settings {
			s, v := info.Setting, old[info.Setting]
			if v.from == nil || reported[v.from] || !old.matters(s) || v.equals(chosen.get(s)) {
				continue
			}
			reported[v.from] = true
			where := "undeclared addresses in "
			if p.declared {
				where = ""
			}
			r.note(Changed, v.from, "it does not apply to %s%q, where another value can apply too; %s has the safer one",
				where, p.pattern, info.Name)
		}
	}
}
