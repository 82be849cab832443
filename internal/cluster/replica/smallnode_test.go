package replica

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// smallQueues are the queues of a smallNode. The messages of expiringQueue live for smallTTL.
var smallQueues = []string{"first", "second", "expiring"}

const (
	expiringQueue = 2
	smallTTL      = 4 * time.Minute
	// The links of the node's one connection.
	senderLink, consumerLink = 1, 2
)

// smallNode is a single node on a small disk in memory, with one client connection. It runs in a synctest bubble, so
// its waits take no real time. Its methods fail the test if the node makes no progress.
type smallNode struct {
	*Replica
	t        *testing.T
	disk     *testdisk.CrashDisk
	capacity int64
	box      *chanMailbox
	conn     command.ConnID
	links    uint32
	depth    [3]uint64 // the number of messages that each queue should have
}

func smallOptions(disk fsys.FS, box Mailbox) Options {
	out := io.Discard
	if verbose {
		out = os.Stderr
	}
	return Options{
		Node: 1, Peers: map[command.NodeID]string{1: "127.0.0.1:1"}, Dir: "/data", FS: disk, Mailbox: box,
		Logger: slog.New(slog.NewTextHandler(out, nil)), testAnyDisk: true,
	}
}

func startSmallNode(t *testing.T, capacity int64) *smallNode {
	n := &smallNode{t: t, disk: testdisk.NewCrashDisk(), capacity: capacity}
	n.disk.SetCapacity(capacity)
	n.open()
	t.Cleanup(n.stop)
	n.connect()
	for _, name := range smallQueues {
		n.request(&command.QueueCreate{Name: name})
	}
	return n
}

func (n *smallNode) open() {
	n.t.Helper()
	n.box = &chanMailbox{make(chan command.Effect, 10_000), make(chan command.Epoch, 10)}
	r, err := Open(smallOptions(n.disk, n.box))
	if err != nil {
		n.t.Fatalf("%s: the node does not start: %v", stuck, err)
	}
	n.Replica = r
	go func() { _ = r.Run(context.Background()) }() // Live reports the error
}

func (n *smallNode) connect() {
	n.t.Helper()
	n.await(reclaimTime, "the node to be ready", func() bool { return n.Ready() == nil })
	n.submit(&command.ConnOpen{Local: 1, Principal: "p", ContainerID: "c"})
	n.conn = n.next(command.EffectConnOpened).Detail.(*command.ConnOpened).Conn
	n.submit(&command.SenderOpen{Conn: n.conn, Request: 1, Link: senderLink, Name: "s"})
	n.next(command.EffectSenderOpened)
}

// stop closes the node. It first lets the writes that are waiting for space finish, because Close would leak
// them.
func (n *smallNode) stop() {
	n.disk.SetCapacity(0)
	testdisk.Advance(2 * time.Second)
	if err := n.Close(); err != nil {
		n.t.Error(err)
	}
}

// kill simulates kill -9: the next start finds the disk as it is now.
func (n *smallNode) kill() {
	image := n.disk.CrashKeeping(100, nil)
	n.stop()
	n.disk = image
	n.disk.SetCapacity(n.capacity)
}

func (n *smallNode) restart() {
	n.t.Helper()
	n.kill()
	n.open()
	n.connect()
}

// restartWithoutFreeSpace restarts the node while another program keeps taking all free space, including the
// released reserve.
func (n *smallNode) restartWithoutFreeSpace() {
	n.t.Helper()
	size := int64(0)
	takeAll := func() {
		filler, err := n.disk.OpenReadWrite("/filler", fsys.WriteCategoryUnspecified)
		n.must(err)
		for filler.Preallocate(0, size+4096) == nil {
			size += 4096
		}
	}
	n.kill()
	takeAll()
	for range 2 {
		n.open()
		n.await(reclaimTime, "the node to be ready", func() bool { return n.Ready() == nil })
		n.kill()
		takeAll()
	}
	n.must(n.disk.Remove("/filler"))
	n.open()
	n.connect()
}

