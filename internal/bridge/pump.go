package bridge

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// The limits on the messages in flight.
const (
	// maxWindow fills a line of 50 ms at 100,000 messages a second. foreignWindow applies if an end is another kind of
	// broker. It limits the duplicates after a failure, and stays far below the 20,000 duplicate IDs of a queue.
	maxWindow     = 10_000
	foreignWindow = 1_000
	// windowBytes sets the window by the size of recent messages. Credit cannot be taken back in time, so larger
	// messages wait in the socket: see memory.go.
	windowBytes = 16 << 20
)

// returnTime is how long another kind of source gets to put an earlier run's messages back in their places.
// Artemis does that after it has let the next connection in, and gives no sign of it.
const returnTime = 2 * time.Second

var (
	errWithdrawn = errors.New("withdrawn")
	errNoReason  = errors.New("it has rejected a message without a reason, as RabbitMQ does if the queue is full")
	accepted     = &amqp.Accepted{}
)

// item is a message that the source has delivered.
type item struct {
	*crossing
	delivery *client.Delivery
	number   uint64
	send     *client.Send       // its latest attempt, or nil
	settling *client.Settlement // set while the source takes it back or makes it a dead letter
	// lastReturn is set if the source will take it back this time, but would drop it the next time.
	lastReturn bool
	// firstDelivery is set if another kind of source says that no consumer has had it before.
	firstDelivery bool
}

// pump moves messages in order, with many in flight. It acknowledges each at the source once the target has stored it.
type pump struct {
	r        *run
	messages *translator
	// queue has the unsettled messages, oldest first.
	queue []*item
	// sent counts the messages at the front of queue that have been passed to the target, so sent <= len(queue).
	sent  int
	bytes int
	// settling counts the messages in queue whose settling is set. None of them has been sent.
	settling int
	intake   intake
	left     leftBehind
	attempt  attempt
	// stored is the number of the last message that the target has, and numbered that of the last from the source.
	// Each send names the number before its own, which for the first in queue is stored.
	stored, numbered uint64
	// limit is how many messages may await the target's answer. After a refusal it starts again at 1, so that a
	// series of refused messages does not send the whole window again each time.
	limit          int
	refusals       int  // in a row
	rewinding      bool // the first message was refused, and later ones still await their answers
	retryAt        time.Time
	creditAt       time.Time // when the source gets its first credit
	changed        time.Time // when the first message left the queue, or the queue was no longer empty
	probe          probe
	browserRefused bool      // the source does not let probes browse
	halt           error     // why the bridge must halt, or nil
	due            time.Time // when step has work without any input
}

func newPump(r *run, now time.Time) *pump {
	p := &pump{r: r, messages: newTranslator(r), stored: r.last, numbered: r.last, limit: maxWindow, changed: now}
	if !r.peers[Source].oncemq {
		p.creditAt = now.Add(returnTime)
	}
	p.attempt.keepsRejected = r.b.cfg.SourceKeepsRejected
	if r.peers[Source].limitsDeliveries() {
		p.intake = waiting // a message that cannot be passed on would only use up its deliveries
		r.b.singly[Source] = max(r.b.singly[Source], 1)
	}
	return p
}

// step moves what it can. finished is set if nothing is in flight, and the bridge is stopping or its source is empty.
func (p *pump) step(now time.Time) (finished bool, err error) {
	b := p.r.b
	if err := cmp.Or(at(Source, p.r.receiver.Err()), at(Target, p.r.sender.Err()), p.receive(now)); err != nil {
		return false, err
	}
	if err := p.dropSettled(); err != nil {
		return false, err
	}
	for len(p.queue) > 0 && p.settleFirst(now) {
	}
	if p.halt != nil {
		return false, p.halt
	}
	if !b.stopBy.IsZero() {
		p.due = time.Time{}
		return p.sent == 0, nil
	}
	if now.Before(p.creditAt) {
		p.due = p.creditAt
		return false, nil
	}
	p.send(now)
	due := p.regulate(now)
	if p.intake == returning || p.intake == waiting {
		p.due = due
		return false, nil
	}
	if granted, err := p.beginAttempt(now); !granted {
		return false, err
	}
	p.r.receiver.SetWindow(p.window())
	if err := p.count(now); err != nil {
		return false, at(Source, err)
	}
	finished = p.watch(now)
	p.due = earliest(p.due, due)
	return finished, nil
}

// window returns how many messages the pump may hold.
func (p *pump) window() int {
	b := p.r.b
	if b.singly[Source] > 0 {
		return 1
	}
	window := maxWindow
	if !p.r.numbered() {
		window = foreignWindow
	}
	bytes := int64(windowBytes)
	if b.cfg.FairShare != nil {
		bytes = min(bytes, b.cfg.FairShare())
	}
	return min(window, p.limit, max(2, int(bytes)/b.size))
}

