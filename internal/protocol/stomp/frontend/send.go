package frontend

import (
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// smallMessage is the size in bytes of the largest message whose buffers a connection keeps for reuse.
const smallMessage = 64 << 10

// sender stores a connection's messages through one anonymous producer. It implements gateway.ProducerPort.
//
// STOMP has no credit. A message for which the producer has none waits here, and the socket is not read meanwhile.
type sender struct {
	c *conn
	// gw is added with the first message, so that a client that only consumes uses no link for it.
	gw     *gateway.Producer
	credit uint32
	sent   uint64
	// waiting is the message that lacks credit, if its Receipt is set. waitingIn is its transaction, or nil.
	waiting   gateway.Message
	waitingIn *transaction
	large     largeStage
	// waitEnd is when the latest SEND stops waiting for credit, or zero for never.
	waitEnd time.Time

	message jms.Message
	stored  []byte
}

// largeStage is how far a large SEND has come. It waits for credit before its body is read, and not again afterwards.
// Otherwise the senders to a full queue would tie up the node's memory.
type largeStage uint8

const (
	largeNone largeStage = iota
	largeWaiting
	largeCredited
)

// onPartial looks at a frame that is not complete. It leaves any refusal to onSend.
func (s *sender) onPartial(f *stomp.Frame) {
	if s.c.in.Partial() < smallMessage/2 || s.large != largeNone || f.Command != "SEND" || s.c.session == nil {
		return
	}
	to, no := s.c.resolve(f.Get("destination"), f.Get("destination-type"))
	if no == nil && s.limitWait(f) == nil && s.aim(strings.Clone(to.address)) == nil {
		s.large = largeWaiting
		s.resume()
	}
}

// aim prepares the producer for a message to an address.
func (s *sender) aim(address string) (no *gateway.Refusal) {
	if s.gw == nil {
		s.gw, no = s.c.session.AddProducer(gateway.ProducerOptions{Name: "stomp"}, s)
	}
	if no == nil {
		s.gw.Aim(address)
	}
	return no
}

func (s *sender) onSend(r *request, f *stomp.Frame) (no *gateway.Refusal) {
	c, text := s.c, f.Get("destination")
	if c.extended {
		r.send = c.txs.countSend(f)
	}
	if text == "" {
		return refusal(command.CondInvalid, "SEND needs the header destination")
	}
	to, no := c.resolve(text, f.Get("destination-type"))
	switch {
	case no != nil:
		return no
	case to.address == gateway.AddressOutcome:
		return c.txs.onQuestion(r, f)
	case to.address == addressNext && c.extended:
		return c.subs.onNext(r, f)
	case to.address == gateway.AddressOutbox && c.extended:
		if no = c.gw.ReportBlocked(string(f.Body)); no == nil {
			r.ok()
		}
		return no
	}
	m := gateway.Message{Receipt: r, Disposal: c.sendArguments(f, to)}
	address := strings.Clone(to.address)
	if to.queue != "" && (to.queue != to.address || to.routing == command.Multicast) {
		address += "::" + to.queue
		to.address = to.queue
	}
	if m.To, no = c.gw.Route(address, to.routing); no != nil {
		r.counted = f.Get("transaction") != "" && blameless(no)
		return no
	}
	// A requester that has left must not end its responder's connection. An extended client marks its replies.
	m.To.DropIfGone = !c.extended || f.Is("oncemq-drop-if-gone")
	tx, no := c.txs.of(f)
	if no == nil {
		no = s.encode(&m, f, to)
	}
	if no == nil {
		no = s.limitWait(f)
	}
	if no == nil {
		no = s.aim(m.To.Name())
	}
	if no == nil {
		if s.large == largeCredited {
			s.credit = max(s.credit, 1)
		}
		s.waiting, s.waitingIn = m, tx
		s.resume()
	}
	return no
}

// encode sets the payload of m, which stays valid until the next call.
func (s *sender) encode(m *gateway.Message, f *stomp.Frame, to destination) *gateway.Refusal {
	c, view := s.c, &s.message
	if c.extended {
		if err := stomp.CheckSections(f.Body); err != nil {
			return invalid(err)
		}
		if f.Is("oncemq-outbox") {
			s.keep(m, f, stomp.MarkFromOutbox(f.Body))
		} else {
			s.keep(m, f, append(s.stored[:0], f.Body...))
		}
		return nil
	}
	if err := f.ToMessage(view, c.gw.ClusterTime().UnixMilli()); err != nil {
		return invalid(err)
	}
	view.To = to.stored(view)
	s.sent++
	if view.MessageID == nil {
		id := strconv.AppendUint(append(view.Scratch(), "ID:stomp-"...), uint64(c.gw.ID()), 16)
		view.MessageID = view.Commit(strconv.AppendUint(append(id, '-'), s.sent, 10))
	}
	if text := f.Get("reply-to"); text != "" {
		replyTo, no := c.resolve(text, "")
		if no != nil || replyTo.queue != "" { // only its reader has to understand it
			replyTo = destination{address: text}
		} else if no = c.subs.awaitReplies(text, replyTo); no != nil {
			return no
		}
		view.ReplyTo = replyTo.stored(view)
	}
	s.keep(m, f, view.Append(s.stored[:0]))
	view.Reset()
	return nil
}

// keep gives m the payload that was made from f, and keeps a small buffer for the next message.
func (s *sender) keep(m *gateway.Message, f *stomp.Frame, payload []byte) {
	m.Payload = payload
	f.Body = nil // the gateway is about to make another copy
	if len(m.Payload) <= smallMessage {
		s.stored = m.Payload
	} else {
		s.stored, m.Owned = nil, true
	}
}

func (s *sender) starved() bool {
	return s.credit == 0 && (s.waiting.Receipt != nil || s.large == largeWaiting)
}

// resume sends the waiting message if there is credit for it.
func (s *sender) resume() {
	if s.large == largeWaiting && s.credit > 0 {
		s.large = largeCredited
	}
	m, tx := s.waiting, s.waitingIn
	if m.Receipt == nil || s.credit == 0 || s.c.ending() {
		return
	}
	s.waiting, s.waitingIn = gateway.Message{}, nil
	s.credit--
	if tx != nil {
		tx.gw.Send(s.gw, m)
	} else {
		s.gw.Send(m)
	}
}

func (*sender) Opened(*command.SenderOpened)  {}
func (s *sender) Refused(no *gateway.Refusal) { s.Ended(no) }
func (s *sender) Ended(no *gateway.Refusal)   { s.c.Closed(no, false) } // its sends get no answers any more
func (s *sender) Credit() uint32              { return s.credit }
func (s *sender) SetCredit(n uint32)          { s.credit = n }
func (*sender) Unsettled() int                { return 0 } // output.full limits them
func (*sender) Partial() (command.TxID, bool) { return command.TxID{}, false }

func (*sender) Accepted(receipt any, _ *gateway.Tx) { receipt.(*request).ok() }

func (s *sender) Rejected(receipt any, tx *gateway.Tx, no *gateway.Refusal) {
	r := receipt.(*request)
	if tx != nil {
		r.counted = blameless(no)
		if cause, early := tx.RolledBack(); early {
			// The rollback counts only against the messages that the transaction has acknowledged by now.
			r.counted = cause.Reason != command.ReasonTooLarge || s.c.txs.hasAcked(tx)
			no = s.c.rolledBack(cause)
		}
	}
	r.finish(no)
}

// blameless reports whether a refusal is due to the state of an address. As in a failed commit, that does not count
// against the worker's message. Otherwise one missing permission would turn a whole queue into dead letters.
func blameless(no *gateway.Refusal) bool {
	return no.Condition == command.CondUnauthorized || no.Condition == command.CondNotFound ||
		no.Condition == command.CondDeleted || no.Condition == command.CondLimit
}
