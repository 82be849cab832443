package admin

import (
	"fmt"
	"math"
	"net/http"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

func listPolicySettings(_ *api, w http.ResponseWriter, r *http.Request) error {
	return writePage(w, r, "settings", "", showAll(command.Settings, func(s *command.SettingInfo) adminapi.PolicySetting {
		return adminapi.PolicySetting{Name: s.Name, Description: s.Doc, Unit: s.Unit, Choices: s.Choices}
	}))
}

// checkTimeUnits refuses a time without a unit, except 0. The command line and definitions files document plain
// milliseconds, but a form does not, and max-ttl=30 would expire every message at once.
func checkTimeUnits(assignments []string) error {
	for _, assignment := range assignments {
		name, text, _ := input.Assignment(assignment)
		isTime := slices.ContainsFunc(command.Settings, func(s command.SettingInfo) bool {
			return s.Name == name && s.Unit == command.UnitMilliseconds
		})
		n, _ := input.Number(text) // ParseAssignments judges everything that is not a plain number
		if _, err := input.Duration(text); isTime && n > 0 && err != nil {
			return fmt.Errorf("%w: %s %.100q: %w", adminapi.ErrSetting, name, text, err)
		}
	}
	return nil
}

func previewPolicy(a *api, w http.ResponseWriter, r *http.Request) error {
	var draft adminapi.PolicyDraft
	var settings adminapi.Settings
	pattern := r.PathValue("name")
	err := bodyOf(r, &draft)
	if err == nil {
		err = checkTimeUnits(draft.Assignments)
	}
	if err == nil {
		settings, err = adminapi.ParseAssignments(draft.Assignments)
	}
	if err == nil {
		_, err = adminapi.ParsePolicy(pattern, settings)
	}
	if err != nil {
		return badRequest(err)
	}
	type snapshot struct {
		policies  []state.PolicyInfo
		queues    []state.Watched
		histories []state.HistoryInfo
	}
	now, err := read(a, r, func(v *state.View) snapshot {
		return snapshot{v.Policies(), v.WatchAll(a.now().UnixMilli()), v.Histories("", math.MaxInt)}
	})
	if err != nil {
		return err
	}
	before := showAll(now.policies, func(p *state.PolicyInfo) adminapi.Policy { shown, _ := showPolicy(p); return shown })
	after := slices.DeleteFunc(slices.Clone(before), func(p adminapi.Policy) bool { return p.Pattern == pattern })
	after = append(after, adminapi.Policy{Pattern: pattern, Settings: settings})
	histories := showAll(now.histories, func(h *state.HistoryInfo) adminapi.Queue { return showHistory(h).AsQueue() })
	queues := slices.DeleteFunc(append(showAll(now.queues, showQueue), histories...), func(q adminapi.Queue) bool {
		return q.Depth == 0 || !callerOf(r).canView(q.Name)
	})
	return writeJSON(w, http.StatusOK, adminapi.PolicyPreview{
		Settings: settings, Risk: adminapi.RiskOf(queues, before, after),
	})
}
