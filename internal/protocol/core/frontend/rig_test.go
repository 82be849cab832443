package frontend

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// threeNodes returns a cluster in which the first node is this one.
func threeNodes() *protocol.Topology {
	t := &protocol.Topology{ClusterID: "c", Complete: true}
	for id := range uint64(3) {
		t.Members = append(t.Members, protocol.Member{
			Address: protocol.Address{Host: fmt.Sprint("n", id+1), Port: 5672}, ID: id + 1, Self: id == 0, Up: true,
		})
	}
	return t
}

func newProtocol(cluster protocol.Cluster) *Protocol {
	return New(Config{Cluster: cluster, Now: func() time.Time { return time.UnixMilli(1) }, Random: rand.Uint64})
}

// rig is a broker with the adapter.
type rig struct {
	*gatewaytest.Broker
	t       *testing.T
	cluster *protocol.Topology
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	return startRig(t)
}

func startRig(t *testing.T) *rig {
	cluster := threeNodes()
	return &rig{gatewaytest.NewBroker(t, newProtocol(cluster).Codec), t, cluster}
}

func (r *rig) connect(v core.Version) *client { return newClient(r.Connect(gateway.Anonymous), v) }

// session opens a session on a new connection.
func (r *rig) session(v core.Version, request core.CreateSession) *channel {
	r.t.Helper()
	s, err := r.connect(v).open(request)
	r.ok(err)
	return s
}

// fill stores texts through a connection of its own.
func (r *rig) fill(queue string, texts ...string) {
	r.t.Helper()
	s := r.session(core.Newest, autoAck)
	for _, text := range texts {
		r.ok(s.send(queue, text, true))
	}
	r.ok(s.close())
}

// consumer opens a session with a started consumer that has unlimited credit.
func (r *rig) consumer(v core.Version, request core.CreateSession, queue string) *channel {
	r.t.Helper()
	s := r.session(v, request)
	r.ok(s.consume(queue, -1, false))
	return s
}

func (r *rig) ok(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) fails(err error, code core.Code) {
	r.t.Helper()
	if e := (*core.Exception)(nil); !errors.As(err, &e) || e.Code != code {
		r.t.Fatalf("got error %v (%+v), want code %d", err, e, code)
	}
}

// expect checks what a session has received: texts, with a * for each earlier failure.
func (r *rig) expect(s *channel, want ...string) []received {
	r.t.Helper()
	messages := s.received()
	var got []string
	for _, m := range messages {
		got = append(got, m.text+"*****"[:max(0, m.count-1)])
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("received %q, want %q", got, want)
	}
	return messages
}

// The modes of JMS sessions.
var (
	transacted = core.CreateSession{}
	autoAck    = core.CreateSession{AutoCommitSends: true, AutoCommitAcks: true}
	clientAck  = core.CreateSession{AutoCommitSends: true}
)

// client speaks the protocol as the real clients do.
type client struct {
	wire     *gatewaytest.Wire
	version  core.Version
	codec    core.Codec
	out      []byte
	closed   bool
	channels map[int64]*channel
}

// channel is a session, or channel 0 or 1.
type channel struct {
	c       *client
	id      int64
	request core.CreateSession
	// correlation is the ID of the latest blocking call.
	correlation int64
	consumer    int64
	packets     []core.Packet
	inbox       []received
	markers     []int64
}

type received struct {
	text, address string
	id, consumer  int64
	count         int32
	size          int
}

func newClient(w *gatewaytest.Wire, v core.Version) *client {
	c := &client{wire: w, version: v, codec: core.Codec{Version: min(v, core.Newest)}, channels: map[int64]*channel{}}
	c.out = []byte(core.GreetingArtemis)
	if v == core.VersionHornetQ23 {
		c.out = nil
	} else if v.HornetQ() {
		c.out = []byte(core.GreetingHornetQ)
	}
	c.channel(core.ChannelPing).post(&core.Ping{TTL: -1}, &core.SubscribeTopology{Version: v})
	return c
}

func (c *client) channel(id int64) *channel {
	if c.channels[id] == nil {
		c.channels[id] = &channel{c: c, id: id, correlation: core.NoCorrelation}
	}
	return c.channels[id]
}

// exchange sends the posted packets, and sorts the broker's into their channels.
func (c *client) exchange() error {
	in, open := c.wire.Exchange(c.out)
	for c.out, c.closed = nil, !open; len(in) > 0; {
		f, n, err := core.ParseFrame(in, maxFrame)
		if n == 0 {
			return fmt.Errorf("the broker wrote part of a frame: %w", err)
		}
		p, err := (&core.Codec{Version: c.codec.Version}).Decode(f)
		if err != nil {
			return err
		}
		c.channel(f.Channel).take(p, n)
		in = in[n:]
	}
	if c.closed {
		return gatewaytest.ErrClosed
	}
	return nil
}

func (s *channel) take(packet core.Packet, size int) {
	p, ok := packet.(*core.Receive)
	if !ok {
		s.packets = append(s.packets, packet)
	} else if sequence, marker := p.Message.MarkerSequence(); marker {
		s.markers = append(s.markers, sequence)
	} else {
		text, _ := p.Message.Text()
		s.inbox = append(s.inbox, received{text, p.Message.Address, p.Message.ID, p.Consumer, p.DeliveryCount, size})
	}
}

