package cli

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

// list returns all items of one of the API's lists that meet the conditions.
func list[T any](c *call, l adminapi.Listing[T], where ...adminapi.Parameter) ([]T, error) {
	return l.With(where...).All(c.Context(), c.api)
}

// errNoItem is wrapped by the error of findOne if no item matches.
var errNoItem = errors.New("there is no")

// findOne returns the only item of a list that meets the conditions. what describes the item in errors.
func findOne[T any](c *call, what string, l adminapi.Listing[T], where ...adminapi.Parameter) (v T, err error) {
	all, err := list(c, l, where...)
	switch {
	case err != nil:
		return v, err
	case len(all) == 0:
		// The commands of other nouns search these lists too.
		lister := map[string]string{
			adminapi.ListSubscriptions().Key(): "oncemq sub", adminapi.ListUsers().Key(): "oncemq user",
		}[l.Key()]
		return v, fmt.Errorf("%w %s; see %s ls", errNoItem, what, cmp.Or(lister, c.Parent().CommandPath()))
	case len(all) > 1:
		return v, fmt.Errorf("%w: there are %d matches for %s: select one with the flags in --help",
			config.ErrUsage, len(all), what)
	}
	return all[0], nil
}

// ifGiven returns the condition that a field has a value. If value is empty, every item meets it.
func ifGiven(field *string, value string) adminapi.Parameter {
	return adminapi.Is(field, value).If(value != "")
}

// inspector returns the info command for one of the API's lists. Its argument is matched against the first column.
func inspector[T any](arg, kind string, l adminapi.Listing[T], columns columns) *cobra.Command {
	return onCluster("info "+arg, "Show a "+kind, func(c *call) error {
		item, err := findOne(c, kind+" "+c.args[0], l.Rows(), adminapi.Where(columns.usual[0]+"="+c.args[0]))
		if err != nil {
			return err
		}
		return c.details(item, columns)
	})
}

// removeItem sends the deletion of the item whose field equals the first argument. A dry run only looks for it.
func removeItem[T any](
	c *call, kind string, l adminapi.Listing[T], field *string, deletion adminapi.Request[adminapi.Done],
) error {
	what := kind + " " + c.args[0]
	if c.is("dry-run") {
		if _, err := findOne(c, what, l, adminapi.Is(field, c.args[0])); err != nil {
			return err
		}
	}
	return change(c, deletion, what, "deleted")
}

// lister returns the ls command for one of the API's lists.
func lister[T any](l adminapi.Listing[T], about string, columns columns) *cobra.Command {
	return listing(about, columns, func(c *call, query []adminapi.Parameter) (shown, total int, err error) {
		return showList(c, l.With(query...), columns)
	})
}

// showList prints the items of one of the API's lists.
func showList[T any](c *call, l adminapi.Listing[T], columns columns) (shown, total int, err error) {
	rows, err := l.Rows().Do(c.Context(), c.api)
	if err != nil {
		return 0, 0, err
	}
	return len(rows.Items), rows.Total, c.table(l.Key(), rows.Items, columns)
}

// listHelp ends the help text of every list command.
const listHelp = "REGEXP filters on the first column. --where and --sort take the field names that -o json shows."

// listing returns an ls command that turns its flags into a query. display fetches and prints the rows.
func listing(
	about string, columns columns, display func(*call, []adminapi.Parameter) (shown, total int, err error),
) *cobra.Command {
	var conditions []string
	c := withWatch(onCluster("ls [REGEXP]", about+"\n"+listHelp,
		func(c *call) error {
			query := []adminapi.Parameter{
				adminapi.SortedBy(c.text("sort")),
				adminapi.Limit(c.number("limit")).If(c.number("limit") > 0),
				adminapi.Only(columns.usual...).If(c.text("output") == "table" || c.text("output") == "name"),
			}
			for _, condition := range conditions {
				query = append(query, adminapi.Where(condition))
			}
			for _, re := range c.args {
				query = append(query, adminapi.Where(columns.usual[0]+"~"+re))
			}
			shown, total, err := display(c, query)
			if err == nil && total > shown && !c.is("watch") {
				c.PrintErrf("showing %d of %d; --limit 0 shows all\n", shown, total)
			}
			return err
		}))
	c.Flags().StringArrayVar(&conditions, "where", nil,
		"show only rows that meet `CONDITION`, such as 'depth>0' or 'name~^orders'; may be repeated")
	c.Flags().String("sort", "", "sort by `FIELD`; prefix it with - for descending order")
	c.Flags().Uint("limit", 0, "show only the first `N` rows (default: all)")
	return c
}
