package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
)

func subColumns() columns {
	f := adminapi.FieldsOf[adminapi.Subscription]()
	return columnsOf(&f.Topic, &f.Name, &f.Depth, &f.InFlight, &f.Consumers, &f.Due, &f.Durable, &f.Paused).
		andWide(&f.Shared, &f.User, &f.Client, &f.ID, &f.SelectorText, &f.Waiting, &f.ExpiresIn, &f.Declared)
}

func subCommand() *cobra.Command {
	return noun("sub", "Create, list, pause, purge, transfer and delete topic subscriptions",
		lister(adminapi.ListSubscriptions(), "List the subscriptions", subColumns()),
		createSubCommand(), transferSubCommand(),
		subVerb("info TOPIC NAME", "Show a subscription",
			func(c *call, x adminapi.Subscription) error { return c.details(x, subColumns()) }),
		destructive(subVerb("rm TOPIC NAME", "Delete a subscription that has no consumers, with its messages", deleteSub)),
		destructive(subVerb("purge TOPIC NAME", "Remove a subscription's waiting messages; other subscriptions keep theirs",
			purgeSub)),
		subVerb("pause TOPIC NAME", "Stop delivering to a subscription's consumers; it still receives messages",
			func(c *call, x adminapi.Subscription) error {
				return c.changeSub(x, adminapi.PauseSubscription(x.Topic, x.ID), "paused", nil)
			}),
		subVerb("resume TOPIC NAME", "Resume delivery, unless the topic is paused",
			func(c *call, x adminapi.Subscription) error {
				return c.changeSub(x, adminapi.ResumeSubscription(x.Topic, x.ID), "resumed", nil)
			}))
}

// subVerb returns a verb that acts on one existing subscription.
func subVerb(use, about string, run func(*call, adminapi.Subscription) error) *cobra.Command {
	c := onCluster(use, about, func(c *call) error {
		if _, err := c.peek(adminapi.KindTopic, c.args[0]); err != nil {
			return err
		}
		f := adminapi.FieldsOf[adminapi.Subscription]()
		name := adminapi.Is(&f.Name, c.args[1])
		if c.args[1] == "-" && c.text("id") != "" {
			name = adminapi.Matches(&f.Name, "^-?$")
		}
		x, err := findOne(c, "subscription "+c.args[1], adminapi.ListSubscriptions(),
			adminapi.Is(&f.Topic, c.args[0]), name, ifGiven(&f.ID, c.text("id")))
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
	return c.changeSub(x, adminapi.DeleteSubscription(x.Topic, x.ID), "deleted", &x.Depth)
}

func purgeSub(c *call, x adminapi.Subscription) error {
	waiting := x.Depth - min(x.Depth, x.InFlight)
	if waiting > 0 {
		if err := c.confirmLoss(true, "Remove %s from subscription %q of topic %s%s?",
			input.Counted(waiting, "message"), x.Name, x.Topic, alsoReturned(x.InFlight)); err != nil {
			return err
		}
	}
	return c.changeSub(x, adminapi.PurgeSubscription(x.Topic, x.ID), "purged", &waiting)
}

// changeSub makes a request about a subscription. said counts the messages that it may remove, or is nil for none.
func (c *call) changeSub(x adminapi.Subscription, r adminapi.Request[adminapi.Done], done string, said *uint64) error {
	const subject = "subscription %q with %s"
	if said == nil || c.is("dry-run") {
		return change(c, r, fmt.Sprintf(subject, x.Name, input.Counted(x.Depth, "message")), done)
	}
	answer, err := c.doRemoval(r, &adminapi.Seen{Messages: *said, Mark: x.Mark})
	if err != nil {
		return err
	}
	return c.printResult(answer, subject+" was %s", x.Name, input.Counted(answer.Removed, "message"), done)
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
		s.Name = c.args[1]
		if _, err := c.peek(adminapi.KindTopic, c.args[0]); err != nil {
			return err
		}
		done, err := ask(c, adminapi.CreateSubscription(c.args[0], s))
		if err != nil {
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
		if err := tell(c, adminapi.TransferSubscription(x.Topic, x.ID, to)); err != nil {
			return err
		}
		return c.printResult(object{"topic": x.Topic, "name": x.Name, "user": to.User},
			"subscription %q with %s belongs to user %s now", x.Name, input.Counted(x.Depth, "message"), to.User)
	})
}
