package xa

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// shell is a running XaShell. It is safe for concurrent use.
type shell struct {
	client string
	stdin  io.Writer
	calls  sync.Map // of chan string, by number
}

// numbers makes the names of calls, sessions and cases unique.
var numbers atomic.Int64

func startShell(t *testing.T, client string) *shell {
	cmd := clients.Command(t, client, "XaShell")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	s := &shell{client: client, stdin: stdin}
	go func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			number, answer, _ := strings.Cut(lines.Text(), " ")
			if call, ok := s.calls.LoadAndDelete(number); ok {
				call.(chan string) <- answer
			}
		}
	}()
	t.Cleanup(func() {
		must(t, stdin.Close())
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("%s exited with %v:\n%.4000s", client, err, stderr.String())
		}
	})
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// xaCase is one case. Its queues and branches have a prefix of their own, which a command writes as "@".
type xaCase struct {
	*testing.T
	*shell
	cluster *cluster.Cluster
	prefix  string
}

func (r *xaCase) openMQ() bool { return strings.HasPrefix(r.client, "imq") }

func (r *xaCase) activeMQ() bool { return strings.HasPrefix(r.client, "activemq") }

// hidesRollbacks reports whether the client turns every failed commit into XAER_RMFAIL.
func (r *xaCase) hidesRollbacks() bool { return r.client == "imq-4.5.2" }

// session is an XA session.
type session struct {
	*xaCase
	name string
}

func (r *xaCase) newSession(command, argument string) session {
	r.Helper()
	s := session{r, fmt.Sprint("s", numbers.Add(1))}
	s.do(command + " " + argument)
	return s
}

// connect opens a session on a new connection.
func (r *xaCase) connect(address string) session {
	r.Helper()
	if r.openMQ() {
		address = "mqtcp://" + address + "/jms" // the port mapper would lead past a proxy
	}
	return r.newSession("connect", address)
}

// node opens a session on a new connection to the ith node.
func (r *xaCase) node(i int) session { r.Helper(); return r.connect(r.address(i)) }

// address returns the address of the ith node, or of the only one.
func (r *xaCase) address(i int) string { return r.cluster.Nodes[i%len(r.cluster.Nodes)].AMQP }

// beside opens another session on the same connection.
func (s session) beside() session { s.Helper(); return s.newSession("beside", s.name) }

// ask runs a command and returns its answer.
func (s session) ask(command string) string {
	s.Helper()
	number, answer := fmt.Sprint(numbers.Add(1)), make(chan string, 1)
	s.calls.Store(number, answer)
	_, err := fmt.Fprintln(s.stdin, number, s.name, strings.ReplaceAll(command, "@", s.prefix))
	must(s.T, err)
	select {
	case text := <-answer:
		return text
	case <-time.After(testkit.Patience):
		s.Fatalf("%s: no answer", command)
		return ""
	}
}

// do runs commands. Each must answer "ok", or what follows " = " in it.
func (s session) do(commands ...string) {
	s.Helper()
	for _, line := range commands {
		command, want, ok := strings.Cut(line, " = ")
		if !ok {
			want = "ok"
		}
		if got := s.ask(command); got != want {
			s.Fatalf("%s: got %q, want %q", command, got, want)
		}
	}
}

// fill stores texts in the queue @in.
func (s session) fill(texts ...string) {
	s.Helper()
	s.do("start @fill")
	for _, text := range texts {
		s.do("send @in " + text)
	}
	s.do("end @fill", "commit @fill one-phase")
}

func (r *xaCase) depth(queue string) (depth int) {
	r.Helper()
	testkit.Await(r, "the node describes "+queue, func() bool {
		q, _, err := r.cluster.Nodes[0].Queue(r.Context(), r.prefix+queue)
		depth = int(q.Depth)
		return err == nil
	})
	return depth
}

func (r *xaCase) wantDepths(in, out int) {
	r.Helper()
	if gotIn, gotOut := r.depth("in"), r.depth("out"); gotIn != in || gotOut != out {
		r.Fatalf("the queues have %d and %d messages, want %d and %d", gotIn, gotOut, in, out)
	}
}

// tx runs a verb of "oncemq tx", and returns its output.
func (r *xaCase) tx(args ...string) string {
	r.Helper()
	return cluster.CLI(r.T, r.cluster.Nodes[0].Admin, "", append([]string{"tx"}, args...)...)
}
