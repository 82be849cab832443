package bridge

import (
	"errors"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A message that a bridge holds cannot expire, be purged or go to another consumer. So the pump gives the messages that
// a full target leaves waiting back to their source, and then takes one at a time until the target stores it. Another
// kind of source gets nothing back, because it may count that as a failure or change the order.

// intake says whether the pump takes messages from its source.
type intake uint8

const (
	taking    intake = iota
	returning        // it takes its credit back, and then releases the messages that it has not sent
	waiting          // for the target's credit, or for the next attempt
	probing          // it takes messages again, but the target has stored none yet
)

var (
	errNoCredit = errors.New("target: it takes no messages now, so it is probably full")
	released    = &amqp.Released{}
)

// giveBack starts to return the messages that have not been sent, if the source allows that.
func (p *pump) giveBack() {
	if p.r.peers[Source].oncemq {
		p.intake = returning
		p.limit = 1
	}
}

// regulate advances the intake, and notes whether the target is full. It returns when it has more to do, or zero.
func (p *pump) regulate(now time.Time) (due time.Time) {
	elapsed := func(t time.Time) bool {
		if now.Before(t) {
			due = earliest(due, t)
		}
		return !now.Before(t)
	}
	hasCredit := p.r.sender.HasCredit()
	hasUnsent := p.sent < len(p.queue)
	paused := p.r.memory.paused
	if !hasCredit && (hasUnsent || paused || p.intake == waiting) && elapsed(p.changed.Add(blockedAfter)) {
		p.r.b.note(command.BridgeBlocked, errNoCredit)
	}
	if !hasCredit && hasUnsent && elapsed(p.queue[p.sent].delivery.Arrived.Add(blockedAfter)) {
		p.giveBack()
	}
	if paused && p.settling > 0 && p.intake != waiting { // the source's answer is behind messages that have no memory
		p.giveBack()
	}
	if p.intake == returning {
		p.dropUnsent()
	}
	// With any credit left, a released message would come back after newer ones.
	if p.intake == returning && p.r.receiver.CloseWindow() {
		p.release(func(*item) bool { return true })
		if !hasUnsent {
			p.intake = waiting
			return p.regulate(now)
		}
	}
	if p.intake == waiting && hasCredit && elapsed(p.retryAt) {
		p.intake = probing
		p.changed = now
	}
	if p.intake == probing && len(p.queue) == 0 && elapsed(p.changed.Add(blockedAfter)) {
		p.intake = taking // the messages that were waiting have gone, and watch finds out why
	}
	return due
}

// dropUnsent frees the memory of the messages that are about to be released.
func (p *pump) dropUnsent() {
	for _, x := range p.queue[p.sent:] {
		x.delivery.DropPayload()
		x.sections = message.Sections{}
		p.bytes -= x.size
		x.size = 0
	}
}

// release returns the chosen messages to the source, of those that have not been sent.
func (p *pump) release(chosen func(*item) bool) {
	for _, x := range p.queue[p.sent:] {
		if x.settling == nil && chosen(x) {
			p.settle(x, released)
		}
	}
}

// settle leaves a message at the source with an outcome. It stays in the queue until the source has confirmed that.
func (p *pump) settle(x *item, outcome amqp.DeliveryState) {
	x.settling = x.delivery.Settle(outcome)
	p.settling++
}

// dropSettled removes the messages whose outcome the source has confirmed.
func (p *pump) dropSettled() (err error) {
	if p.settling == 0 {
		return nil
	}
	p.queue = slices.DeleteFunc(p.queue, func(x *item) bool {
		if x.settling == nil || !x.settling.Done() {
			return false
		}
		if err == nil {
			err = at(Source, x.settling.Err())
		}
		p.settling--
		p.bytes -= x.size
		return true
	})
	return err
}
