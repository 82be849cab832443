package faults

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// session connects a client outside the workload, which is closed when the test ends.
func (sc *Scenario) session(urls string) *oncemq.Session {
	sc.tb.Helper()
	ctx, cancel := context.WithTimeout(sc.ctx, 2*failover)
	defer cancel()
	// The advertised addresses would bypass the proxies.
	c := sc.Dial(urls, &oncemq.Config{Failover: oncemq.Failover{IgnoreServerList: true}})
	s, err := c.OpenSession(ctx, nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	return s
}

// Four clients send faster than the nodes can store, and then a consumer with a large credit settles nothing.
// The nodes' memory stays bounded, and other clients are served. The test does not slow the disks with strace,
// because that would slow everything.
//
// Rows 96 and 102.
func TestFloodKeepsMemoryBounded(t *testing.T) {
	testkit.LongOnly(t)
	Need(t)
	const messages, size, bound = 80_000, 4 << 10, 512 << 20
	sc := New(t, Options{Rate: 50})
	sc.Run(func() {
		var grown []func()
		var bad atomic.Int64
		var floods []*oncemq.Session
		for i := range 4 {
			floods = append(floods, sc.session(sc.urls(i)))
		}
		for _, n := range sc.Nodes {
			more := sc.Peak(n)
			grown = append(grown, func() {
				if more() > bound {
					bad.Add(1)
				}
			})
		}
		flooded := make(chan error, len(floods))
		for _, s := range floods {
			go func() { flooded <- flood(sc.ctx, s, messages/cap(flooded), size) }()
		}
		for range cap(flooded) {
			for done := false; !done; {
				select {
				case err := <-flooded:
					if err != nil {
						t.Fatal(err)
					}
					done = true
				default:
					sc.Commits(5, failover)
				}
			}
		}
		sc.Note("%d messages are there", messages)
		slow, err := sc.session(sc.urls(0)).NewReceiver(sc.ctx, "flood", &oncemq.ReceiverOptions{Prefetch: 10_000})
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if _, err := slow.Receive(sc.ctx); err != nil {
				t.Fatal(err)
			}
			sc.Commits(50, failover)
		}
		for _, check := range grown {
			check()
		}
		if bad.Load() > 0 {
			t.Errorf("%d nodes grew by more than %d MiB", bad.Load(), bound>>20)
		}
	})
}

// For 30 s there is no majority, while 300 clients retry without a pause. Within 60 s after the outage, each
// has succeeded and the workload is back at its rate.
//
// Row 103.
func TestServiceRecoversFromRetryStorm(t *testing.T) {
	testkit.LongOnly(t)
	const outage, programs, rate = 30 * time.Second, 300, 100
	sc := New(t, Options{Rate: rate, CallTimeout: 4 * outage})
	sc.Run(func() {
		gone := []*cluster.Node{sc.Leader(), sc.Follower(0)}
		sc.Kill(gone...)
		var tries, through atomic.Int64
		for i := range programs {
			go func() {
				for tries.Add(1); sc.ctx.Err() == nil && sendOnce(sc.ctx, sc.urls(i), fmt.Sprint(i)) != nil; {
					tries.Add(1)
				}
				through.Add(1)
			}()
		}
		sc.NoCommits(time.Second, outage)
		healed := time.Now()
		sc.Start(gone...)
		sc.Until(2*outage, "all programs", func() bool { return through.Load() == programs })
		all := time.Since(healed)
		sc.Until(2*outage-all, "the usual rate", func() bool { return sc.Commits(rate, 2*outage) < 1200*time.Millisecond })
		t.Logf("%d tries; all were through after %v, the workload at its rate after %v", tries.Load(), all,
			time.Since(healed))
		if q, _, err := sc.Leader().Queue(sc.ctx, "storm"); q.Depth != programs {
			t.Errorf("%d messages, %v", q.Depth, err)
		}
	})
}

// sendOnce connects and sends one message, and gives up after a second.
func sendOnce(ctx context.Context, urls, id string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c, err := oncemq.Dial(ctx, urls, nil)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(ctx) }()
	s, err := c.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	out, err := s.Sender(ctx, "storm")
	if err != nil {
		return err
	}
	return out.Send(ctx, &oncemq.Message{DuplicateID: id})
}

