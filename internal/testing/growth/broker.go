package growth

import (
	"encoding/binary"
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// The user who does the operations, and the queue and the topic that they use.
const (
	user  = "alice"
	queue = "orders"
	topic = "prices"
)

// broker is a state machine with a connection for commands, a gateway and an admin API.
type broker struct {
	*statetest.Node
	conn    command.ConnID
	client  *client
	last    uint64       // see next
	handler http.Handler // see api

	meter               meter
	running             string // the name of the operation
	measuring, measured bool
	work, excluded      uint64
	// proposed has the kinds of the commands that have been applied during measurements.
	proposed map[command.Kind]bool
}

// newBroker returns a broker with size(d) objects in each dimension d.
func newBroker(work meter, size func(dimension) int) *broker {
	b := &broker{
		Node: statetest.New(command.Level), last: clientLocal, meter: work, running: "setting up",
		proposed: map[command.Kind]bool{},
	}
	b.addUser(user, command.RoleAdmin)
	b.conn = b.connect(user)
	b.client = b.newClient()
	b.must(&command.QueueCreate{Name: queue})
	b.must(&command.QueueCreate{Name: idleQueue})
	b.must(&command.PolicyPut{
		Pattern: serialQueue, Values: []command.PolicyValue{{Setting: command.Groups, Number: command.GroupsSerial}},
	})
	b.consume(b.linkOpen(serialQueue))
	b.subscribe(topic)
	for d := dimension(1); d < allDimensions; d <<= 1 {
		for range size(d) {
			b.add(d)
		}
	}
	b.finishJobs()
	return b
}

// next returns a number that the broker has not used yet.
func (b *broker) next() uint64 {
	b.last++
	return b.last
}

// name returns an unused name. All names with one prefix have the same length.
func (b *broker) name(prefix string) string { return fmt.Sprintf("%s.%06d", prefix, b.next()) }

func (b *broker) nonce() (nonce [16]byte) {
	binary.LittleEndian.PutUint64(nonce[:], b.next())
	return nonce
}

// apply applies a command as an entry of its own.
func (b *broker) apply(c command.Command) []command.Effect {
	if c.Header().From == command.FromLeader {
		return b.ApplyAsLeader(c)
	}
	return b.Apply(c)
}

// must applies a command that may not be refused, and returns its answer.
func (b *broker) must(c command.Command) command.Effect { return b.answer(c, b.apply(c)) }

// answer passes on the effects of a command, checks that it has succeeded, and returns its answer if it has one.
func (b *broker) answer(c command.Command, effects []command.Effect) (answer command.Effect) {
	b.route(effects)
	kind := c.Header().Answer
	for _, e := range effects {
		if e.Kind == kind {
			answer = e
		}
	}
	if answer.Kind != kind || answer.Refusal != nil {
		b.check(false, fmt.Sprintf("%T: answer %d, refusal %+v", c, answer.Kind, answer.Refusal))
	}
	return answer
}

// finishJobs lets the machine and the gateway do all pending work.
func (b *broker) finishJobs() {
	for b.Due() {
		b.route(b.Tick())
	}
	b.client.settle()
}

func (b *broker) addUser(name string, roles ...string) {
	b.must(&command.UserPut{Rule: command.UserNew, Name: name})
	b.must(putAccess(command.Subject{Name: name}, command.Access{Roles: roles}))
}

func putAccess(s command.Subject, a command.Access) *command.AccessPut {
	return &command.AccessPut{Subject: s, Revision: command.AnyRevision, Access: a}
}

func (b *broker) connOpen(principal string) *command.ConnOpen {
	return &command.ConnOpen{Local: b.next(), Principal: principal, ContainerID: b.name("client"), Nonce: b.nonce()}
}

func (b *broker) connect(principal string) command.ConnID {
	return detail[command.ConnOpened](b, b.must(b.connOpen(principal))).Conn
}

func detail[T any](b *broker, e command.Effect) *T {
	d, ok := e.Detail.(*T)
	b.check(ok, e)
	return d
}

func (b *broker) newQueue() string {
	name := b.name("new")
	b.must(&command.QueueCreate{Name: name})
	return name
}

func (b *broker) session(conn command.ConnID) command.SessionID {
	return detail[command.SessionOpened](b, b.must(&command.SessionOpen{Conn: conn, Nonce: b.nonce()})).Session
}

func (b *broker) linkOpen(address string) *command.LinkOpen {
	return &command.LinkOpen{Conn: b.conn, Link: uint32(b.next()), Name: b.name("link"), Address: address, Create: true}
}

// consume opens a consumer with credit.
func (b *broker) consume(open *command.LinkOpen) (link uint32) {
	b.must(open)
	b.must(&command.Allow{Conn: open.Conn, Link: open.Link, Messages: 1 << 20, Bytes: 1 << 30})
	return open.Link
}

func (b *broker) senderOpen(address string) *command.SenderOpen {
	return &command.SenderOpen{Conn: b.conn, Link: uint32(b.next()), Name: b.name("link"), Address: address, Create: true}
}

func (b *broker) send(address string, payload []byte) *command.Send {
	return &command.Send{Conn: b.conn, Link: 1, Request: 1, Address: address, Create: true, Message: payload}
}

// receive sends a message to an address that has one consumer, and returns its delivery.
func (b *broker) receive(address string, payload []byte) command.DeliveryRef {
	for _, e := range b.Apply(b.send(address, payload)) {
		if e.Kind == command.EffectDeliver {
			return e.Ref
		}
	}
	panic(b.running + ": nothing was delivered from " + address)
}

func (b *broker) declare(topic string) *command.SubscriptionDeclare {
	return &command.SubscriptionDeclare{
		Requester: b.requester(), Topic: topic, Create: true, Shared: true,
		SubscriptionName: command.SubscriptionName{Name: b.name("subscription"), Durable: true},
	}
}

// subscribe creates a durable subscription, and its topic if necessary.
func (b *broker) subscribe(topic string) command.SubscriptionName {
	c := b.declare(topic)
	b.must(c)
	return c.SubscriptionName
}

func (b *broker) requester() command.Requester { return command.Requester{Conn: b.conn, Request: 1} }

// commit returns a transaction that sends one message.
func (b *broker) commit(address string) *command.Commit {
	return &command.Commit{
		Conn: b.conn, Request: 1, Operations: -1, Counted: 1,
		Sends: []command.TxSend{{Address: address, Create: true, Message: plain()}},
	}
}

func plain() []byte { return message.AppendAMQPValue(nil, "two pears") }

// withID returns a message with a duplicate ID.
func withID(id string) []byte {
	return append(message.AppendApplicationProperties(nil, message.Map{{Key: "_AMQ_DUPL_ID", Value: id}}), plain()...)
}

// inGroup returns a message of a message group.
func inGroup(id string) []byte {
	return append(message.AppendProperties(nil, &message.Properties{GroupID: id}), plain()...)
}
