package frontend

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// The client never closes a browser, so these limits end the ones that were used longest ago.
const (
	// maxBrowsed limits the messages of one enumeration, because the client wants all their IDs in one packet.
	maxBrowsed = 100_000
	// maxListed limits the messages of all browsers of a connection.
	maxListed   = 5 * maxBrowsed
	maxBrowsers = 256
	browserIdle = 30 * time.Minute
)

// browserTable holds a connection's browsers.
type browserTable struct {
	c *conn
	// all is ordered by last use, the latest at the end.
	all     []*browser
	fetches []*fetch // oldest first
	buffer  []byte   // for a stored message
}

// browser is one enumeration of a queue. The IDs that the client has for its messages are their places in the listing.
type browser struct {
	id      int64
	from    destination
	listing *gateway.Listing
	used    time.Time
}

// fetch is a DELIVER request in progress.
type fetch struct {
	*browser
	r      *request
	places []int
	// ahead is the packet of the latest message. It waits until it is known whether it is the last, which needs a flag.
	ahead []byte
}

// source checks the queue and selector of a request. If ok is false, the request is answered.
func (t *browserTable) source(r *request, p *openmq.Packet) (from gateway.Source, filter []byte, ok bool) {
	d, no := destinationOf(p)
	if no == nil && d.routing != command.Anycast {
		no = refusal(command.CondNotImplemented, "only queues can be browsed")
	}
	if no == nil {
		from, no = t.c.gw.CheckSource(gateway.Source{Address: d.address, Routing: d.routing, Browse: true})
	}
	if no != nil {
		r.refuse(no)
		return from, nil, false
	}
	text, _ := p.Properties.String("JMQSelector")
	// Without a subscription to look up, the answer comes at once.
	t.c.gw.Catalog().ParseJMSSelector(text, false, nil, func(b []byte, r *gateway.Refusal) { filter, no = b, r })
	if no != nil {
		r.fail(openmq.StatusBadRequest, no.Description)
	}
	return from, filter, no == nil
}

// onVerify answers createBrowser. A queue that does not exist yet counts as empty if using it would create it.
func (t *browserTable) onVerify(r *request, p *openmq.Packet) {
	if from, _, ok := t.source(r, p); ok {
		t.c.gw.Catalog().QueryAddress(from.Address, func(info command.AddressInfo, no *gateway.Refusal) {
			switch {
			case no != nil:
				r.refuse(no)
			case !info.Exists:
				t.missing(r, info.Creatable)
			case info.Routing != command.Anycast:
				r.fail(openmq.StatusError, "the destination is a topic, and only queues can be browsed")
			default:
				r.ok()
			}
		})
	}
}

func (t *browserTable) missing(r *request, empty bool) {
	r.begin(openmq.StatusNotFound).Properties.AddString("JMQReason", "the queue does not exist").
		AddBool("JMQCanCreate", empty).AddLong("JMQConsumerID", t.c.nextID())
	r.send()
}

func (t *browserTable) onBrowse(r *request, p *openmq.Packet) {
	from, filter, ok := t.source(r, p)
	if !ok {
		return
	}
	r.weigh(wire.MaxUnanswered / 4)
	t.c.gw.Catalog().ListMessages(from, filter, maxBrowsed, func(listing *gateway.Listing, no *gateway.Refusal) {
		switch {
		case no == nil:
			t.add(r, &browser{id: t.c.nextID(), from: destination{from.Address, from.Routing}, listing: listing})
		case no.Condition == command.CondNotFound:
			t.missing(r, !command.IsTemporary(from.Address))
		default:
			r.refuse(no)
		}
	})
}

