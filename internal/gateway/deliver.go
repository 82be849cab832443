package gateway

import (
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxPending is how many bytes the codec may have to write before deliveries wait in the gateway instead.
const maxPending = 128 << 10

// turnBytes is how many bytes of messages end a consumer's turn. One AMQP frame and one command can settle a run of a
// consumer's deliveries. Interleaved ones need a frame and a command each.
const turnBytes = 32 << 10

// maxCarried is the size in bytes of the largest message that a consumer takes from the entry that brought it.
const maxCarried = 2 << 20

// outflow holds a connection's consumers, and moves their messages to the codec.
type outflow struct {
	c         *Conn
	consumers map[uint32]*Consumer
	suspended map[string]*Consumer // by name; their deliveries can still be settled
	// hadConsumer stays set after the last one has ended.
	hadConsumer bool

	dirty []*Consumer // the next Flush reviews their replicated credit and drain
	ready []*Consumer // they have queued messages
	turn  int         // the index in ready that is served next
	busy  []*Consumer // they have deliveries in the codec
	// postponed have a message for which the last offer had no memory.
	postponed []*Consumer

	buffers    readBuffers // for messages that are read from the store
	recent     *recentMessages
	barriers   map[uint64]drainBarrier
	stuckSince time.Time // when a write began to wait for the socket
	presettled bool      // see Endpoint.Presettled
}

// Delivery is a message that a ConsumerPort has got. The adapter keeps it until the client settles it.
type Delivery struct {
	k        *Consumer
	transfer Transfer
	m        dispatched
	buf      []byte // holds the message if it was read from the store
	// proposed is set once an outcome for it is in a record.
	proposed bool
	// unsettledInTx is set while it has an outcome in tx, but the client has not settled it. See setUnsettledInTx.
	unsettledInTx bool
	// tx is the transaction that has its outcome, at index place.
	tx    *Tx
	place int
	// acquired is the undecided transaction in which it was delivered, or nil.
	acquired *Tx

	// Scratch is for the adapter, to encode a small header without an allocation.
	Scratch [32]byte
}

// Envelope describes the delivery. Its Overlay is dropped once the transfer is sent.
func (d *Delivery) Envelope() Envelope { return d.m.Envelope }

// Transfer returns what ConsumerPort.Deliver returned for the delivery.
func (d *Delivery) Transfer() Transfer { return d.transfer }

// onDispatched queues a message that the state has assigned to the consumer.
func (k *Consumer) onDispatched(e *command.Effect) {
	if k.Detached() {
		return // the link's end is on its way through the log, and returns it
	}
	k.outbox.received++
	k.redelivered = k.redelivered || e.Count > 0
	if k.replicated.withdrawing {
		return // the Withdraw returns it [3.4]; delivered now, it would overtake the withdrawn messages
	}
	var expires int64
	if e.TTL != 0 {
		expires = k.c.ClusterTime().UnixMilli() + int64(e.TTL)
	}
	// The payload keeps its whole log entry in memory, outside the budget. A message that may wait is read again.
	payload := e.Payload
	if len(payload) > maxCarried || k.c.memory.wanting || k.c.out.stuckFor(soonTick) {
		payload = nil
	}
	k.outbox.queue.push(dispatched{size: e.Size, payload: payload, Envelope: Envelope{
		Ref: e.Ref, Incarnation: e.Incarnation, Count: e.Count, First: e.FirstAcquirer, Overlay: e.Overlay,
		Expires: expires, Order: e.Request, Serial: e.Serial, Unordered: e.Unordered, MayWait: e.MayWait,
	}})
	k.outbox.queueBytes += int(e.Size)
	if a := &k.replicated; a.messages > 0 {
		a.messages--
		a.bytes = max(0, a.bytes-int(e.Size))
	}
	k.markReady()
}

// markReady schedules the consumer's queued messages to be offered to the codec.
func (k *Consumer) markReady() {
	if !k.inReady && k.outbox.queue.len() > 0 {
		k.inReady = true
		k.c.out.ready = append(k.c.out.ready, k)
	}
}

// wake is called when the consumer may be able to take more messages.
func (k *Consumer) wake() {
	k.markReady()
	k.markDirty()
}

// offer moves messages to the codec under the lease. Without a lease, it takes back those that have not started [3.8].
func (o *outflow) offer() {
	c := o.c
	for _, k := range o.postponed {
		k.markReady()
	}
	o.postponed = nil
	if len(o.ready) == 0 && len(o.busy) == 0 {
		return
	}
	if c.hasLease() && c.node.liveEpoch.Load() == c.epoch { // in this order: see Node.EpochEnded
		o.pump()
		return
	}
	for _, k := range o.busy {
		k.recall()
	}
	c.wakeBy(c.now.Add(soonTick))
}

// pump serves the ready consumers in turn, while the codec has little to write.
func (o *outflow) pump() {
	if o.c.phase != phaseOpen {
		return
	}
	for len(o.ready) > 0 && o.c.codec.Pending() < maxPending {
		o.turn %= len(o.ready)
		k := o.ready[o.turn]
		if k.takeTurn() {
			o.turn++
			continue
		}
		k.inReady = false
		o.ready = append(o.ready[:o.turn], o.ready[o.turn+1:]...)
		k.markDirty()
	}
}

// takeTurn passes a run of queued messages to the port. It returns false if the consumer can deliver no more now.
func (k *Consumer) takeTurn() bool {
	left := max(1, k.takes()/len(k.c.out.ready)) // the others may share its session's window
	for size := 0; left > 0 && size < turnBytes && k.c.codec.Pending() < maxPending; left-- {
		if k.Detached() || k.outbox.queue.len() == 0 || k.takes() == 0 {
			return false
		}
		size += int(k.outbox.queue.front().size)
		if !k.deliverNext() {
			return false
		}
	}
	return true
}

// deliverNext passes the oldest queued message to the port. It returns false if the port cannot take it now.
func (k *Consumer) deliverNext() bool {
	out := &k.c.out
	if !k.c.memory.mayDeliver(int(k.outbox.queue.front().size)) {
		out.postponed = append(out.postponed, k)
		if k.c.memory.wanting {
			k.outbox.dropPayloads()
		}
		return false
	}
	d := &Delivery{k: k, m: *k.outbox.queue.front()}
	payload := d.m.payload
	if payload == nil && !d.m.Resumed {
		var err error
		if payload, err = out.read(d); err != nil {
			return k.skipUnreadable(err)
		}
	}
	transfer, err := k.port.Deliver(d, payload)
	if err != nil {
		out.recycle(d)
		if !errors.Is(err, ErrTooLarge) {
			return false
		}
		k.skipTooLarge()
		return true
	}
	d.transfer = transfer
	k.noteAcquired(d)
	d.m.payload = nil // after a recall, it is read from the store
	k.outbox.skip()
	k.outbox.sending = append(k.outbox.sending, d)
	k.outbox.sendingBytes += int(d.m.size)
	k.noteDelivered(int(d.m.size))
	if !k.inBusy {
		k.inBusy = true
		out.busy = append(out.busy, k)
	}
	return true
}

// read fetches a delivery's message from the store, unless another subscriber has just done so.
func (o *outflow) read(d *Delivery) ([]byte, error) {
	address, number := d.m.Incarnation, d.m.Ref.Message
	if b := o.recent.get(address, number); b != nil {
		return b, nil
	}
	d.buf = o.buffers.get()
	b, err := o.c.log.Message(d.buf[:0], address, number)
	if cap(b) > 0 {
		d.buf = b
	}
	if err == nil && (d.k.reads == sourceDurable || d.k.reads == sourceNonDurable) {
		o.recent.put(address, number, b)
	}
	return b, err
}

// recycle keeps a delivery's buffer for the next message.
func (o *outflow) recycle(d *Delivery) {
	o.buffers.put(d.buf)
	d.buf = nil
}

// unreadable is the reason for ending a connection whose node cannot read its store.
const unreadable = "this node can't read a message: connect to another node"

// skipUnreadable drops a message that was purged or deleted, which the state knows. Any other error is this node's
// fault, so it closes the connection and returns false.
func (k *Consumer) skipUnreadable(err error) bool {
	if !errors.Is(err, command.ErrNoMessage) {
		k.c.Force(unreadable)
		return false
	}
	k.outbox.skip()
	k.markDirty()
	return true
}

// skipTooLarge returns the oldest queued message for other consumers. A browser just passes over it.
func (k *Consumer) skipTooLarge() {
	k.c.LogRefusal(fmt.Sprintf("a consumer of %q has passed over a message that exceeds its own or its protocol's "+
		"limits: receive it with another client", k.address))
	if k.inState() {
		k.settleOne(k.outbox.queue.front().Ref, command.Disposition{Outcome: command.Modified, UndeliverableHere: true})
	}
	k.outbox.skip()
}

// recall takes back the deliveries that the codec has not started, and queues them again.
func (k *Consumer) recall() {
	box := &k.outbox
	n := len(box.sending)
	for n > 0 && !box.sending[n-1].transfer.Started() && box.sending[n-1].transfer.Abort() {
		n--
		d := box.sending[n]
		k.c.out.recycle(d)
		d.forgetAcquired()
		box.queue.pushFront(d.m)
		box.sendingBytes -= int(d.m.size)
		box.queueBytes += int(d.m.size)
	}
	if n < len(box.sending) {
		clear(box.sending[n:])
		box.sending = box.sending[:n]
		k.markReady()
	}
}

// noteWritten records which deliveries have been taken for the socket.
func (o *outflow) noteWritten() {
	kept := o.busy[:0]
	for _, k := range o.busy {
		k.noteWritten()
		if len(k.outbox.sending) > 0 {
			kept = append(kept, k)
		} else {
			k.inBusy = false
		}
		k.markDirty()
	}
	clear(o.busy[len(kept):])
	o.busy = kept
}

func (k *Consumer) noteWritten() {
	c, box := k.c, &k.outbox
	rest := box.sending[:0]
	for _, d := range box.sending {
		if d.transfer.Written() && d.transfer.Sent() {
			if k.presettled {
				c.out.presettled = true
				box.written = append(box.written, d.m.Ref)
			}
			box.sendingBytes -= int(d.m.size)
			c.out.recycle(d)
			d.m.Overlay = nil
			continue
		}
		rest = append(rest, d)
	}
	clear(box.sending[len(rest):])
	box.sending = rest
	if len(box.written) > 0 && !k.Done() && !k.linkEnded { // writing them has consumed them (C13)
		s := k.settleCommand(command.Disposition{Outcome: command.Accepted})
		s.Refs = box.written
		c.records.add(s)
	}
	box.written = box.written[:0]
}

// unwritten lists, for every consumer, the deliveries that the client cannot have seen. The state assumes that the
// client may have seen everything of a consumer that is not listed.
func (o *outflow) unwritten() (links []command.LinkUnwritten) {
	for _, k := range inOrder(o.consumers) {
		if k.inState() {
			links = append(links, command.LinkUnwritten{
				Link: k.link, Received: k.outbox.received, Unwritten: k.outbox.unwritten(),
			})
		}
	}
	return links
}
