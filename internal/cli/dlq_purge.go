package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
)

func dlqPurgeCommand() *cobra.Command {
	return destructive(onCluster("purge QUEUE", `Remove all dead letters from a queue
The command refuses an ordinary queue, so that "orders" in place of "DLQ.orders" loses nothing.`, func(c *call) error {
		if err := c.requireDeadLetterQueue(c.args[0]); err != nil {
			return err
		}
		return c.purgeAddress(adminapi.KindQueue, c.args[0])
	}))
}

// requireDeadLetterQueue refuses a queue that has live messages at its head, unless its name or a policy makes it a
// dead-letter queue. Purging needs no permission to browse, so a user who may not look is not refused.
func (c *call) requireDeadLetterQueue(name string) error {
	if strings.HasPrefix(name, "DLQ.") {
		return nil
	}
	if _, err := c.peek(adminapi.KindQueue, name); err != nil {
		return err
	}
	live := false
	_, err := c.api.Browse(c.Context(), adminapi.Browse{Queue: name, NoBodies: true}, func(m *adminapi.Message) error {
		// A dead letter that was retried is live again in the queue where it failed.
		last := diagnose.LastDeath(diagnose.Deaths(m))
		live = live || last.Reason == "" || last.Reason == "moved" || last.Queue == name
		return nil
	})
	if err != nil && adminapi.StatusOf(err) != http.StatusForbidden {
		return err
	}
	if !live {
		return nil
	}
	policies, err := list(c, adminapi.ListPolicies())
	if err != nil && adminapi.StatusOf(err) != http.StatusForbidden {
		return err
	}
	if slices.ContainsFunc(policies, func(p adminapi.Policy) bool { return p.Settings["dead-letter-address"] == name }) {
		return nil
	}
	return fmt.Errorf("%q is not a dead-letter queue; nothing was changed: its dead letters go to %q by default, "+
		"and oncemq queue purge empties any queue", name, "DLQ."+name)
}