// receive takes the source's deliveries.
func (p *pump) receive(now time.Time) error {
	b := p.r.b
	for d := p.r.receiver.Take(); d != nil; d = p.r.receiver.Take() {
		if len(p.queue) == 0 {
			p.changed = now
		}
		p.numbered++
		if p.r.numbered() {
			if len(d.Tag()) != numberedTag {
				return at(Source, client.ErrBadReply)
			}
			p.numbered = binary.BigEndian.Uint64(d.Tag()[numberedTag-8:])
		}
		x := &item{crossing: p.messages.read(d), delivery: d, number: p.numbered}
		p.countDelivery(x)
		p.queue = append(p.queue, x)
		b.size = max(1, x.size, b.size-b.size/8)
		p.bytes += x.size
	}
	return nil
}

// send passes messages to the target while that gives credit, so that their TTL is current. It stops at one that must
// stay at the source: once a later number has crossed, the source takes every earlier message that it still holds for
// one that has crossed too.
func (p *pump) send(now time.Time) {
	for !p.rewinding && p.intake != returning && !now.Before(p.retryAt) && p.sent < min(len(p.queue), p.limit) {
		x, after := p.queue[p.sent], p.stored
		if x.dead != nil || x.settling != nil || p.awaitsNewCount(x, now) || !p.r.sender.HasCredit() {
			return
		}
		if x.expired(now) {
			p.release(func(x *item) bool { return x.expired(now) }) // the source's expiry-address applies
			return
		}
		if p.sent > 0 {
			if p.goesAlone(x) || p.goesAlone(p.queue[p.sent-1]) {
				return
			}
			after = p.queue[p.sent-1].number
		}
		if p.r.peers[Target].oncemq {
			x.send = p.r.sender.SendStep(p.messages.write(x.crossing, now), x.number, after)
		} else {
			x.send = p.r.sender.Send(p.messages.write(x.crossing, now))
		}
		p.sent++
	}
}

// settleFirst acts on the answer to the oldest message, and reports whether there is more to do.
func (p *pump) settleFirst(now time.Time) bool {
	b, x := p.r.b, p.queue[0]
	switch {
	case x.settling != nil:
		return false
	case x.dead != nil && x.echo:
		x.delivery.SettleUnconfirmed(accepted)
	case x.dead != nil && p.sourceDropsRejected():
		p.noteRefused(x, x.dead)
		if !p.left.add(x) {
			return false
		}
		b.note(b.status.State, p.left.err())
	case x.dead != nil && p.r.peers[Source].oncemq:
		b.note(b.status.State, deadLetterError(x.dead))
		p.settle(x, p.rejection(x.dead))
		return false
	case x.dead != nil:
		b.note(b.status.State, fmt.Errorf("a message was rejected: look for it among the source's dead letters: %w", x.dead))
		x.delivery.SettleUnconfirmed(p.rejection(x.dead))
	case x.send == nil || !x.send.Done():
		return false
	case x.send.Err() != nil:
		return p.rewind(now)
	default:
		x.delivery.SettleUnconfirmed(accepted)
		p.stored = x.number
		p.sent--
		p.limit = min(p.limit+1, maxWindow)
		p.refusals = 0
		b.failures = 0
		b.singly[Target] = max(0, b.singly[Target]-1)
		if x.otherUser && b.userIDs == userIDsUntried {
			b.userIDs = userIDsAllowed
		}
		if p.intake == probing {
			p.intake = taking
		}
		b.note(command.BridgeRunning, nil)
	}
	p.queue[0] = nil
	p.queue = p.queue[1:]
	p.bytes -= x.size
	p.changed = now
	return true
}

// rewind handles the refusal of the oldest message, and reports whether all later ones have been answered. OncemQ
// refuses them too, but another broker may have stored some.
func (p *pump) rewind(now time.Time) bool {
	inFlight := p.queue[:p.sent]
	for _, x := range slices.Backward(inFlight) {
		if !x.send.Done() && (x.send.Transmitted() || !x.send.Withdraw(errWithdrawn)) {
			p.rewinding = true
			return false
		}
	}
	first := p.queue[0]
	if err := first.send.Err(); isFinal(err) {
		errors.As(err, &first.dead)
	} else {
		if said := brokerError(err); said != nil && said.Description == client.NoReason {
			err = errNoReason
		}
		p.r.b.note(command.BridgeBlocked, at(Target, err))
		p.retryAt = now.Add(p.r.b.backoff(p.refusals))
		p.refusals++
		p.noteRefused(first, err)
		p.giveBack()
	}
	p.queue = slices.DeleteFunc(p.queue, func(x *item) bool {
		stored := x.send != nil && x.send.Err() == nil
		x.send = nil
		if stored {
			x.delivery.SettleUnconfirmed(accepted)
			p.bytes -= x.size
		}
		return stored
	})
	p.sent = 0
	p.limit = 1
	p.rewinding = false
	p.changed = now
	return true
}

// isFinal reports whether the target would refuse the message again, whatever becomes of its queue or its users.
func isFinal(err error) bool {
	var refusal *amqp.Error
	if !errors.As(err, &refusal) {
		return false
	}
	switch refusal.Condition {
	case amqp.ErrCondMessageSizeExceeded, amqp.ErrCondDecodeError, amqp.ErrCondInvalidField, command.CondPrecondition:
		return true
	}
	return false
}
