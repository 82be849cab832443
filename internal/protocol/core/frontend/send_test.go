package frontend

import (
	"bytes"
	"compress/zlib"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func (r *rig) setPolicy(pattern string, values ...command.PolicyValue) {
	r.Operate(&command.PolicyPut{Pattern: pattern, Values: values})
}

// addUser lets alice use the addresses of a pattern.
func (r *rig) addUser(pattern string, limits command.Limits) {
	r.Operate(&command.UserPut{Rule: command.UserNew, Name: "alice"})
	grant := command.Grant{Pattern: pattern, Perms: command.PermSend | command.PermConsume | command.PermCreate}
	r.Operate(&command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
		Access: command.Access{Grants: []command.Grant{grant}, Limits: limits},
	})
}

// holdAt makes the queue q hold its senders once it has n messages.
func (r *rig) holdAt(n uint64) {
	r.setPolicy("q", command.PolicyValue{Setting: command.MaxMessages, Number: n},
		command.PolicyValue{Setting: command.WhenFull, Number: command.FullHold})
}

func TestRefusedSendWithoutAReplyRaisesNoException(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, autoAck)
	r.ok(s.send("$bad", "1", false))
	r.ok(s.send("q", "2", true))
	r.expectSilence(s.drain())
	if len(s.c.wire.Logged()) != 1 {
		t.Errorf("the log has %q", s.c.wire.Logged())
	}
}

func TestTransactionIsOneRecord(t *testing.T) {
	r := newRig(t)
	r.fill("in", "1", "2")
	r.fill("out", "0")
	s := r.consumer(core.Newest, transacted, "in")
	var records int
	for _, m := range r.expect(s, "1", "2") {
		records = r.Records()
		r.ok(errors.Join(s.tell(ack(m)), s.send("out", "a", false), s.send("out", "b", false), s.commit()))
	}
	if n := r.Records() - records; n != 1 {
		t.Errorf("the second transaction took %d records", n)
	}
	records = r.Records()
	r.ok(s.commit())
	if r.Records() != records {
		t.Error("an empty transaction reached the log")
	}
}

func TestDuplicateIsSkippedUnlessThePolicyRejectsIt(t *testing.T) {
	for v, property := range map[core.Version]string{core.Newest: "_AMQ_DUPL_ID", core.VersionHornetQ: "_HQ_DUPL_ID"} {
		t.Run(property, func(t *testing.T) {
			r := newRig(t)
			s := r.session(v, transacted)
			p := &core.Send{Message: textMessage(s.spell("q"), "1")}
			p.Message.Properties = p.Message.Properties.Add(property, "id")
			for range 2 {
				r.ok(errors.Join(s.tell(p), s.send("q", "other", false), s.commit()))
			}
			r.Depth("q", 3)
			r.setPolicy("q", command.PolicyValue{Setting: command.OnDuplicate, Number: command.DuplicateReject})
			s.post(p)
			r.fails(s.commit(), core.CodeDuplicateID)
			p.WantsReply = true
			r.fails(r.session(v, autoAck).call(p), core.CodeDuplicateID)
		})
	}
}

func TestSendWithoutAnAddressGoesToTheDefault(t *testing.T) {
	r := newRig(t)
	s := r.session(core.VersionHornetQ, autoAck)
	bare := &core.Send{Message: textMessage("", "x"), SendOptions: core.SendOptions{WantsReply: true}}
	r.fails(s.call(bare), core.CodeNoQueue)
	r.ok(errors.Join(s.send("first", "x", true), s.send("second", "x", true), s.call(bare)))
	r.Depth("first", 2)
	s.request.DefaultAddress = "jms.queue.second"
	s, _ = r.failOver(s)
	r.ok(s.call(bare))
	r.Depth("second", 2)
}

func TestFullQueueHoldsTheSenderAndItsCreditButNotItsConsumer(t *testing.T) {
	r := newRig(t)
	r.holdAt(2)
	s := r.consumer(core.Newest, autoAck, "q")
	const n = 20
	for range n {
		s.post(&core.Send{Message: textMessage("q", "x")})
	}
	s.post(&core.CreditRequest{Credits: 100, Address: "q"})
	r.expectSilence(s.drain())
	other, err := s.c.open(autoAck)
	r.ok(errors.Join(err, other.send("elsewhere", "x", true)))
	for got := 0; got < n; {
		m := s.received()
		got += len(m)
		if len(m) == 0 || len(m) > n/2 {
			t.Fatalf("%d messages came at once, %d in all", len(m), got)
		}
		r.ok(s.tell(ack(m[len(m)-1])))
		r.Wait(time.Second)
	}
	_, err = reply[*core.CreditGrant](s)
	r.ok(err)
}