// flood sends at full speed, and waits until all messages are accepted.
func flood(ctx context.Context, s *oncemq.Session, messages, size int) error {
	sender, err := s.NewSender(ctx, "flood", nil)
	if err != nil {
		return err
	}
	var last *oncemq.Receipt
	for range messages {
		if last, err = sender.SendAsync(ctx, oncemq.NewMessage(make([]byte, size))); err != nil {
			return err
		}
	}
	return last.Wait(ctx)
}

// A large message is cut off in transit, in half of the cases with a kill of the client's node. It is stored
// once and never seen in part.
//
// Row 97.
func TestInterruptedLargeMessageIsStoredOnce(t *testing.T) {
	testkit.LongOnly(t)
	const size = 16 << 20
	sc := New(t, Options{Rate: 50})
	sc.Run(func() {
		receiver, err := sc.session(sc.urls(0)).NewReceiver(sc.ctx, "large", nil)
		if err != nil {
			t.Fatal(err)
		}
		sc.WithClientProxies()
		sender, err := sc.session(sc.ProxyURLs(0)).NewSender(sc.ctx, "large", nil)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 4 {
			var killed atomic.Pointer[cluster.Node]
			for _, n := range sc.Nodes { // the client may be connected to any node
				n.Proxy.Arm(faultproxy.ToServer, (i+1)*size/5, func() {
					if i%2 == 1 && killed.CompareAndSwap(nil, n) {
						n.Signal(syscall.SIGKILL)
					}
				})
			}
			sc.sendLarge(sender, receiver, bytes.Repeat([]byte{byte(i + 1)}, size))
			cuts := 0
			for _, n := range sc.Nodes {
				if armed, _, _ := n.Proxy.Disarm(); !armed {
					cuts++
				}
			}
			gateway := killed.Load()
			sc.Note("large message %d: cut %d times, gateway killed: %v", i, cuts, gateway != nil)
			if cuts == 0 || gateway == nil && i%2 == 1 {
				t.Error("the message wasn't cut, so nothing was tested")
			}
			if gateway != nil {
				gateway.Wait()
				sc.Start(gateway)
			}
		}
		if q, _, err := sc.Leader().Queue(sc.ctx, "large"); err != nil || q.Depth != 0 {
			t.Errorf("%d large messages too many: %v", q.Depth, err)
		}
	})
}

// sendLarge sends a message and checks that it arrives intact.
func (sc *Scenario) sendLarge(sender *oncemq.Sender, receiver *oncemq.Receiver, body []byte) {
	sc.tb.Helper()
	ctx, cancel := context.WithTimeout(sc.ctx, time.Minute)
	defer cancel()
	if err := sender.Send(ctx, oncemq.NewMessage(body)); err != nil {
		sc.tb.Fatal(err)
	}
	d, err := receiver.Receive(ctx)
	if err != nil {
		sc.tb.Fatal(err)
	}
	if !bytes.Equal(d.Message.Data, body) {
		sc.tb.Errorf("a message of %d bytes came as %d", len(body), len(d.Message.Data))
	}
	if err := d.Accept(ctx); err != nil {
		sc.tb.Fatal(err)
	}
}

// With 10,000 queues, the leader is killed, and then all nodes.
//
// Row 99.
func TestFailoverWithTenThousandQueues(t *testing.T) {
	testkit.LongOnly(t)
	const queues, workers = 10_000, 16
	sc := New(t, Options{})
	sc.Run(func() {
		var makers sync.WaitGroup
		var failed atomic.Pointer[error]
		for i := range workers {
			makers.Go(func() {
				for q := i; q < queues && failed.Load() == nil; q += workers {
					ctx, cancel := context.WithTimeout(sc.ctx, failover)
					err := adminapi.Call(ctx, sc.Nodes[q%nodes].Admin, http.MethodPut, fmt.Sprintf("/api/v1/queues/many.%d", q),
						nil, nil)
					cancel()
					if err != nil {
						failed.Store(&err)
					}
				}
			})
		}
		makers.Wait()
		if err := failed.Load(); err != nil {
			t.Fatal(*err)
		}
		sc.Note("%d queues are there", queues)
		n := sc.Leader()
		sc.Kill(n)
		sc.Commits(1, failover)
		sc.Start(n)
		sc.Kill(sc.Nodes...)
		sc.Start(sc.Nodes...)
		sc.Commits(100, failover)
		if _, ok, err := n.Queue(sc.ctx, fmt.Sprintf("many.%d", queues-1)); err != nil || !ok {
			t.Errorf("the last queue is there: %v, %v", ok, err)
		}
	})
}

