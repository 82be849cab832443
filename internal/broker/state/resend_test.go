package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// identified inserts a message-id after the header of a message that has no properties yet.
func identified(id string, message []byte) []byte {
	list := text8(id)
	properties := section(sectionProperties, append([]byte{0xc0, byte(len(list) + 1), 1}, list...)...)
	return slices.Insert(slices.Clone(message), len(msgcodec.SplitHead(message).Header), properties...)
}

// jms is a sender link of a client that resends after a failover, as Qpid JMS does.
type jms struct {
	*peer
	link uint32
}

// attachJMS connects a client to node n and attaches its link 7, named "out".
func (b *testBroker) attachJMS(n command.NodeID, container, queue string) jms {
	b.Helper()
	return b.connect(n, container).resending(7, "out", queue)
}

func (p *peer) resending(link uint32, name, queue string) jms {
	p.Helper()
	p.do(p.node, &command.SenderOpen{Conn: p.id, Request: p.next(), Link: link, Name: name, Address: queue, Create: queue != "", Resends: true})
	p.accepted(command.EffectSenderOpened)
	return jms{p, link}
}

// sendID sends a message with that message-id, or none if it is "", to q, and checks the queue's depth
// afterwards.
func (j jms) sendID(id string, depth uint64) {
	j.Helper()
	message := section(0x77, text8("body of "+id)...)
	if id != "" {
		message = identified(id, message)
	}
	j.do(j.node, &command.Send{Conn: j.id, Link: j.link, Request: j.next(), Address: "q", Message: message})
	if e := j.one(command.EffectSent); e.Refusal != nil {
		j.Fatalf("%s refused: %+v", id, *e.Refusal)
	}
	j.wantDepth("q", depth, 0)
}

func (b *testBroker) wantResent(want uint64) {
	b.Helper()
	if got := b.m.Counters().Resent; got != want {
		b.Fatalf("%d counted as resent, want %d", got, want)
	}
}

// end ends the connection with the cause that its gateway node reports.
func (j jms) end(cause command.EndCause) {
	j.Helper()
	j.do(j.node, &command.ConnEnd{Conn: j.id, Cause: cause})
}

// A message that a JMS client resends over its reattached link is stored once, however the connection was lost
// and whichever node it reconnects to (C9).
func TestJMSResendsAreStoredOnce(t *testing.T) {
	for name, lose := range map[string]func(b *testBroker, j jms){
		"reset":          func(_ *testBroker, j jms) { j.end(command.EndReset) },
		"silent":         func(_ *testBroker, j jms) { j.end(command.EndSilent) },
		"forced":         func(_ *testBroker, j jms) { j.end(command.EndForced) },
		"failed":         func(_ *testBroker, j jms) { j.end(command.EndFailed) },
		"node lost":      func(b *testBroker, _ jms) { b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]}) },
		"node restarted": func(b *testBroker, _ jms) { b.up(1) },
		"detached": func(_ *testBroker, j jms) {
			j.do(j.node, &command.SenderEnd{Conn: j.id, Link: j.link})
		},
		"a new timeline": func(b *testBroker, _ jms) {
			b.system(&command.ClusterInit{
				Cluster: [16]byte{7}, Timeline: 6, Voters: []command.NodeID{1, 2, 3},
				Level: command.Level, Version: "v0",
			})
			for n := command.NodeID(1); n <= 3; n++ {
				b.up(n)
			}
		},
		"hours ago": func(b *testBroker, j jms) {
			j.end(command.EndSilent)
			b.tick(retention - 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			j := b.attachJMS(1, "app", "q")
			if b.one(command.EffectSenderOpened).Detail.(*command.SenderOpened).Resent {
				t.Fatal("a new link has earlier IDs")
			}
			j.sendID("1", 1)
			j.sendID("2", 2)
			lose(b, j)
			j = b.attachJMS(2, "app", "q")
			if !b.one(command.EffectSenderOpened).Detail.(*command.SenderOpened).Resent {
				t.Fatal("the gateway node was not told of the earlier IDs")
			}
			j.sendID("2", 2)
			j.sendID("3", 3)
			b.wantResent(1)
			j.end(command.EndReset) // the replies to both were lost
			j = b.attachJMS(3, "app", "q")
			j.sendID("2", 3)
			j.sendID("3", 3)
			j.sendID("4", 4)
			b.wantResent(3)
		})
	}
}

