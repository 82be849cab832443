package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

const aboutActivity = `
Each node is asked for its own clients. If one cannot be asked, a warning names it, and -o json
lists it under "unreachable". To end a client's connection, use "oncemq conn close".`

func sessionCommand() *cobra.Command {
	f := adminapi.FieldsOf[adminapi.Session]()
	return noun("session", "Inspect the sessions of clients",
		activityLister(adminapi.ListSessions(), adminapi.ListNodeSessions(), "List the sessions on all nodes",
			columnsOf(&f.Connection, &f.Session, &f.User, &f.Client, &f.Links, &f.Transactions).
				andWide(&f.Resumes, &f.Node)))
}

func linkCommand() *cobra.Command {
	f := adminapi.FieldsOf[adminapi.Link]()
	return noun("link", "Inspect senders and receivers, and their credit",
		activityLister(adminapi.ListLinks(), adminapi.ListNodeLinks(), "List the links on all nodes",
			columnsOf(&f.Address, &f.Role, &f.Connection, &f.User, &f.Credit, &f.Unsettled, &f.Blocked).
				andWide(&f.Session, &f.Client, &f.Name, &f.Node)))
}

// activityLister returns the ls command for objects that only the client's node knows. It has the list of all nodes,
// and that of the node that answers.
func activityLister[T any](all, local adminapi.Listing[T], about string, columns columns) *cobra.Command {
	c := listing(about+aboutActivity, columns, func(c *call, query []adminapi.Parameter) (shown, total int, err error) {
		if c.is("local") {
			return showList(c, local.With(query...), columns)
		}
		list, err := all.With(query...).Rows().Do(c.Context(), c.api)
		if err != nil {
			return 0, 0, err
		}
		err = show(c.Command, object{all.Key(): list.Items, "unreachable": list.Unreachable},
			func(out io.Writer) error { return c.writeTable(out, list.Items, columns) })
		for _, u := range list.Unreachable {
			node := strings.TrimSuffix(fmt.Sprintf("node %d (%s)", u.Node, quoteIfUnsafe(u.Name)), " ()")
			c.PrintErrf("warning: the list is incomplete: %s could not be asked: %s\n", node, quoteIfUnsafe(u.Error))
		}
		return len(list.Items), list.Total, err
	})
	c.Flags().Bool("local", false, "list only the clients of the node that answers")
	return c
}
