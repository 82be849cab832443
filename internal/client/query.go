package client

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// The broker's addresses for queries (docs/reference/amqp-extensions.md).
const (
	addressOutcome  = "$oncemq.outcome"
	addressPrepared = "$oncemq.prepared"
)

// Query is a request about a transaction, and the broker's answer. It goes to $oncemq.prepared if Action is
// set, and otherwise to $oncemq.outcome.
type Query struct {
	// Op ends when the answer has been filled in, or with an error.
	Op
	// ID is the transaction to ask about. If Decide is set, the broker first rolls the transaction back if it
	// is undecided, so that the answer is final (rule C3 in internal/rules.md).
	ID     TxID
	Decide bool
	// Action is for two-phase commit (C15). It is "commit" or "rollback" to decide the transaction that was
	// prepared under XID, or "list" to list the prepared transactions. An answer about a transaction that was
	// prepared sets both ID and XID.
	Action, XID string
	// Release makes a "rollback" return the transaction's deliveries to their queues without counting a failed
	// attempt.
	Release bool
	// State is the answer: "committed", "rolled-back", "prepared", "open", or "expired" if the broker no longer
	// knows. Reason and DecidedAt are set if the broker reports them.
	State, Reason string
	DecidedAt     time.Time
	// Prepared is the answer to "list": the xids in ascending order. The caller owns it.
	Prepared []string

	request *Request // the request in flight; nil while the requester is opening
}

// queryQueue sends queries to one address, over a [Requester] that it opens on first use. Queries are
// idempotent, so it simply repeats a query whose answer is lost.
type queryQueue struct {
	client    *Client
	address   string
	requester *Requester
	pending   []*Query // unanswered queries, oldest first
	restarts  int      // how often the requester was replaced since the last reply
}

// StartQuery starts q. The client keeps q until its Op ends or CancelQuery is called.
func (c *Client) StartQuery(q *Query) {
	if c.phase == phaseClosed || c.closing {
		c.finish(&q.Op, c.closedErr())
		return
	}
	a := c.queueFor(q)
	a.pending = append(a.pending, q)
	if a.needsRequester() {
		a.start()
	} else if a.requester.Opening.done {
		a.send(q)
	}
}

// CancelQuery withdraws a query whose caller has stopped waiting. The broker may still carry it out.
func (c *Client) CancelQuery(q *Query) { c.queueFor(q).remove(q) }

func (c *Client) queueFor(q *Query) *queryQueue {
	a, address := &c.outcomeQueries, addressOutcome
	if q.Action != "" {
		a, address = &c.preparedQueries, addressPrepared
	}
	a.client, a.address = c, address
	return a
}

// needsRequester reports whether the requester is missing or has failed.
func (a *queryQueue) needsRequester() bool {
	r := a.requester
	return r == nil || r.err != nil || r.session.err != nil || (r.out != nil && r.out.err != nil)
}

// start opens a new requester, and then sends all pending queries.
func (a *queryQueue) start() {
	old, r := a.requester, a.client.NewRequester(a.address)
	a.requester = r
	for _, q := range a.pending {
		q.request = nil
	}
	if old != nil {
		old.Close()
	}
	r.Opening.whenDone(func() {
		switch {
		case a.requester != r:
		case r.Opening.err != nil:
			a.fail(r.Opening.err)
		default:
			for _, q := range slices.Clone(a.pending) {
				if a.requester == r {
					a.send(q)
				}
			}
		}
	})
}

