package oncemq

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// ReceiverOptions configures a Receiver. Nil or the zero value selects the defaults.
type ReceiverOptions struct {
	// Name is the link's name, unique within the client. If empty, one is generated.
	Name string
	// Selector is a JMS message selector, such as "price > 10 AND region = 'EU'". Messages that do not match stay in
	// the queue for other receivers. If empty, all messages match. NewReceiver returns an *Error if it is invalid.
	Selector string
	// Prefetch is how many deliveries the client may buffer (default 100, at most 10,000). With 1, each Receive
	// requests one message, which costs a round trip. Nothing is buffered then, except a message that arrives after its
	// Receive was cancelled.
	Prefetch int
	// Subscription selects a subscription if the address is a topic. If nil, the receiver gets only the messages
	// published while it is attached.
	Subscription *Subscription
	// Browse reads a queue without consuming from it. The receiver sees each message once, in order, including those
	// that other receivers hold, but not delayed messages that are not yet due. Its deliveries cannot be settled. At
	// the end of the queue, ReceiveNoWait returns ErrNoMessage and Receive waits for new messages.
	Browse bool
	// Temporary makes the broker create and name a queue for this receiver. Pass an empty address to NewReceiver, and
	// use Receiver.Address as the ReplyTo. Senders need the permission send on temp-queue, and only this receiver
	// can read it. The queue and its messages are deleted when the receiver closes or the connection is lost. After a
	// failover the receiver continues with a new queue at a new address (see TemporaryQueueRecreated). Requester
	// handles all this for request and reply.
	Temporary bool

	refusesTopic bool         // see client.Source
	handlers     int          // likewise
	batch        client.Batch // likewise
}

// check returns an error if an option is out of range or contradicts another.
func (o *ReceiverOptions) check(address string) error {
	switch {
	case o.Prefetch < 0 || o.Prefetch > 10_000:
		return fmt.Errorf("oncemq: ReceiverOptions.Prefetch is %d: want 1 to 10,000 (0 is the default)", o.Prefetch)
	case o.Temporary && address != "":
		return fmt.Errorf("oncemq: ReceiverOptions.Temporary with the address %.80q: "+
			"the broker names temporary queues, so pass an empty address", address)
	case !o.Temporary && address == "":
		return errors.New("oncemq: the address is empty: name a queue or topic, or set ReceiverOptions.Temporary")
	case o.Browse && o.Temporary:
		return errors.New("oncemq: ReceiverOptions.Browse with Temporary: a new temporary queue has nothing to browse")
	case o.Subscription != nil && (o.Browse || o.Temporary):
		return errors.New("oncemq: ReceiverOptions.Subscription is for topics, Browse and Temporary are for queues")
	case o.Name != "" && o.Subscription != nil && o.Subscription.Durable && !o.Subscription.Shared:
		return errors.New("oncemq: ReceiverOptions.Name with a durable Subscription: leave Name empty, " +
			"because the link takes the subscription's name")
	}
	return errors.Join(checkName("address", address), checkName("link name", o.Name))
}

// Receiver receives messages from one address.
type Receiver struct {
	s      *Session
	inner  *client.Receiver
	notify chan struct{} // capacity 1

	durable      bool   // it reads a durable subscription
	subscription string // the name of the one that it reads, or empty
}

// NewReceiver attaches a receiver to address. If the address does not exist, the broker creates a queue, or a topic if
// the address begins with topic:// or opts has a Subscription. It returns an *Error if the broker refuses.
func (s *Session) NewReceiver(ctx context.Context, address string, opts *ReceiverOptions) (*Receiver, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	var o ReceiverOptions
	if opts != nil {
		o = *opts
	}
	if err := errors.Join(o.check(address), s.check(o.Subscription)); err != nil {
		return nil, err
	}
	r := &Receiver{s: s, notify: make(chan struct{}, 1)}
	from := client.Source{Address: address, Selector: o.Selector, Name: o.Name, Prefetch: o.Prefetch, Browse: o.Browse, Temporary: o.Temporary}
	from.RefusesTopic = o.refusesTopic
	from.Handlers, from.Batch = o.handlers, o.batch
	if x := o.Subscription; x != nil {
		r.durable = x.Durable
		r.subscription = x.Name
		from.Subscription = &client.Subscription{Name: x.Name, Durable: x.Durable, Shared: x.Shared, Global: x.Global, NoLocal: x.NoLocal}
	}
	err := s.d.await(ctx, func() *client.Op {
		r.inner = s.inner.Receive(from)
		r.inner.Data = r
		return &r.inner.Attaching
	})
	if err != nil {
		s.d.do(r.inner.Close)
		return nil, err
	}
	return r, nil
}

