package oncemq

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq/internal/client"
)

// Event is a change in the state of the client's connection. Config.OnEvent receives events in order, from one
// goroutine. Events carry plain values rather than the Client, so that a handler does not call back into it.
type Event interface{ event() }

// Connected reports that a connection was opened.
type Connected struct {
	// Addr is the node's address as dialled.
	Addr string
	// Failover is true if the connection replaces a lost one, and false for the first connection.
	Failover bool
}

// Disconnected reports that the connection was lost or abandoned.
type Disconnected struct {
	// Addr is the node's address as dialled.
	Addr string
	// Err is the cause.
	Err error
}

// Reconnecting reports that the client is about to dial another address.
type Reconnecting struct {
	// Attempt counts the dials since the connection was lost, starting at 1.
	Attempt int
	// Delay is how long the client waits before this dial. It may be zero.
	Delay time.Duration
}

// ReconnectFailed reports that one dial failed. The client keeps trying.
type ReconnectFailed struct {
	// Err is the cause.
	Err error
}

// AddressesChanged reports that the cluster advertised a new list of nodes.
type AddressesChanged struct {
	// Addrs is the complete list that the client now uses.
	Addrs []string
}

// TemporaryQueueRecreated reports that a receiver with ReceiverOptions.Temporary has a new queue, because the old one
// was deleted with its connection. Sends to the old address are refused, so pass the new address to any sender that
// needs it.
type TemporaryQueueRecreated struct {
	// Former is the address of the deleted queue. Address is the new one, which Receiver.Address also returns.
	Former, Address string
}

// SubscriptionRecreated reports that a receiver continues on a new subscription, and may have missed messages. The old
// one ended while the client was disconnected, usually because it was not durable. The client also logs a warning.
type SubscriptionRecreated struct {
	// Address is the receiver's topic.
	Address string
}

// Blocked reports that a node is withholding credit from a sender with pending sends. This version never emits it.
type Blocked struct {
	// Reason names the blocked address.
	Reason string
}

// Unblocked reports that no sender is waiting for credit any more. This version never emits it.
type Unblocked struct{}

// Closed reports that the client is closed. It is the last event.
type Closed struct {
	// Err is nil after Client.Close. Otherwise it is the reason why the client gave up.
	Err error
}

func (Connected) event()               {}
func (Disconnected) event()            {}
func (Reconnecting) event()            {}
func (ReconnectFailed) event()         {}
func (AddressesChanged) event()        {}
func (TemporaryQueueRecreated) event() {}
func (SubscriptionRecreated) event()   {}
func (Blocked) event()                 {}
func (Unblocked) event()               {}
func (Closed) event()                  {}

// queueEvent converts a connection event of the state machine, and queues it for the application. Called with
// mu held.
func (d *driver) queueEvent(ev client.Event) {
	var e Event
	switch ev.Kind {
	case client.Connected:
		e = Connected{Addr: ev.Addr, Failover: ev.Failover}
		d.markUp()
	case client.Disconnected:
		e = Disconnected{Addr: ev.Addr, Err: publicError(ev.Err)}
	case client.Reconnecting:
		e = Reconnecting{Attempt: ev.Attempt, Delay: ev.Delay}
	case client.ReconnectFailed:
		e = ReconnectFailed{Err: publicError(ev.Err)}
	case client.AddressesChanged:
		e = AddressesChanged{Addrs: ev.Addrs}
	case client.TemporaryQueueRecreated:
		if ev.Receiver.Data == nil { // it belongs to a Requester, whose reply queue the application never sees
			return
		}
		e = TemporaryQueueRecreated{Former: ev.Former, Address: ev.Addr}
	case client.SubscriptionRecreated:
		e = SubscriptionRecreated{Address: ev.Addr}
	case client.Closed:
		e = Closed{Err: publicError(ev.Err)}
		d.markUp()
	default:
		return
	}
	d.queue = append(d.queue, e)
	poke(d.notify)
}

// markUp lets Dial return.
func (d *driver) markUp() {
	if !d.upDone {
		d.upDone = true
		d.up.finished()
	}
}

// events passes events to the logger and the application, up to and including Closed.
func (d *driver) events() {
	defer d.wg.Done()
	for range d.notify {
		d.mu.Lock()
		queue := d.queue
		d.queue = nil
		d.mu.Unlock()
		for _, e := range queue {
			d.log(e)
			if d.cfg.OnEvent != nil {
				d.cfg.OnEvent(e)
			}
			if _, last := e.(Closed); last {
				return
			}
		}
	}
}

// logger is looked up for each record, so that a later slog.SetDefault takes effect.
func (d *driver) logger() *slog.Logger { return cmp.Or(d.cfg.Logger, slog.Default()) }

func (d *driver) log(e Event) {
	log := d.logger().With(slog.String("client", d.cfg.ClientID))
	switch e := e.(type) {
	case Connected:
		log.Debug("connected", "addr", e.Addr, "failover", e.Failover)
	case Disconnected:
		log.Log(context.Background(), d.losses.level(time.Now()), "connection lost", "addr", e.Addr, "err", e.Err)
	case Reconnecting:
		log.Debug("reconnecting", "attempt", e.Attempt, "delay", e.Delay)
	case ReconnectFailed:
		log.Debug("reconnect failed", "err", e.Err)
	case AddressesChanged:
		log.Debug("addresses changed", "addrs", e.Addrs)
	case TemporaryQueueRecreated:
		log.Debug("temporary queue recreated", "former", e.Former, "address", e.Address)
	case SubscriptionRecreated:
		log.Warn("subscription recreated after an outage; messages may have been missed", "address", e.Address)
	case Closed:
		log.Debug("closed", "err", e.Err)
	}
}

// lossLog keeps an outage from flooding the log, such as when a proxy accepts every connection and then cuts it.
type lossLog struct{ lost, warned time.Time }

// level returns the log level for a lost connection. It warns of the first loss after a quiet period, and then
// once a minute.
func (l *lossLog) level(now time.Time) slog.Level {
	const quiet = 10 * time.Second // longer than the default pause between dials
	repeated := now.Sub(l.lost) < quiet && now.Sub(l.warned) < time.Minute
	l.lost = now
	if repeated {
		return slog.LevelDebug
	}
	l.warned = now
	return slog.LevelWarn
}
