package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/config"
)

// backlogCommand returns "bench backlog", which has flags of its own.
func backlogCommand(f *benchFlags) *cobra.Command {
	cfg := bench.BacklogConfig{}
	var nodeFlags string
	c := &cobra.Command{
		Use: "backlog", Short: "Measure the cost of a deep backlog on a temporary single node", Args: noArgs,
		Long: `Start a single node, fill its queues, and measure what the backlog costs:

  - memory per message
  - restart time, until a client gets its first message, with 10% and 100% of the backlog,
    after a kill and after a clean shutdown
  - a backup of 10% of the backlog
  - the send rate into a deep queue, compared with an empty one
  - the latency of small sends to another queue while the backlog grows, is scanned by a
    selector that matches nothing, is purged, is deleted, and expires all at once

Ten million messages of 1 KB need about 40 GB under --dir and take half an hour.

Exit status: 0 all targets met, 2 a target was missed, 1 the benchmark could not run.`,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			cfg.Config = f.Config
			if err := cfg.Validate(); err != nil {
				return fmt.Errorf("%w: %w", config.ErrUsage, err)
			}
			cfg.NodeFlags, cfg.Progress = strings.Fields(nodeFlags), c.ErrOrStderr()
			if cfg.Binary, err = os.Executable(); err != nil {
				return fmt.Errorf("locating the oncemq executable: %w", err)
			}
			prepareTempDir(c)
			if cfg.Dir, err = os.MkdirTemp(f.dir, "oncemq-bench-"); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, os.RemoveAll(cfg.Dir)) }()
			return f.backlog(c, cfg)
		},
	}
	startsNodes.mark(c)
	flags := c.Flags()
	flags.IntVar(&cfg.Messages, "messages", 10_000_000, "total number of messages")
	flags.IntVar(&cfg.Queues, "queues", 1, "number of queues to spread them over")
	flags.StringSliceVar(&cfg.Parts, "parts", bench.AllParts, "what to measure")
	flags.IntVar(&cfg.Rounds, "rounds", 5, "number of times the send rates are compared")
	flags.DurationVar(&cfg.Settle, "settle", 15*time.Second,
		"minimum time to measure latency around a purge or a deletion")
	flags.StringVar(&nodeFlags, "node-flags", "", "space-separated flags for the node")
	return c
}

// backlog runs the benchmark and prints its results.
func (f *benchFlags) backlog(c *cobra.Command, cfg bench.BacklogConfig) error {
	begin := time.Now()
	res, err := bench.RunBacklog(c.Context(), cfg)
	if err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	if f.json {
		err = json.NewEncoder(c.OutOrStdout()).Encode(res)
	} else {
		err = res.Write(c.OutOrStdout())
	}
	switch {
	case err != nil:
		return err
	case res.Missed() > 0:
		fmt.Fprintf(c.ErrOrStderr(), "%d targets missed, after %v\n", res.Missed(), time.Since(begin).Round(time.Second))
		return errCheck
	}
	return nil
}
