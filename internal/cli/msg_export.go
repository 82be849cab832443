package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cli/export"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// msgFlags holds the flags of export and import.
type msgFlags struct {
	after uint64
	// skipDuplicates leaves duplicate detection on for an import.
	skipDuplicates bool
	skipRoutes     bool
	clearTTL       bool
}

func exportCommands() []*cobra.Command {
	var f msgFlags
	out := &cobra.Command{
		Use: "export QUEUE [FILE|-]", Short: "Write a queue's messages as JSON lines, without consuming them",
		Long: `Write a queue's messages as JSON lines, in queue order, to a new FILE or standard output. The
messages stay in the queue. Each line is a complete message: its sections, its values with their
AMQP types, and its body in base64.

The export includes delayed messages and those held by consumers. A TTL or a delay is written as
the time at which it ends, so it keeps running while the message is in the file.

With --data, the command reads a stopped node's directory without changing it, and lists what it
cannot carry over. --all then replaces QUEUE and FILE. It exports the definitions and every queue
and durable subscription, with a script import.sh that loads them into a new cluster.`,
		Args: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("since") && (!readsData(c) || c.Flags().Changed("all")) {
				return fmt.Errorf("%w: --since needs --data and a QUEUE", config.ErrUsage)
			}
			if !c.Flags().Changed("all") {
				return queueAndFile(c, args)
			}
			if flagOf(c, "all") == "" || !readsData(c) || len(args) > 0 || f.after > 0 || flagOf(c, "selector") != "" {
				return fmt.Errorf("%w: --all needs a directory and --data, and takes no QUEUE, --after or --selector",
					config.ErrUsage)
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if readsData(c) {
				return readStopped(c, func(node admin.Stopped) error { return exportStopped(c, node, f, args) })
			}
			api, err := clientOf(c)
			if err != nil {
				return err
			}
			browse := adminapi.Browse{Queue: args[0], After: f.after, Selector: flagOf(c, "selector")}
			return exportQueue(c, api, args, func(w io.Writer) (export.Result, error) {
				return export.Export(c.Context(), api, browse, w)
			})
		},
	}
	withData(out).Flags().String("all", "", "with --data, export everything into the new directory `DIR`")
	withTarget(out, anyNode).Flags().StringP("selector", "s", "", "only messages that match this JMS `SELECTOR`")
	out.Flags().String("since", "", "with --data, only messages that arrived at or after this `TIME`, with its zone")
	out.Flags().Uint64Var(&f.after, "after", 0,
		"only messages after this `POSITION`, such as the end of an earlier export")
	in := &cobra.Command{
		Use: "import QUEUE [FILE|-]", Short: "Send messages from JSON lines to a queue",
		Long: `Send messages from JSON lines, in FILE or on standard input, to a queue. They are sent in order,
in transactions of about 1,000, each reported before and after its commit. If the import is
interrupted or killed, continue from its last report: with --resume if it names that, and otherwise
with --after and the committed line. No message is then skipped or duplicated.

A message is stored even if the queue remembers its duplicate ID, unless --skip-duplicates is given
or the cluster is below feature level 3. The queue's TTL, last-value key and limits apply. If the
queue fills up, the import stops after the last line that fits.

The messages take the queue's routes. If their targets have these messages already, or get them from
their own exports, give --skip-routes. That needs feature level 6, and manage on $cluster.

The import connects over AMQP, so it needs a user rather than an API token.`,
		Args: queueAndFile,
		RunE: func(c *cobra.Command, args []string) error { return importQueue(c, f, args) },
	}
	in.Flags().Uint64Var(&f.after, "after", 0, "skip up to and including this `LINE`, counted from 1")
	in.Flags().String("resume", "", "continue at the `POINT` that a killed import printed last, within 24 hours")
	in.Flags().BoolVar(&f.skipDuplicates, "skip-duplicates", false,
		"apply duplicate detection; skipped messages still count as committed")
	in.Flags().BoolVar(&f.skipRoutes, "skip-routes", false,
		"store messages in the target itself, and pass none of its routes")
	in.Flags().BoolVar(&f.clearTTL, "clear-ttl", false, "remove the messages' own TTLs and expiry times")
	return []*cobra.Command{out, withLogin(withTarget(in, anyNode), "url")}
}

// queueAndFile accepts a queue and an optional file.
func queueAndFile(c *cobra.Command, args []string) error {
	if len(args) < 1 || len(args) > 2 || args[0] == "" {
		return fmt.Errorf("%w: %s takes a QUEUE and optionally a FILE or -", config.ErrUsage, c.CommandPath())
	}
	return nil
}

