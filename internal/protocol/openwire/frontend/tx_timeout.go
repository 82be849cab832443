package frontend

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

var consumerTimedOut = refusal(command.CondTxTimeout,
	"the consumer's transaction was rolled back by a time-out or a limit, and the application has not ended it")

// endTimedOut frees the messages of the sessions that hang in a transaction which the gateway has rolled back.
//
// It must end their consumers for that. The client names its messages only at the commit, and it would go on
// delivering its own copies of any that were taken back.
func (t *txTable) endTimedOut() {
	var forgotten []*transaction
	for _, x := range t.byID {
		if x.gw != nil && x.gw.Forgotten() && x.session != nil && (!x.id.XA || x.branch.associations > 0) {
			forgotten = append(forgotten, x)
		}
	}
	slices.SortFunc(forgotten, func(a, b *transaction) int { return cmp.Compare(a.begunBy, b.begunBy) })
	for _, x := range forgotten {
		for _, h := range x.acked {
			h.tx = nil
		}
		x.acked = nil
		for _, k := range slices.Clone(x.session.consumers) {
			k.endTimedOut()
		}
	}
}

// endTimedOut ends the consumer if it has messages that others could take.
func (k *consumer) endTimedOut() {
	if k.from.Kind != jms.Queue || k.Unsettled() == 0 || k.c.gw.Done() {
		return
	}
	if !k.c.failover.enabled { // otherwise the end of the connection returns them
		k.close(openwire.LastDeliveredUnknown)
	}
	k.Ended(consumerTimedOut)
}
