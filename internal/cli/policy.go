package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

func originColumns() columns {
	f := adminapi.FieldsOf[adminapi.Origin]()
	return columnsOf(&f.Setting, &f.Value, &f.Pattern)
}

func policyCommand() *cobra.Command {
	f := adminapi.FieldsOf[adminapi.Policy]()
	columns := columnsOf(&f.Pattern, &f.Settings).andWide(&f.Changed)
	return noun("policy", `Manage policies: limits, redelivery and dead-lettering for addresses
A pattern is a list of words separated by dots, where * matches one word and # any number:
orders.eu, orders.*, orders.#, #. If several policies match an address, their settings are
merged, and the more specific pattern wins. The pattern paid::webhooks is for one subscription of
a topic, and takes max-rate, group-rate, max-in-flight and stall-time. Settings:

`+settingsHelp(),
		lister(adminapi.ListPolicies(), "List the policies, the least specific first", columns),
		inspector("PATTERN", "policy", adminapi.ListPolicies(), columns),
		withNew(withYes(onCluster("set PATTERN SETTING=VALUE...", "Create or replace a policy\n"+settingsHelp(), setPolicy))),
		withYes(onCluster("update PATTERN SETTING=VALUE...",
			"Change some settings of a policy and keep the others, or create it\n"+settingsHelp(), mergePolicy)),
		destructive(onCluster("rm PATTERN", "Delete a policy", func(c *call) error {
			// A less specific policy takes over, and may be stricter.
			if err := c.confirmPolicy(c.args[0], nil); err != nil {
				return err
			}
			return removeItem(c, "policy", adminapi.ListPolicies(), &f.Pattern, adminapi.DeletePolicy(c.args[0]))
		})),
		onCluster("test ADDRESS", "Show the policy settings for an address, whether or not it exists\n"+
			"It also shows the schedule of a failing message's attempts, and the settings that retry-for supplies.", testPolicy))
}

// addUnits gives units to a policy's times and sizes in a row, if the output is a terminal. Scripts read plain numbers.
func (c *call) addUnits(row object) {
	origin, policy := adminapi.FieldsOf[adminapi.Origin](), adminapi.FieldsOf[adminapi.Policy]()
	if name, ok := row[adminapi.Key(&origin.Setting)].(string); ok && isTerminal(c.OutOrStdout()) {
		value := adminapi.Key(&origin.Value)
		row[value] = adminapi.WithUnit(name, row[value])
	}
	if settings, ok := row[adminapi.Key(&policy.Settings)].(object); ok && isTerminal(c.OutOrStdout()) {
		for name, value := range settings {
			settings[name] = adminapi.WithUnit(name, value)
		}
	}
}

// settingsHelp lists the policy settings with their descriptions.
func settingsHelp() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	for _, s := range adminapi.SettingDocs() {
		fmt.Fprintf(w, "  %s\t%s\n", s[0], s[1])
	}
	_ = w.Flush() // a strings.Builder never fails
	return strings.TrimSuffix(b.String(), "\n")
}

// policyOf returns the settings that apply to an address.
func (c *call) policyOf(address string) ([]adminapi.Origin, error) {
	return list(c, adminapi.GetAddressPolicy(address))
}

func testPolicy(c *call) error {
	if err := adminapi.CheckNoPrefix(c.args[0]); err != nil {
		c.PrintErrln("warning:", err)
	}
	origins, err := c.policyOf(c.args[0])
	if err != nil {
		return err
	}
	if c.text("output") == "name" {
		return c.table("settings", origins, originColumns())
	}
	schedule, err := diagnose.ScheduleAt(diagnose.LevelOf(c.Context(), c.api), origins)
	if err != nil {
		return err
	}
	rows, sentence := viaJSON[[]object](origins), diagnose.DescribeSchedule(schedule, origins)
	return show(c.Command, object{"settings": rows, "schedule": sentence}, func(out io.Writer) error {
		if err := c.writeTable(out, rows, originColumns()); err != nil {
			return err
		}
		_, err := fmt.Fprintln(out, sentence)
		return err
	})
}

// policyWriter sends the settings of the policy in the first argument to the node.
type policyWriter func(c *call, s adminapi.Settings) error

