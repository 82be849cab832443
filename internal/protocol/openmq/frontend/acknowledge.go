package frontend

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// The values of JMQAckType, and the JMQDeadReason of an expired message.
const (
	ackUndeliverable = 1
	ackDead          = 2
	deadExpired      = 1
)

// acknowledgement is an ACKNOWLEDGE outside a transaction, which is answered when all of its outcomes are applied.
type acknowledgement struct {
	r    *request
	left int
	lost bool // one of its messages was no longer the client's
}

// settlement is one consumer's part of an acknowledgement.
type settlement struct {
	ack  *acknowledgement
	left int
}

// outcomeOf returns what ACKNOWLEDGE does with its messages.
func outcomeOf(p *openmq.Packet) command.Disposition {
	kind, _ := p.Properties.Int("JMQAckType")
	if kind == ackUndeliverable {
		return gateway.Fail
	} else if kind != ackDead {
		return gateway.Accept
	}
	if reason, _ := p.Properties.Int("JMQDeadReason"); reason == deadExpired {
		// The broker's clock decides when it expires, and the queue's policy where it goes then.
		return command.Disposition{Outcome: command.Modified, UndeliverableHere: true}
	}
	return command.Disposition{Outcome: command.Rejected, Reason: "the Open MQ client could not deliver it"}
}

// readPairs reads the messages that a packet names into t.pairs. It closes the connection if they are malformed.
func (t *consumerTable) readPairs(p *openmq.Packet) (ok bool) {
	if cap(t.pairs) > gateway.MaxUnsettled {
		t.pairs = nil
	}
	var err error
	if t.pairs, err = openmq.ParseAcks(t.pairs[:0], p.Body); err != nil {
		t.c.fault(err.Error())
	}
	return err == nil
}

// takePairs removes the deliveries of t.pairs from their consumers, and passes each consumer's run of them to settle.
// It reports whether all were held.
func (t *consumerTable) takePairs(acked bool, settle func(k *consumer, list []*gateway.Delivery)) (all bool) {
	all = true
	for rest := t.pairs; len(rest) > 0; {
		id, list := rest[0].Consumer, t.deliveries[:0]
		k := t.byID[id]
		for ; len(rest) > 0 && rest[0].Consumer == id; rest = rest[1:] {
			if d := k.takeOne(rest[0].ID, acked); d != nil {
				list = append(list, d)
			} else {
				all = false
			}
		}
		t.deliveries = list
		if len(list) > 0 {
			settle(k, list)
			clear(list)
			k.endIfIdle()
		}
	}
	return all
}

// takeOne removes and returns a held delivery. It returns nil if there is none, or k is nil.
func (k *consumer) takeOne(id openmq.SystemID, acked bool) *gateway.Delivery {
	if k == nil {
		return nil
	}
	d, ok := k.held[id]
	if ok && acked {
		k.lastAcked, k.ackedThrough = id, max(k.ackedThrough, d.number)
	}
	delete(k.held, id)
	return d.Delivery
}

func (t *consumerTable) onAcknowledge(r *request, p *openmq.Packet) {
	if !t.readPairs(p) {
		return
	}
	outcome := outcomeOf(p)
	if id := p.Items.Transaction; id != 0 {
		r.refuse(t.acknowledgeIn(id, outcome))
		return
	}
	ack := &acknowledgement{r: r}
	ack.lost = !t.takePairs(true, func(k *consumer, list []*gateway.Delivery) {
		if r.wanted {
			ack.left += len(list)
			k.settling = append(k.settling, settlement{ack, len(list)})
		}
		_ = k.gw.Settle(list, outcome, !r.wanted) // only annotations can be refused
	})
	ack.answerIfDone()
}

// Resolved is called in the order of the settlements.
func (k *consumer) Resolved(_ *gateway.Delivery, how gateway.Resolution) {
	if len(k.settling) == 0 {
		return
	}
	s := &k.settling[0]
	ack := s.ack
	if s.left--; s.left == 0 {
		k.settling = k.settling[:copy(k.settling, k.settling[1:])]
	}
	ack.left--
	ack.lost = ack.lost || how == gateway.Lost
	ack.answerIfDone()
}

func (a *acknowledgement) answerIfDone() {
	switch {
	case a.left > 0:
	case a.lost:
		a.r.refuse(notHeld())
	default:
		a.r.ok()
	}
}

func notHeld() *gateway.Refusal {
	return refusal(command.CondIllegalState, "a message had gone back to its queue before it was acknowledged, "+
		"for example in a failover, and is delivered again")
}

// acknowledgeIn adds the messages of t.pairs to a transaction. One that is not held dooms the transaction.
func (t *consumerTable) acknowledgeIn(id int64, outcome command.Disposition) *gateway.Refusal {
	tx, no := t.c.txs.find(id)
	if no != nil { // the client will not return what it has failed to acknowledge
		t.takePairs(true, func(k *consumer, list []*gateway.Delivery) { _ = k.gw.Settle(list, gateway.Fail, true) })
		return no
	}
	local, _ := tx.Port().(*transaction)
	all := t.takePairs(true, func(k *consumer, list []*gateway.Delivery) {
		if local != nil {
			local.consumer = k
		}
		_ = tx.Settle(k.gw, list, outcome, true)
	})
	if !all {
		tx.Fail(notHeld())
		return notHeld()
	}
	return nil
}

// onRedeliver returns messages to their queues, for a recover or a rollback. Those that are acknowledged in a
// transaction are no longer held, and return with its rollback.
func (t *consumerTable) onRedeliver(r *request, p *openmq.Packet) {
	if !t.readPairs(p) {
		return
	}
	outcome := gateway.Release
	if p.Properties.Bool("JMQSetRedelivered") {
		outcome = gateway.Fail
		tx, _ := p.Properties.Long("JMQTransactionID")
		for _, pair := range t.pairs {
			if k := t.byID[pair.Consumer]; k != nil {
				k.lastRecovered = pair.ID
				// The client restarts the session before ROLLBACK, so later messages would overtake the transaction's.
				if t.c.isOurs(tx) && k.s.stopped {
					k.s.awaitRollback(tx)
				}
			}
		}
	}
	t.takePairs(false, func(k *consumer, list []*gateway.Delivery) { _ = k.gw.Settle(list, outcome, true) })
	r.ok()
}
