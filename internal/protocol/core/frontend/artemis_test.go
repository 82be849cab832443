package frontend

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/core"
)

// These tests pin answers of the real Artemis, which test/clients/differential compares with OncemQ's.

func TestDurableSubscriptionIsNotTheSharedOneOfItsName(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, autoAck)
	for _, name := range []string{"nonDurable.jms", "api"} {
		p := createQueue("t", name, core.Multicast)
		p.Shared, p.Durable = true, false
		r.ok(s.call(p))
		if !r.queueInfo(s, name).Exists {
			t.Errorf("%s is missing", name)
		}
	}
	if info := r.queueInfo(s, "jms"); info.Exists {
		t.Errorf("a client would take %+v for its durable subscription", info)
	}
}

func TestAddressCanBeCreatedBeforeItsQueueAndAgain(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, autoAck)
	address := &core.CreateAddress{Address: "q", Routing: []core.Routing{core.Anycast}, WantsReply: true}
	r.ok(errors.Join(s.call(address), s.call(address), s.call(createQueue("q", "q", core.Anycast))))
	r.fails(s.call(createQueue("q", "q", core.Anycast)), core.CodeQueueExists)
}

func TestTemporaryAndDurableQueuesCannotShareAName(t *testing.T) {
	t.Parallel()
	for _, routing := range []core.Routing{core.Anycast, core.Multicast} {
		for _, temporaryFirst := range []bool{true, false} {
			r := startRig(t)
			s := r.session(core.Newest, autoAck)
			p := createQueue(map[core.Routing]string{core.Anycast: "q", core.Multicast: "t"}[routing], "q", routing)
			p.Temporary, p.Durable = temporaryFirst, !temporaryFirst
			r.ok(s.call(p))
			p.Temporary, p.Durable = p.Durable, p.Temporary
			r.fails(s.call(p), core.CodeQueueExists)
		}
	}
}

// The client keeps only the latest reply of a channel.
func TestReplyToACallFollowsThoseToAsynchronousSends(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, autoAck)
	r.ok(s.send("q", "opens the sender", true))
	send := &core.Send{Message: textMessage("q", "a"), SendOptions: core.SendOptions{WantsReply: true, Correlation: 1}}
	r.ok(s.tell(send, &core.Stop{}))
	replies := s.drain()
	if last, _ := replies[len(replies)-1].(*core.OK); len(replies) != 2 || last == nil || last.Correlation == 1 {
		t.Errorf("got %+v, and last %+v", replies, last)
	}
}
