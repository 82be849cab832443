package stock

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// openmqFate is what becomes of the packet at which a connection is cut.
type openmqFate string

const (
	packetDropped openmqFate = "dropped"
	packetTorn    openmqFate = "torn"   // half of it arrives
	packetArrives openmqFate = "passed" // the cut comes directly after it
	packetLate    openmqFate = "late"   // only the client sees the cut, and the node gets the packet much later
	packetKills   openmqFate = "killed" // it arrives, and then the node dies
)

// openmqCut relays one connection, and cuts it at the third packet of a type. The client then follows the broker list.
type openmqCut struct {
	at   openmq.Type
	fate openmqFate
	// reached is closed when the packet has come. A late packet and a node's death wait for release.
	reached, release chan struct{}
	over             sync.WaitGroup
}

func (c *openmqCut) name() string { return fmt.Sprintf("%v_%s", c.at, c.fate) }

// listen starts the relay, and returns its address for a client.
func (c *openmqCut) listen(t *testing.T, node string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	c.over.Go(func() {
		client, err := l.Accept()
		_ = l.Close()
		if err != nil {
			return
		}
		defer func() { _ = client.Close() }()
		server, err := net.Dial("tcp", node)
		if err != nil {
			return
		}
		defer func() { _ = server.Close() }()
		var both sync.WaitGroup
		both.Go(func() { c.pass(t, client, server) })
		c.pass(t, server, client)
		both.Wait()
	})
	return "mqtcp://" + l.Addr().String() + "/jms"
}

// pass relays one direction.
func (c *openmqCut) pass(t *testing.T, from, to net.Conn) {
	for seen := 0; ; {
		packet, kind, err := readOpenMQPacket(from)
		if err != nil {
			return
		}
		if kind == c.at {
			seen++
		}
		if seen == 3 {
			c.cut(t, packet, from, to)
			return
		}
		select {
		case <-c.reached: // the other direction has cut the connection
		default:
			_, _ = to.Write(packet) // if this fails, so does the next read from that side
		}
	}
}

func (c *openmqCut) cut(t *testing.T, packet []byte, from, to net.Conn) {
	close(c.reached)
	wait := func() {
		select {
		case <-c.release:
		case <-t.Context().Done():
		}
	}
	switch c.fate {
	case packetTorn:
		_, _ = to.Write(packet[:len(packet)/2])
	case packetArrives:
		_, _ = to.Write(packet)
	case packetKills:
		_, _ = to.Write(packet)
		wait()
	case packetLate:
		_ = from.Close()
		wait()
		_, _ = to.Write(packet) // the node should have closed this connection
	}
	_, _ = from.Close(), to.Close()
}

func readOpenMQPacket(r io.Reader) ([]byte, openmq.Type, error) {
	packet := make([]byte, openmq.HeaderSize)
	if _, err := io.ReadFull(r, packet); err != nil {
		return nil, 0, err
	}
	size, err := openmq.PacketSize(packet, 1<<20)
	if err != nil {
		return nil, 0, err
	}
	packet = append(packet, make([]byte, size-len(packet))...)
	if _, err := io.ReadFull(r, packet[openmq.HeaderSize:]); err != nil {
		return nil, 0, err
	}
	var p openmq.Packet
	err = p.Parse(packet)
	return packet, p.Type, err
}

// openmqCuts returns a cut for every fate of every packet of a transaction.
func openmqCuts() (cuts []*openmqCut) {
	add := func(at openmq.Type, fates ...openmqFate) {
		for _, fate := range fates {
			cuts = append(cuts, &openmqCut{
				at: at, fate: fate, reached: make(chan struct{}), release: make(chan struct{}),
			})
		}
	}
	for _, request := range []openmq.Type{
		openmq.StartTransaction, openmq.Acknowledge, openmq.BytesMessage, openmq.EndTransaction,
		openmq.PrepareTransaction, openmq.CommitTransaction,
	} {
		add(request, packetDropped, packetTorn, packetArrives, packetLate, packetKills)
		add(request.Reply(), packetDropped, packetTorn, packetArrives)
	}
	add(openmq.PlainMessage, packetDropped, packetTorn, packetArrives) // a delivery
	return cuts
}

// Each connection is cut at another packet of a transaction. Commit must then report the true outcome, never an unknown
// one, and every message must move exactly once and in order.
func TestOpenMQCommitIsTrueWhereverTheConnectionIsCut(t *testing.T) {
	t.Parallel()
	for _, client := range clients.Pick(clients.OpenMQ) {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			cutEveryPacket(t, client)
		})
	}
}

func cutEveryPacket(t *testing.T, client string) {
	c := cluster.Start(t, 3)
	doomed := c.Leader()
	survivor := c.Nodes[doomed.ID%len(c.Nodes)]
	cuts, args := openmqCuts(), []string{"Transfers", survivor.AMQP}
	for _, cut := range cuts {
		node := survivor
		if cut.fate == packetKills {
			node = doomed
		}
		args = append(args, cut.name()+"="+cut.listen(t, node.AMQP))
	}
	p := clients.Start(t, client, args...)
	release := func(fate openmqFate) {
		for _, cut := range cuts {
			if cut.fate == fate {
				close(cut.release)
			}
		}
	}
	awaitOutput(t, p, "every connection has reached its packet", func([]string) bool {
		return !slices.ContainsFunc(cuts, func(cut *openmqCut) bool { return !isClosed(cut.reached) })
	})
	doomed.Kill()
	release(packetKills)

	told := map[string]string{}
	for range cuts {
		name, errors, _ := strings.Cut(p.Expect("moved "), " ")
		told[name] = errors
	}
	release(packetLate)
	for _, cut := range cuts {
		cut.over.Wait()
	}
	p.Send("audit")
	for _, cut := range cuts {
		left, errors := p.Expect("left "+cut.name()+" "), told[cut.name()]
		t.Logf("%-36s %s", cut.name(), errors)
		if left != "in=[] out=[1, 2, 3, 4, 5]" || strings.Contains(errors, "FAILED") {
			t.Errorf("%s: the application met %s, and the queues have %s", cut.name(), errors, left)
		}
	}
	if told["COMMIT_TRANSACTION_REPLY_dropped"] != "[]" || told["COMMIT_TRANSACTION_dropped"] != "[rolled back]" {
		t.Error("a lost reply must end as a commit, and a lost COMMIT as a rollback")
	}
	p.Wait()
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
