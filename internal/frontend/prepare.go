package frontend

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
)

// onPrepare is a discharge that commits later, when somebody asks $oncemq.prepared for it (C15).
func (c *Conn) onPrepare(k *coordinator, d *engine.Delivery, x *amqp.Prepare, notes amqp.Map) {
	xid, err := xidOf(x.XID)
	if err != nil {
		c.reject(k, d, err)
		return
	}
	c.onDischarge(k, d, &amqp.Discharge{TxnID: x.TxnID}, xid, notes)
}

// xidOf reads an xid: a binary or, since JMS has no such properties, a string.
func xidOf(v any) (string, *amqp.Error) {
	xid, _ := stringOf(v)
	if xid == "" || len(xid) > command.MaxXID {
		return "", refuse(amqp.ErrCondInvalidField,
			fmt.Sprintf("an xid must be a binary or a string of 1 to %d bytes", command.MaxXID))
	}
	return xid, nil
}

// askBranch takes a request on $oncemq.prepared.
func (c *Conn) askBranch(q *question, asked amqp.Map) {
	v, _ := asked.Lookup("action")
	action, _ := stringOf(v)
	q.branch = command.Branch{Conn: c.id, Action: command.BranchActions[action]}
	var err *amqp.Error
	if q.branch.Action == 0 {
		err = refuse(amqp.ErrCondInvalidField, "action must be one of the strings commit, rollback, list and forget")
	} else if q.branch.Action != command.BranchList {
		v, _ = asked.Lookup("xid")
		q.branch.XID, err = xidOf(v)
	}
	if err != nil {
		c.replyError(q, err.Condition, err.Description)
		return
	}
	if release, _ := asked.Lookup("release"); release == true && q.branch.Action == command.BranchRollback &&
		c.log.Level() >= command.Level3 {
		q.branch.Action = command.BranchRelease
	}
	c.proposeBranch(q)
}

func (c *Conn) proposeBranch(q *question) {
	q.branch.Request = c.expect(answer{kind: answerQuestion, question: q})
	c.gather(&q.branch)
}

// onBranch answers such a request.
func (c *Conn) onBranch(e *command.Effect) {
	a, ok := c.take(e.Request, answerQuestion)
	switch {
	case !ok:
	case e.Owed:
		c.proposeBranch(a.question)
	case e.Refusal == nil && a.question.branch.Action == command.BranchList:
		xids, _ := e.Detail.([]string)
		list := make(amqp.List, len(xids))
		for i, xid := range xids {
			list[i] = []byte(xid)
		}
		c.reply(a.question, nil, list)
	default:
		c.replyOutcome(a.question, e)
	}
}
