package client

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func durableReceiver(r *rig) (*Session, *Receiver) {
	s := r.session(false)
	x := s.Receive(Source{Address: "topic", Subscription: &Subscription{Name: "news", Durable: true}})
	r.run()
	return s, x
}

func TestUnsubscribeFailsIfTheClientClosesBeforeTheBrokerAnswers(t *testing.T) {
	r := newRig(t)
	s, x := durableReceiver(r)
	r.cut()
	x.Unsubscribe()
	s.client.Close(r.now)
	r.run()
	if !x.Closing.Done() || !errors.Is(x.Closing.Err(), ErrUnknown) {
		t.Errorf("done %v with %v, want an unknown outcome", x.Closing.Done(), x.Closing.Err())
	}
}

func TestUnsubscribeReportsTheBrokersAnswer(t *testing.T) {
	for condition, deleted := range map[message.Symbol]bool{
		amqp.ErrCondNotFound:           true,
		amqp.ErrCondResourceDeleted:    true,
		amqp.ErrCondUnauthorizedAccess: false,
	} {
		r := newRig(t)
		_, x := durableReceiver(r)
		r.must(r.conn.senders[0].l.Detach(true, &amqp.Error{Condition: condition}))
		x.Unsubscribe()
		r.run()
		if !x.Closing.Done() || (x.Closing.Err() == nil) != deleted {
			t.Errorf("%s: done %v with %v", condition, x.Closing.Done(), x.Closing.Err())
		}
	}
}
