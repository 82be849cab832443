package client

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
)

// errReplyLost is why a request has no reply although its connection was lost and another is there: its temporary queue went with the former.
var errReplyLost = errors.New("oncemq: the connection was lost before the reply arrived")

// Requester sends requests to one address and finds their replies, over a session and a temporary queue of its own.
//
// Invariant: a request is stored at most once, under the reply-to of the connection that it was stored over. One that was not stored when its connection was lost is
// sent over the next, with the reply-to of that.
type Requester struct {
	// Opening ends when requests can be sent.
	Opening Op

	client  *Core
	session *Session
	out     *Sender
	replies *Receiver
	name    string     // begins the ids of its messages
	open    []*Request // without an answer, by rising number
	made    uint64
	life    uint64 // counts lost connections: a reply-to holds for one
	err     error
}

// Request is one request of a Requester.
type Request struct {
	// Op ends with the reply, or an error: ErrUnknown where the request may have been answered, and nobody will say.
	Op
	// Reply is the answer's sections; the application's for ever.
	Reply []byte

	of          *Requester
	number      uint64
	front, tail []byte // of the message, around its properties
	properties  message.Properties
	send        *Send
	life        uint64 // whose reply-to it was sent with
}

// NewRequester begins to make one that sends to address.
func (c *Core) NewRequester(address string) *Requester {
	q := &Requester{client: c}
	s := c.OpenSession(false)
	q.session, q.name = s, hex.EncodeToString(s.nonce[:])+"-"
	s.Opening.whenDone(func() {
		if s.Opening.err != nil {
			q.fail(s.Opening.err)
			return
		}
		// The sender goes first, so that the broker can exempt the queue for its own replies from the user's quota.
		q.out = s.NewSender(address, "")
		q.replies = s.Receive(Source{Temporary: true, Settled: true, Prefetch: maxHeld})
		q.replies.requester = q
		q.replies.Attaching.then, q.out.Attaching.then = q.attached, q.attached
		q.attached()
	})
	return q
}

// attached: one of the links is there, or refused.
func (q *Requester) attached() {
	if q.out == nil {
		return
	}
	for _, at := range []*Op{&q.replies.Attaching, &q.out.Attaching} {
		if at.done && at.err != nil {
			q.fail(at.err)
			return
		}
	}
	if q.replies.Attaching.done && q.out.Attaching.done {
		q.client.finish(&q.Opening, nil)
	}
}

// fail ends the requester, and all that waits for a reply.
func (q *Requester) fail(err error) {
	if q.err != nil {
		return
	}
	q.err = err
	q.client.finish(&q.Opening, err)
	open := q.open
	q.open = nil
	for _, x := range open {
		x.end(x.doubt(err))
	}
	q.session.Close()
}

// Close ends the requester. Closing of its session tells when that is done.
func (q *Requester) Close() *Op {
	q.fail(ErrClosed)
	return &q.session.Closing
}

// Request sends a message, whose message-id, correlation-id and reply-to are made here. It keeps payload.
func (q *Requester) Request(payload []byte) *Request {
	x := &Request{of: q}
	s, err := message.ParseSections(payload, message.Limits{})
	if err == nil {
		x.properties, err = message.DecodeProperties(s.Properties, message.Limits{})
	}
	if err == nil {
		err = q.err
	}
	if err != nil {
		q.client.finish(&x.Op, err)
		return x
	}
	x.tail = s.Rest[len(s.MessageAnnotations)+len(s.Properties):]
	x.front = payload[:len(payload)-len(x.tail)-len(s.Properties)]
	q.made++
	x.number = q.made
	q.open = append(q.open, x)
	x.send = &Send{sender: q.out, request: x}
	x.send.then = x.sent
	q.out.put(x.send)
	return x
}

// ready says that a reply would find its way.
func (q *Requester) ready() bool { return q.replies.link != nil && q.replies.link.Attached() }

// message is the request as it is sent now.
func (x *Request) message() []byte {
	q := x.of
	x.life = q.life
	id := q.name + strconv.FormatUint(x.number, 10)
	x.properties.MessageID, x.properties.CorrelationID, x.properties.ReplyTo = id, id, q.replies.address
	b := make([]byte, 0, len(x.front)+len(x.tail)+256)
	return append(message.AppendProperties(append(b, x.front...), &x.properties), x.tail...)
}

// sent: the request is stored, or never will be.
func (x *Request) sent() {
	x.front, x.tail = nil, nil
	switch {
	case x.done:
	case x.send.err != nil:
		x.end(x.send.err)
	case x.life != x.of.life:
		x.end(fmt.Errorf("%w: %w", ErrUnknown, errReplyLost))
	}
}

// lost: the connection is gone, and the temporary queue. What is stored gets no reply any more; of what was not answered the next connection tells.
func (q *Requester) onDisconnect() {
	q.life++
	for _, x := range slices.Clone(q.open) {
		if x.send.done {
			x.end(fmt.Errorf("%w: %w", ErrUnknown, errReplyLost))
		}
	}
}

// take reads the replies that have come. The core calls it for the requester's receiver instead of telling the driver.
func (q *Requester) take() {
	for d := q.replies.Take(); d != nil; d = q.replies.Take() {
		if x := q.asked(d.Payload); x != nil {
			x.Reply = d.Payload
			x.end(nil)
		}
	}
	if q.replies.err != nil {
		q.fail(q.replies.err)
	}
}

// asked is the request that a message answers, nil where nobody waits for it any more.
func (q *Requester) asked(reply []byte) *Request {
	s, err := message.ParseSections(reply, message.Limits{})
	if err != nil {
		return nil
	}
	p, err := message.DecodeProperties(s.Properties, message.Limits{})
	if err != nil {
		return nil
	}
	id, _ := p.CorrelationID.(string)
	text, ours := strings.CutPrefix(id, q.name)
	number, err := strconv.ParseUint(text, 10, 64)
	if !ours || err != nil {
		return nil
	}
	if at, found := q.find(number); found {
		return q.open[at]
	}
	return nil
}

func (q *Requester) find(number uint64) (int, bool) {
	return slices.BinarySearchFunc(q.open, number, func(x *Request, n uint64) int {
		switch {
		case x.number < n:
			return -1
		case x.number > n:
			return 1
		}
		return 0
	})
}

// end finishes a request.
func (x *Request) end(err error) {
	if x.done {
		return
	}
	if at, found := x.of.find(x.number); found {
		x.of.open = slices.Delete(x.of.open, at, at+1)
	}
	x.of.client.finish(&x.Op, err)
}

// doubt is an error for a request without a reply: unknown, unless it was never sent.
func (x *Request) doubt(err error) error {
	if errors.Is(err, ErrUnknown) || x.send.Withdraw(err) || x.send.done && x.send.err != nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// Abandon is called when the caller no longer waits, for cause. It gives what the request ended with: cause alone says that it was never sent.
func (x *Request) Abandon(cause error) error {
	if !x.done {
		x.then = func() {} // nobody is to be told
		x.end(x.doubt(cause))
	}
	return x.err
}
