package frontend

import (
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// FuzzBytes sends arbitrary bytes after the login. Nothing may panic, and other clients must be unaffected.
func FuzzBytes(f *testing.F) {
	const session, producer = int64(1<<48 | 1), int64(1<<48 | 2)
	link := func(t openmq.Type) []byte {
		return newPacket(t, "Destination", "q", "DestType", queue, "SessionID", session, "Selector", "1=1").Append(nil)
	}
	f.Add(slices.Concat(link(openmq.AddProducer), textPacket("q", "1", producer, 0).Append(nil), link(openmq.Browse),
		link(openmq.AddConsumer), link(openmq.StartTransaction), newPacket(openmq.Goodbye).Append(nil)), uint8(50))
	f.Fuzz(func(t *testing.T, input []byte, cut uint8) {
		p := connect(t, newBroker(t))
		for piece := range slices.Chunk(input, int(cut)+1) {
			p.exchange(piece)
		}
		p.wire.Cut()
		connect(t, p.broker).fill("a queue of its own", queue, "1")
	})
}

// script reads a fuzzer's bytes as well-formed requests in any order, with IDs that the broker has given out.
type script struct {
	*peer
	choices  []byte
	ids      []int64
	messages []*openmq.Packet
	asked    []int64 // the requests of the present connection
}

func (s *script) choose(n int) int {
	if len(s.choices) == 0 {
		return 0
	}
	choice := int(s.choices[0]) % n
	s.choices = s.choices[1:]
	return choice
}

// id returns a recent ID of any kind.
func (s *script) id() int64 { return s.ids[len(s.ids)-1-s.choose(min(len(s.ids), 8))] }

var scriptTypes = []openmq.Type{
	openmq.TextMessage, openmq.AddProducer, openmq.AddConsumer, openmq.Acknowledge, openmq.Redeliver,
	openmq.StartTransaction, openmq.CommitTransaction, openmq.RollbackTransaction, openmq.PrepareTransaction,
	openmq.VerifyTransaction, openmq.DeleteConsumer, openmq.DeleteProducer, openmq.CreateSession, openmq.DestroySession,
	openmq.Start, openmq.Stop, openmq.ResumeFlow, openmq.CreateDestination, openmq.DestroyDestination, openmq.Browse,
	openmq.Deliver, openmq.SetClientID,
}

func (s *script) request() *openmq.Packet {
	kind := scriptTypes[s.choose(len(scriptTypes))]
	if kind.IsMessage() {
		return textPacket("q", "x", s.id(), s.id()*int64(s.choose(2)))
	}
	place := s.choose(3)
	p := newPacket(kind, "Destination", []string{"q", "news", replies}[place],
		"DestType", []int{queue, topic, temporaryQueue}[place], "Size", s.choose(4)-1,
		"SetRedelivered", s.choose(2) == 0, "ConsumerID", s.id(), "ProducerID", s.id(),
		"TransactionID", s.id(), "ClientID", "app")
	switch s.choose(4) {
	case 0:
		p.Properties.AddLong("JMQSessionID", s.session)
	case 1:
		p.Properties.AddLong("JMQSessionID", s.id())
	case 2:
		p.Properties.AddString("JMQDurableName", "mine")
	}
	if len(s.messages) > 0 {
		switch m := s.messages[len(s.messages)-1-s.choose(len(s.messages))]; kind {
		case openmq.Acknowledge, openmq.Redeliver:
			naming(p, s.id()*int64(s.choose(2)), m)
		case openmq.DeleteConsumer, openmq.Deliver:
			p.Body = m.ID[:]
		}
	}
	return p
}

func (s *script) step() {
	switch action := s.choose(32); {
	case action == 31 || s.closed:
		s.broker.Stall(false)
		s.peer, s.asked = s.reconnect(), nil
		s.tell(newPacket(openmq.Start))
	case action == 30:
		s.broker.Wait(2 * time.Second)
	case action >= 26:
		s.broker.Stall(action >= 28)
	default:
		p := s.request()
		reply, _ := s.call(p)
		if p.Type != openmq.Start && p.Type != openmq.ResumeFlow {
			s.asked = append(s.asked, p.Request)
		}
		for _, name := range []string{"SessionID", "ProducerID", "ConsumerID", "TransactionID"} {
			if id := long(reply, name); id != 0 {
				s.ids = append(s.ids, id)
			}
		}
		s.messages = append(s.messages, s.received()...)
	}
}

// FuzzRequests checks that every request gets its reply, because the client waits for one for ever.
func FuzzRequests(f *testing.F) {
	for seed := range 8 {
		choices, x := make([]byte, 1500), uint32(seed)
		for i := range choices {
			x = x*1664525 + 1013904223
			choices[i] = byte(x >> 24)
		}
		f.Add(choices)
	}
	f.Fuzz(func(t *testing.T, choices []byte) {
		s := &script{peer: connect(t, newBroker(t)), choices: choices[:min(len(choices), 4000)]}
		for s.ids = []int64{s.session}; len(s.choices) > 0; {
			s.step()
		}
		s.broker.Stall(false)
		s.exchange(nil)
		for _, number := range s.asked {
			if s.replies[number] == nil && !s.closed {
				t.Fatalf("request %d has no reply", number)
			}
		}
	})
}
