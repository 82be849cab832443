package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

func bridgeColumns() columns {
	f := adminapi.FieldsOf[adminapi.Bridge]()
	return columnsOf(&f.Name, &f.State, &f.From, &f.To, &f.Waiting, &f.Oldest, &f.Moved).
		andWide(&f.Error, &f.ErrorAt, &f.Node, &f.Selector, &f.User, &f.Password, &f.Secret, &f.AllowCleartext,
			&f.UntilEmpty, &f.RequireBody, &f.SkipRoutes, &f.TextAsBytes, &f.SourceKeepsRejected, &f.AwaitTarget)
}

func bridgeCommand() *cobra.Command {
	remove := destructive(onCluster("rm NAME", `Remove a bridge
It first asks both ends which messages in flight have crossed. A topic's subscription is deleted
with the messages that wait in it. If an end was restored, messages in flight may stay at both ends.`, removeBridge))
	remove.Flags().Bool("force", false, "do not wait for the other broker; messages in flight may stay at both ends")
	f := adminapi.FieldsOf[adminapi.BridgeEnd]()
	ends := lister(adminapi.ListBridgeEnds(), "List the sources and targets that other clusters' bridges have here",
		columnsOf(&f.Name, &f.User, &f.Side, &f.Connected, &f.Moved, &f.Held))
	ends.Use = "ends [REGEXP]"
	return noun("bridge", `Move messages to or from another cluster or broker
Between OncemQ clusters, a bridge moves each message exactly once and in order.`,
		addBridgeCommand(), setBridgeCommand(), lister(adminapi.ListBridges(), "List the bridges", bridgeColumns()),
		inspector("NAME", "bridge", adminapi.ListBridges(), bridgeColumns()),
		onCluster("why NAME", "Explain what a bridge is doing, and what holds it up", explainBridge),
		onCluster("pause NAME", "Stop a bridge; messages wait at its source", func(c *call) error {
			return c.changeBridge(adminapi.PauseBridge(c.args[0]), "pausing", "paused")
		}),
		onCluster("resume NAME", "Start a bridge that is paused or done", func(c *call) error {
			return c.changeBridge(adminapi.ResumeBridge(c.args[0]), "", "resumed")
		}),
		destructive(onCluster("reset NAME", `Let a bridge go on after a restore or forced recovery has halted it
A restored source sends messages again that have crossed since its backup. A restored target lacks
the messages that crossed since its backup, and the bridge cannot send them again.`, func(c *call) error {
			if err := tell(c, adminapi.GetBridge(c.args[0])); adminapi.StatusOf(err) == http.StatusNotFound {
				return err
			}
			if err := c.confirm("Messages may be missing at the target, or arrive twice. Reset %s?", c.args[0]); err != nil {
				return err
			}
			return c.changeBridge(adminapi.ResetBridge(c.args[0]), "", "reset")
		})), remove, ends,
		destructive(onCluster("release END", `Forget a bridge of a cluster that is gone for good
END is a name from "oncemq bridge ends". The messages that it holds return to their queue, although
some may have crossed. Its subscription is deleted, with the messages that wait in it.
If the bridge comes back, it halts.`, func(c *call) error {
			if c.is("dry-run") { // which never reaches the node's own check
				found, err := list(c, adminapi.ListBridgeEnds(), adminapi.Is(&f.Name, c.args[0]))
				if err != nil {
					return err
				}
				if len(found) == 0 {
					return fmt.Errorf("%w bridge end %s; see oncemq bridge ends", errNoItem, quoteIfUnsafe(c.args[0]))
				}
			}
			question := fmt.Sprintf("Forget what bridge %s has moved, and delete its subscription", c.args[0])
			sub := adminapi.FieldsOf[adminapi.Subscription]()
			if err := c.confirmUnsubscribe(question, adminapi.Is(&sub.Client, c.args[0])); err != nil {
				return err
			}
			return change(c, adminapi.ReleaseBridgeEnd(c.args[0]), "bridge "+c.args[0], "released")
		})))
}

func addBridgeCommand() *cobra.Command {
	c := onCluster("add NAME", `Create a bridge
An end is a queue or topic of this cluster, or amqp[s]://HOST[:PORT][,HOST...]/ADDRESS. Write a
topic of another broker as topic://NAME in place of ADDRESS. At least one end must be in this
cluster. A target here may be one durable subscription, TOPIC::NAME.
The command needs feature level 4.`, func(c *call) error {
		noPassword := c.text("secret") == "" && c.text("password-file") == ""
		if c.text("from") == "" || c.text("to") == "" || (c.text("user") != "" && noPassword) {
			return fmt.Errorf("%w: want --from and --to, and --secret with --user", config.ErrUsage)
		}
		if strings.Contains(c.text("from"), "://") && !c.Flags().Changed("skip-routes") {
			c.warnOfBridgedRoutes(c.text("to"))
		}
		return c.putBridge(c.api.OnlyNew(), adminapi.BridgeSpec{Selector: c.text("selector")}, "created")
	})
	c.Flags().StringP("selector", "s", "", "move only messages that match this JMS `SELECTOR`")
	return withBridgeFlags(c)
}

