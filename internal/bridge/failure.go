package bridge

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Another kind of broker may answer one bad message by ending the link or the connection. Trying the same again would
// harm all messages in flight: a source counts their deliveries and finally drops them, and a target stores them again.
// So after such a failure, a bridge moves one message at a time, which also finds the bad one.

// repeatedFailures is the delivery-count from which messages at the front of another broker's queue are taken singly.
const repeatedFailures = 2

// These errors halt a bridge, because further attempts would make RabbitMQ drop a message.
var (
	errUndeliverable = errors.New("RabbitMQ cannot convert a message to AMQP 1.0: take it out with an " +
		"AMQP 0-9-1 client, then run oncemq bridge reset")
	errLastDelivery = errors.New("a message has one delivery left before RabbitMQ drops it: let the target take " +
		"it, or take it out, then run oncemq bridge reset")
)

// sideError is the failure of one end.
type sideError struct {
	side Side
	err  error
}

func (e *sideError) Error() string { return fmt.Sprintf("%s: %v", e.side, e.err) }
func (e *sideError) Unwrap() error { return e.err }

func at(side Side, err error) error {
	if err == nil {
		return nil
	}
	return &sideError{side, err}
}

// brokerError returns the error with which a broker has ended a link, session or connection, or nil if err is another.
func brokerError(err error) *amqp.Error {
	if closed, ok := errors.AsType[*engine.Error](err); ok && closed.Remote {
		return &closed.AMQP
	}
	said, _ := errors.AsType[*amqp.Error](err)
	return said
}

// linkError returns why the link of one side has failed while it moved messages, or nil.
func (r *run) linkError(side Side) error {
	switch {
	case r.phase != moving:
		return nil
	case side == Source:
		return r.receiver.Err()
	}
	return r.sender.Err()
}

// fail learns from the error that ends the run, and returns the one to report. settled is set if the source has been
// given outcomes, which only an orderly close gets to it.
func (p *pump) fail(err error) (settled bool, _ error) {
	failed, ok := errors.AsType[*sideError](err)
	said := brokerError(err)
	switch {
	case !ok || p.r.peers[failed.side].oncemq || said == nil || said.Condition == amqp.ErrCondConnectionForced:
		return false, err
	case failed.side == Target:
		return true, p.targetFailed(said, err)
	}
	return false, p.sourceFailed(said, err)
}

func (p *pump) sourceFailed(said *amqp.Error, err error) error {
	b, source := p.r.b, &p.r.peers[Source]
	switch {
	case source.failedOnMessage(said) && b.singly[Source] > 0:
		return at(Source, fmt.Errorf("%w. It says: %w", errUndeliverable, said))
	case p.attempt.asking != nil:
		b.limitRefused = true
	case p.probe.counting && source.isArtemis():
		b.countRefused = true
	case source.limitsDeliveries():
		b.singly[Source] = foreignWindow
	}
	return err
}

// targetFailed settles all messages at the source. One that has broken the target on its own becomes a dead letter.
func (p *pump) targetFailed(said *amqp.Error, err error) error {
	defer p.r.receiver.Close() // it releases the others, which does not count as a failed attempt
	b := p.r.b
	var suspects []*item
	for _, x := range p.queue[:p.sent] {
		if x.send.Done() && x.send.Err() == nil {
			x.delivery.SettleUnconfirmed(accepted)
		} else {
			suspects = append(suspects, x)
		}
	}
	b.singly[Target] = max(b.singly[Target], len(suspects))
	switch {
	case len(suspects) != 1:
	case suspects[0].otherUser && b.userIDs != userIDsRefused && refusesUserID(said):
		b.userIDs = userIDsRefused
		return fmt.Errorf("user-ids now cross in the annotation %s: %w", annotationUserID, err)
	case isFinal(said) || p.r.peers[Target].failedOnMessage(said):
		suspects[0].delivery.SettleUnconfirmed(p.rejection(said))
		b.failures = 0
		return deadLetterError(said)
	}
	return err
}

// countDelivery reads how often the source has failed to deliver x. If x was taken on its own and has failed
// repeatedly, so is the next message, which may have been in flight with it, perhaps to another node.
func (p *pump) countDelivery(x *item) {
	if !p.r.peers[Source].limitsDeliveries() {
		return
	}
	h, _ := message.DecodeHeader(message.SplitHead(x.delivery.Payload).Header) // a malformed one counts as none
	x.firstDelivery = h.FirstAcquirer || (h.DeliveryCount == 0 && p.r.peers[Source].isArtemis())
	if m := p.r.management; m != nil && h.DeliveryCount > 0 {
		x.lastReturn = uint64(h.DeliveryCount)+1 == m.latest.dropsAfter
	}
	left := &p.r.b.singly[Source]
	staysSingle := h.DeliveryCount >= repeatedFailures && p.numbered-p.r.last < foreignWindow
	if *left > 1 || (*left == 1 && !staysSingle) {
		*left--
	}
}

// noteRefused halts the bridge if x, which cannot cross now, would not survive another run.
func (p *pump) noteRefused(x *item, why error) {
	if x.lastReturn {
		p.halt = fmt.Errorf("%w. It was refused: %s", errLastDelivery, why.Error())
	}
}

// goesAlone reports whether x must be the only message that awaits the target's answer.
func (p *pump) goesAlone(x *item) bool {
	b := p.r.b
	return b.singly[Target] > 0 || x.doubtful || (x.otherUser && b.userIDs == userIDsUntried)
}

// limitsDeliveries reports whether the broker may drop a message after too many lost connections. ActiveMQ Classic
// leaves that to its clients, and would spend a single credit on a message that it cannot convert.
func (p *peer) limitsDeliveries() bool { return !p.oncemq && !p.isClassic() }

func (p *pump) rejection(why *amqp.Error) *amqp.Rejected {
	return &amqp.Rejected{Error: &amqp.Error{
		Condition: why.Condition, Description: "bridge " + p.r.b.cfg.Name + ": " + oneLine(why.Description),
	}}
}

func deadLetterError(why *amqp.Error) error {
	return fmt.Errorf("a message became a dead letter at the source: %w", why)
}
