package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// These benchmarks measure the peak memory of a node whose messages cannot go on. Run them with -benchtime 1x.

// singleNode has the setting memory of BenchmarkPeakMemory.
type singleNode struct {
	*cluster.Node
	b *testing.B
}

func startSingleNode(b *testing.B) singleNode {
	flags := []string{fmt.Sprintf("--memory=%dMiB", *memoryMiB)}
	return singleNode{cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 1, Flags: flags}).Nodes[0], b}
}

func (n singleNode) cli(format string, args ...any) {
	cluster.CLI(n.b, n.Admin, "", strings.Fields(fmt.Sprintf(format, args...))...)
}

// fill sends count messages of size bytes to a queue.
func (n singleNode) fill(queue string, count, size int) {
	testkit.Must(n.b, inSession(func(ctx context.Context, s *oncemq.Session, body []byte) error {
		sender, err := s.Sender(ctx, queue)
		for i := 0; i < count && err == nil; i++ {
			err = sender.Send(ctx, oncemq.NewMessage(body))
		}
		return err
	})(n.b.Context(), n.AMQP, make([]byte, size)))
}

// BenchmarkPeakMemoryOfHeldBackSends has a crowd send to a full queue without waiting for answers. A worker commits
// meanwhile, and then the queue takes all messages.
func BenchmarkPeakMemoryOfHeldBackSends(b *testing.B) {
	const clients, size, each = 100, 90 << 10, 50
	for name, flood := range map[string]func(socket net.Conn, body []byte, count int) error{
		"core": floodOverCore, "openwire": floodOverOpenWire,
	} {
		b.Run(name, func(b *testing.B) {
			n := startSingleNode(b)
			n.cli("policy set full max-messages=1 when-full=hold")
			n.fill("full", 1, 1)
			body := make([]byte, size)
			var crowd sync.WaitGroup
			for range clients {
				socket := dial(b, n.AMQP)
				crowd.Go(func() {
					if err := flood(socket, body, each); err != nil {
						b.Error(err)
					}
				})
			}
			cluster.Hold(15 * time.Second)
			began := time.Now()
			testkit.Must(b, inSession(sendBatch)(b.Context(), n.AMQP, body))
			b.ReportMetric(time.Since(began).Seconds(), "s/commit")
			reportPeak(b, "held", n.Node)
			n.cli("policy rm --yes full")
			crowd.Wait()
			n.AwaitDepth("full", 1+clients*each)
			reportPeak(b, "released", n.Node)
		})
	}
}

// dial returns a socket that stays open until the benchmark ends.
func dial(b *testing.B, address string) net.Conn {
	socket, err := net.Dial("tcp", address)
	testkit.Must(b, err)
	b.Cleanup(func() { _ = socket.Close() })
	return socket
}

func floodOverOpenWire(socket net.Conn, body []byte, count int) error {
	c, err := wiretest.Dial(wiretest.NewClient(socket.LocalAddr().String()), socket, "")
	if err != nil {
		return err
	}
	s := c.NewSession()
	for i := 0; i < count && err == nil; i++ {
		c.Post(s.Stamp(wiretest.Bytes(wiretest.Queue("full"), body)))
		err = c.Await(func() bool { return true })
	}
	return err
}

// floodOverCore ignores the producer's window, as a client with producerWindowSize=-1 does.
func floodOverCore(socket net.Conn, body []byte, count int) error {
	codec := core.Codec{Version: core.Newest}
	hello := codec.Append([]byte(core.GreetingArtemis), core.ChannelPing, &core.Ping{TTL: -1})
	hello = codec.Append(hello, core.ChannelPing, &core.SubscribeTopology{Version: core.Newest})
	hello = codec.Append(hello, core.ChannelControl, &core.CreateSession{
		Channel: core.FirstSessionChannel, Version: core.Newest, AutoCommitSends: true, AutoCommitAcks: true,
	})
	_, err := socket.Write(hello)
	for channel := int64(core.ChannelPing); channel != core.ChannelControl && err == nil; {
		head := make([]byte, core.FrameHeaderSize)
		if _, err = io.ReadFull(socket, head); err == nil {
			var size int
			channel, size = core.PeekFrame(head)
			_, err = io.CopyN(io.Discard, socket, int64(size-len(head)))
		}
	}
	m := core.Message{Header: core.Header{Address: "full", Kind: core.BodyBytes}, Body: body}
	frame := codec.Append(nil, core.FirstSessionChannel, &core.Send{Message: m})
	for i := 0; i < count && err == nil; i++ {
		_, err = socket.Write(frame)
	}
	return err
}

// BenchmarkPeakMemoryOfLastOutput has consumers say goodbye at the start of a large message, and then read nothing.
func BenchmarkPeakMemoryOfLastOutput(b *testing.B) {
	const clients, size = 42, 10 << 20
	n := startSingleNode(b)
	n.fill("scans", clients, size)
	for range clients {
		socket := dial(b, n.AMQP)
		_, err := io.WriteString(socket, "CONNECT\naccept-version:1.2\nhost:x\n\n\x00"+
			"SUBSCRIBE\nid:1\ndestination:/queue/scans\n\n\x00")
		testkit.Must(b, errors.Join(err, socket.SetReadDeadline(time.Now().Add(time.Second))))
		_, _ = io.CopyN(io.Discard, socket, 4096) // it times out if the node has no memory for another message
		_, err = io.WriteString(socket, "DISCONNECT\nreceipt:1\n\n\x00")
		testkit.Must(b, err)
	}
	reportPeak(b, "node", n.Node)
}

// BenchmarkPeakMemoryOfBridges has bridges earn a large credit with small messages, and then move large ones.
func BenchmarkPeakMemoryOfBridges(b *testing.B) {
	const small = 200
	largest := min(*memoryMiB<<20/8, 64<<20) - 4096
	for _, load := range []struct {
		name                 string
		bridges, count, size int
	}{{"one", 1, 30, 10 << 20}, {"many", 12, 3, 10 << 20}, {"largest", 3, 3, largest}} {
		b.Run(load.name, func(b *testing.B) {
			here, there := startSingleNode(b), startSingleNode(b)
			for i := range load.bridges {
				q := fmt.Sprint("q", i)
				here.cli("queue create %s", q)
				there.fill(q, small, 8)
				there.fill(q, load.count, load.size)
			}
			for i := range load.bridges {
				here.cli("bridge add q%d --from amqp://%s/q%[1]d --to q%[1]d", i, there.AMQP)
			}
			for i := range load.bridges {
				here.AwaitDepth(fmt.Sprint("q", i), small+load.count)
			}
			reportPeak(b, "bridge", here.Node)
			reportPeak(b, "source", there.Node)
		})
	}
}
