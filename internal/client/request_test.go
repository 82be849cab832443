package client

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// service makes the broker answer each stored request with its body. It counts the replies, and the requests
// whose reply queue no longer existed.
func (r *rig) service() (answered, undeliverable *int) {
	answered, undeliverable = new(int), new(int)
	r.c.onStored = func(payload []byte) {
		s, err := message.ParseSections(payload, message.Limits{})
		r.must(err)
		p, err := message.DecodeProperties(s.Properties, message.Limits{})
		r.must(err)
		q := r.c.queues[p.ReplyTo]
		if q == nil {
			*undeliverable++
			return
		}
		*answered++
		reply := message.AppendProperties(nil, &message.Properties{CorrelationID: p.MessageID, Subject: p.Subject})
		r.c.ids++
		r.c.storedAt = r.conns
		q.ready = append(q.ready, &bMessage{
			id: r.c.ids, queue: q, payload: message.AppendData(reply, []byte("re: "+bodyOf(r.t, payload))),
		})
	}
	return answered, undeliverable
}

func (r *rig) requester() *Requester {
	r.t.Helper()
	q := r.client.NewRequester("service")
	r.run()
	if !q.Opening.Done() || q.Opening.Err() != nil {
		r.t.Fatal(q.Opening.Done(), q.Opening.Err())
	}
	return q
}

func TestRequest(t *testing.T) {
	r := newRig(t)
	answered, _ := r.service()
	q := r.requester()
	var all []*Request
	for i := range 5 {
		h := message.NewHeader()
		payload := message.AppendProperties(message.AppendHeader(nil, &h),
			&message.Properties{Subject: fmt.Sprint("s", i), ReplyTo: "elsewhere"})
		all = append(all, q.Request(append(payload, data(fmt.Sprint(i))...)))
	}
	r.run()
	for i, x := range all {
		if !x.Done() || x.Err() != nil || bodyOf(t, x.Reply) != fmt.Sprint("re: ", i) {
			t.Fatalf("%d: %v %v", i, x.Done(), x.Err())
		}
	}
	if *answered != 5 || len(q.pending) != 0 {
		t.Errorf("%d answered, %d open", *answered, len(q.pending))
	}
	r.c.onStored = nil
	late := q.Request(data("nobody answers"))
	r.run()
	if err := late.Abandon(errCut); !errors.Is(err, ErrUnknown) || !errors.Is(err, errCut) {
		t.Errorf("stored, and no answer: %v", err)
	}
	r.c.credit = 0
	if x := q.Request([]byte{1, 2}); x.Err() == nil {
		t.Error("a malformed request was accepted")
	}
	left := q.Request(data("6"))
	closing := q.Close()
	r.run()
	if !closing.Done() || !left.Done() || !errors.Is(left.Err(), ErrClosed) || !errors.Is(q.Request(data("7")).Err(), ErrClosed) {
		t.Errorf("closed: %v %v", closing.Done(), left.Err())
	}
}

// Wherever the connection breaks, a request is stored at most once, and ends with its reply or as unknown. A
// request that was not yet stored gets its reply over the next connection.
func TestRequestCutAtEveryByte(t *testing.T) {
	replies, unknown := 0, 0
	scenario := func(cutSent, cutGot int) (sent, got int) {
		r := newRig(t)
		answered, undeliverable := r.service()
		q := r.requester()
		sent, got = r.sent, r.got
		if cutSent >= 0 {
			r.cutSent = r.sent + cutSent
		}
		if cutGot >= 0 {
			r.cutGot = r.got + cutGot
		}
		x := q.Request(data("1"))
		r.advance(time.Second)
		where := fmt.Sprintf("cut after %d, %d", cutSent, cutGot)
		switch {
		case !x.Done():
			t.Fatalf("%s: it never ends", where)
		case x.Err() == nil && bodyOf(t, x.Reply) == "re: 1":
			replies++
		case errors.Is(x.Err(), ErrUnknown) && (cutGot >= 0 || r.c.storedAt == 1): // it was stored before the cut
			unknown++
		default:
			t.Fatalf("%s: %v", where, x.Err())
		}
		if *answered != 1 || *undeliverable != 0 {
			t.Fatalf("%s: stored %d times, %d of them with a reply-to that is gone", where, *answered, *undeliverable)
		}
		sent, got = r.sent-sent, r.got-got
		r.cutSent, r.cutGot = -1, -1
		y := q.Request(data("2"))
		r.advance(time.Second)
		if y.Err() != nil || bodyOf(t, y.Reply) != "re: 2" {
			t.Fatalf("%s: the next one: %v", where, y.Err())
		}
		return sent, got
	}
	sent, got := scenario(-1, -1)
	for n := 0; n <= sent; n++ {
		scenario(n, -1)
	}
	for n := 0; n <= got; n++ {
		scenario(-1, n)
	}
	if unknown == 0 || replies < sent {
		t.Errorf("%d replies, %d unknown", replies, unknown)
	}
}

// After a failover, a request waits for the name of the new reply queue even if its sender already has credit.
func TestRequestWaitsForItsReplyTo(t *testing.T) {
	r := newRig(t)
	_, undeliverable := r.service()
	q := r.requester()
	r.c.receiversLate = true
	r.cut()
	x := q.Request(data("1"))
	r.run()
	if len(r.c.queue("service").all) != 0 || x.Done() {
		t.Fatalf("sent without a reply-to: %d, %v", *undeliverable, x.Err())
	}
	r.c.receiversLate = false
	for _, attach := range r.conn.late {
		attach()
	}
	r.run()
	if x.Err() != nil || bodyOf(t, x.Reply) != "re: 1" {
		t.Fatal(x.Done(), x.Err())
	}
}

// The broker may refuse a requester's address, or a single request.
func TestRequestRefused(t *testing.T) {
	r := newRig(t)
	var refusal *amqp.Error
	if q := r.client.NewRequester("forbidden"); true {
		r.run()
		if !errors.As(q.Opening.Err(), &refusal) || refusal.Condition != amqp.ErrCondUnauthorizedAccess {
			t.Errorf("%v", q.Opening.Err())
		}
	}
	q := r.requester()
	r.c.sendRefusal = func(string) *amqp.Error { return &amqp.Error{Condition: amqp.ErrCondResourceLimitExceeded} }
	x := q.Request(data("1"))
	r.run()
	if !errors.As(x.Err(), &refusal) || errors.Is(x.Err(), ErrUnknown) {
		t.Errorf("%v", x.Err())
	}
}
