package frontend

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/protocol/wire"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// withSize makes an encoded packet declare a size.
func withSize(packet []byte, size int) []byte {
	binary.BigEndian.PutUint32(packet[8:], uint32(size))
	return packet
}

func TestBadPacketClosesOnlyItsConnection(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	bystander := connect(t, b)
	torn := newPacket(openmq.Acknowledge)
	torn.Body = make([]byte, 41)
	huge := withSize(newPacket(openmq.Acknowledge).Append(nil), maxRequestPacket+1)
	for name, packet := range map[string][]byte{
		"wrong magic":     []byte("GET / HTTP/1.1\r\n"),
		"negative size":   withSize(newPacket(openmq.Ping).Append(nil), -1),
		"huge request":    append(huge, make([]byte, smallPacket)...),
		"half a pair":     torn.Append(nil),
		"second HELLO":    newPacket(openmq.Hello).Append(nil),
		"unanswered type": newPacket(200).Append(nil),
	} {
		p := connect(t, b)
		p.exchange(packet)
		if !p.closed || len(p.wire.Logged()) != 1 {
			t.Errorf("%s: connection closed: %v; logged: %q", name, p.closed, p.wire.Logged())
		}
	}
	bystander.fill("q", queue, "1")
}

func TestRefusalsThatTheClientCannotShowAreLogged(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	id, tx := p.producer("q", queue), p.sendIn("1")
	b.Operate(&command.QueueDelete{Name: "q"})
	p.refused(step(openmq.CommitTransaction, tx), openmq.StatusTimeout, "")
	b.SetCapacity(command.CapacityFull)
	for range 2 {
		p.tell(textPacket("q", "dropped", id, 0))
		b.Wait(10 * time.Second)
	}
	got := p.wire.Logged()
	if len(got) != 2 || !strings.Contains(got[0], "rolled back") || !strings.Contains(got[1], "non-persistent") {
		t.Errorf("logged %q, want the commit and, 10 s later, one message", got)
	}
}

func TestLargeMessageArrivesInPieces(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	text := strings.Repeat("0123456789", 3*smallPacket/10)
	m := textPacket("q", text, p.producer("q", queue), 0)
	for piece := range slices.Chunk(append(p.ask(m), p.ask(newPacket(openmq.Ping))...), smallPacket/3) {
		p.exchange(piece)
		if p.wire.Unread() >= smallPacket {
			t.Fatalf("the host must buffer %d bytes", p.wire.Unread())
		}
	}
	for _, number := range []int64{m.Request, p.number} {
		if _, err := p.replyTo(number); err != nil {
			t.Fatal(err)
		}
	}
	p.consumer("q", queue)
	p.expect(text)
}

func TestOversizeMessageIsSkippedAndFailsItsTransaction(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	tx := p.sendIn("1")
	m := textPacket("q", "", p.producer("q", queue), tx)
	head, piece := p.ask(m), make([]byte, 1<<20)
	pieces := (gateway.MaxMessageSize + messageOverhead) / len(piece)
	p.exchange(withSize(head, len(head)+pieces*len(piece)))
	for range pieces {
		p.exchange(piece)
	}
	if _, err := p.replyTo(m.Request); err == nil || !strings.HasPrefix(err.Error(), "423 ") {
		t.Fatalf("got %v, want status 423", err)
	}
	p.refused(step(openmq.CommitTransaction, tx), openmq.StatusTimeout, "a message may have")
}

