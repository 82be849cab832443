package cli

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
)

const subColumns = "topic name depth in_flight consumers age_s durable paused | shared user client id " +
	"selector_text oldest_s expires_in_s declared"

func subCommand() *cobra.Command {
	return noun("sub", "Create, list, pause, purge, transfer and delete topic subscriptions",
		lister("subscriptions", "List the subscriptions", subColumns),
		createSubCommand(), transferSubCommand(),
		subVerb("info TOPIC NAME", "Show a subscription",
			func(c *call, x adminapi.Subscription) error { return c.details(x, subColumns) }),
		destructive(subVerb("rm TOPIC NAME", "Delete a subscription that has no consumers, with its messages", deleteSub)),
		destructive(subVerb("purge TOPIC NAME", "Remove a subscription's waiting messages; other subscriptions keep theirs",
			purgeSub)),
		subVerb("pause TOPIC NAME", "Stop delivering to a subscription's consumers; it still receives messages",
			func(c *call, x adminapi.Subscription) error {
				return c.changeSub(x, http.MethodPut, "paused", nil, "pause")
			}),
		subVerb("resume TOPIC NAME", "Resume delivery, unless the topic is paused",
			func(c *call, x adminapi.Subscription) error {
				return c.changeSub(x, http.MethodDelete, "resumed", nil, "pause")
			}))
}

// subVerb returns a verb that acts on one existing subscription.
func subVerb(use, about string, run func(*call, adminapi.Subscription) error) *cobra.Command {
	c := onCluster(use, about, func(c *call) error {
		if _, err := c.peek(adminapi.KindTopic, c.args[0]); err != nil {
			return err
		}
		name := "name=" + c.args[1]
		if c.args[1] == "-" && c.text("id") != "" {
			name = "name~^-?$"
		}
		x, err := findOne[adminapi.Subscription](c, "subscription "+c.args[1], "subscriptions",
			"topic="+c.args[0], name, exactly("id", c.text("id")))
		if err != nil {
			return err
		}
		return run(c, x)
	})
	c.Flags().String("id", "", "the subscription's `ID` from \"ls -o wide\", if several clients use the same name; "+
		"for a subscription without a name, give - as NAME")
	return c
}

func deleteSub(c *call, x adminapi.Subscription) error {
	if err := c.confirmLoss(x.Depth > 0, "Delete subscription %q of topic %s with %s?",
		x.Name, x.Topic, input.Counted(x.Depth, "message")); err != nil {
		return err
	}
	return c.changeSub(x, http.MethodDelete, "deleted", &x.Depth)
}

func purgeSub(c *call, x adminapi.Subscription) error {
	waiting := x.Depth - min(x.Depth, x.InFlight)
	if waiting > 0 {
		if err := c.confirmLoss(true, "Remove %s from subscription %q of topic %s?",
			input.Counted(waiting, "message"), x.Name, x.Topic); err != nil {
			return err
		}
	}
	return c.changeSub(x, http.MethodPost, "purged", &waiting, "purge")
}

// changeSub makes a request about a subscription. said is as for doRemoval, and nil if it removes no message.
func (c *call) changeSub(x adminapi.Subscription, method, done string, said *uint64, part ...string) error {
	path := adminapi.Path(append([]string{"queues", x.Topic, "subscriptions", x.ID}, part...)...)
	const subject = "subscription %q with %d messages"
	if said == nil || c.is("dry-run") {
		return c.change(method, path, fmt.Sprintf(subject, x.Name, x.Depth), done)
	}
	var answer adminapi.Done
	if err := c.doRemoval(method, path, said, &answer); err != nil {
		return err
	}
	return c.printResult(answer, subject+" was %s", x.Name, answer.Removed, done)
}

func createSubCommand() *cobra.Command {
	var s adminapi.NewSubscription
	c := onCluster("create TOPIC NAME", `Create a durable subscription, which keeps messages until its consumers attach
A subscription belongs to one user, and its name is unique across that user's topics. Without
--client-id, all of the user's clients share it: in JMS, use createSharedDurableConsumer on a
connection without a client ID; in Go, set Durable, Shared and Global.

The subscription is then declared, also if it existed: no client can replace or delete it, and a
consumer that asks for it with another selector is refused. One that attaches to TOPIC::NAME reads
it as it is.

The command never replaces a subscription. It needs feature level 3, and level 11 to declare it.`, func(c *call) error {
		var done adminapi.CreatedSubscription
		s.Name = c.args[1]
		if _, err := c.peek(adminapi.KindTopic, c.args[0]); err != nil {
			return err
		}
		if err := c.do(http.MethodPost, adminapi.Path("queues", c.args[0], "subscriptions"), s, &done); err != nil {
			return err
		}
		return c.printResult(done, "subscription %q of topic %s was %s for user %s", done.Name, done.Topic,
			creation(done.Existed, done.MadePermanent), done.User)
	})
	c.Flags().StringVar(&s.User, "user", "", "`NAME` of the owner (default: the API token's user, or the only user)")
	c.Flags().StringVar(&s.Client, "client-id", "", "client `ID` of its consumers (default: any)")
	c.Flags().BoolVar(&s.Shared, "shared", false, "with --client-id, let several consumers read it at once")
	c.Flags().StringVarP(&s.Selector, "selector", "s", "", "keep only messages that match this JMS `SELECTOR`")
	return c
}

func transferSubCommand() *cobra.Command {
	return subVerb("transfer TOPIC NAME USER", `Hand a durable subscription, with its messages, to another user
Use it when a program gets a new login. The subscription must have no consumers. The command needs
the manage permission on $cluster, and feature level 11.`, func(c *call, x adminapi.Subscription) error {
		to := adminapi.SubscriptionOwner{User: c.args[2]}
		if err := c.do(http.MethodPut, adminapi.Path("queues", x.Topic, "subscriptions", x.ID, "owner"), to, nil); err != nil {
			return err
		}
		return c.printResult(object{"topic": x.Topic, "name": x.Name, "user": to.User},
			"subscription %q with %s belongs to user %s now", x.Name, input.Counted(x.Depth, "message"), to.User)
	})
}
