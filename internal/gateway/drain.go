package gateway

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// drain is a client's request for all messages that are available now, up to its credit [4.6].
//
// To know that there are no more, the gateway needs a read barrier or a fence. A fence is an empty settlement whose
// answer shows that the connection's earlier commands are applied.
type drain struct {
	on    bool
	since time.Time
	// asked is set while a fence or barrier is in flight. sure is set when one has come back since the drain began and
	// since the replicated credit was last raised: every message accepted before the drain has then been considered.
	asked, sure bool
	// owed means that the state may still dispatch stored messages, for example because a selector has not seen them
	// all. Only a fence tells when that is over for this consumer.
	owed bool
	// turn numbers the drains. An answer for one drain proves nothing about messages that were accepted before
	// the next.
	turn uint32
	// fenceRecord is the number of the record with the fence in flight.
	fenceRecord uint64
}

// drainBarrier is a read barrier in flight, with the drain and the number of Allow commands that it follows.
type drainBarrier struct {
	consumer *Consumer
	turn     uint32
	allows   int
}

// Flow reports that the port's credit has changed. With drain, the port's Drained is called once every message that is
// available now has been delivered or the credit is used up. Without it, a drain in progress is cancelled.
func (k *Consumer) Flow(drain bool) {
	if k.Detached() {
		return
	}
	if drain {
		if !k.drain.on {
			k.c.await()
			k.drain.since = k.c.now
		}
		k.drain.on, k.drain.sure = true, false
		k.drain.turn++
	} else if k.drain.on {
		k.stopDrain()
	}
	if !drain {
		k.batch.delivered = 0
	}
	k.wake()
}

// Draining reports whether a drain is in progress.
func (k *Consumer) Draining() bool { return k.drain.on }

func (k *Consumer) stopDrain() {
	k.drain.on = false
	k.drain.sure = false
	k.drain.owed = false
	k.c.requests.due--
}

func (k *Consumer) endDrain() {
	k.stopDrain()
	k.port.Drained()
}

// stepDrain ends a drain or takes its next step.
func (k *Consumer) stepDrain() {
	if !k.drain.on {
		return
	}
	a, records := &k.replicated, &k.c.records
	switch {
	case k.port.Credit() == 0:
		k.endDrain()
	case k.outbox.queue.len() > 0 || k.drain.asked || a.withdrawing:
		// Queued messages go first. The consumer is marked dirty again afterwards.
	case k.batch.isFull(), a.messages == 0 && k.unsettledLeft() <= 0:
		k.endDrain() // it cannot take more
	case a.messages == 0 || a.bytes == 0:
		k.drain.sure = false // allow raises the replicated credit, with a fence, as soon as it may
	case k.drain.sure:
		k.endDrain()
	case k.drain.owed, a.confirmed < a.proposed, records.confirmed < records.unanswered:
		k.fence() // a barrier could end before the Allow is applied, or the messages that this client gave back
	case k.bridge != nil:
		k.fence() // its answer has the source's status
	default:
		k.barrier()
	}
}

func (k *Consumer) fence() {
	c := k.c
	k.drain.asked, k.drain.sure = true, false
	s := k.settleCommand(command.Disposition{Outcome: command.Accepted})
	s.Request = c.expect(request{
		effect: command.EffectSettled, answer: onFence, consumer: k, size: k.replicated.proposed, drain: k.drain.turn,
	})
	c.records.add(s)
	k.drain.fenceRecord = c.records.next()
}

func onFence(r request, e *command.Effect) {
	k := r.consumer
	k.c.records.confirmed = max(k.c.records.confirmed, k.drain.fenceRecord)
	if k.browser != nil {
		k.browser.onCaughtUp(true, r.drain)
		return
	}
	if k.bridge != nil {
		k.bridge.status = e.Source
	}
	k.drain.asked = false
	k.drain.owed = k.drain.on && e.Pending
	k.drain.sure = k.drain.on && !e.Pending && r.size == k.replicated.proposed && r.drain == k.drain.turn
	k.replicated.confirmed = max(k.replicated.confirmed, r.size)
	k.markDirty()
}

func (k *Consumer) barrier() {
	c := k.c
	k.drain.asked = true
	id := c.nextBarrier()
	c.out.barriers[id] = drainBarrier{k, k.drain.turn, k.replicated.proposed}
	done := c.opts.Barrier
	log := c.log
	browses := k.browser != nil
	log.Barrier(func(ok bool) { done(id, ok && (browses || !log.Owes())) })
}

func (o *outflow) onBarrier(id uint64, ok bool) {
	b, known := o.barriers[id]
	delete(o.barriers, id)
	if !known || o.c.phase == phaseOver {
		return
	}
	k := b.consumer
	if k.browser != nil {
		k.browser.onCaughtUp(ok, b.turn)
		return
	}
	k.drain.asked = false
	if k.drain.on {
		k.drain.sure, k.drain.owed = ok && b.turn == k.drain.turn && b.allows == k.replicated.proposed, !ok
	}
	k.markDirty()
}
