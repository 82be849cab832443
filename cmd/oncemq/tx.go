package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/config"
)

const transactionsPath = "/api/v1/transactions"

// txFlags are those of all commands under tx.
type txFlags struct{ at, user string }

func txCommand() *cobra.Command {
	var f txFlags
	c := &cobra.Command{
		Use: "tx", Short: "List prepared transactions, and decide one whose owner won't", Args: noArgs,
		Long: `List prepared transactions, and decide one whose owner won't, through the admin API of any node.

A prepared transaction waits for its owner for ever, and keeps what it has consumed from all others.
Your decision is a heuristic one: the owner may have decided otherwise, for example in its database.
Look there first. The owner is told what you did when it comes; until then the transaction stays in
the list, unless you have it forgotten.`,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.PersistentFlags().StringVar(&f.at, "admin", config.DefaultAdmin, "`ADDR` of the admin API of a node")
	c.PersistentFlags().StringVar(&f.user, "user", "", "only transactions of the user of this `NAME`")
	c.AddCommand(f.listCommand(),
		f.decideCommand("commit", "Commit a prepared transaction in its owner's place", "committed"),
		f.decideCommand("rollback", "Roll a prepared transaction back in its owner's place", "rolled back"),
		f.decideCommand("forget", "Forget a heuristic outcome of which the owner was never told", "forgotten"))
	return c
}

// list is the transactions of the user, or of all.
func (f *txFlags) list(ctx context.Context) ([]admin.Transaction, error) {
	var answer struct{ Transactions []admin.Transaction }
	err := callAdmin(ctx, f.at, http.MethodGet, transactionsPath, nil, &answer)
	return slices.DeleteFunc(answer.Transactions, func(x admin.Transaction) bool { return f.user != "" && x.User != f.user }), err
}

func (f *txFlags) listCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "ls", Short: "List them with owner, age, and their messages by address", Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			all, err := f.list(c.Context())
			if err != nil {
				return err
			}
			if asJSON {
				return json.NewEncoder(c.OutOrStdout()).Encode(all)
			}
			t := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
			fmt.Fprintln(t, "XID\tSTATE\tAGE\tUSER\tCLIENT\tHOLDS\tSENDS")
			for _, x := range all {
				if !x.DecidedAt.IsZero() {
					x.State += " (heuristic)"
				}
				age := max(0, time.Since(x.PreparedAt).Round(time.Second))
				fmt.Fprintf(t, "%s\t%s\t%v\t%s\t%q\t%s\t%s\n", x.XID, x.State, age, x.User, x.Client, byAddress(x.Holds), byAddress(x.Sends))
			}
			return t.Flush()
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	return c
}

// byAddress writes counts of messages as orders=2,receipts=1.
func byAddress(counts map[string]int) string {
	var parts []string
	for _, address := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s=%d", address, counts[address]))
	}
	return cmp.Or(strings.Join(parts, ","), "-")
}

func (f *txFlags) decideCommand(action, short, done string) *cobra.Command {
	return &cobra.Command{
		Use: action + " XID", Short: short,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return fmt.Errorf("%w: %s takes one XID, as oncemq tx ls shows it", config.ErrUsage, c.CommandPath())
			}
			all, err := f.list(c.Context())
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(x admin.Transaction) bool { return x.XID != args[0] })
			if len(all) == 0 {
				return fmt.Errorf("transaction %q: none of that XID waits; see oncemq tx ls", args[0])
			}
			if len(all) > 1 {
				return fmt.Errorf("%w: %d users have a transaction %q: say whose by --user", config.ErrUsage, len(all), args[0])
			}
			path := transactionsPath + "/" + action + "?" + url.Values{"user": {all[0].User}, "xid": {args[0]}}.Encode()
			if err := callAdmin(c.Context(), f.at, http.MethodPost, path, nil, nil); err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s of %s is %s\n", args[0], all[0].User, done)
			return err
		},
	}
}
