package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func connColumns() columns {
	f := adminapi.FieldsOf[adminapi.Connection]()
	return columnsOf(&f.ID, &f.Node, &f.User, &f.Client, &f.Consumers, &f.Protocol, &f.Address, &f.Since,
		&f.BytesIn, &f.BytesOut, &f.Name).
		andWide(&f.TLS, &f.Login, &f.Certificate, &f.OldPassword)
}

func consumerColumns() columns {
	f := adminapi.FieldsOf[adminapi.Consumer]()
	return columnsOf(&f.Address, &f.Connection, &f.User, &f.Credit, &f.Held, &f.Unsettled, &f.SelectorText,
		&f.Name).
		andWide(&f.Selector, &f.Client, &f.Link)
}

func connCommand() *cobra.Command {
	verb := func(use, about string, run func(*call, adminapi.Connection) error) *cobra.Command {
		return onCluster(use, about, func(c *call) error {
			f := adminapi.FieldsOf[adminapi.Connection]()
			x, err := findOne(c, "connection "+c.args[0], adminapi.ListConnections(), adminapi.Is(&f.ID, c.args[0]))
			if err != nil {
				return err
			}
			return run(c, x)
		})
	}
	return noun("conn", "List and close client connections on all nodes",
		lister(adminapi.ListConnections(), "List the connections", connColumns()),
		verb("info ID", "Show a connection and its consumers", func(c *call, x adminapi.Connection) error {
			f := adminapi.FieldsOf[adminapi.Consumer]()
			consumers, err := list(c, adminapi.ListConsumers().Rows(), adminapi.Is(&f.Connection, x.ID))
			if err != nil {
				return err
			}
			return show(c.Command, object{"connection": x, "consumers": consumers}, func(out io.Writer) error {
				return errors.Join(c.details(x, connColumns()), c.writeTable(out, consumers, consumerColumns()))
			})
		}),
		destructive(verb("close ID", "Close a connection as if its node had failed; clients with failover reconnect",
			func(c *call, x adminapi.Connection) error {
				return change(c, adminapi.CloseConnection(x.ID), fmt.Sprintf(
					"the connection of %s, client %q,", x.User, x.Client), "closed")
			})))
}

func consumerCommand() *cobra.Command {
	return noun("consumer", "Inspect consumers and the messages that they hold",
		lister(adminapi.ListConsumers(), "List the consumers", consumerColumns()))
}
