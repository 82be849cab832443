package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/demo"
)

func demoCommand() *cobra.Command {
	var cfg demo.Config
	var killEvery, safety string
	var asJSON bool
	c := &cobra.Command{
		Use:   "demo",
		Short: "Kill nodes under load and check that nothing is lost or duplicated",
		Long: `Run three nodes as local processes, with four producers, three transactional workers and an
independent checker. Kill or pause a node every few seconds. At the end, check that every order
took effect exactly once. With --nodes 5, two nodes are killed or paused at once.

The demo prints the address of a live page, on which you can kill, freeze or isolate nodes yourself,
and trace an order.

With --database, two bookkeeper processes also write the ledger to a PostgreSQL table. They are
killed too, as is PostgreSQL if it is "local". The table must match the orders row for row.

Exit status: 0 all checks passed, 2 a check failed (details go to standard error; data and logs
are kept), 1 the demo could not run.`,
		Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var err error
			if cfg.KillMin, cfg.KillMax, err = demo.ParseKillEvery(killEvery); err != nil {
				return fmt.Errorf("%w: %w", config.ErrUsage, err)
			}
			switch safety {
			case "on":
			case "off":
				cfg.SafetyOff = true
			default:
				return config.Fault("safety", safety, "not a valid mode",
					`"on", or "off" to let the demo show lost messages`)
			}
			return runDemo(c, cfg, asJSON)
		},
	}
	startsNodes.mark(c)
	flags := c.Flags()
	flags.IntVar(&cfg.Nodes, "nodes", 3, "number of nodes: 3, or 5 to lose two at once")
	flags.DurationVar(&cfg.Duration, "duration", 60*time.Second, "how long to produce orders")
	flags.Uint64Var(&cfg.Seed, "seed", 1, "random seed for the sequence of failures")
	flags.IntVar(&cfg.Rate, "rate", 1000, "maximum orders per second")
	flags.StringVar(&killEvery, "kill-every", "3s-5s", "time between failures, as `MIN-MAX`")
	flags.BoolVar(&cfg.NoKill, "no-kill", false, "do not kill or pause any node")
	flags.StringVar(&cfg.Page, "page", "127.0.0.1:0",
		"loopback `ADDRESS` of the live page, where port 0 means any; \"off\" for no page")
	flags.StringVar(&cfg.Dir, "dir", "", "`DIR` for data and logs, empty or new (default: a temporary one)")
	flags.BoolVar(&asJSON, "json", false, "print the summary as one JSON object, the last line of standard output")
	flags.StringVar(&safety, "safety", "on",
		`"off" acknowledges before replication and fsync, so that the checker finds losses`)
	flags.StringVar(&cfg.Database, "database", "",
		"PostgreSQL `URL` for the ledger, in which the demo creates and drops a schema; \"local\" starts a server")
	c.AddCommand(&cobra.Command{
		Use: "book URLS QUEUE SCHEMA", Short: "Run one of the demo's bookkeepers", Hidden: true,
		Args: cobra.ExactArgs(3),
		RunE: func(c *cobra.Command, args []string) error {
			return demo.Book(c.Context(), args[0], args[1], args[2], c.ErrOrStderr())
		},
	})
	return c
}

// runDemo runs the demo. With --json, standard output gets only the summary.
func runDemo(c *cobra.Command, cfg demo.Config, asJSON bool) error {
	var err error
	if cfg.Binary, err = os.Executable(); err != nil {
		return fmt.Errorf("locating the oncemq executable: %w", err)
	}
	if cfg.Page == "off" {
		cfg.Page = ""
	}
	prepareTempDir(c)
	out := c.OutOrStdout()
	if asJSON {
		out = c.ErrOrStderr()
	}
	if cfg.Live = isTerminal(out); cfg.Live {
		out = terminal.Raw(out) // the picture is drawn with escape sequences
	}
	res, err := demo.Run(c.Context(), cfg, out, c.ErrOrStderr())
	switch {
	case errors.Is(err, demo.ErrConfig):
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	case err != nil && !errors.Is(err, demo.ErrCheck):
		return fmt.Errorf("the demo could not run: %w", err)
	}
	if asJSON {
		if err := json.NewEncoder(c.OutOrStdout()).Encode(res); err != nil {
			return err
		}
	} else if _, err := res.WriteTo(out); err != nil {
		return err
	}
	if err != nil {
		fmt.Fprintln(c.ErrOrStderr(), err)
		return errCheck
	}
	return nil
}
