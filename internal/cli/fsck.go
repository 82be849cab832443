package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cluster/fsck"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// errCorrupt is returned by fsck after it has printed the corruption that it found.
var errCorrupt = errors.New("oncemq: the data directory is corrupt")

func fsckCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "fsck DIR",
		Short: "Check the data directory of a stopped node",
		Long: `Check the data directory of a stopped node, without changing it.

The command verifies every log append, every table block, the table lists, the identity file
(STAMP) and the voters. It loads the state as a starting node would, looks up every message
body, and cross-checks the results. For each corruption it prints the location, what is lost,
and what you can safely do. It then applies the log to a copy of the state, to find an entry that
would stop the node.

Exit status: 0 intact, 1 corrupt, an entry fails, or the check failed, 2 wrong usage.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return fmt.Errorf("%w: %s takes one DIR", config.ErrUsage, c.CommandPath())
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			r, err := fsck.Check(fsck.Options{Dir: args[0]})
			if errors.Is(err, datadir.ErrNotDataDir) {
				return fmt.Errorf("%w: %w", config.ErrUsage, err)
			}
			if err != nil {
				return fmt.Errorf("fsck: %w", err)
			}
			err = show(c, r, r.Print)
			if err == nil && !r.Intact {
				err = fmt.Errorf("%w: %s", errCorrupt, args[0])
			}
			if err == nil && r.Failure != nil {
				err = fmt.Errorf("the node in %s would stop at entry %d", args[0], r.Failure.Index)
			}
			return err
		},
	}
	return withOutput(c)
}