func TestHeldSenderDelaysNobodyAndLosesNothing(t *testing.T) {
	r := newRig(t)
	r.LimitMemory()
	r.holdAt(1)
	held, other := r.session(core.Newest, autoAck), r.session(core.Newest, autoAck)
	const n = 40
	for range n {
		held.post(&core.Send{Message: textMessage("q", strings.Repeat("x", 10_000))})
	}
	held.drain()
	r.ok(other.send("elsewhere", strings.Repeat("x", 200_000), false))
	r.Depth("elsewhere", 1)
	r.Wait(12 * time.Second)
	r.holdAt(2 * n)
	r.Wait(2 * time.Second)
	r.Depth("q", n)
}

func TestHeldCallIsRefusedBeforeTheClientGivesUp(t *testing.T) {
	r := newRig(t)
	r.holdAt(1)
	s := r.session(core.Newest, autoAck)
	var stored uint64
	for ; s.send("q", "x", true) == nil; stored++ {
	}
	r.Wait(callTimeout + pollTime)
	_, err := reply[*core.OK](s)
	r.fails(err, core.CodeAddressFull)
	r.Depth("q", stored)
}

func TestClientThatIgnoresCreditIsNoLongerRead(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, autoAck)
	r.SetCapacity(command.CapacityLow)
	p := &core.Send{Message: textMessage("q", strings.Repeat("x", 50_000))}
	for range 2 * gatewaytest.QueuedBytes / 100_000 {
		s.post(p)
	}
	r.ok(s.tell(&core.Ping{TTL: 1000}))
	s.c.channel(core.ChannelPing).drain()
	r.Wait(3 * time.Second)
	if s.c.wire.Unread() < gatewaytest.QueuedBytes/2 || len(s.c.channel(core.ChannelPing).drain()) == 0 {
		t.Errorf("%d bytes are unread, or the client has had no sign of life", s.c.wire.Unread())
	}
}

func TestCompressedMessagesCannotFloodTheLog(t *testing.T) {
	r := newRig(t)
	s := r.session(core.Newest, autoAck)
	r.ok(s.send("q", "small", true))
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_, err := w.Write(make([]byte, maxInflatedBurst+1))
	r.ok(errors.Join(err, w.Close()))
	p := &core.Send{Message: core.Message{Header: core.Header{Address: "q", Kind: core.BodyBytes}, Body: packed.Bytes()}}
	p.Message.Properties = p.Message.Properties.Add("_AMQ_LARGE_COMPRESSED", true)
	r.SetCapacity(command.CapacityLow) // no further credit
	r.ok(s.tell(p, p, p))
	r.Depth("q", 2)
}

func TestLargeMessageIsStoredOnlyWhenComplete(t *testing.T) {
	r := newRig(t)
	s := r.consumer(core.Newest, autoAck, "q")
	m := textMessage("q", "a large text")
	start, first := &core.SendLarge{Header: m.Header}, &core.SendChunk{Chunk: m.Body[:7], More: true}
	last := &core.SendChunk{Chunk: m.Body[7:], SendOptions: core.SendOptions{WantsReply: true, Correlation: -2}}
	r.fails(s.call(last), core.CodeIllegalState) // its beginning went to the previous connection
	r.ok(s.tell(start, first, start, first))     // the client abandons one
	r.expect(s)
	r.ok(s.call(last))
	r.expect(s, "a large text")
}

func confirmed(s *channel) (commands []int32) {
	for _, packet := range s.drain() {
		if p, ok := packet.(*core.Confirmed); ok {
			commands = append(commands, p.Command)
		}
	}
	return commands
}

func TestOnlyAppliedSendsAreConfirmed(t *testing.T) {
	r := newRig(t)
	mode := autoAck
	mode.ConfirmationWindow = 1024
	s := r.session(core.VersionHornetQ, mode)
	r.ok(s.send("q", "1", false))
	expect := func(want ...int32) {
		t.Helper()
		if got := confirmed(s); !slices.Equal(got, want) {
			t.Fatalf("confirmed %v, want %v", got, want)
		}
	}
	expect(0)
	r.Stall(true)
	s.post(&core.Confirmed{}, &core.Metadata{Key: "k"}) // the client keeps neither
	r.ok(s.send("q", "2", false))
	expect()
	r.Stall(false)
	expect(1)

	s, _ = r.failOver(s)
	s.post(&core.CreateConsumer{Queue: s.spell("q")}, &core.ConsumerCredit{}, &core.Start{}) // nor these
	r.ok(s.send("q", "3", false))
	expect(0)
	if err := s.send("$bad", "4", false); !errors.Is(err, gatewaytest.ErrClosed) {
		t.Errorf("a refused send left the connection with %v", err)
	}
	expect()
}

func TestWindowTakesOldArtemisBackToVersion129(t *testing.T) {
	r := newRig(t)
	s := r.session(core.VersionClientID, core.CreateSession{ConfirmationWindow: 1024})
	if s.request.Version != core.VersionArtemis {
		t.Errorf("the client got version %d", s.request.Version)
	}
	r.ok(errors.Join(s.send("q", "1", false), s.commit()))
}