func TestClientThatOutrunsTheBrokerIsNotRead(t *testing.T) {
	t.Parallel()
	for name, flood := range map[string]func(*peer) []byte{
		"reads no replies": func(p *peer) []byte {
			p.wire.Stick()
			p.must(newPacket(openmq.Ping))
			return bytes.Repeat(p.ask(newPacket(openmq.Ping)), 2*wire.MaxReplyBytes/openmq.HeaderSize)
		},
		"deletes producers before they are open": func(p *peer) (out []byte) {
			p.broker.Stall(true)
			for i := range int64(2 * wire.MaxUnanswered) {
				out = p.link(openmq.AddProducer, "q", queue).Append(out)
				out = newPacket(openmq.DeleteProducer, "ProducerID", p.session+1+i).Append(out)
			}
			return out
		},
		"the log is stalled": func(p *peer) []byte {
			p.broker.Stall(true)
			return bytes.Repeat(newPacket(openmq.SetClientID).Append(nil), 2*wire.MaxUnanswered)
		},
	} {
		p := connect(t, newBroker(t))
		out := flood(p)
		p.exchange(out)
		if p.wire.Unread() < len(out)/3 {
			t.Errorf("%s: only %d of %d bytes are left unread", name, p.wire.Unread(), len(out))
		}
	}
}

func TestConnectionAboveTheUsersLimitIsRefusedButAReconnectIsNot(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.Operate(&command.UserPut{Rule: command.UserNew, Name: "alice"})
	b.Operate(&command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
		Access: command.Access{Limits: command.Limits{Connections: 1}},
	})
	first, _ := dial(b.Connect("alice"), nil)
	second, err := dial(b.Connect("alice"), nil)
	if err == nil || !strings.HasPrefix(err.Error(), "503 ") || len(second.wire.Logged()) != 1 {
		t.Errorf("got %v, and logged %q", err, second.wire.Logged())
	}
	if _, err := dial(b.Connect("alice"), first); err != nil {
		t.Error(err)
	}
}

func TestNodeWithoutAMajorityClosesWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.Stall(true)
	c, _ := dial(b.Connect(gateway.Anonymous), nil)
	b.Wait(10 * time.Second)
	c.exchange(nil)
	if !c.closed || len(c.replies)+len(c.notices) > 0 {
		t.Errorf("connection closed: %v, after the replies %v", c.closed, c.replies)
	}
}

func TestSessionsAreLimited(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.exchange(bytes.Repeat(newPacket(openmq.CreateSession).Append(nil), maxSessions-1))
	p.refused(newPacket(openmq.CreateSession), openmq.StatusError, "2000 sessions")
}

func TestSilentClientIsPingedAndThenClosed(t *testing.T) {
	t.Parallel()
	const idle = 10 * time.Second
	b := gatewaytest.NewBroker(t, New(Config{IdleTimeout: idle}).Codec)
	p := connect(t, b)
	for range 3 {
		b.Wait(idle * 3 / 4)
		p.exchange(nil)
		if len(p.notices) != 1 || p.notices[0].Flags&openmq.FlagReplyWanted == 0 {
			t.Fatalf("got %d notices, want one PING that asks for a reply", len(p.notices))
		}
		p.notices = nil
		p.tell(newPacket(openmq.Ping.Reply()))
	}
	b.Wait(idle)
	p.exchange(nil)
	if !p.closed {
		t.Fatal("the connection is still open")
	}
}

func TestClientClosesItsSocketFirstAfterGoodbye(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p, lingering := connect(t, b), connect(t, b)
	p.must(p.link(openmq.CreateDestination, replies, temporaryQueue))
	p.must(newPacket(openmq.Goodbye))
	lingering.must(newPacket(openmq.Goodbye))
	if lingering.closed {
		t.Fatal("the broker has closed the socket first")
	}
	p.wire.Cut()
	if len(b.State().Queues()) != 0 {
		t.Error("the temporary queue waits for a client that has said GOODBYE")
	}
	b.Wait(goodbyeWait + time.Second)
	lingering.exchange(nil)
	if !lingering.closed {
		t.Error("the connection is still open")
	}
}

func TestLicenceAllowsFailover(t *testing.T) {
	t.Parallel()
	reply := connect(t, newBroker(t)).must(newPacket(openmq.GetLicense))
	if allowed, _ := reply.Properties.String("imq.enable_failover"); allowed != "true" {
		t.Errorf("imq.enable_failover is %q", allowed)
	}
}
