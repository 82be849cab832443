package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

func txColumns() columns {
	f := adminapi.FieldsOf[adminapi.Transaction]()
	return columnsOf(&f.XID, &f.State, &f.Heuristic, &f.Age, &f.User, &f.Client, &f.Holds, &f.Sends).
		andWide(&f.ID, &f.PreparedAt, &f.DecidedAt)
}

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
	f := adminapi.FieldsOf[adminapi.OpenTransaction]()
	open := activityLister(adminapi.ListOpenTransactions(), adminapi.ListNodeTransactions(),
		"List the open transactions on all nodes",
		columnsOf(&f.Connection, &f.User, &f.Client, &f.Age, &f.Idle, &f.Holds, &f.Sends).
			andWide(&f.Session, &f.ID, &f.Reason, &f.Node))
	open.Use, open.Aliases = "open [REGEXP]", nil
	return noun("tx", `Inspect transactions, and decide abandoned prepared ones
A prepared transaction waits for its owner indefinitely, and the messages that it consumed stay
locked. Deciding it yourself is a heuristic decision: the owner may have decided the opposite,
for example in its database, so check there first. The owner learns of your decision when it
next asks. Until then the transaction stays in the list, unless you use "tx forget".`,
		append(verbs, open, lister(adminapi.ListPreparedTransactions(),
			"List prepared transactions with their owner, age and messages per address", txColumns()))...)
}

func (c *call) transaction() (adminapi.Transaction, error) {
	f := adminapi.FieldsOf[adminapi.Transaction]()
	return findOne(c, "prepared transaction "+c.args[0], adminapi.ListPreparedTransactions(),
		adminapi.Is(&f.XID, c.args[0]), ifGiven(&f.User, c.text("user")))
}

func showTx(c *call) error {
	x, err := c.transaction()
	if err == nil {
		return c.details(x, txColumns())
	}
	if _, _, noID := command.ParseTokenTx(c.args[0]); noID != nil && errors.Is(err, errNoItem) {
		return fmt.Errorf("%w. An XID is listed from its prepare until its owner has decided it, or has learned of an "+
			"operator's decision. A transaction ID is kept longer: it has 32 hex digits, a slash and a number", err)
	} else if noID != nil {
		return err
	}
	outcome, err := ask(c, adminapi.GetOutcome(c.args[0]))
	if err != nil {
		return err
	}
	f := adminapi.FieldsOf[adminapi.Outcome]()
	if outcome.State == command.TxOpen.String() {
		return c.details(outcome, columnsOf(&f.ID, &f.State, &f.Why))
	}
	if outcome.State != command.TxExpired.String() {
		return c.details(outcome, columnsOf(&f.ID, &f.State, &f.Reason, &f.DecidedAt, &f.XID))
	}
	return c.details(outcome, columnsOf(&f.ID, &f.State, &f.Why, &f.Retention))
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
		return change(c, adminapi.DecideTransaction(action).With(adminapi.Deciding(&x)...), x.XID+" of "+x.User, done)
	}))
}
