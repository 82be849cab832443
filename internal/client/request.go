package client

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
)

// errReplyLost is why a stored request can get no reply: its temporary reply queue was deleted with the
// connection.
var errReplyLost = errors.New("oncemq: the connection was lost before the reply arrived")

// Requester sends requests to one address and matches the replies to them. It has its own session, and a
// temporary queue for the replies.
//
// The broker stores a request at most once. The reply queue is deleted with its connection, so a request that
// was stored before a failover can get no reply, and ends with ErrUnknown. A request that was not stored is
// sent again, with the new queue as its reply-to.
type Requester struct {
	// Opening ends when requests can be sent.
	Opening Op

	client     *Client
	session    *Session
	out        *Sender
	replies    *Receiver
	idPrefix   string     // the prefix of its message IDs
	pending    []*Request // unanswered requests, in ascending order of number
	lastNumber uint64
	epoch      uint64 // counts lost connections, and so identifies the current reply queue
	err        error
}

// Request is one request of a Requester.
type Request struct {
	// Op ends when the reply arrives, or with an error. ErrUnknown means that the request may have been
	// processed, but no reply will come.
	Op
	// Reply is the encoded reply. The caller owns it.
	Reply []byte

	requester   *Requester
	number      uint64
	front, tail []byte // the message's encoded sections before and after its properties section
	properties  message.Properties
	send        *Send
	epoch       uint64 // the requester's epoch when the request was last sent
}

// NewRequester creates a requester for address and starts to open it.
func (c *Client) NewRequester(address string) *Requester {
	q := &Requester{client: c}
	s := c.OpenSession(false)
	q.session, q.idPrefix = s, hex.EncodeToString(s.nonce[:])+"-"
	s.Opening.whenDone(func() {
		if s.Opening.err != nil {
			q.fail(s.Opening.err)
			return
		}
		// Attach the sender first. If it sends to one of the broker's own addresses, the broker then knows not
		// to count the reply queue against the user's quota.
		q.out = s.NewSender(address, "")
		q.replies = s.Receive(Source{Temporary: true, Settled: true, Prefetch: maxHeld})
		q.replies.requester = q
		q.replies.Attaching.then, q.out.Attaching.then = q.onLinkAttached, q.onLinkAttached
		q.onLinkAttached()
	})
	return q
}

// onLinkAttached is called when the attach of either link has succeeded or failed.
func (q *Requester) onLinkAttached() {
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

// fail ends the requester and all pending requests.
func (q *Requester) fail(err error) {
	if q.err != nil {
		return
	}
	q.err = err
	q.client.finish(&q.Opening, err)
	pending := q.pending
	q.pending = nil
	for _, x := range pending {
		x.finish(x.unknownIfSent(err))
	}
	q.session.Close()
}

// Close closes the requester. The returned Op ends when its session is closed.
func (q *Requester) Close() *Op {
	q.fail(ErrClosed)
	return &q.session.Closing
}

// Request sends the encoded message payload, which the caller must not modify afterwards. It replaces the
// message's message-id, correlation-id and reply-to.
func (q *Requester) Request(payload []byte) *Request {
	x := &Request{requester: q}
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
	q.lastNumber++
	x.number = q.lastNumber
	q.pending = append(q.pending, x)
	x.send = &Send{sender: q.out, request: x}
	x.send.then = x.onSent
	q.out.enqueue(x.send)
	return x
}

// ready reports whether the reply queue exists on the current connection.
func (q *Requester) ready() bool { return q.replies.link != nil && q.replies.link.Attached() }

// encode returns the request's message, with the current reply queue as its reply-to. It records that queue in
// x.epoch, and is called again for each resend.
func (x *Request) encode() []byte {
	q := x.requester
	x.epoch = q.epoch
	id := q.idPrefix + strconv.FormatUint(x.number, 10)
	x.properties.MessageID = id
	x.properties.CorrelationID = id
	x.properties.ReplyTo = q.replies.address
	b := make([]byte, 0, len(x.front)+len(x.tail)+256)
	return append(message.AppendProperties(append(b, x.front...), &x.properties), x.tail...)
}

// onSent handles the result of sending the request: either the broker has stored it, or the send has failed. If
// it was stored with the reply queue of an earlier connection, no reply can arrive.
func (x *Request) onSent() {
	x.front, x.tail = nil, nil
	switch {
	case x.done:
	case x.send.err != nil:
		x.finish(x.send.err)
	case x.epoch != x.requester.epoch:
		x.finish(fmt.Errorf("%w: %w", ErrUnknown, errReplyLost))
	}
}

// onDisconnect handles the loss of the connection, and with it the reply queue. A request that was stored can
// no longer get its reply. For the others, the next connection shows whether they were stored.
func (q *Requester) onDisconnect() {
	q.epoch++
	for _, x := range slices.Clone(q.pending) {
		if x.send.done {
			x.finish(fmt.Errorf("%w: %w", ErrUnknown, errReplyLost))
		}
	}
}

// takeReplies matches the buffered replies to their requests. It is called instead of emitting Available.
func (q *Requester) takeReplies() {
	for d := q.replies.Take(); d != nil; d = q.replies.Take() {
		if x := q.match(d.Payload); x != nil {
			x.Reply = d.Payload
			x.finish(nil)
		}
	}
	if q.replies.err != nil {
		q.fail(q.replies.err)
	}
}

// match returns the pending request that reply answers, or nil.
func (q *Requester) match(reply []byte) *Request {
	s, err := message.ParseSections(reply, message.Limits{})
	if err != nil {
		return nil
	}
	p, err := message.DecodeProperties(s.Properties, message.Limits{})
	if err != nil {
		return nil
	}
	id, _ := p.CorrelationID.(string)
	text, ours := strings.CutPrefix(id, q.idPrefix)
	number, err := strconv.ParseUint(text, 10, 64)
	if !ours || err != nil {
		return nil
	}
	if at, found := q.find(number); found {
		return q.pending[at]
	}
	return nil
}

func (q *Requester) find(number uint64) (int, bool) {
	return slices.BinarySearchFunc(q.pending, number, func(x *Request, n uint64) int { return cmp.Compare(x.number, n) })
}

// finish ends the request with err.
func (x *Request) finish(err error) {
	if x.done {
		return
	}
	if at, found := x.requester.find(x.number); found {
		x.requester.pending = slices.Delete(x.requester.pending, at, at+1)
	}
	x.requester.client.finish(&x.Op, err)
}

// unknownIfSent returns the error for a request that is given up without a reply. It withdraws the request if
// it can, and wraps err in ErrUnknown if the request may have been stored.
func (x *Request) unknownIfSent(err error) error {
	if errors.Is(err, ErrUnknown) || x.send.Withdraw(err) || (x.send.done && x.send.err != nil) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// Abandon is called when the caller stops waiting because of cause. It returns the request's final error, which
// is nil if the reply has already arrived. If the result is cause itself, the request was never stored.
func (x *Request) Abandon(cause error) error {
	if !x.done {
		x.then = func() {} // suppress the event Finished
		x.finish(x.unknownIfSent(cause))
	}
	return x.err
}
