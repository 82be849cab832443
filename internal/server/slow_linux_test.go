package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	coder "github.com/coder/websocket"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	stomp "github.com/oncemq/oncemq/internal/protocol/stomp/frontend"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// backlog messages of backlogSize bytes are more than the buffers of a consumer with ack:auto take.
const backlog, backlogSize = 200, 8 << 10

var transports = []string{"tcp", "tls", "ws", "wss"}

// loggedNode is a node with STOMP, all transports, and a log at the default level.
type loggedNode struct {
	*node
	ca  *certstest.CA
	log *logBuffer
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startLogged(t *testing.T, change ...func(*Config)) *loggedNode {
	t.Helper()
	n := &loggedNode{ca: certstest.New(t), log: &logBuffer{}}
	cert, key := n.ca.Issue("server", "127.0.0.1")
	l, err := certs.NewListener(certs.Files{Cert: cert, Key: key}, slog.New(slog.DiscardHandler))
	must(t, err)
	n.node = start(t, append([]func(*Config){withWS, func(c *Config) {
		c.ListenTLS, c.ListenWSS = c.Listen, c.Listen
		c.TLS = l.Config(certs.ClientPort)
		c.Logger = slog.New(slog.NewTextHandler(n.log, nil))
		c.Protocols = append(c.Protocols, stomp.New(stomp.Config{}))
		c.HostTimeout = time.Second
	}}, change...)...)
	return n
}

// until waits for a condition of the node.
func (n *loggedNode) until(what string, ok func() bool) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), testkit.Patience)
	defer cancel()
	if n.s.waitUntil(ctx, ok) != nil {
		n.t.Fatalf("waiting for %s; the log has:\n%s", what, n.log)
	}
}

// logs waits for a line about a client's socket with the given event and reason.
func (n *loggedNode) logs(nc net.Conn, event, reason string) {
	n.t.Helper()
	n.until(event+": "+reason, func() bool {
		for line := range strings.Lines(n.log.String()) {
			if strings.Contains(line, "peer="+nc.LocalAddr().String()+" ") &&
				strings.Contains(line, "event="+event) && strings.Contains(line, reason) {
				return true
			}
		}
		return false
	})
}

// stompClient reads only when it is told to.
type stompClient struct {
	net.Conn
	t  testing.TB
	in *bufio.Reader
}

func (n *loggedNode) stomp(transport string, headers ...string) *stompClient {
	n.t.Helper()
	c := &stompClient{t: n.t}
	secure := transport == "tls" || transport == "wss"
	web := strings.HasPrefix(transport, "ws")
	socket, err := net.Dial("tcp", n.s.addr(secure, web).String())
	must(n.t, err)
	n.t.Cleanup(func() { _ = socket.Close() })
	must(n.t, socket.SetDeadline(time.Now().Add(testkit.Patience)))
	c.Conn = socket
	if secure {
		cfg, err := certs.Client(n.ca.File, "", "")
		must(n.t, err)
		cfg.ServerName = "127.0.0.1"
		c.Conn = tls.Client(socket, cfg)
	}
	if web {
		c.upgrade()
	}
	c.in = bufio.NewReader(c)
	c.send("CONNECT", "", append(headers, "accept-version:1.2")...)
	c.expect("CONNECTED")
	return c
}

// webSocket is a WebSocket with the address of its socket.
type webSocket struct {
	net.Conn
	local net.Addr
}

func (w webSocket) LocalAddr() net.Addr { return w.local }

func (c *stompClient) upgrade() {
	socket := c.Conn
	dial := func(context.Context, string, string) (net.Conn, error) { return socket, nil }
	ws, _, err := coder.Dial(c.t.Context(), "ws://localhost", &coder.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}},
	})
	must(c.t, err)
	c.Conn = webSocket{coder.NetConn(c.t.Context(), ws, coder.MessageText), socket.LocalAddr()}
}

func (c *stompClient) write(text string) {
	c.t.Helper()
	_, err := io.WriteString(c, text)
	must(c.t, err)
}

func (c *stompClient) send(command, body string, headers ...string) {
	c.t.Helper()
	c.write(fmt.Sprintf("%s\n%s\n\n%s\x00", command, strings.Join(headers, "\n"), body))
}

func (c *stompClient) next() string {
	c.t.Helper()
	frame, err := c.in.ReadString(0)
	must(c.t, err)
	return strings.TrimLeft(frame, "\n")
}

func (c *stompClient) expect(part string) {
	c.t.Helper()
	if frame := c.next(); !strings.Contains(frame, part) {
		c.t.Fatalf("want %q, got %.300q", part, frame)
	}
}

func (c *stompClient) sendBacklog(queue string) {
	c.t.Helper()
	for i := range backlog {
		c.send("SEND", strings.Repeat("x", backlogSize), "destination:"+queue, fmt.Sprint("number:", i))
	}
}

