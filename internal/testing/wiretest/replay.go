package wiretest

import (
	"slices"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// ErrInDoubt is the rollback that the client reports by itself, if a replay finds a one-phase commit unanswered.
var ErrInDoubt = openwire.Refuse(openwire.ClassTransactionRolledBack, "the commit is in doubt after a failover")

// tracker records the commands that a replay repeats. Acknowledgements are not among them.
type tracker struct {
	// objects opened the connection and its temporary destinations, sessions, producers and consumers.
	objects []openwire.Command
	// work has the steps and sends of the open transactions.
	work []openwire.Command
}

// track records a command, and reports whether the tracker is responsible for its replay.
func (t *tracker) track(command openwire.Command) bool {
	switch p := command.(type) {
	case *openwire.RemoveInfo:
		t.remove(p.Object)
		return true
	case *openwire.DestinationInfo:
		if p.Remove || !p.Destination.Kind.IsTemporary() {
			t.remove(p.Destination)
			return true
		}
	}
	switch id := transactionOf(command); {
	case objectOf(command) != nil:
		t.objects = append(t.objects, command)
	case isStep(command, openwire.TxBegin) || slices.ContainsFunc(t.work, belongsTo(id)):
		t.work = append(t.work, command)
	default:
		return false
	}
	return true
}

// answered forgets a transaction that has ended, and an object that was refused.
func (t *tracker) answered(command openwire.Command, err error) {
	if isStep(command, openwire.TxCommitOnePhase, openwire.TxCommitTwoPhase, openwire.TxRollback) {
		t.work = slices.DeleteFunc(t.work, belongsTo(transactionOf(command)))
	} else if err != nil {
		t.remove(objectOf(command))
	}
}

func (t *tracker) remove(object any) {
	t.objects = slices.DeleteFunc(t.objects, func(c openwire.Command) bool { return objectOf(c) == object })
}

// objectOf returns the ID or the destination that a command opens, or nil.
func objectOf(command openwire.Command) any {
	switch p := command.(type) {
	case *openwire.ConnectionInfo:
		return p.ID
	case *openwire.DestinationInfo:
		return p.Destination
	case *openwire.SessionInfo:
		return p.ID
	case *openwire.ProducerInfo:
		return p.ID
	case *openwire.ConsumerInfo:
		return p.ID
	}
	return nil
}

func transactionOf(command openwire.Command) openwire.TransactionID {
	switch p := command.(type) {
	case *openwire.TransactionInfo:
		return p.Transaction
	case *openwire.Message:
		return p.Transaction
	}
	return openwire.TransactionID{}
}

func belongsTo(id openwire.TransactionID) func(openwire.Command) bool {
	return func(c openwire.Command) bool { return transactionOf(c) == id }
}

func isStep(command openwire.Command, ops ...openwire.TransactionOp) bool {
	p, ok := command.(*openwire.TransactionInfo)
	return ok && slices.Contains(ops, p.Op)
}

// replay restores the connection after the broker's greeting. Commands keep their IDs.
func (c *Client) replay() {
	if len(c.tracker.objects) > 0 {
		c.Login.FailoverReconnect = true
		c.write(&openwire.ConnectionControl{FaultTolerant: true})
	}
	for _, command := range c.tracker.objects {
		c.restore(command)
	}
	for _, command := range slices.Clone(c.tracker.work) {
		if isStep(command, openwire.TxCommitOnePhase) {
			c.answer(command.Head().CommandID, nil, ErrInDoubt)
		}
	}
	for _, command := range c.tracker.work {
		c.write(command)
	}
	for _, waiting := range c.calls {
		if waiting.repeats {
			c.write(waiting.command)
		} else if !transactionOf(waiting.command).IsZero() {
			c.write(&openwire.Response{}) // the Java client writes its own record of the call by mistake
		}
	}
	c.connected = true
	blocked := c.blocked
	c.blocked = nil
	for _, resume := range blocked {
		resume()
	}
}

func (c *Client) restore(command openwire.Command) {
	consumer, ok := command.(*openwire.ConsumerInfo)
	if !ok || !c.PullOnly || consumer.Prefetch == 0 {
		c.write(command)
		return
	}
	stopped := *consumer
	stopped.Prefetch = 0
	c.write(&stopped)
	c.WhenConnected(func() {
		c.write(&openwire.ConsumerControl{
			Consumer: consumer.ID, Destination: consumer.Destination, Prefetch: consumer.Prefetch,
		})
	})
}