// warnOfBridgedRoutes warns if a target has routes, because the other broker may have applied the same ones.
func (c *call) warnOfBridgedRoutes(target string) {
	routes, err := list(c, adminapi.ListRoutes())
	if err == nil && slices.ContainsFunc(routes, func(r adminapi.Route) bool { return r.From == target }) {
		c.PrintErrf("warning: the bridge's messages take the routes of %s; if the other broker has diverted them "+
			"already, it needs --skip-routes\n", target)
	}
}

func setBridgeCommand() *cobra.Command {
	return withBridgeFlags(onCluster("set NAME", `Change a bridge's hosts or login
Whatever you do not give stays as it is. The addresses and the selector cannot change.
The bridge keeps its place, and its subscription passes to a new user.`, func(c *call) error {
		b, err := ask(c, adminapi.GetBridge(c.args[0]))
		if err != nil {
			return err
		}
		return c.putBridge(c.api, b.BridgeSpec, "changed", adminapi.Removing.If(b.State == "removing"))
	}))
}

func withBridgeFlags(c *cobra.Command) *cobra.Command {
	c.Flags().String("from", "", "the source: an `ADDRESS` here, or a URL")
	c.Flags().String("to", "", "the target: an `ADDRESS` here, or a URL")
	c.Flags().String("user", "", "`NAME` of the user on the other broker")
	c.Flags().String("secret", "", "`NAME` of the file with that user's password, in each node's bridge-secrets")
	c.Flags().String("password-file", "",
		"`FILE` with a password to store, in place of --secret; - is standard input")
	c.Flags().Bool("store-in-clear", false,
		"accept that --password-file puts the password into the nodes' data and backups")
	c.Flags().String("remote-ca", "", "`FILE` with the CA certificates of the other broker (default: the system's)")
	c.Flags().Bool("allow-cleartext", false, "send the password without TLS if the other broker has no SCRAM")
	c.Flags().Bool("until-empty", false, "end the bridge once its source has had no message for 5 s")
	c.Flags().Bool("require-body", false, "leave messages without a body in ActiveMQ, as they may be blobs")
	c.Flags().Bool("skip-routes", false, "store messages in the target itself, and pass none of its routes")
	c.Flags().Bool("text-as-bytes", false, "send text as UTF-8 bytes, for RabbitMQ's AMQP 0-9-1 consumers")
	c.Flags().Bool("source-keeps-rejected", false,
		"reject messages that cannot cross; they are lost unless the other broker keeps dead letters")
	c.Flags().Bool("await-target", false, "wait until the other OncemQ cluster has the target, instead of creating it")
	return c
}

// putBridge stores spec, with the changes that the flags make.
func (c *call) putBridge(api adminapi.Client, spec adminapi.BridgeSpec, done string, with ...adminapi.Parameter) error {
	want := adminapi.NewBridge{BridgeSpec: spec}
	for flag, field := range map[string]*string{"from": &want.From, "to": &want.To, "user": &want.User} {
		if c.Flags().Changed(flag) {
			*field = c.text(flag)
		}
	}
	if c.Flags().Changed("secret") || c.text("password-file") != "" || want.User == "" {
		want.Secret = c.text("secret")
	}
	switches := map[string]*bool{
		"allow-cleartext": &want.AllowCleartext, "until-empty": &want.UntilEmpty, "require-body": &want.RequireBody,
		"skip-routes": &want.SkipRoutes, "text-as-bytes": &want.TextAsBytes,
		"source-keeps-rejected": &want.SourceKeepsRejected, "await-target": &want.AwaitTarget,
	}
	for flag, field := range switches {
		if c.Flags().Changed(flag) {
			*field = c.is(flag)
		}
	}
	var err error
	if file := c.text("remote-ca"); file != "" {
		want.CA, err = readSecret(c.Command, file, func(r io.Reader) (string, error) {
			text, err := input.Read(r, input.MaxDefinitions)
			if err == nil && len(bytes.TrimSpace(text)) == 0 {
				err = errors.New("it is empty; put the CA's certificate there")
			}
			return string(text), err
		})
	} else if c.Flags().Changed("remote-ca") {
		want.CA = ""
	}
	if file := c.text("password-file"); file != "" && err == nil {
		want.Password, err = passwordIn(c.Command, file)
	}
	if err != nil {
		return err
	}
	if _, err := want.Parse(c.args[0]); err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	with = append(with, adminapi.StoreInClear.If(c.is("store-in-clear")))
	answer, err := adminapi.PutBridge(c.args[0], want).With(with...).Do(c.Context(), api)
	if err != nil {
		return err
	}
	if want.Password != "" {
		c.PrintErrln("warning:", adminapi.StoredPasswordWarning(c.args[0]))
	}
	return c.printResult(answer, `bridge %s was %s; "oncemq bridge why %[1]s" shows whether it works`, c.args[0], done)
}

