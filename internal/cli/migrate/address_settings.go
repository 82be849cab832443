package migrate

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// rule is an address setting or a security setting.
type rule struct {
	*match
	e *element
}

// readRules returns the rules at a path from the least to the most specific. Those for the old broker's own
// addresses are returned apart, with their content taken.
func readRules(r *report, config *element, s syntax, path ...string) (rules, internal []rule) {
	for _, e := range config.all(path...) {
		switch x := (rule{s.parse(r.required(e, "match")), e}); {
		case x.text == "":
		case x.internal:
			internal = append(internal, x)
			e.takeTree()
		default:
			rules = append(rules, x)
		}
	}
	slices.SortStableFunc(rules, func(a, b rule) int { return compareMatches(a.match, b.match) })
	return rules, internal
}

func readAddressSettings(r *report, config *element, s syntax, declared *addresses, p *policies) {
	if e := config.take("id-cache-size"); e != nil {
		p.add(pattern.Many, []setting{readDuplicateIDs(r, e)})
	}
	rules, internal := readRules(r, config, s, "address-settings", "address-setting")
	for _, x := range internal {
		r.note(Unneeded, x.e, "it is for the old broker's own addresses")
	}
	translated := make([][]setting, len(rules))
	for i, x := range rules {
		if x.temporary != "" {
			r.note(Unsupported, x.e, "temporary addresses follow only the policies for * and #")
			x.e.takeTree()
			continue
		}
		translated[i] = (&settingReader{r: r, rule: x, lessSpecific: rules[:i], declared: declared}).read()
		for _, target := range policyPatterns(r, x, translated[i], declared) {
			for _, replaced := range p.add(target, translated[i]) {
				r.note(Changed, replaced.from, "%q has the same pattern %q here, and its value applies", x.text, target)
			}
		}
		for j, other := range rules[:i] {
			reportReversal(r, other, x, translated[j], translated[i])
		}
	}
}

// policyPatterns returns the patterns that stand for a rule's match.
func policyPatterns(r *report, x rule, settings []setting, declared *addresses) (patterns []string) {
	switch {
	case len(settings) == 0:
		return nil
	case x.pattern != "":
		if x.kind != "" && pattern.HasWildcard(x.pattern) {
			r.note(Changed, x.e, "it became %q, which matches both queues and topics", x.pattern)
		}
		return []string{x.pattern}
	}
	for _, a := range declared.sorted() {
		if x.expression.MatchString(a.oldName) {
			patterns = append(patterns, a.name)
		}
	}
	r.note(Changed, x.e, "%s; its settings apply only to the declared addresses that match (%d)", wholeWords,
		len(patterns))
	return patterns
}

const wholeWords = "a wildcard must be a whole word between dots"

// reportReversal reports the settings of winner that loser overrides in OncemQ, which ranks patterns word by word.
func reportReversal(r *report, loser, winner rule, lost, won []setting) {
	if loser.pattern == "" || winner.pattern == "" || pattern.Compare(loser.pattern, winner.pattern) <= 0 ||
		!pattern.Overlaps(loser.pattern, winner.pattern) {
		return
	}
	for _, s := range won {
		if slices.ContainsFunc(lost, func(x setting) bool { return x.name == s.name && x.value != s.value }) {
			r.note(Changed, s.from, "for addresses that %q matches too, its value now wins", loser.text)
		}
	}
}
