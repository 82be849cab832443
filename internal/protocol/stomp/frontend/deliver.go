package frontend

import (
	"strconv"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// ackMode is the value of the header ack.
type ackMode int

const (
	ackAuto       ackMode = iota // a message is consumed once it is written
	ackCumulative                // an ACK also covers the earlier messages
	ackIndividual
)

// subscription is one SUBSCRIBE. It implements gateway.ConsumerPort.
type subscription struct {
	t  *subscriptions
	gw *gateway.Consumer
	// id and destination are as the client wrote them. number is unique within the connection.
	id, destination string
	number          uint64
	from            destination
	mode            ackMode
	prefetch        int
	// implied is set if a reply-to header has opened it.
	implied, browses bool
	shared           bool // it names a shared subscription
	opening          *request
	// exclusiveBy is the header with which it has asked to be the only active consumer, or empty.
	exclusiveBy string
	// These are set if it has asked for the features of ActiveMQ with these names.
	retroactive, prioritized bool

	// asked is how many messages a subscription that pulls waits for.
	asked     uint32
	delivered uint64
	// held are the deliveries that no ACK or NACK has covered yet.
	held run
}

// logIgnoredHints tells the operator of the features of ActiveMQ that the address turns out not to offer. An ERROR
// would stop programs that work well without them.
func (k *subscription) logIgnoredHints(link *command.LinkOpened) {
	var ignored []string
	if k.retroactive && link.Routing == command.Multicast {
		ignored = append(ignored, "activemq.retroactive (use a durable subscription)")
	}
	if k.prioritized {
		ignored = append(ignored, "activemq.priority (consumers take turns)")
	}
	k.t.c.logIgnored("SUBSCRIBE", ignored)
}

// Opened refuses a subscription that would share its messages although it has asked not to, because it relies on their
// order.
func (k *subscription) Opened(link *command.LinkOpened) {
	mayShare := k.shared || link.Routing != command.Multicast
	if k.exclusiveBy != "" && mayShare && !link.Exclusive && !k.browses {
		k.gw.Close(gateway.Leave)
		k.Refused(refusal(command.CondNotAllowed, "the header %s has no effect by itself: give %q a policy with "+
			"exclusive=true", k.exclusiveBy, link.Address))
		return
	}
	if !k.browses {
		k.logIgnoredHints(link)
	}
	if r := k.opening; r != nil {
		k.opening = nil
		if k.t.c.extended {
			r.headers = describeLink(link)
		}
		r.ok()
	}
	if k.browses {
		k.gw.Flow(true)
	}
}

func (k *subscription) Refused(no *gateway.Refusal) {
	if k.opening == nil {
		k.t.c.Refused(no)
		return
	}
	k.opening.finish(no)
}

// Ended closes the connection, because STOMP cannot end one subscription, and the client would wait for ever.
func (k *subscription) Ended(no *gateway.Refusal) {
	k.t.c.Refused(refusal(no.Condition, "the subscription %q has ended: %s", k.id, no.Description))
}

func (k *subscription) Credit() uint32 {
	switch {
	case k.t.c.ending():
		return 0
	case k.pulls():
		return k.asked
	}
	return uint32(k.prefetch - len(k.held))
}

func (k *subscription) Window() uint32                 { return k.Credit() }
func (k *subscription) Unsettled() int                 { return len(k.held) }
func (*subscription) IsSettled(*gateway.Delivery) bool { return true }
func (*subscription) Unsubscribed()                    {} // the catalog deletes subscriptions

// Drained marks the end of a browsed queue, as ActiveMQ does, or the end of a drain.
func (k *subscription) Drained() {
	f := k.begin(k.destination)
	f.Add("browser", "end")
	k.t.c.out.write(f)
	k.prefetch = 0
	k.asked = 0
}

// begin starts a MESSAGE frame. Its message-id is new for each delivery, and contains the connection's ID. An ACK that
// a client sends after it has reconnected can therefore never name another message.
func (k *subscription) begin(destination string) *stomp.Frame {
	k.delivered++
	f := &k.t.frame
	*f = stomp.Frame{Command: "MESSAGE", Headers: f.Headers[:0]}
	id := deliveryID{k.t.c.gw.ID(), k.number, k.delivered}.String()
	f.Add("subscription", k.id)
	f.Add("message-id", id)
	f.Add("destination", destination)
	if k.mode != ackAuto {
		f.Add("ack", id)
	}
	return f
}

// Deliver encodes a message at once. The gateway calls it only directly before it takes the output.
func (k *subscription) Deliver(d *gateway.Delivery, stored []byte) (gateway.Transfer, error) {
	e := d.Envelope()
	out := &k.t.c.out
	f, err := k.frameOf(&e, stored)
	if err != nil {
		return nil, gateway.ErrTooLarge // a consumer with another protocol may be able to take it
	}
	if k.asked > 0 {
		k.asked--
	}
	out.Bytes = f.Append(out.Bytes, out.version)
	f.Body = nil
	if len(stored) > smallMessage {
		f.Headers = nil
	}
	k.t.message.Reset()
	if k.mode != ackAuto && !k.browses {
		k.held = append(k.held, held{d, k.delivered})
	}
	return gateway.WholeTransfer{}, nil
}

// frameOf returns the MESSAGE frame for a delivery. It is valid until the next one.
func (k *subscription) frameOf(e *gateway.Envelope, stored []byte) (*stomp.Frame, error) {
	if k.t.c.extended {
		return k.sectionsFrame(e, stored)
	}
	m := &k.t.message
	if err := m.Read(stored, e.Overlay, e.Expires); err != nil {
		return nil, err
	}
	destination := k.destination
	if command.IsWildcard(k.from.address) && len(m.To.Name) > 0 {
		destination = spell(jms.Destination{Name: m.To.Name, Kind: jms.Topic})
	}
	f := k.beginDelivery(destination, e)
	f.Add("reply-to", spell(m.ReplyTo))
	f.AddMessage(m, stored)
	return f, nil
}

func (k *subscription) beginDelivery(destination string, e *gateway.Envelope) *stomp.Frame {
	f := k.begin(destination)
	f.Add("redelivered", strconv.FormatBool(e.Count > 0 || (!e.First && !k.browses)))
	f.Add("JMSXDeliveryCount", strconv.FormatUint(uint64(e.Count)+1, 10))
	return f
}
