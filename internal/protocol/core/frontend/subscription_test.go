package frontend

import (
	"errors"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// subscribeAsOperator does what "oncemq sub create" does for the topic t. The selector may be empty.
func (r *rig) subscribeAsOperator(name, text string) {
	r.t.Helper()
	c := &command.SubscriptionCreate{Topic: "t", Name: name, User: command.Anonymous, Shared: true}
	if text != "" {
		parsed, err := selector.Parse(text)
		r.ok(err)
		c.Filter = parsed.AppendTo(nil)
	}
	r.Operate(&command.QueueCreate{Name: "t", Routing: command.Multicast})
	r.Operate(c)
}

// The resource adapter gives each session of a message-driven bean a connection with the bean's client ID.
func TestSessionsOfABeanShareItsDurableSubscription(t *testing.T) {
	r := newRig(t)
	sessions := []*channel{r.session(core.Newest, autoAck), r.session(core.Newest, autoAck)}
	for i, s := range sessions {
		r.ok(s.call(&core.Metadata{Key: clientIDKey, Value: "billing", WantsReply: true}))
		if i == 0 {
			r.ok(s.call(createQueue("t", "billing.audit", core.RoutingUnsaid)))
		}
		r.ok(s.attach("billing.audit", -1, false))
	}
	r.fill("t", "1", "2")
	r.expect(sessions[0], "1")
	r.expect(sessions[1], "2")
}

// The uncommitted acknowledgement keeps the old subscription in the state, but must not keep its name.
func TestSharedSubscriptionEndsWithItsLastConsumer(t *testing.T) {
	for name, mode := range map[string]core.CreateSession{"transacted": transacted, "client acknowledge": clientAck} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			s, create := r.session(core.Newest, mode), createQueue("t", "nonDurable.sub", core.Multicast)
			create.Shared, create.Durable = true, false
			r.ok(errors.Join(s.call(create), s.attach(create.Queue, -1, false)))
			r.fill("t", "1", "2")
			s.post(ack(r.expect(s, "1", "2")[0]))
			r.ok(s.call(&core.CloseConsumer{Consumer: s.consumer}))
			r.fill("t", "3")
			create.Filter = "absent IS NULL"
			r.ok(errors.Join(s.call(create), s.attach(create.Queue, -1, false), s.commit()))
			r.fill("t", "4")
			r.expect(s, "4")
		})
	}
}

func TestQueueIsFoundUnderTheNameThatCreatedIt(t *testing.T) {
	for _, name := range []string{"audit", "billing.orders", "Consumer.A.orders", `a\.b`, `a\\b`, ".a", "nonDurable.a"} {
		for _, creator := range []string{"client", "operator"} {
			t.Run(name+" by "+creator, func(t *testing.T) {
				r := newRig(t)
				s, create := r.session(core.Newest, autoAck), createQueue("t", name, core.Multicast)
				if creator == "client" {
					r.ok(s.call(create))
				} else {
					r.subscribeAsOperator(name, "")
				}
				r.fill("t", "1")
				if name != "nonDurable.a" || creator == "client" {
					r.fails(s.call(create), core.CodeQueueExists)
				}
				if listed := r.addressInfo(s, "t::"+name).Queues; !slices.Contains(listed, name) {
					t.Errorf("the address has the queues %q", listed)
				}
				r.ok(s.attach("t::"+name, -1, false))
				r.expect(s, "1")
			})
		}
	}
}

// The client would delete a subscription of another topic that it takes for its own.
func TestDurableSubscriberDoesNotFindAGlobalNamesakeOfAnotherTopic(t *testing.T) {
	r := newRig(t)
	r.subscribeAsOperator("billing.orders", "")
	s := r.session(core.Newest, autoAck)
	r.ok(claim(s, "billing"))
	for topic, want := range map[string]bool{"t": true, "other": false} {
		r.addressInfo(s, topic)
		if r.queueInfo(s, "billing.orders").Exists != want {
			t.Errorf("found for topic %s: %v", topic, !want)
		}
	}
}

func selecting(queue, filter string) *core.CreateConsumer {
	return &core.CreateConsumer{Consumer: 9, Queue: queue, Filter: filter, WantsReply: true}
}

func TestConsumerOfASubscriptionHasItsOwnFilter(t *testing.T) {
	r := newRig(t)
	r.subscribeAsOperator("audit", "")
	s, urgent := r.session(core.Newest, autoAck), &core.Send{Message: textMessage("t", "urgent")}
	urgent.Message.Properties = urgent.Message.Properties.Add("kind", "urgent")
	r.fill("t", "plain")
	_, err := ask[*core.QueueInfo](s, selecting("t::audit", "kind = 'urgent'"))
	r.ok(errors.Join(err, s.tell(&core.ConsumerCredit{Consumer: 9, Credits: -1}, &core.Start{}, urgent)))
	r.expect(s, "urgent")
	r.ok(s.attach("t::audit", -1, false))
	r.expect(s, "plain")
}

func TestFiltersThatJMSLacksAreRefusedUnlessStored(t *testing.T) {
	for _, filter := range []string{"TRUE = 0", "x IN (1, 2)"} {
		t.Run(filter, func(t *testing.T) {
			r := newRig(t)
			r.subscribeAsOperator("stored", filter)
			r.subscribeAsOperator("plain", "")
			r.fill("q", "1")
			s := r.session(core.Newest, autoAck)
			for _, queue := range []string{"q", "plain"} {
				_, err := ask[*core.QueueInfo](s, selecting(queue, filter))
				r.fails(err, core.CodeBadFilter)
			}
			p := createQueue("t", "new", core.Multicast)
			p.Filter, p.Shared = filter, true
			r.fails(s.call(p), core.CodeBadFilter)
			p.Queue = "stored"
			r.ok(s.call(p))
			_, err := ask[*core.QueueInfo](s, selecting("stored", filter))
			r.ok(err)
		})
	}
}

func TestClientWithoutAGreetingIsServedAsHornetQ(t *testing.T) {
	r := newRig(t)
	s := r.session(core.VersionHornetQ23, autoAck)
	if s.request.Version != core.VersionHornetQ23 {
		t.Errorf("the session has version %d, which changes the layouts of Artemis's client", s.request.Version)
	}
	// Either vendor's client may be asking, and deletes a subscription whose filter is not its own.
	for queue, filter := range map[string]string{"app.a": "AMQPriority > 4", "app.h": "HQPriority > 4"} {
		p := createQueue("jms.topic.t", queue, core.RoutingUnsaid)
		p.Filter = filter
		r.ok(s.call(p))
		if r.queueInfo(s, queue).Filter != filter {
			t.Errorf("the filter %q has changed", filter)
		}
	}
	r.ok(errors.Join(s.send("q", "1", true), s.consume("q", -1, false)))
	r.expect(s, "1")
	r.Operate(&command.QueueDelete{Name: "q"})
	if packets := s.drain(); len(packets) > 0 {
		t.Errorf("HornetQ 2.3 cannot read %T", packets[0])
	}
}
