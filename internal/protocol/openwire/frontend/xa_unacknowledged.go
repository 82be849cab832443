package frontend

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// After a failover, the client's XAResource.end can throw before it has acknowledged its messages. If the transaction
// manager then abandons that branch without a rollback, as Narayana does, the consumer goes on
// receiving, and never acknowledges again. Its later branches would commit their work without their input.

var stoppedAcknowledging = refusal(command.CondIllegalState,
	"a consumer has stopped acknowledging, because a branch was not rolled back after a failover: replace the consumer")

// checkAcknowledged refuses a branch that may have received from such a consumer.
func (t *txTable) checkAcknowledged(x *transaction) *gateway.Refusal {
	if !t.c.reconnected || x.failure != nil || !x.hasSilentConsumer() {
		return nil
	}
	for _, other := range t.byID {
		undecided := other.id.XA && other.branch.associations == 0 && other.branch.preparedAt.IsZero()
		if other != x && undecided && len(other.acked) == 0 {
			return stoppedAcknowledging
		}
	}
	return nil
}

// hasSilentConsumer reports whether a consumer of the transaction's session holds messages, and has acknowledged none
// since the failover. A transaction without work can belong to any session.
func (x *transaction) hasSilentConsumer() bool {
	silent := func(k *consumer) bool { return k.restored && !k.browser && !k.acknowledges && k.held.count > 0 }
	if x.session != nil {
		return slices.ContainsFunc(x.session.consumers, silent)
	}
	for _, k := range x.c.consumers.byID {
		if silent(k) {
			return true
		}
	}
	return false
}