func explainBridge(c *call) error {
	b, err := ask(c, adminapi.GetBridge(c.args[0]))
	if err != nil {
		return err
	}
	return show(c.Command, b, func(out io.Writer) error {
		fmt.Fprintf(out, "bridge %s is %s: %s -> %s\n%s\n", b.Name, b.State, b.From, b.To, b.Why)
		fmt.Fprintf(out, "moved: %s\n", input.Counted(b.Moved, "message"))
		if b.Waiting != nil && b.Oldest != nil {
			fmt.Fprintf(out, "waiting: %s, the oldest for %v\n", input.Counted(*b.Waiting, "message"),
				time.Duration(*b.Oldest)*time.Second)
		}
		if b.Error != "" && !b.ErrorAt.IsZero() {
			b.Error += " (" + input.MomentText(b.ErrorAt) + ")"
		}
		if b.Error != "" {
			fmt.Fprintf(out, "last error: %s\n", quoteIfUnsafe(b.Error))
		}
		return nil
	})
}

func removeBridge(c *call) error {
	b, err := ask(c, adminapi.GetBridge(c.args[0]))
	if err != nil {
		return err
	}
	question := fmt.Sprintf("Remove bridge %s from %s to %s", b.Name, b.From, b.To)
	f := adminapi.FieldsOf[adminapi.Subscription]()
	err = c.confirmUnsubscribe(question, adminapi.Is(&f.Name, b.Name), adminapi.Is(&f.User, command.BridgePrincipal))
	if err != nil {
		return err
	}
	err = c.changeBridge(adminapi.DeleteBridge(b.Name).With(adminapi.Force.If(c.is("force"))), "removing", "removed")
	if err == nil && b.RemoteEnd != "" && (c.is("force") || b.State == "halted") {
		c.PrintErrf("warning: the other broker may keep messages or a subscription for the client %s; "+
			"in an OncemQ cluster, \"oncemq bridge release %[1]s\" frees them\n", b.RemoteEnd)
	}
	return err
}

// confirmUnsubscribe asks a question about a step that also deletes a bridge's subscription in this cluster, if where
// selects one.
func (c *call) confirmUnsubscribe(question string, where ...adminapi.Parameter) error {
	if !c.guardsLoss() {
		return nil
	}
	f := adminapi.FieldsOf[adminapi.Subscription]()
	found, err := list(c, adminapi.ListSubscriptions().With(where...), adminapi.IsPositive(&f.Depth))
	switch {
	case adminapi.StatusOf(err) == http.StatusForbidden:
		return c.confirmLoss(true, "%s? You may not view how many messages its subscription has.", question)
	case err != nil:
		return err
	case len(found) > 0:
		return c.confirmLoss(true, "%s, with the %s waiting in it?", question, input.Counted(found[0].Depth, "message"))
	}
	return c.confirm("%s?", question)
}

// settleTime is how long a command waits for a bridge to reach both of its ends.
const settleTime = 15 * time.Second

// changeBridge sends a request, and waits while the bridge is in the state meanwhile.
func (c *call) changeBridge(r adminapi.Request[adminapi.Done], meanwhile, done string) error {
	name := c.args[0]
	if meanwhile == "" || c.is("dry-run") {
		return change(c, r, "bridge "+name, done)
	}
	answer, err := ask(c, r)
	if err != nil {
		return err
	}
	for until := time.Now().Add(settleTime); ; {
		switch b, err := ask(c, adminapi.GetBridge(name)); {
		case err != nil && adminapi.StatusOf(err) != http.StatusNotFound:
			return err
		case b.State != meanwhile && b.State != "halted":
			return c.printResult(answer, "bridge %s was %s", name, done)
		case b.State != meanwhile || time.Now().After(until) || !sleep(c.Context(), 50*time.Millisecond):
			return fmt.Errorf("bridge %s is %s. %s Last error: %s", name, b.State, b.Why, b.Error)
		}
	}
}
