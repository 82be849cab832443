package cli

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// call is one invocation of a command.
type call struct {
	*cobra.Command
	args []string
	api  adminapi.Client // set only for remote commands
	// maxWidth is the number of columns that tables and wrapped lines may take. 0 means no limit.
	maxWidth int
}

// noun returns a command that groups subcommands, which this package calls verbs. The first line of about is
// its short help.
func noun(name, about string, verbs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: name, Args: noVerb, SuggestionsMinimumDistance: 2, RunE: func(c *cobra.Command, _ []string) error { return c.Help() }}
	c.AddCommand(verbs...)
	return described(c, about)
}

func noVerb(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var names []string
	for _, x := range c.Commands() {
		names = append(append(names, x.Name()), x.Aliases...)
	}
	return fmt.Errorf("%w: %s has no command %q%s", config.ErrUsage, c.CommandPath(), args[0],
		input.DidYouMean(args[0], names))
}

func described(c *cobra.Command, about string) *cobra.Command {
	short, more, long := strings.Cut(about, "\n")
	c.Short = short
	if long {
		c.Long = short + ".\n\n" + more
	}
	return c
}

// local returns a verb that needs no node. It accepts the arguments that use lists, where [NAME] is optional
// and NAME... may be repeated.
func local(use, about string, run func(*call) error) *cobra.Command {
	words := strings.Fields(use)
	c := &cobra.Command{
		Use: use, Aliases: map[string][]string{"info": {"stat"}}[words[0]],
		Args: func(c *cobra.Command, args []string) error {
			most := len(words) - 1
			tooFew := len(args) < most-strings.Count(use, "[")
			tooMany := len(args) > most && !strings.Contains(use, "...")
			if tooFew || tooMany || slices.Contains(args, "") {
				// The error does not quote the arguments, because one may be a password.
				return fmt.Errorf("%w: want %s %s; quote arguments that contain *, # or $",
					config.ErrUsage, c.Parent().CommandPath(), use)
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error { return run(&call{Command: c, args: args}) },
	}
	return described(withOutput(c), about)
}

// onCluster returns a verb that any node's admin API can answer.
func onCluster(use, about string, run func(*call) error) *cobra.Command {
	return remote(anyNode, use, about, run)
}

// onNode returns a verb that acts on the node that it contacts.
func onNode(use, about string, run func(*call) error) *cobra.Command {
	return remote(thisNode, use, about, run)
}

func remote(nodes reach, use, about string, run func(*call) error) *cobra.Command {
	c := withTarget(local(use, about, nil), nodes)
	c.RunE = connected(run)
	c.ValidArgsFunction = complete
	return c
}

// connected adapts a verb that uses the admin API to cobra.
func connected(run func(*call) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		api, err := clientOf(c)
		if err != nil {
			return err
		}
		return run(&call{Command: c, args: args, api: api})
	}
}

// complete is the shell completion for the next argument. It gets the candidate names from a node.
func complete(c *cobra.Command, args []string, begun string) (names []string, _ cobra.ShellCompDirective) {
	words := strings.Fields(c.Use)
	word := strings.Trim(words[min(len(args)+1, len(words)-1)], "[].")
	queues := adminapi.ListQueues().Rows()
	list, isKnown := map[string]adminapi.Listing[object]{
		"QUEUE": queues, "TO": queues, "TOPIC": queues, "ADDRESS": queues,
		"USER": adminapi.ListUsers().Rows(), "ROLE": adminapi.ListRoles().Rows(),
	}[word]
	api, err := clientOf(c)
	if !isKnown || err != nil {
		return nil, cobra.ShellCompDirectiveDefault
	}
	api.Timeout = time.Second
	all, _ := list.With(adminapi.Where(nameKey+"~^"+regexp.QuoteMeta(begun)), adminapi.Limit(200)).All(c.Context(), api)
	for _, x := range all {
		names = append(names, fmt.Sprint(x[nameKey]))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// flagOf returns a flag's value as text, or "" if the command has no such flag. A test checks that some
// command declares each name that is read.
func flagOf(c *cobra.Command, name string) string {
	if f := c.Flag(name); f != nil {
		return f.Value.String()
	}
	return ""
}

func (c *call) text(flag string) string { return flagOf(c.Command, flag) }
func (c *call) is(flag string) bool     { return c.text(flag) == "true" }

func (c *call) number(flag string) uint64 {
	n, _ := strconv.ParseUint(c.text(flag), 10, 64) // the flag's type has checked it
	return n
}

// ask sends a request to the command's node, and returns the answer.
func ask[T any](c *call, r adminapi.Request[T]) (T, error) { return r.Do(c.Context(), c.api) }

// tell is ask for a request whose answer does not matter.
func tell[T any](c *call, r adminapi.Request[T]) error { return r.Run(c.Context(), c.api) }

// destructive adds --dry-run and --yes to a command.
func destructive(c *cobra.Command) *cobra.Command {
	c.Flags().Bool("dry-run", false, "show what would happen without changing anything")
	return withYes(c)
}

// change sends a request, unless this is a dry run, and prints "SUBJECT was DONE".
func change[T any](c *call, r adminapi.Request[T], subject, done string) error {
	if c.is("dry-run") {
		return c.printResult(object{"name": c.args[0], "dry_run": true}, "%s would be %s", subject, done)
	}
	answer, err := ask(c, r)
	if err != nil {
		return err
	}
	return c.printResult(answer, "%s was %s", subject, done)
}

// withWatch adds --watch and --every to a command.
func withWatch(c *cobra.Command) *cobra.Command {
	on := c.Flags().BoolP("watch", "w", false, "refresh until q or Ctrl-C")
	every := c.Flags().Duration("every", time.Second, "`TIME` between refreshes")
	once := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if !*on {
			return once(c, args)
		}
		return watch(c, *every, func() error { return once(c, args) })
	}
	return c
}

// watch calls once repeatedly until the command is interrupted. On a terminal it redraws the screen; elsewhere
// it appends the output whenever that has changed. Only an error in the first round ends it, because a node
// that fails later may come back.
func watch(c *cobra.Command, every time.Duration, once func() error) error {
	out, last := c.OutOrStdout(), ""
	draws := isTerminal(out)
	if draws {
		ctx, stop := terminal.UntilQuit(c.Context(), c.InOrStdin())
		defer stop()
		c.SetContext(ctx)
	}
	for first := true; first || sleep(c.Context(), every); first = false {
		var frame bytes.Buffer
		c.SetOut(&frame)
		err := once()
		switch {
		case c.Context().Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil && draws:
			err = terminal.Draw(out, errorText(err)+"\n\n"+last)
		case err != nil:
			_, err = fmt.Fprintln(c.ErrOrStderr(), errorText(err))
		case draws:
			last = frame.String()
			err = terminal.Draw(out, last)
		case frame.String() != last:
			last = frame.String()
			_, err = fmt.Fprint(out, last)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sleep waits for d, but at least 10 ms. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(max(d, 10*time.Millisecond)):
		return true
	case <-ctx.Done():
		return false
	}
}
