package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// Settings holds a policy's values in their JSON form, by the names in command.Settings.
type Settings map[string]any

// Policy is an item of GET /api/v1/policies.
type Policy struct {
	Pattern  string    `json:"pattern"`
	Settings Settings  `json:"settings"`
	Changed  time.Time `json:"changed,omitzero"`
	// Warnings are those of [PatternWarnings] and [RetryWarnings]. Only the answer to PUT has them.
	Warnings []string `json:"warnings,omitempty"`
}

// Origin is a setting that applies to an address, with the pattern of the policy that sets it.
type Origin struct {
	Setting string `json:"setting"`
	Value   any    `json:"value"`
	Pattern string `json:"pattern"`
}

// ErrSetting is wrapped by errors about an invalid policy setting. They state what is allowed.
var ErrSetting = errors.New("oncemq: bad setting")

// ShowSettings is the inverse of ParseSettings.
func ShowSettings(values []command.PolicyValue) Settings {
	s := make(Settings, len(values))
	for i := range values {
		s[values[i].Setting.Info().Name] = ShowSetting(&values[i])
	}
	return s
}

// ShowSetting returns a setting's value in its JSON form.
func ShowSetting(v *command.PolicyValue) any {
	info := v.Setting.Info()
	switch info.Kind {
	case command.SettingText:
		return v.Text
	case command.SettingFlag:
		return v.Number != 0
	case command.SettingChoice:
		if v.Number < uint64(len(info.Choices)) {
			return info.Choices[v.Number]
		}
	case command.SettingFactor:
		return json.Number(strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%d.%02d", v.Number/100, v.Number%100), "0"), "."))
	case command.SettingNumber:
	}
	return v.Number
}

// ParseSettings converts a policy's values from their JSON form, in which numbers are json.Number, and sorts
// them by setting. Errors wrap ErrSetting.
func ParseSettings(s Settings) ([]command.PolicyValue, error) {
	values := make([]command.PolicyValue, 0, len(s))
	for i := range command.Settings {
		info := &command.Settings[i]
		v, ok := s[info.Name]
		if !ok {
			continue
		}
		x, err := parseSetting(info, v)
		if err != nil {
			return nil, err
		}
		values = append(values, x)
	}
	if len(values) < len(s) {
		for name := range s {
			if settingNamed(name) == nil {
				return nil, noSetting(name)
			}
		}
	}
	return values, nil
}

func settingNamed(name string) *command.SettingInfo {
	for i := range command.Settings {
		if command.Settings[i].Name == name {
			return &command.Settings[i]
		}
	}
	return nil
}

func settingNames() string {
	names := make([]string, len(command.Settings))
	for i := range command.Settings {
		names[i] = command.Settings[i].Name
	}
	return strings.Join(names, ", ")
}

// parseSetting converts one value from its JSON form.
func parseSetting(info *command.SettingInfo, v any) (command.PolicyValue, error) {
	x := command.PolicyValue{Setting: info.Setting}
	text, isText := v.(string)
	number, isNumber := v.(json.Number)
	switch info.Kind {
	case command.SettingText:
		x.Text = text
		if isText {
			return x, nil
		}
		return x, fmt.Errorf("%w: %s must be a string, not %s", ErrSetting, info.Name, input.Show(v))
	case command.SettingFlag:
		if on, ok := v.(bool); ok {
			if on {
				x.Number = 1
			}
			return x, nil
		}
		return x, fmt.Errorf("%w: %s must be true or false, not %s", ErrSetting, info.Name, input.Show(v))
	case command.SettingChoice:
		for i, choice := range info.Choices {
			if isText && text == choice {
				x.Number = uint64(i)
				return x, nil
			}
		}
		return x, fmt.Errorf("%w: %s must be one of %s, not %s",
			ErrSetting, info.Name, strings.Join(info.Choices, ", "), input.Show(v))
	case command.SettingFactor:
		if r, ok := new(big.Rat).SetString(number.String()); isNumber && ok {
			r.Mul(r, big.NewRat(100, 1))
			if r.IsInt() && r.Num().IsUint64() && r.Num().Uint64() <= info.Max {
				x.Number = r.Num().Uint64()
				return x, nil
			}
		}
		return x, fmt.Errorf("%w: %s must be a number with at most two decimal places, up to %d, not %s",
			ErrSetting, info.Name, info.Max/100, input.Show(v))
	case command.SettingNumber:
	}
	n, err := strconv.ParseUint(number.String(), 10, 64)
	if !isNumber || err != nil || n > info.Max {
		want := strings.TrimSuffix("a whole number of "+info.Unit, " of ")
		return x, fmt.Errorf("%w: %s must be %s from 0 to %d, not %s", ErrSetting, info.Name, want, info.Max, input.Show(v))
	}
	x.Number = n
	return x, nil
}

func showPolicy(p *state.PolicyInfo) (shown Policy, pattern string) {
	return Policy{Pattern: p.Pattern, Settings: ShowSettings(p.Values), Changed: apivalue.Time(p.Changed)}, p.Pattern
}

func (a *api) listPolicies(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.PolicyInfo, Policy]{
		key: "policies", page: (*state.View).PoliciesPage, show: showPolicy,
	}.write(a, w, r)
}

