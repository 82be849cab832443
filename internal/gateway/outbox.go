package gateway

import "github.com/oncemq/oncemq/internal/broker/command"

// Envelope describes one delivery of a stored message.
type Envelope struct {
	// Incarnation and Ref identify the delivery in the cluster. A browser's copy has no attempt in its Ref.
	Incarnation command.Incarnation
	Ref         command.DeliveryRef
	// Count is the number of failed deliveries before this one. First means that no consumer has had the message.
	Count uint32
	First bool
	// Resumed means that the client has the message already, from an earlier connection. It comes without its bytes.
	Resumed bool
	// Serial means that the message is in a serial group, whose later messages wait until it has left.
	Serial bool
	// Unordered means that the message is in no group, and that its queue is not exclusive.
	Unordered bool
	// MayWait means that the worker should give the message back with a delay, instead of holding it through a pause.
	MayWait bool
	// Expires is in ms since 1970 by Conn.ClusterTime, or 0 for never.
	Expires int64
	// Overlay is an encoded AMQP map of message annotations that replace the stored ones, such as a dead letter's.
	Overlay []byte
	// Order is the rising number of a delivery to a bridge, and otherwise 0.
	Order uint64
}

// dispatched is a message that the state has assigned to a consumer.
type dispatched struct {
	Envelope
	size    uint32
	payload []byte // nil if it must be read from the store
}

// outbox holds a consumer's messages from their dispatch until they are written.
type outbox struct {
	// received counts the messages that the state has dispatched to the consumer (command.LinkUnwritten).
	received uint64
	// queue has those that the codec has not got yet.
	queue      fifo
	queueBytes int
	// sending has those that the codec has not written in full.
	sending      []*Delivery
	sendingBytes int
	// written has those of a presettled consumer that were written and are not reported yet.
	written []command.DeliveryRef
}

// skip removes the oldest queued message.
func (o *outbox) skip() {
	o.queueBytes -= int(o.queue.front().size)
	o.queue.pop()
}

// dropPayloads makes the queued messages be read from the store.
func (o *outbox) dropPayloads() {
	queued := o.queue.all()
	for i := range queued {
		queued[i].payload = nil
	}
}

func (o *outbox) clear() {
	o.queue = fifo{}
	o.sending = nil
	o.queueBytes = 0
	o.sendingBytes = 0
}

// unwritten lists the deliveries that the client cannot have seen. That includes a presettled one that is written
// only in part: the client discards the part, and the message would otherwise be lost.
func (o *outbox) unwritten() (refs []command.DeliveryRef) {
	for _, d := range o.sending {
		cutShort := d.k.presettled && !d.transfer.Sent()
		if (cutShort || !d.transfer.Written()) && !d.m.Resumed {
			refs = append(refs, d.m.Ref)
		}
	}
	for _, m := range o.queue.all() {
		if !m.Resumed {
			refs = append(refs, m.Ref)
		}
	}
	return refs
}

// withdraw removes the queued messages that the client does not have, and appends them to refs.
func (o *outbox) withdraw(refs []command.DeliveryRef) []command.DeliveryRef {
	kept := o.queue.items[:0]
	for _, m := range o.queue.all() {
		if m.Resumed {
			kept = append(kept, m)
		} else {
			refs = append(refs, m.Ref)
		}
	}
	clear(o.queue.items[len(kept):])
	o.queue, o.queueBytes = fifo{items: kept}, 0
	return refs
}

// fifo is a queue that can also put a message back at its front.
type fifo struct {
	items []dispatched
	head  int
}

func (q *fifo) len() int           { return len(q.items) - q.head }
func (q *fifo) front() *dispatched { return &q.items[q.head] }
func (q *fifo) all() []dispatched  { return q.items[q.head:] }

func (q *fifo) push(m dispatched) {
	if q.head > 64 && q.head*2 > len(q.items) {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, m)
}

func (q *fifo) pop() {
	q.items[q.head] = dispatched{}
	q.head++
	if q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
	}
}

func (q *fifo) pushFront(m dispatched) {
	if q.head > 0 {
		q.head--
		q.items[q.head] = m
		return
	}
	q.items = append(q.items, dispatched{})
	copy(q.items[1:], q.items)
	q.items[0] = m
}
