package client

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// NoReason is the description of the error that stands in for a rejection that had none.
const NoReason = "rejected without a reason"

// errReleased is the result of a send that the broker returned without storing it.
var errReleased = errors.New("oncemq: the broker released the message without storing it: send it again")

// Send is one message of a Sender. A send is plain if it belongs to no transaction. It is transmitted once it
// has been passed to package engine, which implements AMQP, and written once its first frame has been handed
// out for the socket.
type Send struct {
	// Op ends with the outcome of a plain send. A send in a transaction normally ends with that transaction,
	// without the event Finished.
	Op

	sender      *Sender
	tx          *Tx
	request     *Request // if set, the request encodes the payload again for each transmission
	payload     [1][]byte
	tag         []byte // if set, it replaces the number as the delivery-tag
	number      uint64 // the delivery-tag, by which the broker recognises a resend; 0 until assigned
	transfer    *engine.Delivery
	written     bool // it was written before a failover, so the broker may have stored it
	transmitted bool // it has been passed to the engine at least once
	listed      bool
	prev, next  *Send
}

func numberTag(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// onOutcome finishes a plain send if state is an outcome, and otherwise does nothing.
func (snd *Sender) onOutcome(x *Send, state amqp.DeliveryState) {
	var err error
	switch st := state.(type) {
	case *amqp.Accepted:
	case *amqp.Rejected:
		err = refusalError(st.Error)
	case *amqp.Released, *amqp.Modified:
		err = errReleased
	default:
		return
	}
	snd.session.client.gotReply = true
	snd.finish(x, err)
}

// refusalError copies the broker's error, so that the result does not keep the frame's memory. e may be nil.
func refusalError(e *amqp.Error) error {
	if e == nil {
		return &amqp.Error{Condition: amqp.ErrCondInternalError, Description: NoReason}
	}
	return withFull(&amqp.Error{Condition: e.Condition, Description: e.Description}, e)
}

// Send queues a plain send. The client keeps payload until the send ends or is withdrawn.
func (snd *Sender) Send(payload []byte) *Send {
	x := &Send{sender: snd}
	x.payload[0] = payload
	snd.enqueue(x)
	return x
}

// enqueue appends x to the sender's list of unfinished sends, and transmits it at once if it can. If the sender
// is unusable, it ends x instead.
func (snd *Sender) enqueue(x *Send) {
	if err := snd.checkUsable(); err != nil {
		x.sender = snd
		snd.session.client.finish(&x.Op, err)
		return
	}
	x.prev, x.listed = snd.last, true
	if snd.last == nil {
		snd.first = x
	} else {
		snd.last.next = x
	}
	snd.last = x
	if snd.nextToSend == nil {
		snd.nextToSend = x
	}
	if snd.nextToSend == x {
		snd.session.pump()
	}
}

// transmit passes x to the engine, and assigns its number if it has none. It returns false if the engine cannot
// take x now. A message that is too large is ended instead, and the result is then true, so that the caller
// continues with the next.
func (snd *Sender) transmit(x *Send) bool {
	if x.request != nil {
		x.payload[0] = x.request.encode()
	}
	fresh := x.number == 0
	if fresh {
		x.number = snd.lastNumber + 1
	}
	var tag [8]byte
	binary.BigEndian.PutUint64(tag[:], x.number)
	t := engine.Transfer{Tag: tag[:], Payload: x.payload[:]}
	if x.tag != nil {
		t.Tag = x.tag
	}
	if x.tx != nil {
		t.State = &x.tx.transferState
	}
	d, err := snd.link.Send(t)
	switch {
	case err == nil:
	case errors.Is(err, engine.ErrTooLarge):
		if fresh {
			x.number = 0
		}
		snd.failTooLarge(x)
		return true
	default:
		if fresh {
			x.number = 0
		}
		return false
	}
	snd.lastNumber = max(snd.lastNumber, x.number)
	d.Data = x
	x.transfer = d
	snd.nextToSend = x.next
	if x.tx == nil {
		snd.inFlight++
	} else {
		x.tx.unsent--
	}
	if !x.transmitted {
		x.transmitted = true
		snd.session.client.notifyQueued(x)
	}
	if snd.options.SendSettled {
		snd.finish(x, nil)
	}
	return true
}

// failTooLarge ends a send that exceeds the link's max-message-size. A transaction normally goes on without the
// send, because the caller gets the error. But if the send is being replayed to a node with a lower limit, the
// caller already believes that it is part of the transaction, which is therefore rolled back.
func (snd *Sender) failTooLarge(x *Send) {
	var err error = &amqp.Error{
		Condition:   amqp.ErrCondMessageSizeExceeded,
		Description: fmt.Sprintf("a message of %d bytes to %s: the node takes at most %d", len(x.payload[0]), snd.address, snd.link.Remote().MaxMessageSize),
	}
	tx := x.tx
	switch {
	case tx == nil && x.written:
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	case tx != nil && x.transmitted:
		snd.finish(x, err)
		tx.abort(err)
		return
	case tx != nil:
		tx.operations--
	}
	snd.finish(x, err)
}

// finish removes x from the sender's list and ends it with err.
func (snd *Sender) finish(x *Send, err error) {
	snd.unlink(x)
	snd.session.client.finish(&x.Op, err)
}

// unlink removes x from the sender's list, corrects the counters that include it, and drops its payload.
func (snd *Sender) unlink(x *Send) {
	if !x.listed {
		return
	}
	x.listed = false
	if x.transfer != nil && x.tx == nil {
		snd.inFlight--
	}
	if x.transfer == nil && x.tx != nil {
		x.tx.unsent--
	}
	if snd.nextToSend == x {
		snd.nextToSend = x.next
	}
	if x.prev == nil {
		snd.first = x.next
	} else {
		x.prev.next = x.next
	}
	if x.next == nil {
		snd.last = x.prev
	} else {
		x.next.prev = x.prev
	}
	x.prev = nil
	x.next = nil
	x.payload[0] = nil
}

// failUnsent ends the sends that the broker cannot have received.
func (snd *Sender) failUnsent(err error) {
	for x := snd.first; x != nil; {
		next := x.next
		if x.transfer == nil && !x.written {
			snd.finish(x, err)
		}
		x = next
	}
}

// Withdraw cancels a send whose caller has stopped waiting, and ends it with cause. It returns false, and does
// nothing, if the send has already ended, or if it is too late because the broker may have received the whole
// message.
func (x *Send) Withdraw(cause error) bool {
	if x.done || x.written || !x.listed {
		return false
	}
	if x.transfer != nil {
		if x.transfer.Sent() {
			return false
		}
		x.transfer.Abort() // the broker discards a transfer without its last frame
	}
	x.sender.finish(x, cause)
	return true
}

// CanResend reports whether a plain send has failed in a way that makes it safe and useful to send it again: it
// is certainly not stored, and the broker has not refused it.
func (x *Send) CanResend() bool {
	var refusal *amqp.Error
	return x.done && x.err != nil && !errors.Is(x.err, ErrUnknown) && !errors.As(x.err, &refusal)
}

// Queued reports whether the send has ever been passed to the engine, or has ended.
func (x *Send) Queued() bool { return x.transmitted || x.done }

// Transmitted reports whether the send has ever been passed to the engine.
func (x *Send) Transmitted() bool { return x.transmitted }