// send sends q. If the reply is lost it repeats q, after replacing the requester if that has failed. It gives
// up after maxRefusals replacements in a row, or if the broker refuses q.
func (a *queryQueue) send(q *Query) {
	properties := message.Map{{Key: "tx", Value: q.ID[:]}, {Key: "decide", Value: q.Decide}}
	if q.Action != "" {
		properties = message.Map{{Key: "action", Value: q.Action}, {Key: "xid", Value: []byte(q.XID)}}
	}
	if q.Release {
		properties = append(properties, message.Map{{Key: "release", Value: true}}...)
	}
	x := a.requester.Request(message.AppendAMQPValue(message.AppendApplicationProperties(nil, properties), nil))
	q.request = x
	x.whenDone(func() {
		switch {
		case q.request != x: // cancelled, or sent again by a newer requester
		case x.err == nil:
			a.restarts = 0
			a.finish(q, q.read(x.Reply))
		case a.client.phase == phaseClosed || a.client.closing:
			a.fail(a.client.closedErr())
		case a.needsRequester() && a.restarts >= maxRefusals:
			a.fail(x.err)
		case a.needsRequester():
			a.restarts++
			a.start()
		case isRefusal(x.err):
			a.finish(q, x.err)
		default:
			a.send(q)
		}
	})
}

// isRefusal reports whether err is a definite refusal by the broker, so that repeating the request would not
// help.
func isRefusal(err error) bool {
	var refusal *amqp.Error
	return errors.As(err, &refusal) && !errors.Is(err, ErrUnknown)
}

// finish ends a query. If the answer is a definite outcome of one of this client's transactions, the caller is
// about to receive it, so the session may let the broker forget it (C2). A transaction's ID is its session's
// 16-byte ID followed by its number.
func (a *queryQueue) finish(q *Query, err error) {
	if err == nil && (q.State == "committed" || q.State == "rolled-back") {
		for _, s := range a.client.sessions {
			if s.id == SessionID(q.ID[:16]) {
				s.acks.markReported(binary.BigEndian.Uint64(q.ID[16:]))
			}
		}
	}
	a.remove(q)
	a.client.finish(&q.Op, err)
}

// read fills in the answer from the broker's reply.
func (q *Query) read(reply []byte) error {
	s, err := message.ParseSections(reply, message.Limits{})
	if err != nil {
		return ErrBadReply
	}
	m, err := message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{})
	if err != nil {
		return ErrBadReply
	}
	field := func(name string) any { v, _ := m.Lookup(name); return v }
	if v := field("error"); v != nil {
		return &amqp.Error{Condition: message.Symbol(asString(v)), Description: asString(field("description"))}
	}
	if q.Action == "list" {
		return q.readList(&s)
	}
	q.State = asString(field("outcome"))
	q.Reason = asString(field("reason"))
	q.XID = cmp.Or(asString(field("xid")), q.XID)
	copy(q.ID[:], asString(field("tx")))
	switch at := field("decided-at").(type) {
	case message.Timestamp:
		q.DecidedAt = time.UnixMilli(int64(at))
	case int64:
		q.DecidedAt = time.UnixMilli(at)
	}
	if q.State == "" {
		return ErrBadReply
	}
	return nil
}

func (q *Query) readList(s *message.Sections) error {
	v, err := s.Value(message.Limits{})
	list, ok := v.(message.List)
	if err != nil || !ok {
		return ErrBadReply
	}
	for _, xid := range list {
		q.Prepared = append(q.Prepared, asString(xid))
	}
	return nil
}

func asString(v any) string {
	switch s := v.(type) {
	case string:
		return s
	case message.Symbol:
		return string(s)
	case []byte:
		return string(s)
	}
	return ""
}

// remove takes q out of the queue and abandons its request. It does not end q's Op.
func (a *queryQueue) remove(q *Query) {
	if at := slices.Index(a.pending, q); at >= 0 {
		a.pending = slices.Delete(a.pending, at, at+1)
	}
	if x := q.request; x != nil {
		q.request = nil
		_ = x.Abandon(ErrClosed)
	}
}

// fail ends all pending queries with err.
func (a *queryQueue) fail(err error) {
	pending := a.pending
	a.pending, a.restarts = nil, 0
	for _, q := range pending {
		q.request = nil
		a.client.finish(&q.Op, err)
	}
}
