package client

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// outlives reports whether a sender that the broker detached with e may attach again: its address is gone, but can
// come back. A temporary address never does, and a sender that was never attached fails NewSender.
func (snd *Sender) outlives(e *engine.Error) bool {
	if e == nil || !snd.Attaching.done || snd.address == "" ||
		strings.Contains(snd.address, "temp-queue:") || strings.Contains(snd.address, "temp-topic:") {
		return false
	}
	return e.AMQP.Condition == amqp.ErrCondResourceDeleted || e.AMQP.Condition == amqp.ErrCondNotFound
}

// suspend makes the sender dormant, and decides about its unfinished sends.
//
// The broker answers every send that it stored before it detaches a link with amqp:resource-deleted. The plain sends
// that are left were therefore not stored, and go over the next link in their order. They take new numbers, because
// the broker may remember the old ones as refused. A transaction that has sent to the deleted address cannot commit.
//
// amqp:not-found refuses an attach: the address is still missing, so all sends end.
func (snd *Sender) suspend(why *amqp.Error) {
	snd.dormant = true
	deleted := why.Condition == amqp.ErrCondResourceDeleted
	err := fmt.Errorf("sender to %s: %w", snd.address, refusal(why))
	var ending []*Send
	for x := snd.first; x != nil; x = x.succ {
		if !deleted || x.tx != nil && x.on != nil {
			ending = append(ending, x)
		} else if x.tx == nil {
			if x.on != nil {
				snd.handed--
			}
			x.on, x.written, x.number = nil, false, 0
		}
	}
	// No transfer may be handed over while transactions are rolled back, which pumps the session.
	snd.next = nil
	for _, x := range ending {
		switch {
		case !x.listed: // it ended with its transaction
		case x.tx != nil:
			x.tx.abort(err)
			snd.end(x, err)
		case x.written:
			snd.end(x, fmt.Errorf("%w: %w", ErrUnknown, err))
		default:
			snd.end(x, err)
		}
	}
	snd.next = snd.first
}
