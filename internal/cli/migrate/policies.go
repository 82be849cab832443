package migrate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// setting is one translated setting of a policy.
type setting struct {
	name, value string
	from        *element
}

func newSetting(from *element, name string, value any) setting {
	return setting{name: name, value: fmt.Sprint(value), from: from}
}

// policies collects settings by pattern and name.
type policies struct {
	r       *report
	matched map[string]map[string]setting
	// own has the settings in the declarations of queues, which override those of all matches.
	own map[string][]setting
}

func newPolicies(r *report) *policies {
	return &policies{r: r, matched: map[string]map[string]setting{}, own: map[string][]setting{}}
}

func (p *policies) addOwn(queue string, settings []setting) {
	p.own[queue] = append(p.own[queue], settings...)
}

// add overrides earlier settings of the pattern, and returns those that had another value.
func (p *policies) add(pattern string, settings []setting) (replaced []setting) {
	for _, s := range settings {
		if p.matched[pattern] == nil {
			p.matched[pattern] = map[string]setting{}
		}
		if earlier, ok := p.matched[pattern][s.name]; ok && earlier.value != s.value {
			replaced = append(replaced, earlier)
		}
		p.matched[pattern][s.name] = s
	}
	return replaced
}

// finish returns the policies, without the settings that a node would refuse or that have no effect.
func (p *policies) finish() map[string]admin.Settings {
	for _, queue := range slices.Sorted(maps.Keys(p.own)) {
		p.add(queue, p.own[queue])
	}
	all := map[string]admin.Settings{}
	for _, pattern := range slices.Sorted(maps.Keys(p.matched)) {
		settings := admin.Settings{}
		for _, name := range slices.Sorted(maps.Keys(p.matched[pattern])) {
			s := p.matched[pattern][name]
			if p.restatesDefault(pattern, s) {
				continue
			}
			if value, err := checkSetting(pattern, s); err != nil {
				p.r.note(Unsupported, s.from, "%v", err)
			} else {
				settings[name] = value
			}
		}
		if len(settings) > 0 {
			all[pattern] = settings
		}
	}
	return all
}

func checkSetting(pattern string, s setting) (any, error) {
	value, err := admin.ReadSetting(s.name, s.value)
	if err != nil {
		return nil, err
	}
	values, err := admin.ParsePolicy(pattern, admin.Settings{s.name: value})
	return admin.ShowSettings(values)[s.name], err
}

// restatesDefault reports whether s switches off something that no less specific policy switches on.
func (p *policies) restatesDefault(own string, s setting) bool {
	isOff := func(s setting) bool { return s.value == "0" || s.value == "" || s.value == "false" }
	if !isOff(s) || s.name == "max-failures" || s.name == "duplicate-ids" || s.name == "auto-create" {
		return false
	}
	for other, settings := range p.matched {
		if x, ok := settings[s.name]; ok && !isOff(x) && pattern.Overlaps(own, other) &&
			pattern.Compare(other, own) < 0 {
			return false
		}
	}
	return true
}
