package gateway

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/refused"
)

// Peer describes an authenticated client.
type Peer struct {
	// Local is the connection's key on its node. It is at least 1, and unique within the epoch.
	Local uint64
	// Principal is the user's name, or Anonymous.
	Principal string
	// Credential is nil if the client has the roles of its user.
	Credential *command.Credential
	// Host names the machine that the client connects from.
	Host string
	// Secure is set if the client uses TLS, and Web if it uses WebSocket.
	Secure, Web bool
	Protocol    command.Protocol
}

// Options are what the host supplies for a connection.
type Options struct {
	Peer
	// Barrier is called on any goroutine when a read barrier ends. It must not block, and must get its arguments to
	// Endpoint.BarrierDone on the connection's goroutine.
	Barrier func(id uint64, ok bool)
	// Browsed does the same for Endpoint.BrowseDone.
	Browsed func(s *command.BrowseSlice)
	// Fault, which may be nil, gets the reasons that the adapter passes to Conn.LogFault.
	Fault func(reason string)
	// Refused does the same for Conn.LogRefusal.
	Refused func(reason string)
	// Unanswered does the same for Ledger.LogUnanswered.
	Unanswered func(transactions []string)
	// Detached, which may be nil, hears of each consumer that a settle-timeout, a takeover or a changed route ends.
	Detached func(address, reason string)
	// NoteRefusal, which may be nil, gets the refusals that an operator should know of if they go on.
	NoteRefusal func(refused.Refusal)
	// NoteBlocked, which may be nil, gets the reports of the user's relays.
	NoteBlocked func(user string, r refused.RelayReport)
	// Output is for a host whose socket outlives the connection, and may be nil. It is a hold on budget.Output
	// that wakes the connection. The gateway charges it until the connection is Done, and leaves it to the host then.
	Output *budget.Hold
}

// Adapter creates a protocol's codec for a new connection.
type Adapter func(c *Conn) Codec

// Endpoint is a client connection as its host drives it.
//
// One turn consists of any number of calls to Input, Effects, BarrierDone, BrowseDone and Tick; then Flush; then
// TakeOutput if the socket is idle; then Flush again if there was output.
type Endpoint struct {
	c     Conn
	spare []byte // an output buffer, kept while there was nothing to write
}

// Accept creates a connection for a client that has logged in.
func (n *Node) Accept(adapter Adapter, opts Options, now time.Time) *Endpoint {
	e := &Endpoint{c: Conn{node: n, log: n.log, epoch: n.liveEpoch.Load(), opts: opts, now: now}}
	c := &e.c
	c.timers.heard = now
	c.records.c = c
	c.access.c = c
	c.xa.c = c
	c.ledger.c = c
	c.memory.init(c)
	c.in = inflow{c: c, producers: make(map[uint32]*Producer), waiting: make(map[uint32]*Producer)}
	c.out = outflow{
		c: c, consumers: make(map[uint32]*Consumer), suspended: make(map[string]*Consumer),
		barriers: make(map[uint64]drainBarrier), recent: n.recent.Load(),
	}
	c.txs = txTable{c: c, byID: make(map[command.TxID]*Tx), working: make(map[*Tx]struct{})}
	c.codec = adapter(c)
	return e
}

// at sets the connection's time.
func (e *Endpoint) at(now time.Time) *Conn {
	e.c.now = now
	return &e.c
}

// Input takes bytes from the client and returns how many it consumed. Pass the rest in again with more after it, or
// when Held is no longer true.
func (e *Endpoint) Input(b []byte, now time.Time) (consumed int) {
	c := e.at(now)
	c.timers.heard = now // even without new bytes, because the driver also calls this when a wait is over
	c.timers.onlyHeartbeat = false
	consumed = c.codec.Input(b, now)
	if !c.timers.onlyHeartbeat {
		c.watch()
	}
	c.memory.read.bytes += max(0, len(b)-c.memory.unconsumed)
	c.memory.unconsumed = len(b) - consumed
	if c.timers.heartbeats {
		c.noteArriving(consumed < len(b))
	}
	return consumed
}

// Effects takes this connection's effects of applied entries, in order. It only reads the slice.
func (e *Endpoint) Effects(effects []command.Effect, now time.Time) {
	c := e.at(now)
	c.watch()
	for i := range effects {
		if c.phase == phaseOver {
			c.node.EndOrphan(&effects[i])
			c.closeWait.onEffect(&effects[i])
			continue
		}
		c.onEffect(&effects[i])
	}
}

// BarrierDone takes the result that Options.Barrier received.
func (e *Endpoint) BarrierDone(id uint64, ok bool, now time.Time) {
	c := e.at(now)
	c.watch()
	c.access.confirm(id, ok)
	c.out.onBarrier(id, ok)
}

// BrowseDone takes the slice that Options.Browsed received, and owns it.
func (e *Endpoint) BrowseDone(s *command.BrowseSlice, now time.Time) {
	c := e.at(now)
	c.watch()
	switch k, l := c.out.consumers[s.Link], c.listings[s.Link]; {
	case c.phase == phaseOver:
	case s.Request != 0:
		c.onEffect(&command.Effect{Kind: command.EffectCatalog, Request: s.Request, Detail: s.Address})
	case k != nil && k.browser != nil && !k.Detached():
		k.browser.onSlice(s)
	case l != nil:
		l.onSlice(s)
	}
}

