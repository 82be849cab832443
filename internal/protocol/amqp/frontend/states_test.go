package frontend

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestOpenTransactionKeepsAnAutoDeleteQueue(t *testing.T) {
	for _, way := range []string{"link", "relay"} {
		for _, commits := range []bool{true, false} {
			r := newRig(t)
			r.operate(&command.PolicyPut{
				Request: 1, Pattern: "q", Values: []command.PolicyValue{{Setting: command.AutoDelete, Number: 1}},
			})
			p := r.open("p")
			s := p.begin()
			k, l := p.coordinator(s), p.sender(s, "q")
			id := k.declare()
			if way == "link" {
				p.sendIn(id, l, "job")
			} else {
				p.relayIn(id, p.sender(s, ""), "q")
			}
			testkit.Must(t, l.Detach(true, nil))
			r.pump()
			if _, there := r.log.Machine.Queue("q"); !there {
				t.Fatalf("%s: the queue was deleted under an open transaction", way)
			}
			wantState[*amqp.Accepted](t, k.discharge(id, !commits), true)
			if q, there := r.log.Machine.Queue("q"); there != commits || commits && q.Depth != 1 {
				t.Errorf("%s, commit %v: %+v", way, commits, q)
			}
		}
	}
}

// Qpid JMS discards a message whose expiry time has passed, or derives one from its ttl.
func TestExpiredMessageIsDeliveredWithoutItsOldExpiry(t *testing.T) {
	r := newRig(t)
	r.operate(&command.PolicyPut{
		Request: 1, Pattern: "q", Values: []command.PolicyValue{{Setting: command.ExpiryAddress, Text: "expired"}},
	})
	p := r.open("p")
	s := p.begin()
	sent := msgcodec.Properties{
		Subject: "kept", AbsoluteExpiryTime: msgcodec.Some(msgcodec.Timestamp(r.log.now().UnixMilli() + 5)),
	}
	header := msgcodec.AppendHeader(nil, &msgcodec.Header{TTL: msgcodec.Some[uint32](5)})
	message := slices.Concat(header, msgcodec.AppendProperties(nil, &sent), text("offer"))
	p.send(p.sender(s, "q"), engine.Transfer{Payload: [][]byte{message}})
	r.pump()
	r.wait(time.Second)
	p.receiver(s, "expired", 1)
	x := p.want("offer")[0]
	sections, err := msgcodec.ParseSections(x.d.Payload, msgcodec.Limits{})
	testkit.Must(t, err)
	props, err := msgcodec.DecodeProperties(sections.Properties, msgcodec.Limits{})
	none := props.AbsoluteExpiryTime == msgcodec.Opt[msgcodec.Timestamp]{} && x.head.TTL == msgcodec.Opt[uint32]{}
	if err != nil || !none || props.Subject != "kept" {
		t.Errorf("header %+v, properties %+v, %v", x.head, props, err)
	}
}

func TestClientsCanAttachToTheDeadLetterQueueOfTheLongestName(t *testing.T) {
	r := newRig(t)
	name := strings.Repeat("n", command.MaxName)
	p, s := r.fill(name, "poison")
	p.receiver(s, name, 1)
	p.want("poison")[0].d.Dispose(&amqp.Rejected{}, true)
	r.pump()
	p.receiver(s, command.DeadLetterPrefix+name, 1)
	if got := p.received(); len(got) != 1 {
		t.Errorf("received %q", texts(got))
	}
}
