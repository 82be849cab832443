package deployment

import (
	"bufio"
	"fmt"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// handler is a STOMP client, whose messages do not move with it to another node.
type handler struct {
	*testing.T
	socket net.Conn
	frames *bufio.Reader
}

// ask sends a frame, and returns the next one.
func (h handler) ask(frame string) string {
	h.Helper()
	_, err := fmt.Fprint(h.socket, frame, "\n\n\x00")
	testkit.Must(h, err)
	answer, err := h.frames.ReadString(0)
	testkit.Must(h, err)
	return answer
}

// stopDuringHandler sends SIGTERM to a node whose client holds a message, and returns once the node refuses new
// clients. finish acknowledges the message, and returns the node's answer.
func stopDuringHandler(t *testing.T) (n *cluster.Node, finish func() string) {
	n = cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: []string{"--drain-time=1h"}}).Nodes[0]
	cluster.CLI(t, n.Admin, "", "queue", "create", "orders")
	cluster.CLI(t, n.Admin, "", "msg", "send", "orders", "figs")
	socket, err := net.Dial("tcp", n.AMQP)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	testkit.Must(t, socket.SetDeadline(time.Now().Add(testkit.Patience)))
	h := handler{t, socket, bufio.NewReader(socket)}
	h.ask("CONNECT\naccept-version:1.2\nhost:mq")
	ack := regexp.MustCompile(`\nack:(.*)`).FindStringSubmatch(h.ask("SUBSCRIBE\nid:1\ndestination:orders\nack:client"))
	n.Signal(syscall.SIGTERM)
	testkit.Await(t, "the node to refuse clients", func() bool {
		other, err := net.Dial("tcp", n.AMQP)
		if err == nil {
			_ = other.Close()
		}
		return err != nil
	})
	return n, func() string {
		defer func() { _ = socket.Close() }()
		return h.ask("ACK\nreceipt:done\nid:" + ack[1])
	}
}

func TestSIGTERMLetsAHandlerFinish(t *testing.T) {
	t.Parallel()
	n, finish := stopDuringHandler(t)
	if answer := finish(); !strings.Contains(answer, "receipt-id:done") || strings.Contains(answer, "ERROR") {
		t.Fatalf("the acknowledgement got %q", answer)
	}
	n.Wait()
	if code := n.ExitCode(); code != 0 {
		t.Errorf("exit status %d after SIGTERM", code)
	}
	n.StartAndWait() // a drained node would not be ready
	n.AwaitDepth("orders", 0)
}

func TestSecondSIGTERMEndsTheDrain(t *testing.T) {
	t.Parallel()
	n, _ := stopDuringHandler(t)
	n.Stop(syscall.SIGTERM)
	n.StartAndWait()
	n.AwaitDepth("orders", 1)
}