func exportStopped(c *cobra.Command, node admin.Stopped, f msgFlags, args []string) (err error) {
	if dir := flagOf(c, "all"); dir != "" {
		return exportAll(c, node, dir)
	}
	since, err := apivalue.ParseTimeOrAge(flagOf(c, "since"), time.Now().UnixMilli())
	if err != nil {
		return fmt.Errorf("%w: --since %w", config.ErrUsage, err)
	}
	of := state.BrowseQuery{Name: args[0], After: f.after}
	if text := flagOf(c, "selector"); strings.TrimSpace(text) != "" {
		if of.Match, err = selector.Parse(text); err != nil {
			return err
		}
	}
	return exportQueue(c, node.Client(), args, func(w io.Writer) (export.Result, error) {
		return export.FromStopped(c.Context(), node, of, since, w)
	})
}

// exportQueue calls write with a file that must not exist, or with standard output.
func exportQueue(
	c *cobra.Command, api adminapi.Client, args []string, write func(io.Writer) (export.Result, error),
) (err error) {
	var r export.Result
	w := c.OutOrStdout()
	file := append(args, "-")[1]
	end := func() {}
	if file != "-" {
		out, openErr := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if openErr != nil {
			return openErr
		}
		defer func() { // This assigns to the named result err, so nothing in this block may shadow it.
			err = errors.Join(err, out.Sync(), out.Close())
			if err != nil && r.Messages == 0 {
				err = errors.Join(err, os.Remove(file)) // an empty file would block the next attempt
			}
		}()
		var q adminapi.Queue
		if isTerminal(c.ErrOrStderr()) {
			q, _ = (&call{Command: c, api: api}).queue(args[0]) // only for the bar; the export reports errors
		}
		var written meter
		w, end = io.MultiWriter(out, &written), progress(c, "messages", q.Depth, written.lines.Load)
	}
	r, err = write(w)
	end()
	if err != nil && r.Messages == 0 {
		return err
	}
	if r.Hidden {
		c.PrintErrln("warning:", hiddenRecords(args[0]))
	}
	_, printErr := fmt.Fprintf(c.ErrOrStderr(), "%d messages of queue %s, up to position %d\n",
		r.Messages, args[0], r.Position)
	return errors.Join(err, printErr)
}

// importQueue reads a file or standard input.
func importQueue(c *cobra.Command, f msgFlags, args []string) error {
	file := append(args, "-")[1]
	if file == "-" && flagOf(c, "password-file") == "-" {
		return fmt.Errorf("%w: standard input cannot supply both the password and the messages; put one in a file",
			config.ErrUsage)
	}
	point, err := resumePointOf(c)
	if err != nil {
		return err
	}
	b, err := brokerOf(c, "url")
	if err != nil {
		return err
	}
	var failure error // kept apart because fromFile would blame the file for it
	err = fromFile(c, file, func(r io.Reader) error {
		client, err := b.connect(c)
		if err != nil {
			failure = err
			return nil
		}
		defer disconnect(client)
		if point != nil {
			if f.after, failure = point.LastLine(c.Context(), client); failure != nil {
				return nil
			}
		}
		opts := export.ImportOptions{After: f.after, SkipDuplicates: f.skipDuplicates, SkipRoutes: f.skipRoutes}
		opts.ClearTTL = f.clearTTL
		opts.Waiting = func(what func() string) func() { return waiting(c.ErrOrStderr(), what) }
		opts.Committing = func(p export.ResumePoint) { c.PrintErrf("committing; if killed now, use --resume %s\n", p) }
		done, err := export.Import(c.Context(), client, args[0], r, opts, func(r export.Result) {
			fmt.Fprintf(c.ErrOrStderr(), "committed: %d messages, up to line %d\n", r.Messages, r.Position)
		})
		if done.Expired > 0 {
			c.PrintErrf("warning: %d of these messages had expired; the queue drops them, or passes them to its "+
				"expiry-address\n", done.Expired)
		}
		if err != nil && !errors.Is(err, export.ErrUnknown) {
			err = fmt.Errorf("%w; resume with --after %d", err, done.Position)
		}
		return err
	})
	return errors.Join(failure, err)
}

// resumePointOf returns the value of --resume, or nil if it is not given.
func resumePointOf(c *cobra.Command) (*export.ResumePoint, error) {
	if !c.Flags().Changed("resume") {
		return nil, nil
	}
	if c.Flags().Changed("after") {
		return nil, fmt.Errorf("%w: give either --after or --resume", config.ErrUsage)
	}
	point, err := export.ParseResumePoint(flagOf(c, "resume"))
	if err != nil {
		return nil, fmt.Errorf("%w: --resume: %w", config.ErrUsage, err)
	}
	return &point, nil
}
