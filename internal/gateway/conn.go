package gateway

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/refused"
)

// phase is the stage of a connection's lifecycle.
type phase uint8

const (
	phaseNew     phase = iota // Open has not been called
	phaseOpening              // ConnOpen is proposed
	phaseOpen
	phaseOver // only output remains
)

// Conn is a client connection as its protocol adapter uses it.
type Conn struct {
	node  *Node
	log   Log
	opts  Options
	codec Codec
	epoch uint64    // the node's epoch when the connection was accepted
	now   time.Time // of the host's current call

	phase      phase
	id         command.ConnID
	clientID   string
	name       string // see Hello.Name
	claimedID  string // see Catalog.ClaimClientID
	resumed    bool
	mobility   mobility
	unexpected func()              // of the Hello that is being opened
	listings   map[uint32]*Listing // those that wait for a slice
	sessions   []*Session
	lastLink   uint32
	// temporaryChanged is the callback of Catalog.WatchTemporaries.
	temporaryChanged func(address string, gone bool)

	records  proposer
	requests requests
	access   access
	in       inflow
	out      outflow
	txs      txTable
	xa       XA
	ledger   Ledger
	timers   timers
	memory   connMemory
	stats    tally
	noted    noted

	lastBarrier uint64
	// stopping is the reason of a graceful end that waits for decisions in flight.
	stopping string
	moving   bool
	windDown windDown
	// closeExpected is set while the end of the socket is a clean close.
	closeExpected bool
	closeWait     closeWait
	ending        Ending
}

// Hello identifies a client to the cluster.
type Hello struct {
	// ClientID names the client. With Sole, a second connection that uses this ID and also sets Sole is refused.
	ClientID string
	Sole     bool
	// Name is what the client calls itself for operators. It has no effect, and may be any text. Open copies it.
	Name string
	// Nonce, if not zero, identifies one instance of a client across its connections. A connection with the same nonce
	// and an Attempt that is not lower ends the previous one in the step that opens it [1.4].
	Nonce   [16]byte
	Attempt uint32
	// Heartbeats asks for Codec.Heartbeat twice a second while the client waits for an answer and the node is healthy.
	Heartbeats bool
	// Failover decides whether a slow node sends the client away.
	Failover Failover
	// ChainsTxs means that a session of the client does no work in its next transaction until the previous one is
	// decided. The answers about both can then share one write.
	ChainsTxs bool
	// LongTxs means that the client's local transactions have an idle time-out only if the operator has set one.
	LongTxs bool
	// Expect specifies whether the state must already know the client. If that check fails, Unexpected is
	// called unless it is nil. It may call Open again; if it does not, the connection is refused.
	Expect     command.Expect
	Unexpected func()
}

// Open proposes the connection. Codec.Opened or Codec.Refused answers. Only the first call counts.
func (c *Conn) Open(h Hello) {
	if c.phase != phaseNew {
		return
	}
	c.phase = phaseOpening
	c.clientID = h.ClientID
	c.name = printableName(h.Name)
	c.mobility.failover = h.Failover
	c.unexpected = h.Unexpected
	c.access.adoptCredential()
	open := &command.ConnOpen{
		Local: c.opts.Local, Principal: c.opts.Principal, ContainerID: h.ClientID, SoleConnection: h.Sole,
		Nonce: h.Nonce, Attempt: h.Attempt, Protocol: c.opts.Protocol, Expect: h.Expect, Roles: c.access.roles,
	}
	if c.has(command.ClientNames) {
		open.Name = c.name
	}
	if level := command.LevelOf(open); level > command.Level1 {
		if r := c.requireLevel(level, "the "+c.opts.Protocol.String()+" protocol"); r != nil {
			c.refuseOpen(r)
			return
		}
	}
	c.txs.chained = h.ChainsTxs
	c.txs.long = h.LongTxs
	c.timers.heartbeats, c.timers.openBy = h.Heartbeats, c.now.Add(c.node.cfg.OpenTimeout)
	c.wakeBy(c.timers.openBy)
	c.records.add(open)
}

func (c *Conn) onOpened(e *command.Effect) {
	if c.phase != phaseOpening {
		return
	}
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition && c.unexpected != nil {
		c.phase = phaseNew
		c.unexpected()
		if c.phase != phaseNew {
			return
		}
	}
	detail, ok := e.Detail.(*command.ConnOpened)
	if e.Refusal != nil || !ok {
		c.refuseOpen(e.Refusal)
		return
	}
	c.id, c.resumed = detail.Conn, detail.Known
	c.ledger.earlier = slices.Clone(detail.Earlier)
	c.access.setPermit(detail.Permit)
	c.phase = phaseOpen
	c.wakeBy(c.now) // the protocol's timers start now
	c.codec.Opened()
}

