package client

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// survivesDetach reports whether a sender that the broker detached with the error e may attach again, because
// its address is gone but can come back. A temporary address never comes back. A sender that has never been
// attached fails instead, so that its creator learns of the missing address.
func (snd *Sender) survivesDetach(e *engine.Error) bool {
	if e == nil || !snd.Attaching.done || snd.address == "" ||
		strings.Contains(snd.address, "temp-queue:") || strings.Contains(snd.address, "temp-topic:") {
		return false
	}
	return e.AMQP.Condition == amqp.ErrCondResourceDeleted || e.AMQP.Condition == amqp.ErrCondNotFound
}

// suspend makes the sender dormant: it has no link until the next send attaches one. suspend also decides what
// becomes of the unfinished sends, depending on why the broker detached the link.
//
// With amqp:resource-deleted, the broker has first answered every send that it stored. The remaining sends
// outside transactions were therefore not stored, and are sent in order over the next link. They get new
// numbers, because the broker may remember the old ones as refused. A transaction that has sent to the deleted
// address is rolled back.
//
// With amqp:not-found, the broker has refused an attach. The address is still missing, so all sends fail.
func (snd *Sender) suspend(why *amqp.Error) {
	snd.dormant = true
	deleted := why.Condition == amqp.ErrCondResourceDeleted
	err := fmt.Errorf("sender to %s: %w", snd.address, refusalError(why))
	var ending []*Send
	for x := snd.first; x != nil; x = x.next {
		if !deleted || (x.tx != nil && x.transfer != nil) {
			ending = append(ending, x)
		} else if x.tx == nil {
			if x.transfer != nil {
				snd.inFlight--
			}
			x.transfer = nil
			x.written = false
			x.number = 0
		}
	}
	// Rolling back a transaction makes the session transmit waiting sends, so hide them until the loop is done.
	snd.nextToSend = nil
	for _, x := range ending {
		switch {
		case !x.listed: // it has already ended with its transaction
		case x.tx != nil:
			x.tx.abort(err)
			snd.finish(x, err)
		case x.written:
			snd.finish(x, fmt.Errorf("%w: %w", ErrUnknown, err))
		default:
			snd.finish(x, err)
		}
	}
	snd.nextToSend = snd.first
}
