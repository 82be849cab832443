package sim

import (
	"errors"
	"slices"

	"github.com/oncemq/oncemq/internal/client"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// requests is the queue of a service that replies to temporary queues.
const requests = "requests"

// requester sends requests and takes the replies from a temporary queue, which is replaced with every connection. A
// request is stored at most once (K3), its reply is its own (K2), and no temporary queue is left at the end (K10).
type requester struct {
	*goClient
	q    *client.Requester
	left int // requests to be sent
}

// startRequests starts a requester and the service.
func (w *workload) startRequests() {
	w.watchQueue(requests, queueRules{})
	x := &requester{left: 40}
	x.goClient = w.newGoClient("requester", false, func() {
		x.q = x.k.c.NewRequester(requests)
		x.k.then(&x.q.Opening, x.think)
	})
	service := w.newConsumer("service", requests, 1_000)
	service.pace = w.knobs.think
	r := &responder{goClient: service.goClient}
	service.handle = r.reply
	w.jobs = append(w.jobs, x, service)
}

func (x *requester) think() {
	x.a.soon(0, 6*x.w.knobs.think, func() {
		if x.left == 0 || x.w.windingDown || x.ended() || x.q.Opening.Err() != nil {
			return
		}
		x.left--
		x.request()
		x.think()
	})
}

func (x *requester) request() {
	w := x.w
	m := w.checker.newMessage(requests)
	m.begun = true
	w.ops++
	r := x.q.Request(m.payload())
	x.k.then(&r.Op, func() {
		switch err := r.Err(); {
		case err == nil:
			w.count("reply in a temporary queue")
			m.sent = done
			if got := w.checker.identified(x.a.name, requests, r.Reply); got != nil && got != m {
				w.fail("K2", "the reply to %s is the one to %s", m.id, got.id)
			}
		case errors.Is(err, client.ErrUnknown):
			w.count("reply lost with its temporary queue")
		default:
			m.sent = undone
		}
	})
}

// over doesn't wait for replies: the service may have ended.
func (x *requester) over() bool    { return x.ended() || x.s.Opening.Done() }
func (x *requester) about() string { return x.a.name + " sends requests" }

// responder is the sending half of the service.
type responder struct {
	*goClient
	relay *client.Sender
}

// reply sends a request's body back. It may only be refused because the temporary queue is gone.
func (r *responder) reply(d *client.Delivery, m *message) {
	sections, err := msgcodec.ParseSections(d.Payload, msgcodec.Limits{})
	var request msgcodec.Properties
	if err == nil {
		request, err = msgcodec.DecodeProperties(sections.Properties, msgcodec.Limits{})
	}
	if err != nil {
		r.w.fail("K2", "the properties of request %s can't be read: %v", m.id, err)
		return
	}
	if !slices.Contains(r.w.replyQueues, request.ReplyTo) {
		r.w.replyQueues = append(r.w.replyQueues, request.ReplyTo)
	}
	if r.relay == nil || r.relay.Err() != nil {
		r.relay = r.s.NewSender("", "")
	}
	r.w.ops++
	x := r.relay.Send(m.encode(&msgcodec.Properties{To: request.ReplyTo, CorrelationID: request.CorrelationID}))
	r.k.then(&x.Op, func() {
		var refused *amqp.Error
		switch {
		case !errors.As(x.Err(), &refused) || errors.Is(x.Err(), client.ErrUnknown):
		case refused.Condition == amqp.ErrCondNotFound:
			r.w.count("reply to a deleted temporary queue")
		case refused.Condition == amqp.ErrCondUnauthorizedAccess || refused.Condition == amqp.ErrCondNotAllowed:
			r.w.fail("K6", "the reply to %s is refused: %v", m.id, refused)
		}
	})
}
