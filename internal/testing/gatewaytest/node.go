package gatewaytest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// The node's limits, which are small so that cases reach them quickly.
const (
	txIdle  = 3 * time.Second
	txTotal = 8 * time.Second
	txBytes = 64 << 10
)

// node is the broker of one case.
type node struct {
	t       *testing.T
	driver  Driver
	log     *memoryLog
	gateway *gateway.Node
	now     time.Time
	wires   []*Wire // by Local, less 1
	// refusals has what the connections have noted for monitoring.
	refusals []refused.Refusal
	browsers []string // the addresses that were reported as browsed
	// protocol and host are those of the next connection.
	protocol command.Protocol
	host     string
	// readBytes, if not 0, limits each read from a socket.
	readBytes int
	again     bool // a connection has asked for another turn
}

func newNode(t *testing.T, driver Driver) *node {
	memory := budget.New(budget.Limits{
		Input: txBytes, Output: txBytes, Buffers: txBytes, Queued: 16 * QueuedBytes, Message: gateway.MaxMessageSize,
	})
	return newNodeWith(t, driver, command.Level, gateway.Config{TxIdle: txIdle, TxTotal: txTotal, Budget: memory})
}

func newNodeWith(t *testing.T, driver Driver, level uint32, cfg gateway.Config) *node {
	n := &node{t: t, driver: driver, protocol: driver.Protocol, log: &memoryLog{Node: statetest.New(level)}}
	cfg.Dev = true
	cfg.Browsed = func(_, address string) { n.browsers = append(n.browsers, address) }
	n.now = time.UnixMilli(n.log.Now)
	n.gateway = gateway.NewNode(cfg, n.log)
	n.gateway.EpochBegun(n.log.Epoch)
	return n
}

// close cuts all connections, and checks that they leave nothing on the node.
func (n *node) close() {
	for _, w := range n.wires {
		w.cut()
	}
	if stats, held := n.gateway.Stats(), n.heldBytes(); held != 0 ||
		stats.Sessions+stats.Senders+stats.Receivers+stats.Transactions != 0 {
		n.t.Errorf("after all connections have ended, the node holds %d bytes and %+v", held, stats)
	}
}

// heldBytes returns how much of the node's budget is used.
func (n *node) heldBytes() (sum int64) {
	for _, share := range n.gateway.Budget().Usage() {
		sum += share.Bytes
	}
	return sum
}

// settle runs the connections and the log until nothing moves.
func (n *node) settle() {
	for range 10_000 {
		moved := false
		n.again = false
		for _, w := range n.wires {
			moved = w.step() || moved
		}
		if !n.log.step(n.deliver) && !moved && !n.again {
			return
		}
	}
	n.t.Fatal("the broker does not come to rest")
}

func (n *node) deliver(effects []command.Effect) {
	for _, e := range effects {
		if e.Local != 0 {
			mail := &n.wires[e.Local-1].mail
			mail.Effects = append(mail.Effects, e)
		}
	}
}

// wait lets time pass. Clients send nothing meanwhile, so an adapter's idle time-out must be longer than two minutes.
func (n *node) wait(d time.Duration) {
	const step = 100 * time.Millisecond
	for end := n.now.Add(d); n.now.Before(end); n.settle() {
		n.now = n.now.Add(step)
		n.log.Now = n.now.UnixMilli()
		polls := n.now.UnixMilli()%gateway.PollTime.Milliseconds() < step.Milliseconds()
		n.tick(polls && n.gateway.Poll(n.now))
	}
}

// tick ticks all connections, or those that are due.
func (n *node) tick(all bool) {
	for _, w := range n.wires {
		if !w.over && (all || !w.conn.Wake().After(n.now)) {
			w.ticks++
			w.conn.Tick(n.now)
		}
	}
}

// operate proposes an operator's command.
func (n *node) operate(c command.Command) {
	n.log.Propose(command.Append(nil, c))
	n.settle()
}

// user is the one user that cases define. Other clients are anonymous, and may do everything.
const user = "alice"

