package commands

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var memoryMiB = flag.Int("memory", 256, "the setting memory of BenchmarkPeakMemory, in MiB")

// maxPeak is the highest resident memory that a node may reach, as a multiple of its setting.
const maxPeak = 1.15

// crowdClient does one client's part through the node at an address.
type crowdClient func(ctx context.Context, address string, body []byte) error

// BenchmarkPeakMemory has crowds of clients send and then receive through three nodes at once. It reports each node's
// peak resident memory as a multiple of its setting. Run it with -benchtime 1x.
func BenchmarkPeakMemory(b *testing.B) {
	largest := min(*memoryMiB<<20/8, 64<<20) - 4096
	for _, load := range []struct {
		name          string
		clients, size int
		send, receive crowdClient
	}{
		{"10MiB", 42, 10 << 20, inSession(sendOne), inSession(receive(1))},
		{"largest", 9, largest, inSession(sendOne), inSession(receive(1))},
		{"transactions", 24, 100 << 10, inSession(sendBatch), inSession(receive(batchSize))},
		{"crowd", 900, 300 << 10, inSession(sendOne), inSession(receive(1))},
		{"stomp", 9, largest, sendOverSTOMP, receiveOverSTOMP},
		{"openwire", 9, largest, overOpenWire(sendOverOpenWire), overOpenWire(receiveOverOpenWire)},
		{"openwire-compressed", 42, 10 << 20, overOpenWire(sendCompressed), overOpenWire(receiveOverOpenWire)},
	} {
		b.Run(load.name, func(b *testing.B) {
			flags := []string{fmt.Sprintf("--memory=%dMiB", *memoryMiB)}
			c := cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 3, Flags: flags})
			ctx, cancel := context.WithTimeout(b.Context(), 3*time.Minute)
			defer cancel()
			body := []byte(strings.Repeat("x", load.size))
			for _, part := range []crowdClient{load.send, load.receive} {
				var clients sync.WaitGroup
				for i := range load.clients {
					clients.Go(func() {
						if err := part(ctx, c.Nodes[i%3].AMQP, body); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
							b.Error(err)
							cancel()
						}
					})
				}
				clients.Wait()
			}
			for _, n := range c.Nodes {
				reportPeak(b, fmt.Sprint("node", n.ID), n)
			}
		})
	}
}

// reportPeak reports a node's peak resident memory as a multiple of its setting, and fails above maxPeak.
func reportPeak(b *testing.B, name string, n *cluster.Node) {
	peak := peakMiB(b, n.PID()) / float64(*memoryMiB)
	b.ReportMetric(peak, name+"-peak/setting")
	if peak > maxPeak {
		b.Errorf("%s reached %.2f times its setting", name, peak)
	}
}

func peakMiB(b *testing.B, pid int) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		b.Fatal(err)
	}
	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kiB float64
	if _, err := fmt.Sscan(value, &kiB); err != nil {
		b.Fatal(err)
	}
	return kiB / 1024
}

type sessionWork func(ctx context.Context, s *oncemq.Session, body []byte) error

func inSession(work sessionWork) crowdClient {
	return func(ctx context.Context, address string, body []byte) error {
		c, err := oncemq.Dial(ctx, "amqp://"+address, nil)
		if err != nil {
			return err
		}
		s, err := c.OpenSession(ctx, nil)
		if err == nil {
			err = work(ctx, s, body)
		}
		return errors.Join(err, c.Close(ctx))
	}
}

func sendOne(ctx context.Context, s *oncemq.Session, body []byte) error {
	sender, err := s.Sender(ctx, "scans")
	if err != nil {
		return err
	}
	return sender.Send(ctx, oncemq.NewMessage(body))
}

const batchSize = 100

func sendBatch(ctx context.Context, s *oncemq.Session, body []byte) error {
	sender, err := s.Sender(ctx, "scans")
	if err != nil {
		return err
	}
	return s.InTx(ctx, func(tx *oncemq.Tx) (err error) {
		for i := 0; i < batchSize && err == nil; i++ {
			err = tx.Send(ctx, sender, oncemq.NewMessage(body))
		}
		return err
	})
}

func receive(count int) sessionWork {
	return func(ctx context.Context, s *oncemq.Session, body []byte) error {
		r, err := s.NewReceiver(ctx, "scans", &oncemq.ReceiverOptions{Prefetch: count})
		if err != nil {
			return err
		}
		for range count {
			d, err := r.Receive(ctx)
			if err != nil {
				return err
			}
			if !bytes.Equal(d.Message.Data, body) {
				return errors.New("a message has changed")
			}
			if err := d.Accept(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

func sendOverSTOMP(ctx context.Context, address string, body []byte) error {
	return askSTOMP(ctx, address, "SEND\ndestination:/queue/scans\nreceipt:1", body, "RECEIPT")
}

func receiveOverSTOMP(ctx context.Context, address string, _ []byte) error {
	return askSTOMP(ctx, address, "SUBSCRIBE\nid:1\ndestination:/queue/scans\nack:client", nil, "MESSAGE")
}

// askSTOMP connects, sends one frame, and checks the command of the answer.
func askSTOMP(ctx context.Context, address, head string, body []byte, answer string) error {
	socket, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	frames := net.Buffers{[]byte("CONNECT\naccept-version:1.2\nhost:x\n\n\x00" + head + "\n\n"), body, {0}}
	if _, err := frames.WriteTo(socket); err != nil {
		return err
	}
	in := bufio.NewReaderSize(socket, 1<<20)
	for _, want := range []string{"CONNECTED", answer} {
		frame, err := in.ReadString(0)
		if !strings.HasPrefix(strings.TrimSpace(frame), want) || err != nil {
			return errors.Join(fmt.Errorf("got %.200q, want %s", frame, want), err)
		}
	}
	return nil
}
