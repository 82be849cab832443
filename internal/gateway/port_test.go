package gateway

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// careless is an adapter that makes none of the optional early checks, together with its connection's log. The embedded
// interfaces are nil: the tests need only the methods below.
type careless struct {
	Log
	Codec
	state    *statetest.Node
	records  [][]byte
	endpoint *Endpoint
	conn     *Conn
}

func (a *careless) Propose(body []byte) bool     { a.records = append(a.records, body); return true }
func (*careless) Barrier(func(bool))             {}
func (*careless) LargeBacklog() int              { return 0 }
func (*careless) Backlog() int                   { return 0 }
func (*careless) Memory() CodecMemory            { return CodecMemory{} }
func (*careless) Shed()                          {}
func (*careless) Room() command.Capacity         { return 0 }
func (*careless) HoldsAt(string) bool            { return false }
func (*careless) Holds(command.Incarnation) bool { return false }
func (*careless) Level() uint32                  { return command.Level }
func (*careless) Opened()                        {}

// carelessProducer records the last answer to a send.
type carelessProducer struct {
	ProducerPort
	refusal *Refusal
}

func (*carelessProducer) Opened(*command.SenderOpened)        {}
func (*carelessProducer) Credit() uint32                      { return producerCredit }
func (p *carelessProducer) Accepted(any, *Tx)                 { p.refusal = nil }
func (p *carelessProducer) Rejected(_ any, _ *Tx, r *Refusal) { p.refusal = r }

// newCareless accepts a connection for a user who may send to the queue mine, with two links and 100 bytes a message.
func newCareless() *careless {
	a := &careless{state: statetest.New(command.Level)}
	a.state.Apply(&command.UserPut{Rule: command.UserNew, Name: "alice"}, &command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision, Access: command.Access{
			Grants: []command.Grant{{Pattern: "mine", Perms: command.PermSend | command.PermCreate}},
			Limits: command.Limits{Links: 2, MessageBytes: 100},
		},
	})
	adapter := func(c *Conn) Codec { a.conn = c; return a }
	a.endpoint = NewNode(Config{}, a).Accept(adapter, Options{Peer: Peer{Local: 1, Principal: "alice"}}, time.Time{})
	return a
}

func (a *careless) apply() {
	a.endpoint.Flush(time.Time{})
	for _, body := range a.records {
		a.endpoint.Effects(a.state.ApplyEncoded(body), time.Time{})
	}
	a.records = nil
}

func wantRefusal(t *testing.T, what string, r *Refusal, condition string) {
	t.Helper()
	if r == nil || r.Condition != condition {
		t.Errorf("%s: got %+v, want %s", what, r, condition)
	}
}

// The state takes a command without a connection for an operator's.
func TestNothingIsProposedBeforeTheConnectionIsOpen(t *testing.T) {
	a := newCareless()
	s := a.conn.NewSession(nil)
	_, r := s.AddProducer(ProducerOptions{}, nil)
	wantRefusal(t, "producer", r, command.CondIllegalState)
	_, r = s.FindSubscription("name", command.Subscription{}, nil)
	wantRefusal(t, "subscription", r, command.CondIllegalState)
	_, r = s.Begin(nil)
	wantRefusal(t, "transaction", r, command.CondIllegalState)
	a.conn.AskBranch(command.BranchCommit, "xid", func(answer Answer) { r = answer.Refusal })
	wantRefusal(t, "branch", r, command.CondIllegalState)
	a.endpoint.Flush(time.Time{})
	if len(a.records) > 0 {
		t.Errorf("%d records were proposed", len(a.records))
	}
}

func TestAdapterCannotSkipPermissionsOrLimits(t *testing.T) {
	a := newCareless()
	a.conn.Open(Hello{ClientID: "c"})
	a.apply()
	s, port := a.conn.NewSession(nil), &carelessProducer{}
	_, r := s.AddProducer(ProducerOptions{Address: "theirs"}, port)
	wantRefusal(t, "producer", r, command.CondUnauthorized)
	_, r = s.AddConsumer(ConsumerOptions{Source: Source{Address: "mine"}}, nil)
	wantRefusal(t, "consumer", r, command.CondUnauthorized)

	named, _ := s.AddProducer(ProducerOptions{Name: "a", Address: "mine"}, port)
	anonymous, _ := s.AddProducer(ProducerOptions{Name: "b"}, port)
	_, r = s.AddProducer(ProducerOptions{Name: "c"}, port)
	wantRefusal(t, "third link", r, command.CondLimit)
	a.apply()

	named.Send(Message{Payload: make([]byte, 101)})
	wantRefusal(t, "large message", port.refusal, command.CondTooLarge)
	to, _ := a.conn.Route("theirs", command.AnyRouting) // the adapter ignores the refusal
	anonymous.Send(Message{Payload: []byte{0, 0x53, 0x77, 0x40}, To: to})
	wantRefusal(t, "denied destination", port.refusal, command.CondInvalid)
	a.endpoint.Flush(time.Time{})
	if len(a.records) > 0 {
		t.Errorf("%d records were proposed", len(a.records))
	}
}