// setAccess gives the user its permissions and limits.
func (n *node) setAccess(limits command.Limits, grants ...command.Grant) {
	n.setAccessOf(user, limits, grants...)
}

func (n *node) setAccessOf(name string, limits command.Limits, grants ...command.Grant) {
	n.operate(&command.UserPut{Rule: command.UserNew, Name: name}) // refused if it exists
	n.operate(&command.AccessPut{
		Subject: command.Subject{Name: name}, Revision: command.AnyRevision,
		Access: command.Access{Grants: grants, Limits: limits},
	})
}

// use grants sending to, consuming from and creating the queues of a pattern.
func use(pattern string) command.Grant {
	return command.Grant{Pattern: pattern, Perms: command.PermSend | command.PermConsume | command.PermCreate}
}

func (n *node) newWire(principal string) *Wire { return n.newWireWith(principal, nil) }

func (n *node) newWireWith(principal string, own *command.Credential) *Wire {
	w := &Wire{n: n, principal: principal}
	n.wires = append(n.wires, w)
	w.conn = gateway.NewDriver(n.gateway.Accept(n.driver.Adapter, gateway.Options{
		Peer: gateway.Peer{
			Local: uint64(len(n.wires)), Principal: principal, Credential: own, Host: n.host, Protocol: n.protocol,
		},
		Barrier: func(id uint64, ok bool) {
			w.mail.Barriers = append(w.mail.Barriers, gateway.BarrierResult{ID: id, OK: ok})
		},
		NoteRefusal: func(r refused.Refusal) { n.refusals = append(n.refusals, r) },
		Fault:       w.note,
		Refused:     w.note,
		Unanswered:  func(transactions []string) { w.note(fmt.Sprint("unanswered: ", transactions)) },
		Browsed:     func(s *command.BrowseSlice) { w.mail.Slices = append(w.mail.Slices, s) },
	}, n.now), (*socket)(w))
	return w
}

// client is a driver's Client with its wire.
type client struct {
	Client
	n    *node
	wire *Wire
}

func (n *node) dial() client { n.t.Helper(); return n.dialAs(gateway.Anonymous) }

func (n *node) dialAs(principal string) client {
	n.t.Helper()
	w := n.newWire(principal)
	c, err := n.driver.Dial(w, fmt.Sprint("client-", len(n.wires)))
	n.ok(err)
	return client{c, n, w}
}

// reconnect opens the next connection of an anonymous client.
func (c client) reconnect() client {
	c.n.t.Helper()
	w := c.n.newWire(gateway.Anonymous)
	next, err := c.Reconnect(w)
	c.n.ok(err)
	return client{next, c.n, w}
}

// fill stores messages through a connection of its own.
func (n *node) fill(queue string, texts ...string) {
	n.t.Helper()
	c := n.dial()
	for _, text := range texts {
		n.ok(c.Send(queue, text))
	}
	n.ok(c.Close())
}

// consumer dials a client that consumes from a queue.
func (n *node) consumer(queue string, credit int) client {
	n.t.Helper()
	c := n.dial()
	n.ok(c.Consume(queue, credit))
	return c
}

// expect checks what the client has received: texts separated by spaces, with a * after each redelivered one.
func (c client) expect(want string) []Message {
	c.n.t.Helper()
	messages := c.Received()
	var got []string
	for _, m := range messages {
		if m.Redelivered {
			m.Text += "*"
		}
		got = append(got, m.Text)
	}
	if strings.Join(got, " ") != want {
		c.n.t.Fatalf("received %q, want %q", got, want)
	}
	return messages
}

// depth checks how many messages the state has in a queue.
func (n *node) depth(queue string, want uint64) {
	n.t.Helper()
	n.settle()
	if q, _ := n.log.Machine.Queue(queue); q.Depth != want {
		n.t.Fatalf("queue %s has %d messages, want %d", queue, q.Depth, want)
	}
}

func (n *node) ok(err error) { n.t.Helper(); n.fails(err, nil) }

func (n *node) fails(err, want error) {
	n.t.Helper()
	if !errors.Is(err, want) {
		n.t.Fatalf("got error %v, want %v", err, want)
	}
}
