package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
)

const (
	connColumns     = "id node user client consumers"
	consumerColumns = "address connection user credit held unsettled_s | selector client link"
	subColumns      = "topic name depth in_flight consumers oldest_s durable paused | shared user client id"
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

func subCommand() *cobra.Command {
	verb := func(use, about string, run func(*call, admin.Subscription) error) *cobra.Command {
		c := remote(use, about, func(c *call) error {
			x, err := one[admin.Subscription](c, "subscription "+c.args[1], "subscriptions", "topic="+c.args[0], "name="+c.args[1], exactly("id", c.text("id")))
			if err != nil {
				return err
			}
			return run(c, x)
		})
		c.Flags().String("id", "", "the subscription's `ID` from \"ls -o wide\", if several clients use the same name")
		return c
	}
	change := func(method, done string, part ...string) func(*call, admin.Subscription) error {
		return func(c *call, x admin.Subscription) error {
			path := admin.Path(append([]string{"queues", x.Topic, "subscriptions", x.ID}, part...)...)
			return c.destroy(method, path, fmt.Sprintf("subscription %q with %d messages", x.Name, x.Depth), done)
		}
	}
	return noun("sub", "List, pause, purge and delete topic subscriptions",
		lister("subscriptions", "List the subscriptions", subColumns),
		verb("info TOPIC NAME", "Show a subscription",
			func(c *call, x admin.Subscription) error { return c.details(x, subColumns) }),
		destroys(verb("rm TOPIC NAME", "Delete a subscription that has no consumers, with its messages",
			change(http.MethodDelete, "deleted"))),
		destroys(verb("purge TOPIC NAME", "Remove a subscription's waiting messages; other subscriptions keep theirs",
			change(http.MethodPost, "purged", "purge"))),
		verb("pause TOPIC NAME", "Stop delivering to a subscription's consumers; it still receives messages",
			change(http.MethodPut, "paused", "pause")),
		verb("resume TOPIC NAME", "Resume delivery, unless the topic is paused",
			change(http.MethodDelete, "resumed", "pause")))
}

// exactly is the condition that a field has a value; without one, all meet it.
func exactly(field, value string) string {
	if value == "" {
		return field + "~"
	}
	return field + "=" + value
}
