package forwarding

import (
	"context"
	"crypto/rand"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
)

var hiddenFromOpenWire = append([]string{forward.OriginalQueue, forward.OriginalID, forward.ActualExpiry},
	hiddenFromCore...)

type openwireClient struct{}

func (openwireClient) use(ctx context.Context, p place, work func(*wiretest.Conn, *wiretest.Session)) {
	socket := dial(ctx, p)
	conn := must(wiretest.Dial(wiretest.NewClient(rand.Text()), socket, ""))
	work(conn, conn.NewSession())
	check(conn.Logout())
	check(socket.Close())
}

func (c openwireClient) send(ctx context.Context, to place, m *oncemq.Message) {
	var out openwire.Message
	new(openwire.Converter).FromStored(&out, &openwire.Delivery{Stored: toJMS(*m), From: wiretest.Queue(to.queue)})
	delay := m.DeliveryDelay.Milliseconds()
	if !m.DeliveryTime.IsZero() {
		delay = m.DeliveryTime.Sub(m.CreatedAt).Milliseconds()
	}
	properties := must(openwire.ParseMap(out.Properties))
	properties.Add([]byte("AMQ_SCHEDULED_DELAY"), jms.Long(delay))
	out.Properties = openwire.AppendMap(nil, properties)
	if out.Expiration != 0 {
		out.Expiration -= delay // in this protocol, a TTL starts when the delay ends
	}
	if out.ID.Text == "" {
		out.ID.Text = "ID:twin" // the producer's own ID would differ from that of the twin
	}
	c.use(ctx, to, func(conn *wiretest.Conn, s *wiretest.Session) { check(conn.Do(s.Stamp(&out))) })
}

func (c openwireClient) receive(ctx context.Context, from place) (*oncemq.Message, uint32) {
	var in *openwire.Message
	c.use(ctx, from, func(conn *wiretest.Conn, s *wiretest.Session) {
		check(conn.Do(s.Consumer(wiretest.Queue(from.queue), 1)))
		d := must(conn.Receive())
		check(conn.Do(s.Ack(openwire.AckConsumed, d)))
		in = d.Message
	})
	in.ID = openwire.MessageID{Text: in.ID.Text} // the rest names the delivery
	m := fromJMS(must(new(openwire.Converter).ToStored(nil, in, in.Destination, in.ReplyTo, maxPacket)))
	annotate(m, forward.OriginalAddress, in.OriginalDestination.Name)
	if in.OriginalDestination.Name != "" {
		delete(m.Properties, "dlqDeliveryFailureCause") // it shows a part of the history, and is not stored
	}
	if len(m.Properties) == 0 {
		m.Properties = nil
	}
	return m, uint32(in.RedeliveryCounter)
}
