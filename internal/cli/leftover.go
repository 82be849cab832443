package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
)

func leftoverCommand() *cobra.Command {
	var idle time.Duration
	remove := destructive(onCluster("rm USER", "Remove a user's leftovers", func(c *call) error {
		return removeLeftovers(c, idle)
	}))
	remove.Flags().DurationVar(&idle, "idle", adminapi.DefaultLeftoverIdle, "remove only those unused for this long")
	f := adminapi.FieldsOf[adminapi.Leftovers]()
	return noun("leftover", `List and remove what clients have left behind
The cluster keeps the sessions, transaction tokens and resend windows of a client that did not
close for up to two days, in case it comes back. Remove them only if their clients are gone: one
that comes back can no longer learn its outcomes, and what it resends may be stored twice.`,
		lister(adminapi.ListLeftovers(), "List the leftovers of each user",
			columnsOf(&f.User, &f.Tokens, &f.Sessions, &f.ResendWindows, &f.Bytes, &f.Idle)), remove)
}

func removeLeftovers(c *call, idle time.Duration) error {
	user := c.args[0]
	if c.is("dry-run") {
		return c.printResult(object{"name": user, "dry_run": true},
			"the leftovers of %s that have been unused for %s would be removed", user, idle)
	}
	err := c.confirm("Remove the leftovers of %s that have been unused for %s? "+
		"Their clients can then no longer learn their outcomes.", user, idle)
	if err != nil {
		return err
	}
	total := adminapi.RemovedLeftovers{User: user, More: true}
	for total.More {
		batch, err := ask(c, adminapi.RemoveLeftovers(user).With(adminapi.IdleFor(idle)))
		if err != nil {
			return err
		}
		total.Removed += batch.Removed
		total.More = batch.More
	}
	return c.printResult(total, "removed %s of %s, unused for at least %s",
		input.Counted(total.Removed, "leftover"), user, idle)
}
