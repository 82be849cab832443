package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/state"
)

func dedupCommand() *cobra.Command {
	lookup := onCluster("show ADDRESS", "Show how many duplicate IDs an address remembers, or look one up",
		func(c *call) error {
			d, err := ask(c, adminapi.GetDuplicateIDs(c.args[0]).With(adminapi.LookingUp(c.text("id"))))
			if err != nil {
				return err
			}
			return show(c.Command, d, func(out io.Writer) error { return printDuplicates(out, &d, c.text("id")) })
		})
	lookup.Flags().String("id", "", "report whether a message with this `ID` would be a duplicate")
	return noun("dedup", `Show and clear an address's duplicate IDs
A message with the application property _AMQ_DUPL_ID is stored only once. The address remembers
the ID, and accepts repeats without storing them. A message with that ID and another body becomes
a dead letter. Policies set how many IDs an address remembers, for how long, and whether it rejects
such messages instead; see "oncemq policy".`, lookup,
		destructive(onCluster("clear ADDRESS", "Forget all of an address's duplicate IDs, so that they can be stored again",
			func(c *call) error {
				if c.is("dry-run") {
					d, err := ask(c, adminapi.GetDuplicateIDs(c.args[0]))
					if err != nil {
						return err
					}
					return c.printResult(object{"removed": d.IDs, "dry_run": true}, "%s would forget %d duplicate ids",
						c.args[0], d.IDs)
				}
				done, err := ask(c, adminapi.ClearDuplicateIDs(c.args[0]))
				if err != nil {
					return err
				}
				return c.printResult(done, "%s has forgotten %d duplicate ids", c.args[0], done.Removed)
			})))
}

func printDuplicates(out io.Writer, d *adminapi.DuplicateIDs, id string) error {
	limit := fmt.Sprintf("of at most %d", d.MaxIDs)
	if d.MaxIDs == state.NoIDLimit {
		limit = "of as many as fit into memory"
	}
	fmt.Fprintf(out, "%s remembers %d duplicate ids %s, each for %v; on-duplicate: %s\n",
		d.Address, d.IDs, limit, time.Duration(d.RetentionMS)*time.Millisecond, d.OnDuplicate)
	if d.Oldest != nil && d.Newest != nil {
		fmt.Fprintf(out, "the oldest was stored at %s, the newest at %s; so it remembers %v back\n",
			d.Oldest.Format(time.RFC3339), d.Newest.Format(time.RFC3339), max(0, time.Since(*d.Oldest)).Round(time.Second))
	}
	if d.Known != nil {
		would := "would be stored"
		if *d.Known {
			would = "is a duplicate"
		}
		fmt.Fprintf(out, "a message with the id %q %s\n", id, would)
	}
	return nil
}
