package frontend

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/core"
)

const replyQueue = "3d9d0273-81a4-4578-b0cc-0871f5720af2"

func temporaryQueue(name string) *core.CreateQueue {
	p := createQueue(name, name, core.Anycast)
	p.Durable, p.Temporary = false, true
	return p
}

// request delivers a message with a reply address to a new transacted session, which acknowledges it.
func (r *rig) request(replyTo string) (service *channel) {
	r.t.Helper()
	service = r.consumer(core.Newest, transacted, "requests")
	p := &core.Send{Message: textMessage("requests", "1")}
	p.Message.Properties = p.Message.Properties.Add("JMSReplyTo", replyTo)
	r.ok(r.session(core.Newest, autoAck).tell(p))
	r.ok(service.tell(ack(r.expect(service, "1")[0])))
	return service
}

// recreate does what Artemis's JMS client does before it sends to a temporary address that is missing.
func (r *rig) recreate(s *channel, name string, routing core.Routing) {
	r.t.Helper()
	if info := r.addressInfo(s, name); info.Exists || !info.AutoCreateAddresses || !info.AutoCreateQueues {
		r.t.Fatalf("got %+v", info)
	}
	r.ok(s.call(&core.CreateAddress{Address: name, Routing: []core.Routing{routing}, AutoCreated: true, WantsReply: true}))
	if routing == core.Anycast && !r.queueInfo(s, name).Exists {
		r.ok(s.call(temporaryQueue(name)))
	}
}

func TestLateReplyIsDroppedAndConsumesItsRequest(t *testing.T) {
	for name, serve := range map[string]func(r *rig) (service *channel){
		"queue": func(r *rig) *channel {
			s := r.request("temp-queue://" + replyQueue)
			r.recreate(s, replyQueue, core.Anycast)
			r.ok(s.send(replyQueue, "reply", false))
			return s
		},
		"topic": func(r *rig) *channel {
			s := r.request("temp-topic://" + replyQueue)
			r.recreate(s, replyQueue, core.Multicast)
			r.ok(s.send(replyQueue, "reply", true))
			return s
		},
		"on another connection": func(r *rig) *channel {
			s, other := r.request("temp-queue://"+replyQueue), r.session(core.Newest, autoAck)
			r.recreate(other, replyQueue, core.Anycast)
			r.ok(other.send(replyQueue, "reply", true))
			return s
		},
		"deleted before the commit": func(r *rig) *channel {
			caller := r.session(core.Newest, autoAck)
			r.ok(caller.call(temporaryQueue(replyQueue)))
			s := r.request("temp-queue://" + replyQueue)
			r.ok(errors.Join(s.send(replyQueue, "reply", true), caller.call(&core.DeleteQueue{Queue: replyQueue})))
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			s := serve(r)
			r.ok(errors.Join(s.send("receipts", "done", false), s.commit()))
			r.Depth("requests", 0)
			r.Depth("receipts", 1)
			if queues := r.State().Queues(); len(queues) != 2 {
				t.Errorf("the reply has created an address: %+v", queues)
			}
		})
	}
}