// Corrupted AMQP conversations run beside the workload. No node exits, and no other client is affected.
//
// Row 100.
func TestHostileFramesHarmNoOtherClient(t *testing.T) {
	testkit.LongOnly(t)
	Need(t)
	const each, workers = 400, 4
	sc := New(t, Options{})
	sc.Run(func() {
		good := conversation()
		sendRaw(sc.ctx, sc.Nodes[0].AMQP, good)
		sc.Until(failover, "the faultless conversation to be understood", func() bool {
			_, ok, err := sc.Nodes[0].Queue(sc.ctx, "hostile")
			return err == nil && ok
		})
		var clients sync.WaitGroup
		var grown []func() int64
		for i, n := range sc.Nodes {
			grown = append(grown, sc.Peak(n))
			for worker := range workers {
				clients.Go(func() {
					rng := rand.New(rand.NewPCG(100, uint64(i*workers+worker)))
					for range each {
						sendRaw(sc.ctx, n.AMQP, mutate(rng, good))
					}
				})
			}
		}
		done := make(chan struct{})
		go func() { clients.Wait(); close(done) }()
		for ended := false; !ended; {
			select {
			case <-done:
				ended = true
			default:
				sc.Commits(50, failover)
			}
		}
		sc.Note("%d hostile conversations", nodes*workers*each)
		for i, more := range grown {
			if b := more(); b > 256<<20 {
				t.Errorf("node %d grew by %d MiB", i+1, b>>20)
			}
		}
	})
}

// conversation returns a client's side of a valid connection, from the header to Close, with a message, credit
// and a settlement.
func conversation() []byte {
	snd, rcv := amqp.NewAttach("s", amqp.RoleSender), amqp.NewAttach("r", amqp.RoleReceiver)
	rcv.Handle = 1
	address := message.Some("hostile")
	snd.Source, snd.Target = &amqp.Source{}, &amqp.Target{Address: address}
	rcv.Source, rcv.Target = &amqp.Source{Address: address}, &amqp.Target{}
	number := message.Some[uint32]
	b := amqp.AppendFrame(amqp.AppendProtoHeader(nil, amqp.ProtoAMQP), 0, amqp.NewOpen("hostile"), nil)
	for _, p := range []amqp.Performative{
		&amqp.Begin{IncomingWindow: 100, OutgoingWindow: 100, HandleMax: 9}, snd, rcv,
		&amqp.Flow{
			IncomingWindow: 100, OutgoingWindow: 100, Handle: number(1), DeliveryCount: number(0),
			LinkCredit: number(10),
		},
	} {
		b = amqp.AppendFrame(b, 0, p, nil)
	}
	b = amqp.AppendFrame(b, 0, &amqp.Transfer{
		DeliveryID: number(0), DeliveryTag: []byte("t"), MessageFormat: number(0),
		Settled: message.Some(true),
	}, []byte("\x00Su\xa0\x03abc"))
	for _, p := range []amqp.Performative{
		&amqp.Disposition{Role: amqp.RoleReceiver, First: 0, Last: number(10), Settled: true, State: &amqp.Accepted{}},
		&amqp.Detach{Handle: 1, Closed: true}, &amqp.End{}, &amqp.Close{},
	} {
		b = amqp.AppendFrame(b, 0, p, nil)
	}
	return b
}

// mutate changes a conversation's bits, lengths, end or order.
func mutate(rng *rand.Rand, good []byte) []byte {
	b := bytes.Clone(good)
	for range 1 + rng.IntN(3) {
		at := rng.IntN(len(b) - 4)
		switch rng.IntN(5) {
		case 0:
			b[at] ^= 1 << rng.IntN(8)
		case 1:
			binary.BigEndian.PutUint32(b[at:], []uint32{0, 1, 7, 1 << 31, 1<<32 - 1}[rng.IntN(5)])
		case 2:
			b = b[:max(at, 8)]
		case 3:
			b = append(b[:at:at], good[rng.IntN(len(good)-1):]...)
		case 4:
			b[at] = []byte{0x40, 0x43, 0x45, 0x80, 0xb0, 0xc1, 0xd0, 0xf0, 0x00}[rng.IntN(9)]
		}
		if len(b) < 9 {
			break
		}
	}
	return b
}

// sendRaw sends bytes and discards the answer, until the node closes the connection or 200 ms have passed.
func sendRaw(ctx context.Context, addr string, b []byte) {
	c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	_, _ = c.Write(b)
	for buf := make([]byte, 4096); err == nil; {
		_, err = c.Read(buf)
	}
}