func (n *smallNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// describe lists the node's files.
func (n *smallNode) describe() string {
	text := fmt.Sprintf("%+v, %v\n", n.CapacityStatus(), n.Live())
	for _, dir := range []string{"/data/log", "/data/state"} {
		names, _ := n.disk.List(dir) // never fails
		for _, name := range names {
			if info, err := n.disk.Stat(dir + "/" + name); err == nil {
				text += fmt.Sprintf("%s:%dK ", name, info.Size()>>10)
			}
		}
	}
	return text
}

func (n *smallNode) await(limit time.Duration, what string, done func() bool) {
	n.t.Helper()
	for end := time.Now().Add(limit); !done(); testdisk.Advance(time.Second) {
		if time.Now().After(end) {
			n.t.Fatalf("%s: waiting for %s: %s", stuck, what, n.describe())
		}
	}
}

func (n *smallNode) submit(c command.Command) {
	n.t.Helper()
	if !n.Propose(command.Append(nil, c)) {
		n.t.Fatalf("%s: the node has no epoch: %s", stuck, n.describe())
	}
}

// next returns the next effect of a kind, and drops those before it.
func (n *smallNode) next(kind command.EffectKind) command.Effect {
	n.t.Helper()
	timeout := time.NewTimer(reclaimTime)
	defer timeout.Stop()
	for {
		select {
		case e := <-n.box.ch:
			if e.Kind == kind {
				return e
			}
		case <-timeout.C:
			n.t.Fatalf("%s: waiting for an effect of kind %d: %s", stuck, kind, n.describe())
		}
	}
}

func (n *smallNode) request(c command.Command) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), reclaimTime)
	defer cancel()
	if e, err := n.Request(ctx, c); err != nil || e.Refusal != nil {
		n.t.Fatalf("%s: %T: %v, %v: %s", stuck, c, err, e.Refusal, n.describe())
	}
}

func (n *smallNode) queue(queue int) (info state.QueueInfo) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), reclaimTime)
	defer cancel()
	if err := n.ReadStale(ctx, func(v *state.View) { info, _ = v.Queue(smallQueues[queue]) }); err != nil {
		n.t.Fatalf("%s: reading the state: %v: %s", stuck, err, n.describe())
	}
	return info
}

// smallMessage returns an AMQP message whose body is determined by its size.
func smallMessage(queue, size int) (message []byte) {
	if queue == expiringQueue {
		header := []byte("\x00\x53\x70\xc0\x08\x03\x41\x40\x70") // durable, no priority, a time to live
		message = binary.BigEndian.AppendUint32(header, uint32(smallTTL.Milliseconds()))
	}
	message = binary.BigEndian.AppendUint32(append(message, "\x00\x53\x75\xb0"...), uint32(size))
	return append(message, bytes.Repeat([]byte{byte(size)}, size)...)
}

// send sends a window of messages, and reports whether all were accepted.
func (n *smallNode) send(traffic func() (queue, size int), windowBytes int) (accepted bool) {
	n.t.Helper()
	count := 0
	for ; windowBytes > 0; count++ {
		queue, size := traffic()
		windowBytes -= size
		n.submit(&command.Send{
			Conn: n.conn, Link: senderLink, Request: uint64(1 + queue), Address: smallQueues[queue],
			Message: smallMessage(queue, size),
		})
	}
	accepted = true
	for range count {
		if e := n.next(command.EffectSent); e.Refusal == nil {
			n.depth[e.Request-1]++
		} else {
			accepted = false
		}
	}
	return accepted
}

// fill sends at unlimited speed whenever a gateway would give credit, until there has been none for ten seconds.
func (n *smallNode) fill(traffic func() (queue, size int)) {
	n.t.Helper()
	for last := time.Now(); time.Since(last) < 10*time.Second; {
		if n.Room() == command.CapacityOK && n.send(traffic, 256<<10) {
			last = time.Now()
		} else {
			testdisk.Advance(100 * time.Millisecond)
		}
	}
}

// awaitSend waits until a sender has credit, and its message is accepted.
func (n *smallNode) awaitSend() {
	n.t.Helper()
	one := func() (queue, size int) { return 0, 1000 }
	n.await(reclaimTime, "a send to be accepted", func() bool { return n.Room() == command.CapacityOK && n.send(one, 1) })
}

// consume receives, checks and accepts all messages of a queue, in batches of the given size.
func (n *smallNode) consume(queue int, batch uint32) {
	n.t.Helper()
	n.links++
	link := consumerLink + n.links
	n.submit(&command.LinkOpen{Conn: n.conn, Request: 1, Link: link, Name: fmt.Sprint(link), Address: smallQueues[queue]})
	for left := n.depth[queue]; left > 0; {
		count := min(uint64(batch), left)
		n.submit(&command.Allow{Conn: n.conn, Link: link, Messages: uint32(count), Bytes: 1 << 30})
		settle := &command.Settle{Conn: n.conn, Link: link, Request: 1}
		settle.Outcome = command.Accepted
		for range count {
			e := n.next(command.EffectDeliver)
			got, err := n.Message(nil, e.Incarnation, e.Ref.Message)
			if err != nil || !bytes.Equal(got, smallMessage(queue, len(got)-8)) {
				n.t.Fatalf("message %d of %s has changed: %d bytes, %v", e.Ref.Message, smallQueues[queue], len(got), err)
			}
			settle.Refs = append(settle.Refs, e.Ref)
		}
		n.submit(settle)
		n.next(command.EffectSettled)
		left -= count
	}
}
