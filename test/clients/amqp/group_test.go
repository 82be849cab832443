package amqp

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// inGroup returns a message of a group. If ends is set, its group-sequence is -1, which closes the group.
func inGroup(group, s string, ends bool) []byte {
	of := &msgcodec.Properties{GroupID: group}
	if ends {
		of.GroupSequence = msgcodec.Some[uint32](1<<32 - 1)
	}
	return msgcodec.AppendAMQPValue(msgcodec.AppendProperties(nil, of), s)
}

// acceptTexts receives and accepts messages with the given texts.
func (l *link) acceptTexts(want ...string) {
	l.s.p.t.Helper()
	for _, s := range want {
		l.s.settle(l.receive().wantText(s).id, &amqp.Accepted{})
	}
}

// wantNoDelivery proves that no message is on its way. It attaches a link, whose log entry follows all earlier
// deliveries, and the answer must be the next frame.
func (p *peer) wantNoDelivery() {
	p.t.Helper()
	p.begin().receiver(queueName(p.t)).detach(true)
}

// Each group has one consumer, and a consumer without credit does not block other groups. When its connection
// is lost, the group moves to another consumer in order. A group-sequence of -1 closes the group.
//
// Row 56.
func TestGroupHasOneConsumerAtATime(t *testing.T) {
	q := queueName(t)
	first, second, from := open(t), open(t), open(t)
	a, b := first.begin().receiver(q), second.begin().receiver(q)
	out := from.begin().sender(q)
	send := func(group, s string, ends bool) {
		t.Helper()
		out.want(out.send(inGroup(group, s, ends)), &amqp.Accepted{})
	}
	a.flow(1)
	send("red", "red 1", false)
	a.acceptTexts("red 1")
	b.flow(100)
	for i := 2; i <= 4; i++ {
		send("red", fmt.Sprint("red ", i), false)
		send("blue", fmt.Sprint("blue ", i), false)
	}
	b.acceptTexts("blue 2", "blue 3", "blue 4")
	a.flow(2)
	a.receive().wantText("red 2")
	a.receive().wantText("red 3")
	second.wantNoDelivery()
	_ = first.nc.Close() // with two messages unsettled
	b.acceptTexts("red 2", "red 3", "red 4")

	third := open(t)
	c := third.begin().receiver(q)
	c.flow(100)
	send("red", "red 5", false)
	b.acceptTexts("red 5")
	send("red", "the last red", true)
	b.acceptTexts("the last red")
	second.wantNoDelivery() // the acceptance is applied by now
	send("red", "a new red", false)
	c.acceptTexts("a new red")
	third.close()
	second.close()
	from.close()
}

// An exclusive queue has one active consumer. The next to have attached takes over, starting with the messages
// that its predecessor held.
//
// Row 56.
func TestExclusiveQueueHasOneConsumerAtATime(t *testing.T) {
	q := queueName(t)
	policy(t, q, adminapi.Settings{"exclusive": true})
	var peers []*peer
	var links []*link
	for range 3 {
		p := open(t)
		l := p.begin().receiver(q)
		l.flow(100)
		p.wantNoDelivery()
		peers, links = append(peers, p), append(links, l)
	}
	put(t, q, "1", "2", "3")
	links[0].acceptTexts("1")
	links[0].receive().wantText("2")
	links[0].receive().wantText("3")
	peers[1].wantNoDelivery()
	_ = peers[0].nc.Close()
	links[1].acceptTexts("2", "3")
	put(t, q, "4")
	links[1].acceptTexts("4")
	peers[2].wantNoDelivery()
	links[1].detach(true)
	put(t, q, "5")
	links[2].acceptTexts("5")
	peers[1].close()
	peers[2].close()
}
