package client

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Batch limits what a receiver asks for at once. Such a receiver has a prefetch of 1, and so holds credit only while
// its caller waits. It is read with TakeBatch instead of Take.
type Batch struct {
	Size int
	// Bytes is sent as amqp.PropMaxBytes, which an older node ignores.
	Bytes int
}

// TakeBatch returns the next batch once the link has no credit left. Until then it returns nil, and reports whether the
// batch has a first delivery. If isDue is set, it takes back the credit for which the broker has no message. The event
// Available reports progress, except that of a failover.
func (r *Receiver) TakeBatch(isDue bool) (batch []*Delivery, hasBegun bool) {
	r.buffer = slices.DeleteFunc(r.buffer, func(d *Delivery) bool { return d.state != deliveryBuffered })
	switch {
	case len(r.buffer) == 0:
		r.AskAhead()
		return nil, false
	case r.link == nil:
	case r.drain.granted > 0, r.resumesPending > 0, !r.link.Attached():
		return nil, true
	case r.link.Credit() > 0 && !r.shedding:
		if isDue || r.bufferedBytes() >= r.batch.Bytes {
			r.callerWaiting = false
			r.drain.granted, r.drain.received = int(r.link.Credit()), 0
			_ = r.link.SetCredit(r.link.Credit(), true)
		}
		return nil, true
	}
	batch, r.buffer = r.buffer, nil
	r.callerWaiting, r.isAhead = false, false
	for _, d := range batch {
		d.state = deliveryTaken
	}
	return batch, true
}

func (r *Receiver) bufferedBytes() (size int) {
	for _, d := range r.buffer {
		size += len(d.Payload)
	}
	return size
}

// MustFollow reports whether d may run only after an earlier delivery, because they share a group or an exclusive
// queue. Without flags that rule the latter out, it assumes so.
func (d *Delivery) MustFollow(earlier *Delivery) bool {
	if earlier.Has(amqp.TagSerial | amqp.TagUnordered) {
		return false
	}
	own, other := message.SplitHead(d.Payload), message.SplitHead(earlier.Payload)
	return !earlier.Has(amqp.TagMayWait) || bytes.Equal(own.GroupID(), other.GroupID())
}

// EarlierSettlement returns an unconfirmed settlement of a delivery that arrived before d, or nil.
func (d *Delivery) EarlierSettlement() *Op {
	for x := d.receiver.first; x != nil && x.seq < d.seq; x = x.next {
		if x.settling != nil && !x.settling.done {
			return &x.settling.Op
		}
	}
	return nil
}
