package activemq

import (
	"bufio"
	"bytes"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/test/harness/clients"
)

type frame = clients.OpenWireFrame

// fate is what becomes of the client's frame at which a trap springs.
type fate int

const (
	dropped   fate = iota
	torn           // half of it arrives
	passed         // the cut comes directly after it
	replyLost      // the cut replaces its reply
	late           // only the client sees the cut, and the broker gets the frame when the work is done
	untouched      // there is no cut, only the trap's action
)

// trap is a fault that waits for a frame from the client.
type trap struct {
	at   func(frame) bool
	fate fate
	// skip is how many matching frames pass first.
	skip int
	// act, if set, runs just before the cut. It gets the index of the connection's node.
	act func(node int)
}

// relay stands before all nodes of a broker, and springs its traps one after the other.
type relay struct {
	// needsToken turns away the clients that greet without a token.
	needsToken atomic.Bool

	mu      sync.Mutex // also guards all links
	waiting []trap
	held    []*link // those with a late frame
}

// link is one relayed connection.
type link struct {
	client, server net.Conn
	node           int
	// caught is the trap that request has sprung, if that is not nil.
	caught  trap
	request frame
	over    chan struct{} // closed when nothing more comes from the broker
}

func (r *relay) set(traps ...trap) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = slices.Clone(traps)
}

// finish hands the late frames to the broker, and waits until it has answered them or closed their connections. It
// reports whether all traps have sprung.
func (r *relay) finish() bool {
	r.mu.Lock()
	held := r.held
	r.held = nil
	sprung := len(r.waiting) == 0
	r.mu.Unlock()
	for _, l := range held {
		_, _ = l.server.Write(l.request) // the broker should have closed this connection
		<-l.over
	}
	return sprung
}

// serve relays the connections of a listener to one node, until the test ends.
func (r *relay) serve(t *testing.T, listener net.Listener, node int, dial func() (net.Conn, error)) {
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := dial()
			if err != nil {
				_ = client.Close()
				continue
			}
			l := &link{client: client, server: server, node: node, over: make(chan struct{})}
			go r.fromClient(l)
			go r.fromBroker(l)
		}
	}()
}

func frames(from net.Conn) *bufio.Scanner {
	s := bufio.NewScanner(from)
	s.Split(func(b []byte, _ bool) (int, []byte, error) {
		f := clients.NextOpenWireFrame(b)
		return len(f), f, nil
	})
	return s
}

// fromClient ignores errors of writes, as fromBroker does: the next read from that side fails too.
func (r *relay) fromClient(l *link) {
	for in := frames(l.client); in.Scan(); {
		f := frame(in.Bytes())
		if r.needsToken.Load() && f.IsGreeting() && !bytes.Contains(f, []byte("oncemq-")) {
			break
		}
		t, ok := r.catch(l, f)
		switch {
		case !ok || t.fate == replyLost:
			_, _ = l.server.Write(f)
			continue
		case t.fate == untouched:
			_, _ = l.server.Write(f)
			t.act(l.node)
			continue
		case t.fate == late:
			_ = l.client.Close()
			return
		case t.fate == torn:
			_, _ = l.server.Write(f[:len(f)/2])
		case t.fate == passed:
			_, _ = l.server.Write(f)
		}
		l.cut(t)
		return
	}
	l.close()
}

// catch returns the trap that f springs, if any.
func (r *relay) catch(l *link, f frame) (trap, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 || l.request != nil || !r.waiting[0].at(f) {
		return trap{}, false
	}
	if r.waiting[0].skip > 0 {
		r.waiting[0].skip--
		return trap{}, false
	}
	t := r.waiting[0]
	r.waiting = r.waiting[1:]
	if t.fate != untouched {
		l.caught = t
		l.request = slices.Clone(f)
	}
	if t.fate == late {
		r.held = append(r.held, l)
	}
	return t, true
}

func (r *relay) fromBroker(l *link) {
	defer close(l.over)
	defer l.close()
	for in := frames(l.server); in.Scan(); {
		r.mu.Lock()
		t, request := l.caught, l.request
		r.mu.Unlock()
		if request != nil && frame(in.Bytes()).Answers(request) {
			if t.fate == replyLost {
				l.cut(t)
			}
			return
		}
		_, _ = l.client.Write(in.Bytes())
	}
}

func (l *link) cut(t trap) {
	if t.act != nil {
		t.act(l.node)
	}
	l.close()
}

func (l *link) close() {
	_ = l.client.Close()
	_ = l.server.Close()
}
