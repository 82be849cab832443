package gateway

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// TxOperationLimit returns how many sends and settlements a transaction may have at the cluster's feature level.
func (c *Conn) TxOperationLimit() int { return command.TxOperationLimit(c.log.Level()) }

func (c *Conn) txTooLarge() *Refusal {
	return refuse(command.CondLimit, fmt.Sprintf(
		"a transaction may have %d,000 operations and 64 MiB of messages, and those of one connection 128 MiB",
		c.TxOperationLimit()/1000))
}

// checkCommandSize makes the transaction rollback-only if its commit would be too large for the log.
func (t *Tx) checkCommandSize() {
	if !command.FitsCommand(t.sends, t.settles) {
		t.doom(Cause{Reason: command.ReasonTooLarge, Refusal: refuse(command.CondLimit,
			"its messages, addresses and outcomes together need more than 72 MiB")})
	}
}

// forRollback returns settlements that fit into one command. A rollback ignores their outcomes, so those are left out
// if they are too large.
func forRollback(settles []command.TxSettle) []command.TxSettle {
	if command.FitsCommand(nil, settles) {
		return settles
	}
	plain := make([]command.TxSettle, len(settles))
	for i, s := range settles {
		s.Disposition = released
		plain[i] = s
	}
	return plain
}

// setUnsettledInTx records whether the delivery has an outcome in a transaction although the client has not settled
// it. Such deliveries do not count against MaxUnsettled, or their transaction could never grow beyond that.
func (d *Delivery) setUnsettledInTx(is bool) {
	switch {
	case is && !d.unsettledInTx:
		d.k.unsettledInTx++
	case !is && d.unsettledInTx:
		d.k.unsettledInTx--
	}
	d.unsettledInTx = is
}
