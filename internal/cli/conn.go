package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
)

const (
	connColumns     = "id node user client consumers protocol"
	consumerColumns = "address connection user credit held unsettled_s | selector client link"
)

func connCommand() *cobra.Command {
	verb := func(use, about string, run func(*call, admin.Connection) error) *cobra.Command {
		return remote(use, about, func(c *call) error {
			x, err := one[admin.Connection](c, "connection "+c.args[0], "connections", "id="+c.args[0])
			if err != nil {
				return err
			}
			return run(c, x)
		})
	}
	return noun("conn", "List and close client connections on all nodes",
		lister("connections", "List the connections", connColumns),
		verb("info ID", "Show a connection and its consumers", func(c *call, x admin.Connection) error {
			consumers, err := list[object](c, "consumers", "connection="+x.ID)
			if err != nil {
				return err
			}
			return show(c.Command, object{"connection": x, "consumers": consumers}, func(out io.Writer) error {
				return errors.Join(c.details(x, connColumns), c.writeTable(out, consumers, consumerColumns))
			})
		}),
		destroys(verb("close ID", "Close a connection as if its node had failed; clients with failover reconnect",
			func(c *call, x admin.Connection) error {
				return c.destroy(http.MethodDelete, admin.Path("connections", x.ID), fmt.Sprintf(
					"the connection of %s, client %q,", x.User, x.Client), "closed")
			})))
}

func consumerCommand() *cobra.Command {
	return noun("consumer", "Inspect consumers and the messages that they hold",
		lister("consumers", "List the consumers", consumerColumns))
}

// exactly is the condition that a field has a value; without one, all meet it.
func exactly(field, value string) string {
	if value == "" {
		return field + "~"
	}
	return field + "=" + value
}
