package client

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func TestSenderOfADeletedAddressAttachesWithItsNextSend(t *testing.T) {
	r := newRig(t)
	out := r.sender(r.session(false), "out")
	r.must(r.conn.producers[0].Detach(true, &errGone))
	r.advance(time.Second)
	if len(r.conn.producers) != 1 {
		t.Fatal("an idle sender attached again, which recreates its queue")
	}
	r.cut()
	r.advance(time.Second)
	if len(r.conn.producers) != 0 {
		t.Fatal("an idle sender attached again after a failover")
	}
	x := out.Send(data("1"))
	r.run()
	r.must(x.Err())
	r.stored("out", "1")
}

func TestSendsThatCrossADeletionAreStoredOnceAndInOrder(t *testing.T) {
	r := newRig(t)
	out := r.sender(r.session(false), "out")
	sends := []*Send{out.Send(data("1"))}
	r.run()
	r.must(r.conn.producers[0].Detach(true, &errGone))
	sends = append(sends, out.Send(data("2")), out.Send(data("3")))
	out.Close()
	r.run()
	if slices.ContainsFunc(sends, func(x *Send) bool { return !x.Done() || x.Err() != nil }) || !out.Closing.Done() {
		t.Error("a send or the close did not succeed")
	}
	r.stored("out", "1", "2", "3")
}

func TestSenderOutlivesAnAddressThatIsStillMissing(t *testing.T) {
	r := newRig(t)
	out := r.sender(r.session(false), "out")
	r.must(r.conn.producers[0].Detach(true, &errGone))
	r.c.missing = "out"
	x := out.Send(data("1"))
	r.run()
	refusal, refused := errors.AsType[*amqp.Error](x.Err())
	if !refused || refusal.Condition != amqp.ErrCondNotFound || errors.Is(x.Err(), ErrUnknown) {
		t.Fatalf("got %v, want a definite not-found", x.Err())
	}
	r.c.missing = ""
	out.Send(data("2"))
	r.run()
	r.stored("out", "2")
}

func TestSenderOfADeletedTemporaryQueueFails(t *testing.T) {
	r := newRig(t)
	out := r.sender(r.session(false), "temp-queue:1")
	r.must(r.conn.producers[0].Detach(true, &errGone))
	r.run()
	if out.Err() == nil {
		t.Error("the sender goes on, but its queue can never come back")
	}
}
