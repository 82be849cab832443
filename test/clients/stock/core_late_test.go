package stock

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// coreRelay acts as a load balancer. It interrupts the second call of its first connection, and passes later
// connections to another node.
type coreRelay struct {
	// call is the type of the request to interrupt.
	call core.Type
	// loseReply lets the request through and drops its reply. Otherwise the request is held back.
	loseReply bool

	listener net.Listener
	// server is the first connection to a node, and held the request that was held back from it.
	server      net.Conn
	held        []byte
	interrupted chan struct{}
	cut         func()
}

func (r *coreRelay) start(t *testing.T, first, later string) string {
	var err error
	if r.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	r.interrupted = make(chan struct{})
	go func() {
		client, err := r.listener.Accept()
		if err == nil {
			r.server, err = net.Dial("tcp", first)
		}
		if err == nil {
			r.cut = func() { _ = client.Close() }
			go r.interrupt(client)
		}
		for err == nil {
			if client, err = r.listener.Accept(); err == nil {
				go passThrough(client, later)
			}
		}
	}()
	return r.listener.Addr().String()
}

func passThrough(client net.Conn, node string) {
	defer func() { _ = client.Close() }()
	server, err := net.Dial("tcp", node)
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}

// interrupt relays frames until the second call, and then lets nothing more reach the client.
func (r *coreRelay) interrupt(client net.Conn) {
	var calls atomic.Int32
	done := sync.OnceFunc(func() { close(r.interrupted) })
	go func() {
		for frame := readCoreFrame(r.server); frame != nil; frame = readCoreFrame(r.server) {
			if calls.Load() < 2 {
				_, _ = client.Write(frame)
			} else if core.Type(frame[4]) == core.TypeOK {
				done()
			}
		}
	}()
	_, _ = io.CopyN(r.server, client, core.GreetingSize)
	for frame := readCoreFrame(client); frame != nil; frame = readCoreFrame(client) {
		if core.Type(frame[4]) == r.call && calls.Add(1) == 2 && !r.loseReply {
			r.held = frame
			done()
			return
		}
		_, _ = r.server.Write(frame)
	}
}

// readCoreFrame returns nil at the end of the connection.
func readCoreFrame(from io.Reader) []byte {
	var frame bytes.Buffer
	if _, err := io.CopyN(&frame, from, 4); err != nil {
		return nil
	}
	if _, err := io.CopyN(&frame, from, int64(binary.BigEndian.Uint32(frame.Bytes()))); err != nil {
		return nil
	}
	return frame.Bytes()
}

// finish delivers the held request, which the node must ignore by now, and waits until the node has closed its side.
func (r *coreRelay) finish() {
	_, _ = r.server.Write(r.held)
	_ = r.server.(*net.TCPConn).CloseWrite()
	_, _ = io.Copy(io.Discard, r.server)
	_, _ = r.server.Close(), r.listener.Close()
}

// lostReplies is one client whose calls are interrupted.
type lostReplies struct {
	t      *testing.T
	c      *cluster.Cluster
	p      *clients.Program
	rounds int
}

// round interrupts one call, and returns what the client has told the application about it. With kill, the node dies
// between applying the call and the client's failover.
func (l *lostReplies) round(verb string, loseReply, kill bool) string {
	l.t.Helper()
	l.rounds++
	queue, node, other := fmt.Sprint("q", l.rounds), l.c.Nodes[l.rounds%3], l.c.Nodes[(l.rounds+1)%3]
	call := map[string]core.Type{"commit": core.TypeCommit, "send": core.TypeSend}[verb]
	r := &coreRelay{call: call, loseReply: loseReply}
	l.p.Send(verb + " " + r.start(l.t, node.AMQP, other.AMQP) + " " + queue)
	awaitOutput(l.t, l.p, "the second call", func([]string) bool { return isClosed(r.interrupted) })
	if kill {
		node.Kill()
	}
	r.cut()
	told := strings.Fields(l.p.Expect("told"))
	r.finish()
	if kill {
		node.Start()
		node.WaitReady()
	}
	want := map[bool]string{true: "[1, 2, 3]", false: "[1, 3]"}[loseReply]
	lie := map[bool]string{true: "ROLLED_BACK", false: "COMMITTED"}[loseReply]
	stored := l.p.Ask("drain "+other.AMQP+" "+queue, "stored")
	if stored != want || told[0] != "COMMITTED" || told[1] == lie || told[2] != "COMMITTED" {
		l.t.Errorf("%s with loseReply %v and kill %v: told %v, and stored %s", verb, loseReply, kill, told, stored)
	}
	return told[1]
}

// A call that was applied returns normally although its reply was lost, if the client can take a late answer. No client
// is ever told that a lost request succeeded, or that an applied one was rolled back.
func TestCoreCallsWithALostReplyAreAnsweredLateOrUnknown(t *testing.T) {
	t.Parallel()
	for _, client := range coreClients(clients.NewestArtemis) {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			p := clients.Start(t, client, "LostReply", "connectionTTL=120000") // only the test ends a connection
			l := &lostReplies{t: t, c: cluster.Start(t, 3), p: p}
			answersLate := !strings.HasPrefix(client, "hornetq") && client != "artemis-2.19.1"
			commits, normal := 0, 0
			least := 1
			if answersLate {
				least = testkit.ByNight(1, 40)
			}
			// A client's thread that wakes too late reports an unknown outcome, so the share depends on the machine.
			testkit.AwaitWithin(t, 5*testkit.Patience, "a commit is answered late", func() bool {
				if l.round("commit", true, commits%2 == 0) == "COMMITTED" {
					normal++
				}
				commits++
				return commits >= least && (normal > 0 || !answersLate)
			})
			t.Logf("%d of %d applied commits with a lost reply returned normally", normal, commits)
			if !answersLate && normal > 0 {
				t.Error("this client cannot take a late answer")
			}
			t.Log("an applied send with a lost reply:", l.round("send", true, false))
			t.Log("a lost commit:", l.round("commit", false, false))
			t.Log("a lost send:", l.round("send", false, false))
			l.p.Wait()
		})
	}
}
