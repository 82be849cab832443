package cli

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

const aboutActivity = `
Each node is asked for its own clients. If one cannot be asked, a warning names it, and -o json
lists it under "unreachable". To end a client's connection, use "oncemq conn close".`

func sessionCommand() *cobra.Command {
	return noun("session", "Inspect the sessions of clients",
		activityLister("sessions", "List the sessions on all nodes",
			"connection session user client links transactions | resumes node"))
}

func linkCommand() *cobra.Command {
	return noun("link", "Inspect senders and receivers, and their credit",
		activityLister("links", "List the links on all nodes",
			"address role connection user credit unsettled blocked | session client name node"))
}

// activityLister returns the ls command for objects that only the client's node knows. key is sessions, links
// or transactions.
func activityLister(key, about, columns string) *cobra.Command {
	c := listing(about+aboutActivity, columns, nil, func(c *call, query url.Values) (shown, total int, err error) {
		if c.is("local") {
			return c.showList("node/"+key, columns, query)
		}
		list, err := c.clusterActivity(key, query)
		if err != nil {
			return 0, 0, err
		}
		return len(list.rows), list.total, list.show(c, key, columns)
	})
	c.Flags().Bool("local", false, "list only the clients of the node that answers")
	return c
}

// activityList holds all pages of a cluster-wide list.
type activityList struct {
	rows        []object
	total       int
	unreachable []adminapi.Unreachable
}

// clusterActivity is like adminapi.List, but keeps the nodes that any page reports as unreachable.
func (c *call) clusterActivity(key string, query url.Values) (activityList, error) {
	list := activityList{rows: []object{}, unreachable: []adminapi.Unreachable{}}
	q := url.Values{"limit": {strconv.Itoa(adminapi.MaxPage)}}
	for name, values := range query {
		q[name] = values
	}
	for {
		var page object
		if err := c.get(adminapi.Path("cluster", key)+"?"+q.Encode(), &page); err != nil {
			return list, err
		}
		list.rows, list.total = append(list.rows, viaJSON[[]object](page[key])...), viaJSON[int](page["total"])
		for _, u := range viaJSON[[]adminapi.Unreachable](page["unreachable"]) {
			if !slices.ContainsFunc(list.unreachable, func(x adminapi.Unreachable) bool { return x.Node == u.Node }) {
				list.unreachable = append(list.unreachable, u)
			}
		}
		next := viaJSON[int](page["next"])
		if next == 0 || query.Has("limit") {
			return list, nil
		}
		q.Set("offset", strconv.Itoa(next))
	}
}

func (l *activityList) show(c *call, key, columns string) error {
	err := show(c.Command, object{key: l.rows, "unreachable": l.unreachable},
		func(out io.Writer) error { return c.writeTable(out, l.rows, columns) })
	for _, u := range l.unreachable {
		node := strings.TrimSuffix(fmt.Sprintf("node %d (%s)", u.Node, quoteIfUnsafe(u.Name)), " ()")
		c.PrintErrf("warning: the list is incomplete: %s could not be asked: %s\n", node, quoteIfUnsafe(u.Error))
	}
	return err
}