// A closed link is never attached again, so its window is deleted.
func TestClosedLinkHasNoWindow(t *testing.T) {
	for name, leave := range map[string]func(j jms){
		"link":       func(j jms) { j.do(j.node, &command.SenderEnd{Conn: j.id, Link: j.link, Closed: true}) },
		"connection": func(j jms) { j.end(command.EndClosed) },
		"one that sent nothing under an id": func(j jms) {
			j.do(j.node, &command.SenderEnd{Conn: j.id, Link: j.link, Closed: true})
			j.resending(8, "other", "q")
			j.end(command.EndReset)
		},
		"too long ago": func(j jms) {
			j.end(command.EndReset)
			j.tick(retention)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			used := b.m.meter.memoryUsed()
			j := b.attachJMS(1, "app", "")
			b.do(1, &command.QueueCreate{Name: "q"})
			j.sendID("1", 1)
			leave(j)
			if len(b.m.senders.windows) != 0 {
				t.Fatalf("%d windows are kept", len(b.m.senders.windows))
			}
			b.wantNoKeys(keys.Window, keys.StoredID)
			b.attachJMS(2, "app", "").sendID("1", 2)
			b.wantResent(0)
			b.do(1, &command.QueueDelete{Name: "q"})
			b.tick(1)
			b.attachJMS(2, "app", "").end(command.EndClosed)
			for _, c := range b.m.Connections() {
				b.do(c.Node, &command.ConnEnd{Conn: c.Conn, Cause: command.EndClosed})
			}
			if got := b.m.meter.memoryUsed(); got != used {
				t.Fatalf("%d bytes are used at the end, %d at the beginning", got, used)
			}
		})
	}
}

// A message-id alone is never a duplicate ID. It is compared only with earlier attachments of the same link
// (C9).
func TestMessageIDAloneIsNoDuplicateID(t *testing.T) {
	b := newBroker(t)
	j := b.attachJMS(1, "app", "q")
	j.sendID("1", 1)
	j.sendID("1", 2) // a repeat within one attachment is stored
	j.sendID("", 3)
	j.do(1, &command.SenderOpen{Conn: j.id, Link: 9, Name: "plain", Address: "q"})
	jms{j.peer, 9}.sendID("1", 4)
	j.resending(10, "else", "q").sendID("1", 5)
	j.resending(11, "out", "").sendID("1", 6) // the same name, but another target
	j.end(command.EndReset)
	b.attachJMS(2, "another", "q").sendID("1", 7)
	o := b.connectAs(2, &command.ConnOpen{Principal: "bob", ContainerID: "app"})
	o.resending(1, "out", "q").sendID("1", 8)
	p := b.connect(2, "app")
	p.do(2, &command.SenderOpen{Conn: p.id, Link: 1, Name: "out", Address: "q"}) // attached without Resends
	jms{p, 1}.sendID("1", 9)
	j = b.attachJMS(3, "app", "q")
	j.sendID("", 10) // messages without an ID are never compared
	j.sendID("1", 10)
	b.wantResent(1)
}

// The ID of a refused message is not remembered. A resend of a stored message is accepted even when new sends
// would be refused.
func TestRefusedIDsAreNotRemembered(t *testing.T) {
	b := newBroker(t)
	j := b.attachJMS(1, "app", "")
	refused := func(id string) {
		t.Helper()
		j.do(j.node, &command.Send{Conn: j.id, Link: 7, Address: "q", Message: identified(id, nil)})
		if b.one(command.EffectSent).Refusal == nil {
			t.Fatal("accepted")
		}
	}
	refused("1")
	b.do(1, &command.QueueCreate{Name: "q"})
	j.sendID("2", 1)
	b.disks(command.CapacityFull, command.CapacityFull, command.CapacityFull)
	refused("3")
	j.end(command.EndReset)
	j = b.attachJMS(2, "app", "")
	j.sendID("2", 1)
	refused("3")
	b.disks(command.CapacityOK, command.CapacityOK, command.CapacityOK)
	j.sendID("1", 2)
	j.sendID("3", 3)
	b.do(1, &command.QueuePurge{Name: "q"})
	b.tick(1)
	b.wantDepth("q", 0, 0)
	j.end(command.EndReset)
	j = b.attachJMS(2, "app", "")
	j.sendID("3", 0) // stored once already, although it was purged
	b.do(1, &command.QueueDelete{Name: "q"})
	b.tick(1)
	j.sendID("1", 0)
	b.wantResent(3)
}

// A window keeps the last 64 IDs, across any number of attachments.
func TestResendWindowKeepsTheNewestIDs(t *testing.T) {
	b := newBroker(t)
	j := b.attachJMS(1, "app", "q")
	n := uint64(0)
	for ; n < 100; n++ {
		j.sendID(fmt.Sprint(n), n+1)
		if n%30 == 29 {
			j.end(command.EndReset)
			j = b.attachJMS(command.NodeID(1+n%3), "app", "q")
		}
	}
	j.end(command.EndReset)
	j = b.attachJMS(2, "app", "q")
	for i := n - 64; i < n; i++ {
		j.sendID(fmt.Sprint(i), n)
	}
	b.wantResent(64)
	j.sendID(fmt.Sprint(n-65), n+1)
}

// A transaction's sends are neither compared nor remembered.
func TestResendsAndTransactions(t *testing.T) {
	b := newBroker(t)
	j := b.attachJMS(1, "app", "q")
	q, _ := b.m.Queue("q")
	commit := func(id string) {
		t.Helper()
		e := j.commit(command.Commit{Sends: []command.TxSend{{Target: q.Incarnation, Message: identified(id, nil)}}})
		wantOutcome(t, e, command.TxCommitted, "")
	}
	commit("1")
	j.sendID("2", 2)
	j.end(command.EndReset)
	j = b.attachJMS(2, "app", "q")
	j.sendID("1", 3)
	commit("2")
	b.wantDepth("q", 4, 0)
}

