package forwarding

import (
	"bytes"
	"compress/zlib"
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// These clients send the packets of the Java clients, which would take far longer to start than a chain takes to run.

const maxPacket = 1 << 20

// toJMS encodes a message with dates in place of its durations, as JMS clients send them.
func toJMS(m oncemq.Message) []byte {
	if m.TTL != 0 {
		m.ExpiresAt = m.CreatedAt.Add(m.TTL)
	}
	if m.DeliveryDelay != 0 {
		m.DeliveryTime = m.CreatedAt.Add(m.DeliveryDelay)
		m.DeliveryDelay = 0
	}
	return must(m.MarshalBinary())
}

// fromJMS decodes a message, without the fields that did not come from the stored one.
func fromJMS(encoded []byte) *oncemq.Message {
	m := must(oncemq.ParseMessage(encoded))
	m.TTL = 0 // computed from its dates
	m.To = "" // the consumer's own queue
	return m
}

// packets splits the bytes of a socket.
type packets struct {
	net.Conn
	unread []byte
}

// next returns the next packet. sizeOf returns its size from its first bytes, or 0 if it needs more.
func (s *packets) next(sizeOf func([]byte) int) []byte {
	for {
		if size := sizeOf(s.unread); size > 0 && size <= len(s.unread) {
			packet := s.unread[:size]
			s.unread = s.unread[size:]
			return packet
		}
		s.unread = slices.Grow(s.unread, 4096)
		n := must(s.Read(s.unread[len(s.unread):cap(s.unread)]))
		s.unread = s.unread[:len(s.unread)+n]
	}
}

type coreClient struct{ version core.Version }

type coreSession struct {
	packets
	codec core.Codec
}

func (c coreClient) open(ctx context.Context, p place) *coreSession {
	s := &coreSession{packets{Conn: dial(ctx, p)}, core.Codec{Version: c.version}}
	greeting := core.GreetingArtemis
	if c.version.HornetQ() {
		greeting = core.GreetingHornetQ
	}
	hello := s.codec.Append([]byte(greeting), core.ChannelPing, &core.SubscribeTopology{Version: c.version})
	must(s.Write(s.codec.Append(hello, core.ChannelControl, &core.CreateSession{
		Name: s.LocalAddr().String(), Channel: core.FirstSessionChannel, Version: c.version,
		AutoCommitSends: true, AutoCommitAcks: true, ConfirmationWindow: -1,
	})))
	ask[*core.SessionCreated](s)
	return s
}

// ask sends packets, and returns the next packet of the type T.
func ask[T core.Packet](s *coreSession, requests ...core.Packet) T {
	for _, p := range requests {
		must(s.Write(s.codec.Append(nil, core.FirstSessionChannel, p)))
	}
	for {
		var frame core.Frame
		s.next(func(b []byte) (size int) {
			var err error
			frame, size, err = core.ParseFrame(b, maxPacket)
			return must(size, err)
		})
		switch p := must(s.codec.Decode(frame)).(type) {
		case T:
			return p
		case *core.Exception:
			panic(p)
		}
	}
}

func (s *coreSession) close() {
	ask[*core.OK](s, &core.Close{})
	check(s.Close())
}

func (c coreClient) send(ctx context.Context, to place, m *oncemq.Message) {
	p := &core.Send{SendOptions: core.SendOptions{WantsReply: true, Correlation: -2}}
	converter := core.Converter{Version: c.version}
	queue := core.Destination{Name: to.queue, Routing: core.Anycast}
	converter.FromStored(&p.Message, &core.Delivery{Stored: toJMS(*m), From: queue})
	if len(p.Message.Body) > 500 {
		var compressed bytes.Buffer
		w := zlib.NewWriter(&compressed)
		must(w.Write(p.Message.Body))
		check(w.Close())
		p.Message.Body = compressed.Bytes()
		p.Message.Properties = p.Message.Properties.Add("_AMQ_LARGE_COMPRESSED", true)
	}
	s := c.open(ctx, to)
	ask[*core.OK](s, p)
	s.close()
}

func (c coreClient) receive(ctx context.Context, from place) (*oncemq.Message, uint32) {
	s := c.open(ctx, from)
	queue := core.Destination{Name: from.queue, Routing: core.Anycast}
	p := ask[*core.Receive](s, &core.CreateConsumer{Queue: queue.Address(c.version)},
		&core.ConsumerCredit{Credits: maxPacket}, &core.Start{})
	converter := core.Converter{Version: c.version}
	m := fromJMS(must(converter.ToStored(nil, &p.Message, queue, maxPacket)))
	for property, annotation := range map[string]string{
		"_AMQ_ORIG_ADDRESS": forward.OriginalAddress, "_AMQ_ORIG_QUEUE": forward.OriginalQueue,
		"_AMQ_ORIG_MESSAGE_ID": forward.OriginalID, "_AMQ_ACTUAL_EXPIRY": forward.ActualExpiry,
	} {
		annotate(m, annotation, m.Properties[property])
		delete(m.Properties, property)
	}
	if len(m.Properties) == 0 {
		m.Properties = nil
	}
	failures := uint32(p.DeliveryCount - 1)
	ask[*core.OK](s, &core.Ack{Message: p.Message.ID, WantsReply: true})
	s.close()
	return m, failures
}

type openmqClient struct{}

type openmqSession struct{ packets }

// await returns the next packet of a wanted type.
func (s *openmqSession) await(wanted func(openmq.Type) bool) *openmq.Packet {
	for {
		var p openmq.Packet
		check(p.Parse(s.next(func(b []byte) int { return must(openmq.PacketSize(b, maxPacket)) })))
		if status, ok := p.Properties.Int("JMQStatus"); ok && status != openmq.StatusOK {
			panic(fmt.Sprintf("%v has the status %d", p.Type, status))
		}
		if wanted(p.Type) {
			return &p
		}
	}
}

func (s *openmqSession) call(p *openmq.Packet) *openmq.Packet {
	p.Flags |= openmq.FlagReplyWanted
	must(s.Write(p.Append(nil)))
	return s.await(func(t openmq.Type) bool { return t == p.Type.Reply() })
}

func (s *openmqSession) close() {
	s.call(&openmq.Packet{Type: openmq.Goodbye})
	check(s.Close())
}

// open logs in and adds a producer or a consumer, and returns the reply to that.
func (openmqClient) open(ctx context.Context, p place, add openmq.Type) (*openmqSession, *openmq.Packet) {
	s := &openmqSession{packets{Conn: dial(ctx, p)}}
	hello := &openmq.Packet{Type: openmq.Hello}
	hello.Properties.AddInt("JMQProtocolLevel", 500).AddString("JMQVersion", "6.5.0")
	s.call(hello)
	s.call(&openmq.Packet{Type: openmq.Authenticate, Body: openmq.AppendCredentials(nil, "guest", "0")})
	create := &openmq.Packet{Type: openmq.CreateSession}
	create.Properties.AddInt("JMQAckMode", 1)
	session, _ := s.call(create).Properties.Long("JMQSessionID")
	link := &openmq.Packet{Type: add}
	link.Properties.AddLong("JMQSessionID", session).AddString("JMQDestination", p.queue).AddInt("JMQDestType", 1)
	link.Properties.AddInt("JMQSize", 1)
	return s, s.call(link)
}

func (c openmqClient) send(ctx context.Context, to place, m *oncemq.Message) {
	var out jms.Message
	check(out.Read(toJMS(*m), nil, 0))
	out.To = jms.Destination{Name: []byte(to.queue), Kind: jms.Queue}
	s, added := c.open(ctx, to, openmq.AddProducer)
	envelope := openmq.Envelope{ID: openmq.NewSystemID(out.Timestamp, [16]byte{}, 1, 1)}
	envelope.Producer, _ = added.Properties.Long("JMQProducerID")
	var p openmq.Packet
	check(p.Parse(must(openmq.AppendMessage(nil, &out, &envelope))))
	s.call(&p)
	s.close()
}

func (c openmqClient) receive(ctx context.Context, from place) (*oncemq.Message, uint32) {
	s, _ := c.open(ctx, from, openmq.AddConsumer)
	must(s.Write((&openmq.Packet{Type: openmq.Start}).Append(nil)))
	p := s.await(openmq.Type.IsMessage)
	var in jms.Message
	check(p.ReadMessage(&in, maxPacket))
	if p.Items.MessageID == nil {
		in.MessageID = nil // the broker may have made it from the message's position
	}
	ack := openmq.Ack{Consumer: p.Request, ID: p.ID}
	s.call(&openmq.Packet{Type: openmq.Acknowledge, Body: openmq.AppendAck(nil, ack)})
	s.close()
	return fromJMS(in.Append(nil)), uint32(p.Items.DeliveryCount - 1)
}
