package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/node"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

// errUnconfirmed ends a forced recovery that was run without --yes.
var errUnconfirmed = errors.New("nothing was changed; copy the directory, then run again with --yes")

func forceNewCluster(c *cobra.Command, data string, yes bool) error {
	f, err := node.Force(node.ForceOptions{Data: data, Confirm: func(f *offline.Forecast) error {
		if _, err := fmt.Fprint(c.OutOrStdout(), node.ForecastText(data, f)); err != nil {
			return err
		}
		if !yes {
			return fmt.Errorf("%w: %w", config.ErrUsage, errUnconfirmed)
		}
		return nil
	}})
	if errors.Is(err, datadir.ErrNotDataDir) {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	_, err = fmt.Fprintf(c.OutOrStdout(),
		"\nNode %d is the only node of cluster %x, timeline %d. Start it without --peers: oncemq serve --data %s\n",
		f.Node, f.Cluster, f.Timeline, data)
	if err == nil && f.Uncertified != "" {
		_, err = fmt.Fprint(c.OutOrStdout(), "It needs a new peer certificate first. "+signingHelp(data, f.Uncertified))
	}
	return err
}
