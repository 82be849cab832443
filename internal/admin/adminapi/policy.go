package adminapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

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
	// Warnings are those of [PatternWarnings], [SubscriptionWarnings] and [RetryWarnings]. Only the answer to PUT
	// has them.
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
		decimal := fmt.Sprintf("%d.%02d", v.Number/100, v.Number%100)
		return json.Number(strings.TrimSuffix(strings.TrimRight(decimal, "0"), "."))
	case command.SettingRate:
		return command.Rate(v.Number).String()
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
	case command.SettingRate:
		rate, err := readRate(text + number.String())
		if err != nil {
			return x, fmt.Errorf("%w: %s %s: %w", ErrSetting, info.Name, input.Show(v), err)
		}
		x.Number = uint64(rate)
		return x, nil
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

// SettingDocs returns the name and a one-line description of each policy setting.
func SettingDocs() (all [][2]string) {
	for i := range command.Settings {
		all = append(all, [2]string{command.Settings[i].Name, command.Settings[i].Doc})
	}
	return all
}

// PolicySetting describes a setting that a policy can have.
type PolicySetting struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	// Unit is milliseconds, bytes, percent, or empty.
	Unit    string   `json:"unit"`
	Choices []string `json:"choices,omitempty"`
}

// PolicyDraft is a policy as a person writes it.
type PolicyDraft struct {
	// Assignments are like max-bytes=10MiB. Without any, the preview is that of deleting the policy.
	Assignments []string `json:"assignments"`
}

// PolicyPreview has the settings of a PolicyDraft in the form that PUT takes, and the messages that they endanger.
type PolicyPreview struct {
	Settings Settings `json:"settings"`
	Risk     Risk     `json:"risk"`
}

// Risk is an upper limit for the stored messages that a change of policies drops, and the addresses that have them.
type Risk struct {
	Messages  uint64   `json:"messages"`
	Addresses []string `json:"addresses"`
}

// RiskOf adds up [AtRisk] for the queues.
func RiskOf(queues []Queue, before, after []Policy) Risk {
	risk := Risk{Addresses: []string{}}
	for i := range queues {
		if n := AtRisk(&queues[i], before, after); n > 0 {
			risk.Messages, risk.Addresses = risk.Messages+n, append(risk.Addresses, queues[i].Name)
		}
	}
	return risk
}