func policyNamed(pattern string) func(*state.View) (Policy, bool) {
	return func(v *state.View) (p Policy, ok bool) {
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

// ParsePolicy is ParseSettings, plus all of the state machine's checks that do not depend on the current state.
func ParsePolicy(pattern string, s Settings) ([]command.PolicyValue, error) {
	values, err := ParseSettings(s)
	if no := state.CheckPolicy(pattern, values); no != nil {
		err = fmt.Errorf("%w: %s", ErrSetting, no.Description)
	} else if prefixed := CheckNoPrefix(pattern); prefixed != nil {
		err = fmt.Errorf("%w: %w", ErrSetting, prefixed)
	}
	return values, err
}

func (a *api) policyOf(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	return listVisible(a, w, r, "settings", "", func(v *state.View, _ int64) []state.Origin { return v.PolicyOf(name) },
		func(x *state.Origin) (Origin, string) {
			return Origin{x.Setting.Info().Name, ShowSetting(&x.PolicyValue), x.Pattern}, name
		})
}

func (a *api) putPolicy(w http.ResponseWriter, r *http.Request) error {
	var s Settings
	text, err := input.Read(r.Body, maxBody)
	if err == nil {
		err = input.JSON(text, &s)
	}
	if err != nil || s == nil {
		return badRequest(errors.Join(err, errors.New(
			`the body isn't an object of settings, such as {"max-messages": 10000, "when-full": "ring"}`)))
	}
	pattern := r.PathValue("name")
	values, err := ParsePolicy(pattern, s)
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
	put := &command.PolicyPut{Pattern: pattern, Values: values}
	e, err := a.changeIfMatch(r, put, &put.Expects, storedPolicy(pattern))
	if err != nil {
		return err
	}
	saved := Policy{Pattern: pattern, Settings: ShowSettings(values)}
	saved.Warnings = append(PatternWarnings(pattern), RetryWarnings(saved, visiblePolicies(r, stored))...)
	return writeJSON(w, putStatus(e.Existed), saved)
}

// visiblePolicies returns those of all that the caller may view.
func visiblePolicies(r *http.Request, all []state.PolicyInfo) (visible []Policy) {
	for i := range all {
		if callerOf(r).canView(all[i].Pattern) {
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
	return writeJSON(w, http.StatusOK, Done{Name: r.PathValue("name"), Existed: true})
}

func storedPolicy(pattern string) func(*state.View) (definition, bool) {
	return func(v *state.View) (definition, bool) {
		p, ok := v.Policy(pattern)
		shown, _ := showPolicy(&p)
		return definition{shown, command.PolicyFingerprint(p.Values)}, ok
	}
}

// SettingDocs returns the name and a one-line description of each policy setting.
func SettingDocs() (all [][2]string) {
	for i := range command.Settings {
		all = append(all, [2]string{command.Settings[i].Name, command.Settings[i].Doc})
	}
	return all
}
