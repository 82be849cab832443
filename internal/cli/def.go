package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

func defCommand() *cobra.Command {
	diff := onCluster("diff FILE", "Show what apply would change",
		func(c *call) error { return applyDefinitions(c, false) })
	diff.Flags().Bool("exit-code", false, "exit with status 2 if there is a difference")
	apply := destructive(onCluster("apply FILE",
		"Change the cluster to match a definitions file\nChanges are applied one "+
			"by one; if the command is interrupted, run it again. A new user has no\npassword until you run \"oncemq "+
			"user passwd\".",
		func(c *call) error { return applyDefinitions(c, !c.is("dry-run")) }))
	apply.Flags().Bool("force", false, "also replace, transfer or prune subscriptions, and prune addresses that have "+
		"messages, consumers or subscriptions")
	for _, c := range []*cobra.Command{diff, apply} {
		c.Flags().Bool("prune", false, "remove what is not in the file, except for the last administrator and "+
			"addresses that the broker or the file's policies create; subscriptions only if the file has that key")
	}
	return noun("def", "Manage addresses, subscriptions, policies, access, routes, schedules and bridges from a file\n"+
		"The file is YAML or JSON and contains no secrets. Use - for standard input.", diff, apply,
		withData(withTarget(local("export", "Print the cluster's current definitions", exportDefinitions), anyNode)),
		local("lint FILE", "Validate a definitions file without a cluster", func(c *call) error {
			if _, err := readDefinitions(c); err != nil {
				return err
			}
			return c.printResult(object{"file": c.args[0], "valid": true}, "%s: the definitions are valid", c.args[0])
		}))
}

func exportDefinitions(c *call) error {
	from := func(api adminapi.Client) error {
		f, err := definitions.Export(c.Context(), api)
		if err != nil {
			return err
		}
		return show(c.Command, f, func(out io.Writer) error { return writeYAML(out, f) })
	}
	if readsData(c.Command) {
		return readStopped(c.Command, func(node admin.Stopped) error { return from(node.Client()) })
	}
	api, err := clientOf(c.Command)
	if err != nil {
		return err
	}
	return from(api)
}

// readDefinitions reads the file of the first argument. Each line of an error names the file.
func readDefinitions(c *call) (*definitions.File, error) {
	var text []byte
	err := fromFile(c.Command, c.args[0], func(r io.Reader) (err error) {
		text, err = input.Read(r, input.MaxDefinitions)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	f, err := input.Await(c.Context(), func() (*definitions.File, error) { return definitions.Parse(text) })
	if err == nil || c.Context().Err() != nil {
		return f, c.Context().Err()
	}
	place := c.args[0] + ": "
	if c.args[0] == "-" {
		place = "standard input: "
	}
	return nil, fmt.Errorf("%w: %s", config.ErrUsage, place+strings.ReplaceAll(err.Error(), "\n", "\n"+place))
}

func applyDefinitions(c *call, really bool) error {
	want, err := readDefinitions(c)
	if err != nil {
		return err
	}
	if want.Empty() && really && c.is("prune") {
		return fmt.Errorf("%w: %s defines nothing, so --prune would remove everything; nothing was changed",
			config.ErrUsage, c.args[0])
	}
	have, err := definitions.Export(c.Context(), c.api)
	if err != nil {
		return err
	}
	changes, kept, err := definitions.Diff(have, want, c.is("prune"))
	if err == nil && c.Name() == "apply" {
		err = definitions.Check(c.Context(), c.api, changes)
	}
	if err != nil {
		return err
	}
	warnings, err := definitions.Warnings(c.Context(), c.api, have, changes)
	if err != nil {
		return err
	}
	result := object{}
	for _, warning := range warnings {
		c.PrintErrln("warning:", quoteIfUnsafe(warning))
		result["warnings"] = warnings
	}
	if really {
		err = allowRemovals(c, changes)
	}
	if err == nil && really {
		err = c.confirmPolicies(func(all []adminapi.Policy) []adminapi.Policy { return definitions.Policies(all, changes) })
	}
	if err != nil {
		return err
	}
	for _, x := range kept {
		c.PrintErrf("keeping %s %s: %s\n", x.Kind, x.Name, x.Reason)
		result["kept"] = kept
	}
	for i := 0; really && i < len(changes); i++ {
		if err = applyChange(c, &changes[i]); err != nil {
			err = fmt.Errorf("%s %s: %w; %d of %d changes were made", changes[i].Kind, changes[i].Name, err, i, len(changes))
			changes = changes[:i]
		}
	}
	if len(changes) > 0 && c.is("exit-code") {
		err = errCheck
	}
	result["changes"] = changes
	return cmp.Or(err, show(c.Command, result, func(out io.Writer) error {
		if len(changes) == 0 && err == nil {
			fmt.Fprintln(out, "nothing to change")
		}
		for _, x := range changes {
			printChange(out, &x)
		}
		return nil
	}))
}

// applyChange makes a change. With --force, it asks again if that would delete messages which have just arrived.
func applyChange(c *call, x *definitions.Change) error {
	x.AnyMessages = c.is("force") && c.is("yes")
	err := x.Apply(c.Context(), c.api)
	deletes := x.Seen.Mark != ""
	if !deletes || adminapi.StatusOf(err) != http.StatusPreconditionFailed || !c.is("force") {
		return err
	}
	if c.confirmLoss(true, askAgain, x.Kind+" "+x.Name) != nil { // its error would deny the earlier changes
		return fmt.Errorf("%w; --yes takes whatever is there", err)
	}
	x.AnyMessages = true
	return x.Apply(c.Context(), c.api)
}

// allowRemovals refuses to delete a subscription, or an address that is in use, without --force. It then lists all
// that would be removed, and asks.
func allowRemovals(c *call, changes []definitions.Change) error {
	var list []string
	loses := false
	for _, x := range changes {
		loses = loses || x.Seen.Messages > 0
		switch {
		case x.InUse != "" && !c.is("force"):
			return x.NeedsForce("use --force")
		case x.Transfers():
		case x.InUse != "" && x.Action == definitions.Update:
			list = append(list, fmt.Sprintf("  %s %s as it is now, with %s\n", x.Kind, x.Name, x.InUse))
		case x.InUse != "":
			list = append(list, fmt.Sprintf("  %s %s, with %s\n", x.Kind, x.Name, x.InUse))
		case x.Action == definitions.Remove:
			list = append(list, fmt.Sprintf("  %s %s\n", x.Kind, x.Name))
		}
	}
	if len(list) == 0 {
		return nil
	}
	return c.confirmLoss(loses, "Not in %s:\n%sRemove %s?",
		c.args[0], strings.Join(list, ""), input.Counted(len(list), "definition"))
}

func printChange(out io.Writer, x *definitions.Change) {
	fmt.Fprintf(out, "%s %s %s\n", x.Action, x.Kind, x.Name)
	for i, v := range []any{x.Was, x.To} {
		if text, _ := json.Marshal(v); v != nil {
			fmt.Fprintf(out, "  %c %s\n", "-+"[i], text)
		}
	}
	if x.InUse != "" {
		fmt.Fprintf(out, "  ! %s\n", x.InUse)
	}
}