// expectBacklog reads the backlog's messages from the given number on.
func (c *stompClient) expectBacklog(from int) {
	c.t.Helper()
	for i := from; i < backlog; i++ {
		c.expect(fmt.Sprintf("\nnumber:%d\n", i))
	}
}

// stall subscribes a client to a new backlog, and returns when its socket is full.
func (n *loggedNode) stall(c *stompClient, queue string) *stompClient {
	n.t.Helper()
	c.sendBacklog(queue)
	c.send("SUBSCRIBE", "", "id:1", "destination:"+queue)
	n.full(c)
	return c
}

// full waits until the node has output for which a client's socket has no space.
func (n *loggedNode) full(nc net.Conn) {
	n.t.Helper()
	n.until("a full socket", func() bool {
		for c := range n.s.all {
			if c.socket.RemoteAddr().String() == nc.LocalAddr().String() {
				return unacknowledged(c.socket) >= maxUnsent/2
			}
		}
		return false
	})
}

func TestConsumerThatDoesNotReadKeepsItsConnection(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := startLogged(t)
	var slow []*stompClient
	for _, transport := range transports {
		slow = append(slow, n.stall(n.stomp(transport), transport))
	}
	n.stomp("tcp").sendBacklog("frozen")
	// Its heart-beats are missed only after several times the host's time-out.
	frozen := n.stomp("tcp", "heart-beat:2000,0")
	frozen.send("SUBSCRIBE", "", "id:1", "destination:frozen")
	n.logs(frozen, "connection.ended", "heart-beats have stopped")
	for _, c := range slow {
		c.expectBacklog(0)
	}
}

func TestSlowConsumerGetsWhatWasConsumedBeforeTheEnd(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := startLogged(t)
	slow := map[string]*stompClient{}
	lastFrames := map[string]string{"DISCONNECT": "RECEIPT", "COMMIT": "no BEGIN", "drain": "drained"}
	for _, transport := range transports {
		for end := range lastFrames {
			queue := end + "." + transport
			slow[queue] = n.stall(n.stomp(transport), queue)
			if end != "drain" {
				slow[queue].send(end, "", "receipt:1")
			}
		}
	}
	n.until("the ends that clients caused", func() bool { return n.s.sockets == len(transports) })
	must(t, n.s.Drain(t.Context(), 0, 0))
	n.s.Undrain()
	for queue, c := range slow {
		c.write("\n") // a closed socket would answer with a reset
		got := 0
		frame := c.next()
		for ; strings.HasPrefix(frame, "MESSAGE"); frame = c.next() {
			got++
		}
		if end, _, _ := strings.Cut(queue, "."); !strings.Contains(frame, lastFrames[end]) {
			t.Errorf("%s: the last frame is %q", queue, frame)
		}
		if got == backlog {
			t.Errorf("%s: the kernel has taken the whole backlog", queue)
		}
		next := n.stomp("tcp")
		next.send("SUBSCRIBE", "", "id:1", "destination:"+queue)
		next.expectBacklog(got)
	}
}

func TestPresettledMessageThatIsCutShortStaysInItsQueue(t *testing.T) {
	t.Parallel()
	n := startLogged(t)
	slow := n.connect("slow")
	s := slow.begin()
	slow.send(slow.sender(s, "s", "q"), text(strings.Repeat("x", 4<<20)))
	a := amqp.NewAttach("r", amqp.RoleReceiver)
	a.Source = &amqp.Source{Address: message.Some("q")}
	a.SenderSettleMode = amqp.SenderSettleSettled
	l, err := s.Attach(*a)
	must(t, err)
	must(t, l.SetCredit(1, false))
	slow.flush()
	n.full(slow.nc)
	must(t, n.s.Drain(t.Context(), 0, 0))
	n.s.Undrain()
	for slow.read() == nil {
	}
	if slices.ContainsFunc(slow.events, func(ev engine.Event) bool { return ev.Kind == engine.Received }) {
		t.Fatal("the message was not cut short")
	}
	next := n.connect("next")
	next.receiver(next.begin(), "r", "q", 1)
	next.await(engine.Received)
}

func TestDiscardedOutputIsLogged(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := startLogged(t, func(c *Config) {
		c.MaxConnections = connectionsPerLingering
		c.StopTimeout = time.Millisecond
	})
	first := n.stall(n.stomp("tcp"), "first")
	first.send("DISCONNECT", "", "receipt:1")
	n.until("the first end", func() bool { return n.s.sockets == 0 })
	second := n.stall(n.stomp("tcp"), "second")
	second.send("DISCONNECT", "", "receipt:1")
	n.logs(second, "connection.unsent", errLingerCount.Error())
	n.stop()
	n.logs(first, "connection.unsent", errStopping.Error())
}
