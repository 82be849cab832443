package frontend

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestAckCoversEarlierDeliveriesUnlessIndividual(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2", "3", "4", "5")
	s := r.consumer(core.Newest, autoAck, "q")
	m := r.expect(s, "1", "2", "3", "4", "5")
	fourth := ack(m[3])
	fourth.Individual = true
	before := r.Records()
	r.ok(s.tell(ack(m[0]), ack(m[1]), fourth, ack(m[0])))
	if n := r.Records() - before; n != 1 {
		t.Errorf("four acknowledgements took %d records", n)
	}
	r.ok(s.close())
	r.expect(r.consumer(core.Newest, autoAck, "q"), "3", "5")
}

func TestRollbackCountsOnlyWhatTheApplicationHasSeen(t *testing.T) {
	for name, c := range map[string]struct {
		mode                 core.CreateSession
		jms, lastAsDelivered bool
		want                 []string
	}{
		"transacted":         {transacted, true, false, []string{"1*", "2", "3"}},
		"listener throws":    {autoAck, true, true, []string{"2*", "3"}},
		"client acknowledge": {clientAck, true, true, []string{"1*", "2", "3"}},
		"core API":           {clientAck, false, true, []string{"1*", "2*", "3"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.fill("q", "1", "2", "3")
			s := r.consumer(core.Newest, c.mode, "q")
			if c.jms {
				marked, err := s.c.open(autoAck) // a client need not mark every session
				r.ok(errors.Join(err, marked.call(&core.Metadata{Key: jmsSessionKey, WantsReply: true})))
			}
			s.post(ack(r.expect(s, "1", "2", "3")[0]))
			r.ok(s.rollback(c.lastAsDelivered))
			r.expect(s, c.want...)
		})
	}
}

func TestRefusedCommitReturnsOnlyAcknowledgedDeliveries(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2")
	s := r.consumer(core.Newest, transacted, "q")
	m := r.expect(s, "1", "2")
	s.post(ack(m[0]))
	r.ok(s.send("$bad", "x", false))
	r.fails(s.commit(), core.CodeRolledBack)
	r.expect(s, "1*")
	s.post(ack(m[1]))
	r.ok(s.commit())
	r.Depth("q", 1)
}

func TestAcknowledgementsOutliveTheirConsumer(t *testing.T) {
	for name, mode := range map[string]core.CreateSession{"transacted": transacted, "client acknowledge": clientAck} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.fill("q", "1", "2")
			s := r.consumer(core.Newest, mode, "q")
			s.post(ack(r.expect(s, "1", "2")[0]))
			r.ok(s.call(&core.CloseConsumer{Consumer: s.consumer}))
			r.expect(r.consumer(core.Newest, autoAck, "q"), "2")
			r.Depth("q", 2)
			r.ok(s.commit())
			r.Depth("q", 1)
		})
	}
}

func TestClientAcknowledgeHasNoneOfATransactionsLimits(t *testing.T) {
	testkit.Slow(t)
	r := newRig(t)
	const n = command.MaxTxOperations + gateway.MaxUnsettled/10
	writer := r.session(core.Newest, autoAck)
	for range n {
		writer.post(&core.Send{Message: textMessage("q", "x")})
	}
	r.ok(writer.close())
	s := r.consumer(core.Newest, clientAck, "q")
	m := s.received()
	if len(m) != n {
		t.Fatalf("a consumer that holds its acknowledgements back got %d of %d messages", len(m), n)
	}
	r.ok(s.tell(ack(m[n-1])))
	r.Wait(2 * gatewaytest.TxIdle)
	r.ok(s.tell(&core.Commit{Correlation: core.NoCorrelation}))
	r.expectSilence(s.drain())
	r.Depth("q", 0)
}

func TestClosingASessionMarksAcknowledgedMessagesAsRedelivered(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2")
	s := r.consumer(core.Newest, clientAck, "q")
	s.post(ack(r.expect(s, "1", "2")[0]))
	r.ok(s.close())
	r.expect(r.consumer(core.Newest, autoAck, "q"), "1*", "2")
}

func TestRepliesWaitForTheCommandsBeforeThem(t *testing.T) {
	for name, request := range map[string]func(m received) core.Packet{
		"close":          func(received) core.Packet { return &core.Close{} },
		"close consumer": func(m received) core.Packet { return &core.CloseConsumer{Consumer: m.consumer} },
		"rollback":       func(received) core.Packet { return &core.Rollback{} },
		"blocking ack": func(m received) core.Packet {
			return &core.Ack{Consumer: m.consumer, Message: m.id, WantsReply: true}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.fill("q", "1")
			s := r.consumer(core.Newest, autoAck, "q")
			m := r.expect(s, "1")[0]
			r.Stall(true)
			s.post(ack(m), request(m))
			r.expectSilence(s.drain())
			r.Stall(false)
			_, err := reply[*core.OK](s)
			r.ok(err)
			r.Depth("q", 0)
		})
	}
}