// refuseOpen ends a connection that the log does not have. A nil refusal means that the log did not answer.
func (c *Conn) refuseOpen(r *Refusal) {
	if r == nil {
		r = refuse(command.CondForced, "the connection can't be opened here now: try another node")
	}
	if r.Condition == command.CondLimit {
		c.note(refused.Connections, "", r)
	} else {
		c.NoteRefusal("", r)
	}
	c.records.closed = true
	c.finish(Ending{command.EndForced, "the connection was refused: " + r.Description})
	c.codec.Refused(r)
}

// checkOpen refuses a request that an adapter makes before the connection is open, or after its end.
func (c *Conn) checkOpen() *Refusal {
	if c.phase != phaseOpen {
		return refuse(command.CondIllegalState, "the connection is not open")
	}
	return nil
}

// ID returns the connection's ID in the cluster, or 0 before it is open.
func (c *Conn) ID() command.ConnID { return c.id }

// Resumed reports whether the state knew the client when the connection was opened: see command.Expect.
func (c *Conn) Resumed() bool { return c.resumed }

// Peer describes the client's socket and user.
func (c *Conn) Peer() Peer { return c.opts.Peer }

// Now returns the time that the host gave with its current call.
func (c *Conn) Now() time.Time { return c.now }

// ClusterTime returns Now by the cluster's clock, for the times in messages. It must not be used for timers.
func (c *Conn) ClusterTime() time.Time { return c.node.cfg.ClusterTime(c.now) }

// Done reports whether the connection is over. The adapter should ignore further input.
func (c *Conn) Done() bool { return c.phase == phaseOver }

// Stuck reports whether a full socket is all that keeps the codec's output from being taken.
func (c *Conn) Stuck() bool { return !c.out.stuckSince.IsZero() && len(c.access.denials) == 0 }

// nextLink returns an unused number for a link in the state.
func (c *Conn) nextLink() uint32 {
	c.lastLink++
	return c.lastLink
}

// nextBarrier returns an unused ID for a read barrier.
func (c *Conn) nextBarrier() uint64 {
	c.lastBarrier++
	return c.lastBarrier
}

func (c *Conn) onEffect(e *command.Effect) {
	switch e.Kind {
	case command.EffectConnOpened:
		c.onOpened(e)
	case command.EffectConnEnded:
		c.onEnded(e)
	case command.EffectCloseRequested:
		c.Force(e.Reason)
	case command.EffectPermit:
		c.access.onPermit(e)
	case command.EffectSendRate:
		c.in.onSendRate(e)
	case command.EffectProbe:
		c.onProbe(e)
	case command.EffectLinkEnded:
		c.onLinkEnded(e)
	case command.EffectSettleTimeout:
		c.onSettleTimeout(e)
	case command.EffectAddressDeleted:
		c.in.onAddressDeleted(e)
	case command.EffectPolicies:
		c.in.onPolicies(e)
	case command.EffectTemporaries:
		c.Catalog().onTemporaries(e)
	case command.EffectDeliver:
		if k := c.out.consumers[e.Link]; k != nil {
			k.onDispatched(e)
		}
	default:
		if r, ok := c.requests.take(e); ok {
			r.answer(r, e)
		}
	}
}

// onSettleTimeout ends a consumer that works ahead, and counts no failure. The time-out would blame its oldest
// delivery, which the client may have finished.
func (c *Conn) onSettleTimeout(e *command.Effect) {
	if k := c.out.consumers[e.Link]; k != nil && k.mayBeAhead != nil && !k.Detached() {
		k.fail(refuse(command.CondDetached, "the queue now has a settle-timeout: attach again"))
	}
}

// onLinkEnded ends a producer or consumer whose link the state has ended.
func (c *Conn) onLinkEnded(e *command.Effect) {
	r := refusalOr(e, command.CondDeleted, "the queue was deleted")
	if k := c.out.consumers[e.Link]; k != nil {
		k.linkEnded = true
		k.logDetach(r)
		k.fail(r)
	}
	if p := c.in.producers[e.Link]; p != nil {
		p.fail(r)
	}
}
