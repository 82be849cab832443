package protocol

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/admin"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// inGroup is a message of a group; its sequence is -1 where it ends that.
func inGroup(group, s string, ends bool) []byte {
	of := &msgcodec.Properties{GroupID: group}
	if ends {
		of.GroupSequence = msgcodec.Some[uint32](1<<32 - 1)
	}
	return msgcodec.AppendAMQPValue(msgcodec.AppendProperties(nil, of), s)
}

// took receives and accepts messages with these texts.
func (l *link) took(want ...string) {
	l.s.p.t.Helper()
	for _, s := range want {
		l.s.settle(l.receive().wantText(s).id, &amqp.Accepted{})
	}
}

// still proves that nothing came: the answer to an attach, which stands in the log behind all that was handed out, is what comes next.
func (p *peer) still() {
	p.t.Helper()
	p.begin().receiver(queueName(p.t)).detach(true)
}

// Each group of messages has one consumer, also one without credit, for whom nobody else waits. When its connection is lost the group moves, in its order; a message with the
// group-sequence -1 ends it.
func TestRow056Groups(t *testing.T) {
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
	a.took("red 1")
	b.flow(100)
	for i := 2; i <= 4; i++ {
		send("red", fmt.Sprint("red ", i), false)
		send("blue", fmt.Sprint("blue ", i), false)
	}
	b.took("blue 2", "blue 3", "blue 4")
	a.flow(2)
	a.receive().wantText("red 2")
	a.receive().wantText("red 3")
	second.still()
	_ = first.nc.Close() // with two in its hands
	b.took("red 2", "red 3", "red 4")

	third := open(t)
	c := third.begin().receiver(q)
	c.flow(100)
	send("red", "red 5", false)
	b.took("red 5")
	send("red", "the last red", true)
	b.took("the last red")
	second.still() // it has heard that its acceptance counts
	send("red", "a new red", false)
	c.took("a new red")
	third.close()
	second.close()
	from.close()
}

// An exclusive queue has one consumer; who attached next takes over, and has first what that one held.
func TestRow056Exclusive(t *testing.T) {
	q := queueName(t)
	policy(t, q, admin.Settings{"exclusive": true})
	var peers []*peer
	var links []*link
	for range 3 {
		p := open(t)
		l := p.begin().receiver(q)
		l.flow(100)
		p.still()
		peers, links = append(peers, p), append(links, l)
	}
	put(t, q, "1", "2", "3")
	links[0].took("1")
	links[0].receive().wantText("2")
	links[0].receive().wantText("3")
	peers[1].still()
	_ = peers[0].nc.Close()
	links[1].took("2", "3")
	put(t, q, "4")
	links[1].took("4")
	peers[2].still()
	links[1].detach(true)
	put(t, q, "5")
	links[2].took("5")
	peers[1].close()
	peers[2].close()
}