// Address returns the receiver's address. A temporary queue's address changes with each new connection.
func (r *Receiver) Address() string {
	r.s.d.mu.Lock()
	defer r.s.d.mu.Unlock()
	return r.inner.Address()
}

func (r *Receiver) available() { poke(r.notify) }

// Receive waits for the next delivery until ctx ends, and keeps waiting across failovers. Once ctx has ended, it
// returns ctx's error even if messages are buffered.
//
// A message that has expired in the buffer is returned to the broker instead. One that cannot be decoded is logged and
// rejected, which dead-letters it.
func (r *Receiver) Receive(ctx context.Context) (*Delivery, error) {
	for {
		if del, err := r.take(ctx); del != nil || err != nil {
			return del, err
		}
		select {
		case <-r.notify:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// take returns the next buffered delivery, or the error that has ended the receiver. It returns nil, nil if
// there is no delivery yet.
func (r *Receiver) take(ctx context.Context) (*Delivery, error) {
	d := r.s.d
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		d.mu.Lock()
		x := r.inner.Take()
		err := r.inner.Err()
		d.dispatch()
		d.mu.Unlock()
		if x == nil {
			return nil, publicError(err)
		}
		if del := r.open(x, x.Payload); del != nil {
			return del, nil
		}
	}
}

// open is newDelivery, but settles x and returns nil if it is unreadable or has expired.
func (r *Receiver) open(x *client.Delivery, payload []byte) *Delivery {
	d := r.s.d
	del, expired, err := newDelivery(r, x, payload)
	switch {
	case err != nil:
		d.logger().Warn("skipped a message that cannot be decoded", "queue", r.Address(), "err", err)
		d.do(func() {
			x.Settle(&amqp.Rejected{Error: &amqp.Error{Condition: amqp.ErrCondDecodeError, Description: err.Error()}})
		})
	case expired:
		d.do(func() { x.Settle(&amqp.Released{}) }) // the broker then expires it according to its policy
	default:
		r.s.lastBlameless.Store(nil)
		return del
	}
	return nil
}

// ReceiveNoWait returns the next available message, or ErrNoMessage. It never returns ErrNoMessage if a message stored
// before the call is available to this receiver. To ensure that, it asks the broker whenever its buffer is empty, and
// waits for the reply, across failovers, until ctx ends (30 s if ctx has no deadline). It returns ErrHeld if the
// receiver holds too many unsettled deliveries to get another.
func (r *Receiver) ReceiveNoWait(ctx context.Context) (*Delivery, error) {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	d := r.s.d
	for {
		if del, err := r.take(ctx); del != nil || err != nil {
			return del, err
		}
		var op *client.Op
		err := d.await(ctx, func() *client.Op {
			op = r.inner.Drain()
			return op
		})
		if err != nil {
			d.do(func() { r.inner.CancelDrain(op) })
			return nil, err
		}
	}
}

// AcceptThrough accepts d and every unsettled delivery that Receive returned before it, like CLIENT_ACKNOWLEDGE in JMS.
// It behaves as Delivery.Accept for each, and returns the first error.
func (r *Receiver) AcceptThrough(ctx context.Context, d *Delivery) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if d.r != r {
		return ErrForeign
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	var list []*client.Delivery
	r.s.d.do(func() {
		list = d.inner.UnsettledThrough()
		for _, x := range list {
			x.Settle(&amqp.Accepted{})
		}
	})
	var first error
	for _, x := range list {
		if err := settle(ctx, r.s.d, x, &amqp.Accepted{}); err != nil && first == nil {
			first = err
		}
	}
	return first
}

// Unsubscribe closes the receiver and, unless another receiver is reading it, deletes its durable subscription with all
// its messages. It fails without effect if the receiver has no durable subscription or is closed. For a closed
// receiver, open another with the same Subscription, or use Session.Unsubscribe.
func (r *Receiver) Unsubscribe(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !r.durable {
		return errors.New("oncemq: Unsubscribe on a receiver without a durable subscription: use Close")
	}
	var err error
	r.s.d.do(func() { err = r.inner.Err() })
	if err != nil {
		return publicError(err)
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	return r.s.d.await(ctx, func() *client.Op {
		r.inner.Unsubscribe()
		return &r.inner.Closing
	})
}

// Close detaches the receiver and returns its unsettled deliveries to their original positions in the queue. Deliveries
// settled in an open transaction stay in that transaction. A durable subscription is kept.
func (r *Receiver) Close(ctx context.Context) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	return r.s.d.await(ctx, func() *client.Op {
		r.inner.Close()
		return &r.inner.Closing
	})
}
