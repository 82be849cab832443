package main

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/command"
)

const txColumns = "xid state heuristic age_s user client holds sends | id prepared-at decided-at"

func txCommand() *cobra.Command {
	verbs := []*cobra.Command{
		remote("show XID|TOKEN/N", "Show a prepared transaction, or where any with an id stands; it decides nothing", showTx),
		decideCommand("commit", "Commit a prepared transaction in its owner's place", "committed"),
		decideCommand("rollback", "Roll a prepared transaction back in its owner's place", "rolled back"),
		decideCommand("forget", "Forget a heuristic outcome of which the owner was never told", "forgotten"),
	}
	for _, c := range verbs {
		c.Flags().String("user", "", "its owner's `NAME`, where several use the XID")
	}
	open := lister("node/transactions", "List the transactions that are open at this node"+atHome, "connection user client age_s idle_s holds sends | session id reason")
	open.Use, open.Aliases = "open [REGEXP]", nil
	return noun("tx", `List prepared transactions, and decide one whose owner won't
A prepared transaction waits for its owner for ever, and keeps what it has consumed from all others.
Your decision is a heuristic one: the owner may have decided otherwise, for example in its database.
Look there first. The owner is told what you did when it comes; until then the transaction stays in
the list, unless you have it forgotten.`,
		append(verbs, open, lister("transactions", "List them with owner, age, and their messages by address", txColumns))...)
}

func (c *call) transaction() (admin.Transaction, error) {
	return one[admin.Transaction](c, "transaction "+c.args[0]+" that waits", "transactions", "xid="+c.args[0], exactly("user", c.text("user")))
}

func showTx(c *call) error {
	x, err := c.transaction()
	if err == nil {
		return c.details(x, txColumns)
	}
	var outcome admin.Outcome
	if _, _, noID := command.ParseTokenTx(c.args[0]); noID == nil {
		err = c.get(admin.Path("outcomes", c.args[0]), &outcome)
	}
	if err != nil {
		return err
	}
	return c.details(outcome, "id state reason decided-at xid")
}

func decideCommand(action, about, done string) *cobra.Command {
	return destroys(remote(action+" XID", about, func(c *call) error {
		x, err := c.transaction()
		if err != nil {
			return err
		}
		return c.destroy(http.MethodPost, admin.Path("transactions", action)+"?"+url.Values{"user": {x.User}, "xid": {x.XID}}.Encode(), x.XID+" of "+x.User, done)
	}))
}
