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

// Where questions go (amqp-extensions.md).
const (
	addressOutcome  = "$oncemq.outcome"
	addressPrepared = "$oncemq.prepared"
)

// Query is one question to $oncemq.outcome or, with an Action, to $oncemq.prepared.
type Query struct {
	// Op ends with the answer, or an error.
	Op
	// ID is the transaction. Decide rolls an undecided one back first (C3), else it is only looked at.
	ID     TxID
	Decide bool
	// Action is commit or rollback, of the transaction prepared under XID, or list (C15). Of one that was prepared the answer sets both ID and XID.
	Action, XID string
	// Release asks that a rollback count no failure of the deliveries.
	Release bool
	// State is committed, rolled-back, prepared, open or expired; Reason and DecidedAt as the broker gave them.
	State, Reason string
	DecidedAt     time.Time
	// Prepared answers list: xids, ascending. The caller's.
	Prepared []string

	request *Request // under way; nil while its requester opens
}

// asker puts questions to one address, over a requester that is opened with the first. All are idempotent, so that one whose answer is lost is simply asked again.
type asker struct {
	core      *Core
	address   string
	requester *Requester
	open      []*Query // in order, those without an answer
	tries     int      // how often it began anew since the last reply
}

// Ask begins a query.
func (c *Core) Ask(q *Query) {
	if c.phase == phaseOver || c.closing {
		c.finish(&q.Op, c.overErr())
		return
	}
	a := c.askerOf(q)
	a.open = append(a.open, q)
	if a.broken() {
		a.start()
	} else if a.requester.Opening.done {
		a.send(q)
	}
}

// Forget takes a query back whose caller no longer waits. It may have been asked already.
func (c *Core) Forget(q *Query) { c.askerOf(q).remove(q) }

func (c *Core) askerOf(q *Query) *asker {
	a, address := &c.outcomes, addressOutcome
	if q.Action != "" {
		a, address = &c.prepared, addressPrepared
	}
	a.core, a.address = c, address
	return a
}

// broken says that there is no requester of any use.
func (a *asker) broken() bool {
	r := a.requester
	return r == nil || r.err != nil || r.session.err != nil || r.out != nil && r.out.err != nil
}

// start opens a requester, then sends all that waits.
func (a *asker) start() {
	old, r := a.requester, a.core.NewRequester(a.address)
	a.requester = r
	for _, q := range a.open {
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
			for _, q := range slices.Clone(a.open) {
				if a.requester == r {
					a.send(q)
				}
			}
		}
	})
}

// send sends one question.
func (a *asker) send(q *Query) {
	asked := message.Map{{Key: "tx", Value: q.ID[:]}, {Key: "decide", Value: q.Decide}}
	if q.Action != "" {
		asked = message.Map{{Key: "action", Value: q.Action}, {Key: "xid", Value: []byte(q.XID)}}
	}
	if q.Release {
		asked = append(asked, message.Map{{Key: "release", Value: true}}...)
	}
	x := a.requester.Request(message.AppendAMQPValue(message.AppendApplicationProperties(nil, asked), nil))
	q.request = x
	x.whenDone(func() {
		switch {
		case q.request != x: // a later requester asks again
		case x.err == nil:
			a.tries = 0
			a.end(q, q.read(x.Reply))
		case a.core.phase == phaseOver || a.core.closing:
			a.fail(a.core.overErr())
		case a.broken() && a.tries >= maxRefusals:
			a.fail(x.err)
		case a.broken():
			a.tries++
			a.start()
		case isRefusal(x.err):
			a.end(q, x.err)
		default:
			a.send(q)
		}
	})
}

func isRefusal(err error) bool {
	var no *amqp.Error
	return errors.As(err, &no) && !errors.Is(err, ErrUnknown)
}

// end finishes a query. Its caller is about to have a definite result, perhaps, which may be acknowledged then (C2).
func (a *asker) end(q *Query, err error) {
	if err == nil && (q.State == "committed" || q.State == "rolled-back") {
		for _, s := range a.core.sessions {
			if s.id == SessionID(q.ID[:16]) {
				s.known.seen(binary.BigEndian.Uint64(q.ID[16:]))
			}
		}
	}
	a.remove(q)
	a.core.finish(&q.Op, err)
}

// read takes the answer from a reply.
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
		return &amqp.Error{Condition: message.Symbol(text(v)), Description: text(field("description"))}
	}
	if q.Action == "list" {
		return q.readList(&s)
	}
	q.State, q.Reason, q.XID = text(field("outcome")), text(field("reason")), cmp.Or(text(field("xid")), q.XID)
	copy(q.ID[:], text(field("tx")))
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
		q.Prepared = append(q.Prepared, text(xid))
	}
	return nil
}

func text(v any) string {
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

func (a *asker) remove(q *Query) {
	if at := slices.Index(a.open, q); at >= 0 {
		a.open = slices.Delete(a.open, at, at+1)
	}
	if x := q.request; x != nil {
		q.request = nil
		_ = x.Abandon(ErrClosed)
	}
}

// fail ends all questions; the next one opens a new requester.
func (a *asker) fail(err error) {
	open := a.open
	a.open, a.tries = nil, 0
	for _, q := range open {
		q.request = nil
		a.core.finish(&q.Op, err)
	}
}
