package admin

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// addressesOf returns the part of a policy's pattern on which permissions are checked.
func addressesOf(pattern string) string {
	addresses, _ := command.CutSubscription(pattern)
	return addresses
}

func showPolicy(p *state.PolicyInfo) (shown adminapi.Policy, addresses string) {
	return adminapi.Policy{
		Pattern: p.Pattern, Settings: adminapi.ShowSettings(p.Values), Changed: apivalue.Time(p.Changed),
	}, addressesOf(p.Pattern)
}

func (a *api) listPolicies(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.PolicyInfo, adminapi.Policy]{
		key: "policies", page: (*state.View).PoliciesPage, show: showPolicy,
	}.write(a, w, r)
}

func policyNamed(pattern string) func(*state.View) (adminapi.Policy, bool) {
	return func(v *state.View) (p adminapi.Policy, ok bool) {
		x, ok := v.Policy(pattern)
		if ok {
			p, _ = showPolicy(&x)
		}
		return p, ok
	}
}

func (a *api) readPolicy(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	return writeFound(a, w, r, fmt.Errorf("there is no policy for %.300q", name), policyNamed(name))
}

func (a *api) policyOf(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	return listVisible(a, w, r, "settings", "", func(v *state.View, _ int64) []state.Origin { return v.PolicyOf(name) },
		func(x *state.Origin) (adminapi.Origin, string) {
			return adminapi.Origin{
				Setting: x.Setting.Info().Name, Value: adminapi.ShowSetting(&x.PolicyValue), Pattern: x.Pattern,
			}, addressesOf(name)
		})
}

func (a *api) putPolicy(w http.ResponseWriter, r *http.Request) error {
	var s adminapi.Settings
	text, err := input.Read(r.Body, maxBody)
	if err == nil {
		err = input.JSON(text, &s)
	}
	if err != nil || s == nil {
		return badRequest(errors.Join(err, errors.New(
			`the body isn't an object of settings, such as {"max-messages": 10000, "when-full": "ring"}`)))
	}
	pattern := r.PathValue("name")
	values, err := adminapi.ParsePolicy(pattern, s)
	if err != nil {
		return badRequest(err)
	}
	if err := a.mayChangePolicy(r, pattern, values); err != nil {
		return err
	}
	stored, err := read(a, r, (*state.View).Policies)
	if err != nil {
		return err
	}
	isStored := slices.ContainsFunc(stored, func(p state.PolicyInfo) bool { return p.Pattern == pattern })
	if err := a.checkNewPattern(r, pattern, isStored); err != nil {
		return err
	}
	unmatched, err := a.checkSubscriptionPolicy(r, pattern)
	if err != nil {
		return err
	}
	put := &command.PolicyPut{Pattern: pattern, Values: values}
	e, err := a.changeIfMatch(r, put, &put.Expects, storedPolicy(pattern))
	if err != nil {
		return err
	}
	saved := adminapi.Policy{Pattern: pattern, Settings: adminapi.ShowSettings(values)}
	saved.Warnings = slices.Concat(adminapi.PatternWarnings(pattern), unmatched,
		adminapi.RetryWarnings(saved, visiblePolicies(r, stored)))
	return writeJSON(w, putStatus(e.Existed), saved)
}

// checkSubscriptionPolicy refuses the policy of a subscription while the cluster would store it without applying it.
// Otherwise it returns the result of [adminapi.SubscriptionWarnings].
func (a *api) checkSubscriptionPolicy(r *http.Request, pattern string) (warnings []string, err error) {
	topic, name := command.CutSubscription(pattern)
	if name == "" {
		return nil, nil
	}
	var existing []string
	level, err := read(a, r, func(v *state.View) uint32 {
		existing = showAll(v.SubscriptionsOf(topic, a.now().UnixMilli()),
			func(s *state.SubscriptionInfo) string { return s.Name })
		return levelOf(v)
	})
	if needed := command.SubscriptionsHavePolicies; err == nil && !needed.In(level) {
		err = withStatus(http.StatusNotImplemented, fmt.Errorf(`a policy for one subscription needs feature level %d, `+
			`and the cluster is at %d: upgrade all nodes, then run "oncemq cluster finalize"`, needed.Level(), level))
	}
	if err != nil || !callerOf(r).canView(topic) {
		return nil, err
	}
	return adminapi.SubscriptionWarnings(pattern, existing), nil
}

// visiblePolicies returns those of all that the caller may view.
func visiblePolicies(r *http.Request, all []state.PolicyInfo) (visible []adminapi.Policy) {
	for i := range all {
		if callerOf(r).canView(addressesOf(all[i].Pattern)) {
			shown, _ := showPolicy(&all[i])
			visible = append(visible, shown)
		}
	}
	return visible
}

func (a *api) deletePolicy(w http.ResponseWriter, r *http.Request) error {
	if err := a.mayChangePolicy(r, r.PathValue("name"), nil); err != nil {
		return err
	}
	c := &command.PolicyDelete{Pattern: r.PathValue("name")}
	if _, err := a.changeIfMatch(r, c, &c.Expects, storedPolicy(c.Pattern)); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: r.PathValue("name"), Existed: true})
}

func storedPolicy(pattern string) func(*state.View) (definition, bool) {
	return func(v *state.View) (definition, bool) {
		p, ok := v.Policy(pattern)
		shown, _ := showPolicy(&p)
		return definition{shown, command.PolicyFingerprint(p.Values)}, ok
	}
}
