package tasks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/input/yamldoc"
)

// Export implements [admin.Tasks].
func (Service) Export(ctx context.Context, api adminapi.Client) (string, error) {
	file, err := definitions.Export(ctx, api)
	if err != nil {
		return "", err
	}
	for pattern, settings := range file.Policies {
		file.Policies[pattern] = withUnits(settings)
	}
	return toYAML(file)
}

func withUnits(settings adminapi.Settings) adminapi.Settings {
	shown := adminapi.Settings{}
	for name, value := range settings {
		shown[name] = adminapi.WithUnit(name, value)
	}
	return shown
}

func toYAML(v any) (string, error) {
	if v == nil {
		return "", nil
	}
	if settings, ok := v.(adminapi.Settings); ok {
		v = withUnits(settings)
	}
	var out strings.Builder
	text, err := json.Marshal(v)
	err = cmp.Or(err, yamldoc.FromJSON(&out, string(text)))
	return out.String(), err
}

// Diff implements [admin.Tasks].
func (Service) Diff(ctx context.Context, api adminapi.Client, want adminapi.Definitions) (adminapi.Plan, error) {
	changes, plan, err := compare(ctx, api, want)
	if err != nil {
		return plan, err
	}
	before, err := adminapi.ListPolicies().All(ctx, api)
	queues, err2 := adminapi.QueuesWithMessages().All(ctx, api)
	histories, err3 := adminapi.HistoryQueues(ctx, api)
	plan.Risk = adminapi.RiskOf(append(queues, histories...), before, definitions.Policies(slices.Clone(before), changes))
	return plan, cmp.Or(err, err2, err3)
}

// Apply implements [admin.Tasks].
func (Service) Apply(
	ctx context.Context, api adminapi.Client, want adminapi.Definitions, until time.Time,
) (adminapi.Plan, error) {
	changes, plan, err := compare(ctx, api, want)
	if err != nil {
		return plan, err
	}
	if want.Plan != "" && want.Plan != plan.ID {
		return plan, &adminapi.StatusError{
			Code: http.StatusPreconditionFailed,
			Text: "the cluster has changed since the comparison, and nothing more was applied: compare again",
		}
	}
	if err := checkMarks(plan.Changes, want.Marks); err != nil {
		return plan, err
	}
	if err := definitions.Check(ctx, api, changes); err != nil {
		return plan, err
	}
	force := "set force"
	if want.ForDevelopment {
		force = "start with an empty directory"
	}
	for _, c := range changes {
		if err := c.NeedsForce(force); err != nil && !want.Force {
			return plan, &adminapi.StatusError{Code: http.StatusConflict, Text: err.Error()}
		}
	}
	for _, c := range changes {
		// A rename or a new source makes several changes at once, so a plan that began between them would never match.
		if plan.Applied > 0 && changes[plan.Applied-1].Replaces == "" && !c.WithSource && time.Now().After(until) {
			break
		}
		c.AnyMessages = want.Force && want.Marks == nil
		if err := c.Apply(ctx, api); err != nil {
			return plan, fmt.Errorf("%s %s: %w; %d of %d changes were made", c.Kind, c.Name, err, plan.Applied, len(changes))
		}
		plan.Applied++
	}
	plan.Changes = plan.Changes[plan.Applied:]
	plan.ID = planID(plan.Changes)
	return plan, nil
}

// checkMarks refuses changes that would delete messages which have arrived since marks were read, unless that is nil.
func checkMarks(changes []adminapi.PlannedChange, marks []string) error {
	slices.Sort(marks)
	for _, c := range changes {
		if _, seen := slices.BinarySearch(marks, c.Mark); marks != nil && c.Mark != "" && !seen {
			return &adminapi.StatusError{
				Code: http.StatusPreconditionFailed,
				Text: fmt.Sprintf("nothing more was applied, because new messages have arrived for %s %s", c.Kind, c.Name),
			}
		}
	}
	return nil
}

// compare returns the changes that want needs, and the same as a plan.
func compare(
	ctx context.Context, api adminapi.Client, want adminapi.Definitions,
) (changes []definitions.Change, plan adminapi.Plan, err error) {
	file, err := definitions.Parse([]byte(want.Text))
	if err != nil {
		return nil, plan, adminapi.BadRequest(err)
	}
	if file.Empty() && (!want.ForDevelopment || want.Prune) {
		err = errors.New("the text defines no queue, topic, subscription, policy, role, user, route, schedule or bridge")
		return nil, plan, adminapi.BadRequest(err)
	}
	have, err := definitions.Export(ctx, api)
	if err != nil {
		return nil, plan, err
	}
	if want.ForDevelopment {
		if err := file.TrimForDevelopment(have); err != nil {
			return nil, plan, adminapi.BadRequest(err)
		}
	}
	changes, kept, err := definitions.Diff(have, file, want.Prune)
	if err != nil {
		return nil, plan, &adminapi.StatusError{Code: http.StatusConflict, Text: err.Error()}
	}
	plan = adminapi.Plan{
		Changes: []adminapi.PlannedChange{}, Kept: []string{}, Risk: adminapi.Risk{Addresses: []string{}},
	}
	for _, c := range changes {
		was, err := toYAML(c.Was)
		to, err2 := toYAML(c.To)
		if err = cmp.Or(err, err2); err != nil {
			return nil, plan, err
		}
		planned := adminapi.PlannedChange{Action: c.Action, Kind: c.Kind, Name: c.Name, Was: was, To: to, InUse: c.InUse}
		if c.Seen.Messages > 0 {
			planned.Mark = c.Seen.Mark
		}
		plan.Changes = append(plan.Changes, planned)
	}
	for _, k := range kept {
		plan.Kept = append(plan.Kept, fmt.Sprintf("%s %s is kept: %s", k.Kind, k.Name, k.Reason))
	}
	plan.Warnings, err = definitions.Warnings(ctx, api, have, changes)
	plan.ID = planID(plan.Changes)
	return changes, plan, err
}

// planID leaves out the counts of an address that is in use, because they change with every message.
func planID(changes []adminapi.PlannedChange) string {
	var text []byte
	for _, c := range changes {
		text = fmt.Appendf(text, "%q %t\n", []string{c.Action, c.Kind, c.Name, c.Was, c.To}, c.InUse != "")
	}
	return fmt.Sprintf("%.12x", sha256.Sum256(text))
}
