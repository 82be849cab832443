package cli

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

const txColumns = "xid state heuristic age_s user client holds sends | id prepared-at decided-at"

func txCommand() *cobra.Command {
	verbs := []*cobra.Command{
		onCluster("show XID|TOKEN/N", "Show a transaction's state without deciding it", showTx),
		decideCommand("commit", "Commit a prepared transaction on behalf of its owner", "committed"),
		decideCommand("rollback", "Roll back a prepared transaction on behalf of its owner", "rolled back"),
		decideCommand("forget", "Forget a heuristic outcome that its owner has not collected", "forgotten"),
	}
	for _, c := range verbs {
		c.Flags().String("user", "", "`NAME` of the owner, if several users have the same XID")
	}
	open := activityLister("transactions", "List the open transactions on all nodes",
		"connection user client age_s idle_s holds sends | session id reason node")
	open.Use, open.Aliases = "open [REGEXP]", nil
	return noun("tx", `Inspect transactions, and decide abandoned prepared ones
A prepared transaction waits for its owner indefinitely, and the messages that it consumed stay
locked. Deciding it yourself is a heuristic decision: the owner may have decided the opposite,
for example in its database, so check there first. The owner learns of your decision when it
next asks. Until then the transaction stays in the list, unless you use "tx forget".`,
		append(verbs, open, lister("transactions",
			"List prepared transactions with their owner, age and messages per address", txColumns))...)
}

func (c *call) transaction() (adminapi.Transaction, error) {
	return findOne[adminapi.Transaction](c, "prepared transaction "+c.args[0], "transactions", "xid="+c.args[0],
		exactly("user", c.text("user")))
}

func showTx(c *call) error {
	x, err := c.transaction()
	if err == nil {
		return c.details(x, txColumns)
	}
	if _, _, noID := command.ParseTokenTx(c.args[0]); noID != nil && errors.Is(err, errNoItem) {
		return fmt.Errorf("%w. An XID is listed from its prepare until its owner has decided it, or has learned of an "+
			"operator's decision. A transaction ID is kept longer: it has 32 hex digits, a slash and a number", err)
	} else if noID != nil {
		return err
	}
	var outcome adminapi.Outcome
	if err := c.get(adminapi.Path("outcomes", c.args[0]), &outcome); err != nil {
		return err
	}
	if outcome.State == command.TxOpen.String() {
		return c.details(outcome, "id state why")
	}
	if outcome.State != command.TxExpired.String() {
		return c.details(outcome, "id state reason decided-at xid")
	}
	return c.details(outcome, "id state why retention")
}

func decideCommand(action, about, done string) *cobra.Command {
	return destructive(onCluster(action+" XID", about, func(c *call) error {
		x, err := c.transaction()
		if err != nil {
			return err
		}
		sends := 0
		for _, n := range x.Sends {
			sends += n
		}
		if action == "rollback" && !x.Heuristic && sends > 0 {
			if err := c.confirmLoss(true, "Roll back %s of %s, and discard the %s that it sent?",
				x.XID, x.User, input.Counted(sends, "message")); err != nil {
				return err
			}
		}
		query := url.Values{"user": {x.User}, "xid": {x.XID}}.Encode()
		return c.change(http.MethodPost, adminapi.Path("transactions", action)+"?"+query, x.XID+" of "+x.User, done)
	}))
}
