package qpid

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	// waitTimeout limits every wait for something that must happen.
	waitTimeout = testkit.Patience
	// emptyReceiveMillis is the timeout of a receive that must return nothing. It can be short, because the
	// consumer then drains its credit, which proves that the queue is empty.
	emptyReceiveMillis = 200
)

// remote is a JMS program with one connection, which the test controls. Each session is for one goroutine at a
// time.
type remote struct {
	t    *testing.T
	m    *jvm
	name string

	mu     sync.Mutex
	events []string
	change chan struct{} // closed and replaced at each event
}

// call is a pending or finished call of the program.
type call struct {
	r    *remote
	line string
	done chan struct{}
	// words is the result of a call that succeeded. class and message describe the exception of one that
	// failed.
	words          []string
	class, message string
}

// newRemote returns a program that is not connected yet.
func newRemote(t *testing.T) *remote {
	t.Helper()
	return theJVM(t).newRemote(t)
}

// newRemote returns a program of this JVM that is not connected yet.
func (m *jvm) newRemote(t *testing.T) *remote {
	r := &remote{t: t, m: m, change: make(chan struct{})}
	r.m.register(r)
	t.Cleanup(func() {
		if t.Failed() {
			r.start("main", "close") // ends its pending calls
			t.Logf("events of the JMS program: %q", r.events)
		}
	})
	return r
}

// connected returns a program that is connected through plain Qpid JMS.
func connected(t *testing.T, uri string) *remote {
	t.Helper()
	r := newRemote(t)
	r.do("main", "connect", uri)
	return r
}

// layered returns a program that is connected through OncemqConnectionFactory.
func layered(t *testing.T, uri string) *remote {
	t.Helper()
	r := newRemote(t)
	r.do("main", "connect-layer", uri)
	return r
}

// event records an event of the connection.
func (r *remote) event(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, what)
	close(r.change)
	r.change = make(chan struct{})
}

// start begins a call on a session and doesn't wait for it.
func (r *remote) start(session string, words ...any) *call {
	r.t.Helper()
	c := &call{r: r, line: strings.TrimSpace(session + " " + fmt.Sprintln(words...)), done: make(chan struct{})}
	if err := r.m.start(c); err != nil {
		r.t.Fatalf("%s: %v", c.line, err)
	}
	return c
}

// end records the call's answer.
func (c *call) end(answer string) {
	if words := strings.Fields(answer); words[0] == "ok" {
		c.words = words[1:]
	} else {
		c.class, c.message = words[1], answer
	}
	close(c.done)
}

// wait waits for the call to succeed or fail.
func (c *call) wait() *call {
	c.r.t.Helper()
	select {
	case <-c.done:
	case <-time.After(waitTimeout):
		c.r.t.Fatalf("%s: no answer within %v", c.line, waitTimeout)
	}
	return c
}

// ok waits for the call, which must succeed, and returns its result.
func (c *call) ok() []string {
	c.r.t.Helper()
	c.wait()
	if c.class != "" {
		c.r.t.Fatalf("%s: %s", c.line, c.message)
	}
	return c.words
}

// rolledBack waits for the call, which must throw TransactionRolledBackException.
func (c *call) rolledBack() {
	c.r.t.Helper()
	c.throws("TransactionRolledBackException")
}

// throws waits for the call, which must throw an exception of that class.
func (c *call) throws(class string) {
	c.r.t.Helper()
	c.wait()
	if c.class != class {
		c.r.t.Fatalf("%s: got %q %q, want %s", c.line, c.class, c.message, class)
	}
}

// pending reports whether the call has not finished yet.
func (c *call) pending() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// do makes a call that must succeed, and returns its result.
func (r *remote) do(session string, words ...any) []string {
	r.t.Helper()
	return r.start(session, words...).ok()
}

// receives checks the text of a queue's next message, and whether its delivery count is above 1.
func (r *remote) receives(session, queue, text string, redelivered bool) {
	r.t.Helper()
	words := r.do(session, "receive", queue, waitTimeout.Milliseconds()/2)
	if len(words) != 2 || words[0] != text || (words[1] != "1") != redelivered {
		r.t.Fatalf("%s got %q of %s, want %s, redelivered %v", session, words, queue, text, redelivered)
	}
}

// receivesNothing checks that a queue has no message for the session.
func (r *remote) receivesNothing(session, queue string) {
	r.t.Helper()
	if words := r.do(session, "receive", queue, emptyReceiveMillis); len(words) > 0 {
		r.t.Fatalf("%s got %q of %s, want nothing", session, words, queue)
	}
}

// happened counts the events that begin with a word.
func (r *remote) happened(word string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count(word)
}

func (r *remote) count(word string) (n int) {
	for _, e := range r.events {
		if strings.HasPrefix(e, word) {
			n++
		}
	}
	return n
}

// await waits until n events that begin with word have happened in all.
func (r *remote) await(word string, n int) {
	r.t.Helper()
	late := time.After(waitTimeout)
	for {
		r.mu.Lock()
		change, got := r.change, r.count(word)
		r.mu.Unlock()
		if got >= n {
			return
		}
		select {
		case <-change:
		case <-late:
			r.t.Fatalf("the event %q came %d times within %v, want %d", word, got, waitTimeout, n)
		}
	}
}

// closeIntact checks that the broker closed no link or session and that the client never gave up its
// connection. It then closes the connection, so that the consumers take no more messages. It ignores the
// ExceptionListener, because transacted sends are asynchronous, and the listener is called for each whose
// answer is lost in a failover.
func (r *remote) closeIntact() {
	r.t.Helper()
	for _, word := range []string{"closed", "failed"} {
		if r.happened(word) > 0 {
			r.t.Errorf("the program got the event %q", word)
		}
	}
	r.do("main", "close")
}
