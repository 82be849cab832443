package frontend

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// onPrepare handles a prepare. That is a discharge which leaves the decision to a later request to
// $oncemq.prepared (C15).
func (k *coordinator) onPrepare(d *engine.Delivery, x *amqp.Prepare, annotations message.Map) {
	xid, _ := stringOf(x.XID)
	if r := gateway.CheckXID(xid); r != nil {
		k.reject(d, amqpError(r))
		return
	}
	k.onDischarge(d, &amqp.Discharge{TxnID: x.TxnID}, xid, annotations)
}

// handlePrepared handles a request to $oncemq.prepared. The xid is a binary or, because JMS has no binary
// properties, a string.
func (q *query) handlePrepared(properties message.Map) {
	v, _ := properties.Lookup("action")
	name, _ := stringOf(v)
	action := command.BranchActions[name]
	if action == 0 {
		q.replyError(refuse(amqp.ErrCondInvalidField,
			"action must be one of the strings commit, rollback, list and forget"))
		return
	}
	if release, _ := properties.Lookup("release"); release == true && action == command.BranchRollback {
		action = command.BranchRelease
	}
	v, _ = properties.Lookup("xid")
	xid, _ := stringOf(v)
	q.from.c.gw.AskBranch(action, xid, func(a gateway.Answer) {
		if a.Refusal != nil || action != command.BranchList {
			q.replyOutcome(a)
			return
		}
		list := make(message.List, len(a.XIDs))
		for i, xid := range a.XIDs {
			list[i] = []byte(xid)
		}
		q.reply(nil, list)
	})
}