// post queues packets for the next exchange.
func (s *channel) post(packets ...core.Packet) {
	for _, p := range packets {
		s.c.out = s.c.codec.Append(s.c.out, s.id, p)
	}
}

// tell sends packets that have no reply.
func (s *channel) tell(packets ...core.Packet) error {
	s.post(packets...)
	return s.c.exchange()
}

// drain returns the packets other than deliveries that have arrived since the last call.
func (s *channel) drain() []core.Packet {
	_ = s.c.exchange() // packets that came before the end still count
	packets := s.packets
	s.packets = nil
	return packets
}

func (s *channel) received() []received {
	_ = s.c.exchange()
	messages := s.inbox
	s.inbox = nil
	return messages
}

// reply takes the oldest reply, which must be a P or an exception.
func reply[P core.Packet](s *channel) (none P, _ error) {
	err := s.c.exchange()
	for i, packet := range s.packets {
		switch p := packet.(type) {
		case *core.Exception:
			s.packets = slices.Delete(s.packets, i, i+1)
			return none, p
		case P:
			s.packets = slices.Delete(s.packets, i, i+1)
			return p, nil
		}
	}
	if err != nil {
		return none, err
	}
	return none, gatewaytest.ErrNoAnswer
}

// ask makes a blocking call. Replies from before it do not count.
func ask[P core.Packet](s *channel, request core.Packet) (P, error) {
	s.packets = slices.DeleteFunc(s.packets, func(p core.Packet) bool { _, stale := p.(P); return stale })
	s.post(request)
	return reply[P](s)
}

func (s *channel) call(request core.Packet) error {
	_, err := ask[*core.OK](s, request)
	return err
}

// open creates a session. A request that has a channel and a version creates it again, as after a failover.
func (c *client) open(request core.CreateSession) (*channel, error) {
	if request.Channel == 0 {
		request.Channel, request.Version = core.FirstSessionChannel, c.version
		for c.channels[request.Channel] != nil {
			request.Channel++
		}
	}
	s, control := c.channel(request.Channel), c.channel(core.ChannelControl)
	created, err := ask[*core.SessionCreated](control, &request)
	if errors.Is(err, gatewaytest.ErrNoAnswer) && len(s.packets) > 0 {
		c.wire.Wait(longPause)
		created, err = reply[*core.SessionCreated](control)
	}
	if err == nil {
		request.Version, request.Short = created.Version, true
		s.request, c.codec.Version = request, min(c.codec.Version, created.Version)
	}
	return s, err
}

// restore creates a session of the client's previous connection again.
func (c *client) restore(old *channel) (*channel, error) {
	s, err := c.open(old.request)
	s.correlation = old.correlation
	return s, err
}

func (s *channel) nextCorrelation() int64 {
	if s.c.codec.Version >= core.VersionCommitCorrelation {
		s.correlation--
	}
	return s.correlation
}

// spell returns a queue's name as the client writes it.
func (s *channel) spell(queue string) string {
	return core.Destination{Name: queue, Routing: core.Anycast}.Address(s.c.codec.Version)
}

func textMessage(address, text string) core.Message {
	return core.Message{
		Header: core.Header{Address: address, Kind: core.BodyText, Durable: true, Priority: 4}, Body: core.TextBody(text),
	}
}

func (s *channel) send(queue, text string, wait bool) error {
	p := &core.Send{Message: textMessage(s.spell(queue), text)}
	if !wait {
		return s.tell(p)
	}
	p.WantsReply, p.Correlation = true, s.nextCorrelation()
	return s.call(p)
}

func (s *channel) commit() error { return s.call(&core.Commit{Correlation: s.nextCorrelation()}) }
func (s *channel) close() error  { return s.call(&core.Close{}) }

func (s *channel) rollback(lastAsDelivered bool) error {
	return errors.Join(s.call(&core.Stop{}), s.call(&core.Rollback{LastAsDelivered: lastAsDelivered}),
		s.tell(&core.Start{}))
}

func createQueue(address, queue string, routing core.Routing) *core.CreateQueue {
	return &core.CreateQueue{
		Address: address, Queue: queue, Routing: routing, Durable: true, WantsReply: true, MaxConsumers: core.NoLimit,
	}
}

// consume creates a queue as JMS does, and starts a consumer with credit in bytes.
func (s *channel) consume(queue string, credit int32, browse bool) error {
	if !s.c.version.HornetQ() {
		var e *core.Exception
		if err := s.call(createQueue(queue, queue, core.Anycast)); !errors.As(err, &e) && err != nil ||
			e != nil && e.Code != core.CodeQueueExists {
			return err
		}
	}
	return s.attach(s.spell(queue), credit, browse)
}

// attach starts a consumer of an existing queue.
func (s *channel) attach(queue string, credit int32, browse bool) error {
	s.consumer++
	request := &core.CreateConsumer{Consumer: s.consumer, Queue: queue, Browse: browse, WantsReply: true}
	if _, err := ask[*core.QueueInfo](s, request); err != nil {
		return err
	}
	return s.tell(&core.ConsumerCredit{Consumer: s.consumer, Credits: credit}, &core.Start{})
}

func ack(m received) *core.Ack { return &core.Ack{Consumer: m.consumer, Message: m.id} }