// A link can be attached on two connections if a gateway node has not noticed that the older one is lost. Late
// sends on that one are compared too.
func TestLateSendOverAnOlderAttachment(t *testing.T) {
	b := newBroker(t)
	old := b.attachJMS(1, "app", "q")
	j := b.attachJMS(2, "app", "q")
	old.sendID("1", 1)
	j.sendID("1", 1)
	j.sendID("2", 2)
	old.sendID("2", 2)
	b.wantResent(2)
	old.end(command.EndClosed) // the other connection still has the link
	j.end(command.EndReset)
	b.attachJMS(3, "app", "q").sendID("1", 2)
}

// A user's lost windows are bounded, and the one that was lost first is deleted.
func TestLostWindowsAreBounded(t *testing.T) {
	b := newBroker(t)
	b.m.senders.maxLost = 2
	for i, name := range []string{"a", "b", "c"} {
		j := b.attachJMS(1, name, "q")
		j.sendID("1", uint64(i+1))
		b.tick(1)
		j.end(command.EndReset)
	}
	o := b.connectAs(1, &command.ConnOpen{Principal: "bob", ContainerID: "a"}).resending(1, "out", "q")
	o.sendID("1", 4)
	o.end(command.EndReset)
	b.attachJMS(1, "b", "q").sendID("1", 4)
	b.attachJMS(1, "c", "q").sendID("1", 4)
	b.connectAs(1, &command.ConnOpen{Principal: "bob", ContainerID: "a"}).resending(1, "out", "q").sendID("1", 4)
	b.attachJMS(1, "a", "q").sendID("1", 5)
}

// Message-ids of all types are compared exactly as they are encoded.
func TestMessageID(t *testing.T) {
	of := func(list ...byte) []byte {
		return append(append(section(sectionHeader, 0x45), section(sectionProperties, list...)...), section(0x77, 0x40)...)
	}
	uuid := append([]byte{0x98}, make([]byte, 16)...)
	for name, c := range map[string]struct{ message, want []byte }{
		"string":              {of(append([]byte{0xc0, 6, 2, 0xa1, 1, 'x'}, 0x40)...), []byte{0xa1, 1, 'x'}},
		"long string":         {of(0xd0, 0, 0, 0, 10, 0, 0, 0, 1, 0xb1, 0, 0, 0, 1, 'x'), []byte{0xb1, 0, 0, 0, 1, 'x'}},
		"ulong":               {of(0xc0, 2, 1, 0x44), []byte{0x44}},
		"small ulong":         {of(0xc0, 3, 1, 0x53, 0), []byte{0x53, 0}},
		"binary":              {of(0xc0, 4, 1, 0xa0, 1, 'x'), []byte{0xa0, 1, 'x'}},
		"uuid":                {of(append([]byte{0xc0, 18, 1}, uuid...)...), uuid},
		"null":                {of(0xc0, 5, 2, 0x40, 0xa1, 1, 'x'), nil},
		"an empty list":       {of(0x45), nil},
		"a list of nothing":   {of(0xc0, 1, 0), nil},
		"no properties":       {section(0x77, 0x40), nil},
		"no list":             {of(0xa1, 2, 'x', 'y'), nil},
		"an id that is cut":   {of(0xc0, 3, 1, 0xa1, 9), nil},
		"an id of no bytes":   {of(0xc0, 3, 1, 0xa1, 0), []byte{0xa1, 0}},
		"something described": {of(0xc0, 6, 1, 0, 0x53, 1, 0x53, 1), nil},
	} {
		if got := messageID(c.message); !bytes.Equal(got, c.want) {
			t.Errorf("%s: %x, want %x", name, got, c.want)
		}
	}
}

// A topic without subscriptions stores neither the message nor its ID.
func TestResendToTopic(t *testing.T) {
	b := newBroker(t)
	open := func() jms {
		p := b.connect(1, "app")
		p.do(1, &command.SenderOpen{Conn: p.id, Link: 7, Name: "out", Address: "t", Create: true, Routing: command.Multicast, Resends: true})
		return jms{p, 7}
	}
	publish := func(j jms) {
		j.do(1, &command.Send{Conn: j.id, Link: 7, Address: "t", Message: identified("1", nil)})
		j.accepted(command.EffectSent)
	}
	j := open()
	publish(j)
	r := b.connect(2, "reader")
	r.attach(&command.LinkOpen{Link: 1, Name: "in", Address: "t", Routing: command.Multicast}, 10)
	for _, want := range []int{1, 0} {
		j.end(command.EndReset)
		j = open()
		publish(j)
		if got := len(b.delivered()); got != want {
			t.Fatalf("%d delivered, want %d", got, want)
		}
	}
}