// storePolicy validates the settings in the arguments, writes them, and prints the warnings.
func storePolicy(c *call, write policyWriter) (policy adminapi.Policy, err error) {
	s, err := adminapi.ParseAssignments(c.args[1:])
	var values []command.PolicyValue
	if err == nil {
		values, err = adminapi.ParsePolicy(c.args[0], s)
	}
	if err != nil {
		return policy, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	if err := c.checkLimitsApply(values); err != nil {
		return policy, err
	}
	if err := write(c, s); err != nil {
		return policy, err
	}
	policy = adminapi.Policy{Pattern: c.args[0], Settings: s, Warnings: adminapi.PatternWarnings(c.args[0])}
	if topic, name := command.CutSubscription(policy.Pattern); name != "" {
		f := adminapi.FieldsOf[adminapi.Subscription]()
		if all, err := list(c, adminapi.ListSubscriptions().With(adminapi.Is(&f.Topic, topic))); err == nil {
			var names []string
			for i := range all {
				names = append(names, all[i].Name)
			}
			policy.Warnings = append(policy.Warnings, adminapi.SubscriptionWarnings(policy.Pattern, names)...)
		}
	}
	all, _ := list(c, adminapi.ListPolicies()) // the policy is stored, so a failure costs only a warning
	for _, stored := range all {
		if stored.Pattern == policy.Pattern {
			policy.Warnings = append(policy.Warnings, adminapi.RetryWarnings(stored, all)...)
		}
	}
	for _, warning := range policy.Warnings {
		c.PrintErrln("warning:", warning)
	}
	return policy, nil
}

// checkLimitsApply refuses a rate or the policy of a subscription if the cluster is too old for it. An older node would
// take the first for a typo, and store the second without applying it.
func (c *call) checkLimitsApply(values []command.PolicyValue) error {
	needed := command.SubscriptionsHavePolicies
	_, name := command.CutSubscription(c.args[0])
	if name == "" && !needed.In(command.LevelOf(&command.PolicyPut{Values: values})) {
		return nil
	}
	if level := diagnose.LevelOf(c.Context(), c.api); level != 0 && !needed.In(level) {
		return fmt.Errorf(`this policy needs feature level %d, and the cluster is at %d: upgrade all nodes, then run `+
			`"oncemq cluster finalize"`, needed.Level(), level)
	}
	return nil
}

func putPolicy(c *call, write policyWriter) error {
	policy, err := storePolicy(c, write)
	if err != nil {
		return err
	}
	return c.printResult(policy, "policy %s was set", c.args[0])
}

func setPolicy(c *call) error {
	return putPolicy(c, func(c *call, s adminapi.Settings) error {
		if err := c.confirmPolicy(c.args[0], s); err != nil {
			return err
		}
		return put(c, "policy", adminapi.PutPolicy(c.args[0], s))
	})
}

// confirmPolicy asks for confirmation if giving a pattern's policy these settings, or deleting it if they are
// nil, may drop stored messages.
func (c *call) confirmPolicy(pattern string, s adminapi.Settings) error {
	return c.confirmPolicies(func(all []adminapi.Policy) []adminapi.Policy {
		all = slices.DeleteFunc(all, func(p adminapi.Policy) bool { return p.Pattern == pattern })
		return append(all, adminapi.Policy{Pattern: pattern, Settings: s})
	})
}

// confirmPolicies asks for confirmation if replacing the cluster's policies with the result of change may drop
// stored messages.
func (c *call) confirmPolicies(change func([]adminapi.Policy) []adminapi.Policy) error {
	if !c.guardsLoss() {
		return nil
	}
	before, err := list(c, adminapi.ListPolicies())
	queues, err2 := list(c, adminapi.QueuesWithMessages())
	histories, err3 := adminapi.HistoryQueues(c.Context(), c.api)
	if err = cmp.Or(err, err2, err3); err != nil && adminapi.StatusOf(err) != http.StatusForbidden {
		return err
	}
	after := change(slices.Clone(before))
	if err != nil && adminapi.MayDrop(before, after) {
		return c.confirmLoss(true, "The change may drop stored messages, and you may not view how many. Continue?")
	}
	risk := adminapi.RiskOf(append(queues, histories...), before, after)
	messages, names := risk.Messages, risk.Addresses
	if len(names) == 0 {
		return nil
	}
	if len(names) > 3 {
		names = append(names[:3], fmt.Sprintf("and %d more", len(names)-3))
	}
	return c.confirmLoss(true, "The change also applies to stored messages, and may drop up to %s from %s. Continue?",
		input.Counted(messages, "message"), strings.Join(names, ", "))
}

func updatePolicy(c *call, kind string) error {
	name := c.args[0]
	if kind == adminapi.KindTopic {
		name, _ = command.CutSubscription(name)
	}
	if _, err := c.address(kind, name); err != nil {
		return err
	}
	return mergePolicy(c)
}

func mergePolicy(c *call) error { return putPolicy(c, mergeSettings) }

func mergeSettings(c *call, s adminapi.Settings) error {
	p := adminapi.Policy{Settings: adminapi.Settings{}}
	api, err := adminapi.GetPolicy(c.args[0]).IfUnchangedOrAbsent(c.Context(), c.api, &p)
	if err != nil {
		return err
	}
	maps.Copy(p.Settings, s)
	if err := c.confirmPolicy(c.args[0], p.Settings); err != nil {
		return err
	}
	return adminapi.PutPolicy(c.args[0], p.Settings).Run(c.Context(), api)
}