// Flush proposes the gathered commands as one record.
func (e *Endpoint) Flush(now time.Time) {
	c := e.at(now)
	c.out.review()
	c.continueWindDown()
	if c.in.relieved && c.phase == phaseOpen { // by the next tick the log would have run dry
		c.in.relieved = false
		c.in.feed()
	}
	c.in.reviewPaced()
	c.records.propose()
	c.memory.countInput()
	c.count()
}

// TakeOutput returns bytes that must be written at once, because the lease was checked for now. spare may become the
// next buffer. An empty result means that there is nothing to write.
func (e *Endpoint) TakeOutput(spare []byte, now time.Time) []byte {
	memory := &e.at(now).memory
	memory.beginOutput()
	b := e.takeOutput(spare, now)
	memory.endOutput(len(b))
	return b
}

func (e *Endpoint) takeOutput(spare []byte, now time.Time) []byte {
	c := &e.c
	if len(c.access.denials) > 0 {
		return nil
	}
	c.out.offer()
	if cap(spare) == 0 {
		spare, e.spare = e.spare, nil
	}
	// If the client waits for decisions anyway, the answers within its transactions can go with them. That saves both
	// ends a wake-up when a client sends a whole transaction at once.
	if c.txs.onlyAwaitDecisions() && c.codec.Deferrable() {
		e.spare = spare
		return nil
	}
	b := c.codec.TakeOutput(spare, now)
	if len(b) > 0 {
		c.out.noteWritten()
	}
	return b
}

// Tick does what is due, and returns the same time as Wake. That is never the zero time.
func (e *Endpoint) Tick(now time.Time) (next time.Time) {
	c := e.at(now)
	c.timers.wake = time.Time{}
	c.wakeBy(c.tick())
	if c.inProgress() {
		c.watch()
	}
	return c.timers.wake
}

// Wake returns when Tick should be called next. Any call can make it earlier.
func (e *Endpoint) Wake() time.Time { return e.c.timers.wake }

// WriteStuck tells the gateway when a write began to wait for the socket. The zero time means that it no longer
// waits. After 2 s the consumers' replicated credit is withdrawn [3.4].
func (e *Endpoint) WriteStuck(since time.Time) {
	e.c.out.stuckSince = since
	if !since.IsZero() {
		e.c.wakeBy(since.Add(stuckTime + time.Millisecond))
	}
}

// Done reports whether the connection is over. Write what TakeOutput still returns, then close the socket.
func (e *Endpoint) Done() bool { return e.c.Done() && !e.Closing() }

// Ending returns why a connection that is Done has ended.
func (e *Endpoint) Ending() Ending { return e.c.ending }

// Presettled reports whether the output has included a message that was consumed by being written. Such a message is
// lost if the host discards output.
func (e *Endpoint) Presettled() bool { return e.c.out.presettled }

// Held reports whether the protocol takes no input for now.
func (e *Endpoint) Held() bool { return e.c.codec.Held() && !e.c.Done() }

// Greeted reports whether the client has asked to open the connection.
func (e *Endpoint) Greeted() bool { return e.c.phase != phaseNew }

// Busy reports whether the connection has too many unapplied bytes. Do not read from the socket meanwhile.
func (e *Endpoint) Busy() bool { return e.c.in.busy() }

// TakeProbe returns true once when another client wants this one's ID. A heartbeat is then queued. If the peer's TCP
// does not acknowledge it within 3 s, call Lost with command.EndSilent [1.5].
func (e *Endpoint) TakeProbe() bool {
	if !e.c.timers.probe {
		return false
	}
	e.c.timers.probe = false
	e.c.codec.Heartbeat()
	return true
}

// Stop ends the connection once the decisions or the close in flight are answered. A second call ends it at once.
func (e *Endpoint) Stop(reason string, now time.Time) {
	c := e.at(now)
	c.watch()
	c.stop(reason)
}

// Move is Stop for a connection that another node should take. The protocol may redirect the client.
func (e *Endpoint) Move(reason string, now time.Time) {
	e.c.moving = true
	e.Stop(reason, now)
}

// Lost reports that the socket is gone.
func (e *Endpoint) Lost(cause command.EndCause, now time.Time) {
	if cause == command.EndReset && e.c.closeExpected {
		cause = command.EndClosed
	}
	e.at(now).Close(cause, ByPeer)
}

// GiveUp ends a connection after a panic in Lost. The state learns nothing about which deliveries were written.
func (e *Endpoint) GiveUp() {
	c := &e.c
	c.finish(Ending{command.EndForced, "the node could not end the connection in order"})
	c.records.closed = true
	if c.id != 0 {
		c.log.Propose(command.Append(nil, &command.ConnEnd{Conn: c.id, Cause: command.EndForced}))
	}
}

// EndEpoch closes the connection without a command, because the end of the node's epoch has ended it in the state.
func (e *Endpoint) EndEpoch(reason string, now time.Time) {
	c := e.at(now)
	c.records.closed = true
	c.Force(reason)
}