// Artemis 2.19 does not wait for the commit of a client acknowledgement, and does not say so.
func TestReplyIsDroppedOnceTheClientMakesAnotherCall(t *testing.T) {
	r := newRig(t)
	s := r.session(core.VersionClientID, clientAck)
	r.Stall(true)
	r.ok(s.tell(&core.Commit{Correlation: core.NoCorrelation},
		&core.Send{Message: textMessage("$bad", "x"), SendOptions: core.SendOptions{WantsReply: true}}))
	r.Stall(false)
	_, err := reply[*core.OK](s)
	r.fails(err, core.CodeNoQueue)
}

func TestConsumerCreditCountsWholeFrames(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2", "3")
	s := r.session(core.Newest, autoAck)
	r.ok(s.consume("q", 1, false))
	credit := func(n int) { s.post(&core.ConsumerCredit{Consumer: s.consumer, Credits: int32(n)}) }
	credit(r.expect(s, "1")[0].size - 1)
	r.expect(s)
	r.expect(r.consumer(core.Newest, autoAck, "q"), "2", "3") // nothing is reserved for a consumer without a window
	credit(1)
	credit(0)
	r.fill("q", "4", "5")
	r.expect(s)
}

func TestNothingIsDeliveredWhileStopped(t *testing.T) {
	r := newRig(t)
	s := r.consumer(core.Newest, autoAck, "q")
	r.ok(s.call(&core.Stop{}))
	r.fill("q", "1")
	r.ok(force(s, 0))
	r.expect(s)
	r.ok(s.tell(&core.Start{}))
	r.expect(s, "1")
}

func TestBrowserWorksInAStoppedSession(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1")
	s := r.session(core.Newest, autoAck)
	s.consumer = 1
	s.post(&core.CreateConsumer{Consumer: 1, Queue: "q", Browse: true}, &core.ConsumerCredit{Consumer: 1, Credits: -1})
	r.ok(force(s, 0))
	if m := r.expect(s, "1")[0]; m.count != 0 {
		t.Errorf("a copy has the delivery count %d", m.count)
	}
}

// The request can overtake the credit for the last message. A marker at once would end a browser too early.
func TestForcedDeliveryWaitsBrieflyForOwedCredit(t *testing.T) {
	for _, browse := range []bool{false, true} {
		r := startRig(t)
		r.fill("q", "1", "2", "3")
		s := r.session(core.Newest, autoAck)
		r.ok(s.consume("q", 1, browse))
		owed := &core.ConsumerCredit{Consumer: s.consumer, Credits: int32(r.expect(s, "1")[0].size)}
		if err := force(s, 0); !errors.Is(err, gatewaytest.ErrNoAnswer) {
			t.Fatalf("before the credit: got %v, want no answer", err)
		}
		r.ok(s.tell(owed))
		r.expect(s, "2")
		s.post(&core.ForceDelivery{Consumer: s.consumer, Sequence: 1})
		r.expect(s)
		r.Wait(creditWait + pollTime)
		r.expect(s)
		if !slices.Equal(s.markers, []int64{0, 1}) {
			t.Errorf("got the markers %v", s.markers)
		}
	}
}

func TestForcedDeliveryAlwaysGetsItsMarker(t *testing.T) {
	r := newRig(t)
	s := r.consumer(core.Newest, autoAck, "q")
	r.Stall(true)
	r.Operate(&command.QueueDelete{Name: "q"})
	r.ok(s.tell(&core.ForceDelivery{Consumer: s.consumer, Sequence: 5}))
	r.Stall(false)
	_, err := reply[*core.DisconnectConsumer](s)
	r.ok(errors.Join(err, force(s, 6)))
	if !slices.Equal(s.markers, []int64{5, 6}) {
		t.Errorf("got the markers %v", s.markers)
	}
}

func TestPreAckConsumesOnWriting(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1")
	s := r.consumer(core.Newest, core.CreateSession{PreAck: true}, "q")
	s.post(ack(r.expect(s, "1")[0]))
	r.Depth("q", 0)
	r.ok(s.commit())
}

func TestMessageThatOnlyTheClientThinksExpiredBecomesADeadLetter(t *testing.T) {
	r := newRig(t)
	r.setPolicy("q", command.PolicyValue{Setting: command.MaxFailures, Number: 2})
	r.fill("q", "1")
	s := r.consumer(core.Newest, transacted, "q")
	for _, want := range []string{"1", "1*"} {
		s.post(&core.Expired{Consumer: s.consumer, Message: r.expect(s, want)[0].id})
	}
	r.expect(s)
	r.Depth("DLQ.q", 1)
}

func TestSettleTimeoutEndsTheConnection(t *testing.T) {
	r := newRig(t)
	r.setPolicy("q", command.PolicyValue{Setting: command.SettleTimeout, Number: 1000})
	r.fill("q", strings.Repeat("x", 10))
	s := r.consumer(core.Newest, autoAck, "q")
	r.Wait(2 * time.Second)
	if !errors.Is(s.c.exchange(), gatewaytest.ErrClosed) {
		t.Error("the client keeps a buffer of messages that have gone back to their queue")
	}
}
