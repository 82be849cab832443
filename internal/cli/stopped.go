package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/cluster/rescue"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
)

// withData lets an export read a data directory instead of a cluster.
func withData(c *cobra.Command) *cobra.Command {
	c.Flags().String("data", "", "read the data `DIR` of a stopped node, up to the first log entry that fails")
	return c
}

func readsData(c *cobra.Command) bool { return c.Flags().Changed("data") }

// readStopped calls read with the state in the directory of --data, after printing what an export of it leaves out.
func readStopped(c *cobra.Command, read func(admin.Stopped) error) (err error) {
	if flagOf(c, "data") == "" || flagOf(c, "admin")+flagOf(c, "context") != "" {
		return fmt.Errorf("%w: want --data with a directory, and neither --admin nor --context", config.ErrUsage)
	}
	dir, err := rescue.Open(flagOf(c, "data"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	latest, err := dir.Latest()
	if err != nil {
		return err
	}
	about, err := dir.Describe(latest)
	if err != nil {
		return err
	}
	c.PrintErr(about)
	return read(admin.Stopped{Machine: latest.Machine, Keys: latest.Keys, Group: stored.Group})
}
