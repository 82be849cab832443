package gatewaytest

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
)

// The limits of a Broker's transactions.
const (
	TxIdle  = txIdle
	TxBytes = txBytes
)

// QueuedBytes is how many bytes of a connection's sends can wait for credit, unless LimitMemory is called.
const QueuedBytes = 4 << 20

// Broker is the suite's broker, for the tests of what is peculiar to one protocol.
type Broker struct{ n *node }

// NewBroker returns an empty broker. When the test ends, it cuts all connections and checks that they leave nothing.
func NewBroker(t *testing.T, adapter gateway.Adapter) *Broker {
	n := newNode(t, Driver{Adapter: adapter})
	t.Cleanup(n.close)
	return &Broker{n}
}

// NewBrokerAt is NewBroker at a feature level, for connections that name their protocol to the state.
func NewBrokerAt(t *testing.T, adapter gateway.Adapter, protocol command.Protocol, level uint32) *Broker {
	n := newNodeWith(t, Driver{Adapter: adapter}, level, gateway.Config{})
	n.protocol = protocol
	t.Cleanup(n.close)
	return &Broker{n}
}

// Connect returns the socket of a new connection whose user has logged in. gateway.Anonymous may do everything.
func (b *Broker) Connect(principal string) *Wire { return b.n.newWire(principal) }

// Wait lets time pass, in which clients send nothing.
func (b *Broker) Wait(d time.Duration) { b.n.wait(d) }

// Skip lets time pass in one step, in which no connection runs its timers.
func (b *Broker) Skip(d time.Duration) {
	b.n.now = b.n.now.Add(d)
	b.n.log.Now = b.n.now.UnixMilli()
	b.n.settle()
}

// TickAll ticks every connection, as the host does after the cluster's topology has changed.
func (b *Broker) TickAll() {
	b.n.tick(true)
	b.n.settle()
}

// Operate applies an operator's command.
func (b *Broker) Operate(c command.Command) { b.n.operate(c) }

// Grant creates a user if necessary, and replaces its grants.
func (b *Broker) Grant(user string, grants ...command.Grant) {
	b.n.setAccessOf(user, command.Limits{}, grants...)
}

// Stall stops the log as if there were no quorum, or lets it go on.
func (b *Broker) Stall(stalled bool) {
	b.n.log.stalled = stalled
	b.n.settle()
}

// SetLease gives the node a lease, or takes it away.
func (b *Broker) SetLease(has bool) { b.n.log.noLease = !has }

// SetLag sets how far the replica says that it lags.
func (b *Broker) SetLag(lag time.Duration) { b.n.log.lag = lag }

// SetCapacity sets the cluster's free capacity as the connections see it.
func (b *Broker) SetCapacity(capacity command.Capacity) { b.n.log.capacity = capacity }

// LimitMemory gives input, output and queued sends 256 KiB each. Call it before the first connection.
func (b *Broker) LimitMemory() { b.n.limitMemory() }

// MemoryUsed returns the bytes that the connections hold of the shares for input and for queued sends.
func (b *Broker) MemoryUsed() int64 {
	usage := b.n.gateway.Budget().Usage()
	return usage[budget.Input].Bytes + usage[budget.Queued].Bytes
}

// Records returns how many records have been proposed so far. Each can cost a log entry.
func (b *Broker) Records() int { return b.n.log.proposed }

// State returns the replicated state.
func (b *Broker) State() *state.View { return &b.n.log.Machine.View }

// Depth checks how many messages a queue has.
func (b *Broker) Depth(queue string, want uint64) {
	b.n.t.Helper()
	b.n.depth(queue, want)
}

// Cut breaks the socket. The broker notices at once.
func (w *Wire) Cut() { w.cut() }

// Deafen keeps the broker's bytes from the client from now on.
func (w *Wire) Deafen() { w.deaf = true }

// Stick makes the socket take no further write after the next one.
func (w *Wire) Stick() { w.stuck = true }

// Unread returns the number of the client's bytes that the broker has not consumed.
func (w *Wire) Unread() int { return len(w.up) + len(w.held) }

// Wait lets time pass for the whole broker. It is for a Client whose protocol delays an answer on purpose.
func (w *Wire) Wait(d time.Duration) { w.n.wait(d) }

// Logged returns the faults and refusals that the adapter has logged for the connection.
func (w *Wire) Logged() []string { return w.logged }

// StayAlive lets the time d pass, in which the client sends nothing but the host sees a sign of life every second.
func (w *Wire) StayAlive(d time.Duration) {
	for range d / time.Second {
		w.conn.NoteAlive(w.n.now)
		w.n.wait(time.Second)
	}
}

// EndReason returns why the node has ended the connection, or "" if it has not.
func (w *Wire) EndReason() string { return w.conn.Ending().Reason }

func (w *Wire) note(reason string) { w.logged = append(w.logged, reason) }