func (t *browserTable) add(r *request, b *browser) {
	ids := make([]byte, 0, b.listing.Len()*len(openmq.SystemID{}))
	for place := range b.listing.Len() {
		id := openmq.DeliverySystemID(0, uint64(b.id), uint64(place))
		ids = append(ids, id[:]...)
	}
	reply := r.begin(openmq.StatusOK)
	reply.Properties.AddLong("JMQConsumerID", b.id)
	reply.Body = ids
	r.send()
	if len(ids) == 0 {
		return
	}
	b.used, t.all = t.c.gw.Now(), append(t.all, b)
	listed := 0
	for i := len(t.all) - 1; i >= 0; i-- {
		if listed += t.all[i].listing.Len(); listed > maxListed || len(t.all)-i > maxBrowsers {
			t.all = slices.Delete(t.all, 0, i+1)
			break
		}
	}
}

func (t *browserTable) tick(now time.Time) {
	t.all = slices.DeleteFunc(t.all, func(b *browser) bool { return now.Sub(b.used) > browserIdle })
}

func (t *browserTable) onDeliver(r *request, p *openmq.Packet) {
	ids, err := openmq.ParseSystemIDs(nil, p.Body)
	if err != nil {
		t.c.fault(err.Error())
		return
	}
	id, _ := p.Properties.Long("JMQConsumerID")
	at := slices.IndexFunc(t.all, func(b *browser) bool { return b.id == id })
	if at < 0 {
		r.fail(openmq.StatusError, "the enumeration has ended, because the connection has failed over or it was not "+
			"used for a long time: get a new one")
		return
	}
	f, finished := &fetch{browser: t.all[at], r: r}, false
	for _, id := range ids[:min(len(ids), maxBrowsed)] {
		if _, place, ok := id.Delivery(); ok && place < uint64(f.listing.Len()) {
			f.places = append(f.places, int(place))
			finished = int(place) == f.listing.Len()-1
		}
	}
	t.all = slices.Delete(t.all, at, at+1)
	if !finished {
		f.used, t.all = t.c.gw.Now(), append(t.all, f.browser)
	}
	// The extra weight lasts until the last message is out, and so limits the fetches.
	t.c.out.unanswered += fetchWeight
	t.fetches = append(t.fetches, f)
}

const fetchWeight = wire.MaxUnanswered / 16

// pump encodes fetched messages while there is little output, so a batch of large ones is never in memory at once.
func (t *browserTable) pump() {
	out := &t.c.out
	for len(t.fetches) > 0 && out.Len() < 2*smallPacket && !t.c.gw.Done() {
		f := t.fetches[0]
		if len(f.places) > 0 {
			if !f.listing.Reserve(f.places[0]) {
				return
			}
			if packet := t.read(f); packet != nil {
				f.r.ok()
				out.Bytes, f.ahead = append(out.Bytes, f.ahead...), packet
			}
			continue
		}
		if f.ahead == nil {
			f.r.fail(openmq.StatusNotFound, "the messages are no longer in the queue")
		} else {
			openmq.SetFlags(f.ahead, openmq.FlagLast)
			out.Bytes = append(out.Bytes, f.ahead...)
		}
		out.unanswered -= fetchWeight
		t.fetches, t.buffer = slices.Delete(t.fetches, 0, 1), nil
	}
}

// readAhead returns the size in bytes of the packet that waits for its successor.
func (t *browserTable) readAhead() int {
	if len(t.fetches) == 0 {
		return 0
	}
	return len(t.fetches[0].ahead)
}

// read returns the packet for a fetch's next place, or nil if the message is gone.
func (t *browserTable) read(f *fetch) []byte {
	e, stored, ok := f.listing.Read(f.places[0], t.buffer[:0])
	f.places = f.places[1:]
	if !ok {
		return nil
	}
	if len(stored) <= smallPacket {
		t.buffer = stored
	}
	m, err := t.c.converter.load(stored, &e, f.from)
	if err != nil {
		return nil
	}
	envelope := envelopeFor(m, &e, f.id)
	envelope.DeliveryCount, envelope.Flags = 0, 0       // as on Open MQ, a browser's copy is no delivery
	packet, _ := t.c.converter.appendTo(nil, &envelope) // nil after an error
	return packet
}
