package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/config"
)

func finalizeCommand() *cobra.Command {
	return withYes(onCluster("finalize", `Finish an upgrade by raising the cluster's feature level
Every member must already run the new version.

Until you finalize, the nodes behave like the previous version and can be downgraded one by one.
Afterwards they cannot: the previous version refuses the data directory. If existing queues get new
defaults, or policies get another meaning, the command says so first, and asks on a terminal.

If the cluster is already at the highest level, the command reports that and changes nothing.`, finalize))
}

// newDefaults says what changes for existing queues, topics and programs at the level of command.DefaultBackOff.
const newDefaults = `Finalizing gives all queues and topics new defaults, also existing ones. Explicit settings stay.
- A failing message is retried for an hour before it is a dead letter. To keep ten attempts
  without a pause: oncemq policy update '#' max-failures=10
- Meanwhile its group or exclusive queue waits, also under retry-for.
- Duplicate IDs are kept for 24 hours, as far as memory allows. A different body with a used ID
  becomes a dead letter.
- An outbox's event waits until its topic has a durable subscription or a route. For a topic
  with only live listeners, set live-only=true afterwards.
- A reader is refused if another user has the subscription that it names. No client can replace a
  subscription that you declare from now on.
- A message is refused if it would expire before it is due.
- A JMSXUserID that is not the sender's own is replaced.
`

// newRetries says what changes for policies at the level of command.SettingsKeepSafeRetries.
const newRetries = `Finalizing changes what max-failures and redelivery-delay mean without retry-for.
Either one alone now keeps the default's pauses or its hour. A group or an exclusive queue always
waits for a retry, and a message that expires after a pause becomes a dead letter.
`

// changesOfFinalize returns what changes for existing queues and policies, or "" if nothing does.
func changesOfFinalize(c *call) (text string) {
	level := diagnose.LevelOf(c.Context(), c.api)
	if !command.DefaultBackOff.In(level) {
		text = newDefaults
	}
	if command.SettingsKeepSafeRetries.In(level) {
		return text
	}
	policies, err := list(c, adminapi.ListPolicies())
	if err != nil { // finalizing needs no permission to view
		return fmt.Sprintf("%s%sThe policies cannot be named: %v\n", text, newRetries, err)
	}
	if changes := diagnose.RetryChanges(policies); len(changes) > 0 {
		text += newRetries + strings.Join(changes, "")
	}
	return text
}

func finalize(c *call) error {
	if changes := changesOfFinalize(c); changes != "" {
		c.PrintErr(changes)
		if err := c.confirm("Finalize the upgrade?"); err != nil {
			return err
		}
	}
	done, err := ask(c, adminapi.FinalizeCluster())
	if err != nil {
		return err
	}
	if err := c.checkAnsweredByNewNode(done); err != nil {
		return err
	}
	return show(c.Command, done, func(out io.Writer) error {
		text := fmt.Sprintf("the cluster was at feature level %d and is at %d now\n", done.Was, done.Level)
		if done.Was == done.Level {
			text = fmt.Sprintf("the cluster is at feature level %d, the highest that the answering node knows\n", done.Level)
		}
		_, err := io.WriteString(out, text)
		return err
	})
}

// checkAnsweredByNewNode reports the members that hold an upgrade back. One of them sees nothing wrong with a request
// to finalize, because it is at its highest level.
func (c *call) checkAnsweredByNewNode(done adminapi.Finalized) error {
	cl, _ := ask(c, adminapi.GetCluster()) // finalizing needs no permission to view
	var behind []string
	for _, m := range cl.Members {
		if m.Level <= done.Level {
			behind = append(behind, cl.Names().Of(m.Node))
		}
	}
	if done.Was != done.Level || len(behind) == 0 || len(behind) == len(cl.Members) {
		return nil
	}
	return fmt.Errorf("nothing was changed: the cluster stays at feature level %d until you upgrade %s",
		done.Level, strings.Join(behind, " and "))
}

func setTimeCommand() *cobra.Command {
	var to string
	c := &cobra.Command{
		Use: "set-time", Short: "Set the cluster's wall-clock time, even backwards", Args: noArgs,
		Long: `Set the cluster's wall-clock time, even backwards. Use it after wrong clocks have moved the
cluster's time into the future. Correct the nodes' clocks first: the cluster's time follows the
clocks of the majority, and would otherwise jump ahead again.

Outcomes, sessions and transaction tokens keep their remaining retention time. Join tokens are
revoked. The cluster records who set the time, and every node logs it.`,
		RunE: connected(func(c *call) error {
			if to != "" {
				if _, err := time.Parse(time.RFC3339, to); err != nil {
					return config.Fault("to", to, "not a time", "an RFC 3339 time such as 2030-01-02T15:04:05Z")
				}
			}
			done, err := ask(c, adminapi.SetClusterTime(adminapi.TimeBody{To: to, By: admin.WhoAmI()}))
			if err != nil {
				return err
			}
			if done.To.Before(done.From) {
				warnOfSchedulesAhead(c)
			}
			return c.printResult(done, "the cluster's time was %s and is now %s",
				done.From.Format(time.RFC3339), done.To.Format(time.RFC3339))
		}),
	}
	c.Flags().StringVar(&to, "to", "",
		"`TIME` in RFC 3339 format (default: the time of the majority's clocks)")
	return c
}
