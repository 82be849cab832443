package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

const (
	connColumns = "id node user client consumers protocol address since bytes_in bytes_out name" +
		" | tls login certificate old_password"
	consumerColumns = "address connection user credit held unsettled_s selector_text name | selector client link"
)

func connCommand() *cobra.Command {
	verb := func(use, about string, run func(*call, object) error) *cobra.Command {
		return onCluster(use, about, func(c *call) error {
			x, err := findOne[object](c, "connection "+c.args[0], "connections", "id="+c.args[0])
			if err != nil {
				return err
			}
			return run(c, x)
		})
	}
	return noun("conn", "List and close client connections on all nodes",
		lister("connections", "List the connections", connColumns),
		verb("info ID", "Show a connection and its consumers", func(c *call, x object) error {
			consumers, err := list[object](c, "consumers", "connection="+c.args[0])
			if err != nil {
				return err
			}
			return show(c.Command, object{"connection": x, "consumers": consumers}, func(out io.Writer) error {
				return errors.Join(c.details(x, connColumns), c.writeTable(out, consumers, consumerColumns))
			})
		}),
		destructive(verb("close ID", "Close a connection as if its node had failed; clients with failover reconnect",
			func(c *call, x object) error {
				return c.change(http.MethodDelete, adminapi.Path("connections", c.args[0]), fmt.Sprintf(
					"the connection of %s, client %q,", x["user"], x["client"]), "closed")
			})))
}

func consumerCommand() *cobra.Command {
	return noun("consumer", "Inspect consumers and the messages that they hold",
		lister("consumers", "List the consumers", consumerColumns))
}

// exactly returns the condition that a field equals value. If value is empty, every item meets it.
func exactly(field, value string) string {
	if value == "" {
		return field + "~"
	}
	return field + "=" + value
}
