package peer

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// event is one call of the Handler.
type event struct {
	what string
	from uint64
	data string
}

// recorder is a Handler that sends every call to a channel.
type recorder struct{ events chan event }

func (r *recorder) Raft(from uint64, m []byte) { r.events <- event{"raft", from, string(m)} }
func (r *recorder) Records(from uint64, x Records) {
	r.events <- event{"records", from, fmt.Sprintf("%d %d %s", x.Term, x.Stream, x.Data)}
}

func (r *recorder) Note(from uint64, n Note) {
	r.events <- event{"note", from, fmt.Sprintf("%d %d", n.Kind, n.Index)}
}
func (r *recorder) PeerUp(p uint64)   { r.events <- event{"up", p, ""} }
func (r *recorder) PeerLost(p uint64) { r.events <- event{"lost", p, ""} }
func (r *recorder) PeerGone(p uint64, refused bool) {
	r.events <- event{"gone", p, fmt.Sprint(refused)}
}

func (r *recorder) Removed(p uint64) { r.events <- event{"removed", p, ""} }

// want waits for an event and skips others.
func (r *recorder) want(t *testing.T, want event) {
	t.Helper()
	timeout := time.After(testkit.Patience)
	for {
		select {
		case got := <-r.events:
			if got == want {
				return
			}
		case <-timeout:
			t.Fatalf("no %v", want)
		}
	}
}

type text string

func (s text) AppendTo(dst []byte) []byte { return append(dst, s...) }
func (s text) Size() int                  { return len(s) }

// node is a Network with its recorder, running until stop.
type node struct {
	*Network
	*recorder
	stop func()
}

func start(t *testing.T, identity Identity, ls map[uint64]net.Listener, change func(*Config)) *node {
	t.Helper()
	addrs := map[uint64]string{}
	for id, l := range ls {
		addrs[id] = l.Addr().String()
	}
	r := &recorder{events: make(chan event, 1000)}
	config := Config{Identity: identity, Addresses: addrs, Listener: ls[identity.Node], Handler: r}
	config.DialTimeout = testkit.Patience
	if change != nil {
		change(&config)
	}
	n := New(config)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { n.Run(ctx) })
	stop := func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return &node{n, r, stop}
}

// listen listens on addr. If addr is empty, it picks a free port outside the ephemeral range, so that a test
// can listen there again later.
func listen(t *testing.T, addr string) net.Listener {
	t.Helper()
	if addr == "" {
		addrs, err := localcluster.FreeAddrs(1)
		if err != nil {
			t.Fatal(err)
		}
		addr = addrs[0]
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func identityOf(node uint64) Identity {
	return Identity{Cluster: [16]byte{7}, Node: node, Birth: [16]byte{byte(node)}, Voters: []uint64{1, 2}}
}

func pair(t *testing.T) (map[uint64]net.Listener, *node, *node) {
	ls := map[uint64]net.Listener{1: listen(t, ""), 2: listen(t, "")}
	a, b := start(t, identityOf(1), ls, nil), start(t, identityOf(2), ls, nil)
	a.want(t, event{"up", 2, ""})
	b.want(t, event{"up", 1, ""})
	return ls, a, b
}

func TestSend(t *testing.T) {
	_, a, b := pair(t)
	if !a.SendRaft(2, true, text("heartbeat")) {
		t.Fatal("not connected")
	}
	b.want(t, event{"raft", 1, "heartbeat"})
	large := strings.Repeat("x", 1<<20)
	a.SendRaft(2, false, text(large))
	a.SendRecords(2, Records{Term: 3, Stream: 4, Data: []byte("body")})
	b.want(t, event{"raft", 1, large})
	b.want(t, event{"records", 1, "3 4 body"})
	b.SendNote(1, Note{Kind: NoteSynced, Index: 99})
	a.want(t, event{"note", 2, "5 99"})
	if a.SendRaft(9, true, text("")) {
		t.Error("sent to a node that isn't there")
	}
}

// A peer whose process has exited is reported as gone at once. A connection that merely broke is only reported
// as lost [3.8].
func TestGoneAndLost(t *testing.T) {
	ls, a, b := pair(t)
	a.mu.Lock()
	for conn := range a.accepted {
		_ = conn.Close() // breaks b's streams to a
	}
	a.mu.Unlock()
	b.want(t, event{"lost", 1, ""})
	select {
	case got := <-b.events:
		if got.what != "up" {
			t.Fatalf("after a cut connection: %v", got)
		}
	case <-time.After(testkit.Patience):
		t.Fatal("no new streams")
	}
	a.stop()
	b.want(t, event{"gone", 1, "true"})
	if b.Connected(1) || b.SendRaft(1, true, text("x")) {
		t.Error("still connected")
	}
	ls[1] = listen(t, ls[1].Addr().String())
	again := start(t, identityOf(1), ls, nil)
	b.want(t, event{"up", 1, ""})
	again.want(t, event{"up", 2, ""})
}

// The leader does not wait for the lease of a node that is gone, so a node that is still connected must not count.
func TestPeerThatRefusesDialsIsNotGoneWhileItIsConnected(t *testing.T) {
	ls := map[uint64]net.Listener{1: listen(t, ""), 2: listen(t, "")}
	var refusing atomic.Bool
	a := start(t, identityOf(1), ls, nil)
	b := start(t, identityOf(2), ls, func(c *Config) {
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if refusing.Load() {
				return nil, syscall.ECONNREFUSED
			}
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	})
	a.want(t, event{"up", 2, ""})
	b.want(t, event{"up", 1, ""})
	a.SendRaft(2, true, text("alive"))
	b.want(t, event{"raft", 1, "alive"})
	b.SendRaft(1, true, text("alive"))
	a.want(t, event{"raft", 2, "alive"})
	refusing.Store(true)
	a.dropAccepted(2)
	b.want(t, event{"gone", 1, "false"})
	a.stop()
	b.want(t, event{"gone", 1, "true"})
}

// A full queue refuses new items, and keeps those that it has accepted.
func TestFullQueue(t *testing.T) {
	q := newQueue(1000)
	if !q.put(item{kind: frameRaft, payload: text(strings.Repeat("x", 2000))}) {
		t.Fatal("one item always fits")
	}
	if q.put(item{kind: frameNote}) {
		t.Fatal("put into a full queue")
	}
	if items := q.take(nil); len(items) != 1 || !q.put(item{kind: frameNote}) {
		t.Fatal("the queue isn't empty after take")
	}
}

func TestRefusals(t *testing.T) {
	other := func(change func(*Identity)) Identity { s := identityOf(2); change(&s); return s }
	for name, tc := range map[string]struct {
		stamp Identity
		want  string
	}{
		"cluster":  {other(func(s *Identity) { s.Cluster = [16]byte{8} }), "belongs to cluster"},
		"timeline": {other(func(s *Identity) { s.Timeline = 3 }), "timeline"},
		"voters":   {other(func(s *Identity) { s.Cluster, s.Voters = [16]byte{}, []uint64{2} }), "same --peers"},
	} {
		t.Run(name, func(t *testing.T) {
			ls := map[uint64]net.Listener{1: listen(t, ""), 2: listen(t, "")}
			var mu sync.Mutex
			var logged [3]bytes.Buffer
			logTo := func(i int) func(*Config) {
				return func(c *Config) {
					c.Logger = slog.New(slog.NewTextHandler(&lockedWriter{&mu, &logged[i]}, nil))
				}
			}
			a := start(t, identityOf(1), ls, logTo(1))
			b := start(t, tc.stamp, ls, logTo(2))
			_, err := b.Ask(t.Context(), 1)
			if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("answer %v, want a refusal with %q", err, tc.want)
			}
			waitFor(t, func() bool { // both sides log it
				mu.Lock()
				defer mu.Unlock()
				return strings.Contains(logged[1].String(), tc.want) && strings.Contains(logged[2].String(), tc.want)
			})
			if a.Connected(2) || b.Connected(1) {
				t.Error("connected")
			}
		})
	}
}

// Nodes without a cluster exchange their identities, and open streams once both have bootstrapped [8.2].
func TestAskBeforeBootstrap(t *testing.T) {
	ls := map[uint64]net.Listener{1: listen(t, ""), 2: listen(t, "")}
	empty := func(node uint64) Identity { s := identityOf(node); s.Cluster = [16]byte{}; return s }
	a, b := start(t, empty(1), ls, nil), start(t, empty(2), ls, nil)
	got, err := a.Ask(t.Context(), 2)
	if err != nil || got.Node != 2 || got.Birth != identityOf(2).Birth || got.Cluster != [16]byte{} {
		t.Fatalf("answer %+v, %v", got, err)
	}
	a.SetIdentity(identityOf(1))
	b.SetIdentity(identityOf(2))
	a.want(t, event{"up", 2, ""})
	b.want(t, event{"up", 1, ""})
}

// Invalid bytes from an unknown client close only that client's connection.
func TestInvalidBytesCloseOnlyTheirConnection(t *testing.T) {
	ls, a, b := pair(t)
	for _, junk := range []string{"SSH-2.0-OpenSSH_9.2\r\n", "\xff\xff\xff\xff\xff\xff\xff\xff", ""} {
		conn, err := net.Dial("tcp", ls[2].Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn.Write([]byte(junk))
		conn.(*net.TCPConn).CloseWrite()
		testkit.Must(t, conn.SetReadDeadline(time.Now().Add(testkit.Patience)))
		if n, err := conn.Read(make([]byte, 1)); err == nil || isTimeout(err) {
			t.Errorf("answer to %q: %d bytes, %v", junk, n, err)
		}
		conn.Close()
	}
	a.SendRaft(2, true, text("still here"))
	b.want(t, event{"raft", 1, "still here"})
}

func FuzzFrame(f *testing.F) {
	for _, it := range []item{
		{kind: frameRaft, payload: text("message")},
		{kind: frameRecords, records: Records{Term: 1, Stream: 300, Data: []byte("r")}},
		{kind: frameNote, note: Note{Kind: NoteClock, Clock: -5, Nonce: [16]byte{1}}},
	} {
		f.Add(it.appendTo(nil))
	}
	h := hello{version: Version, purpose: purposeBulk, to: 2, identity: identityOf(1)}
	f.Add(h.appendTo(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		if h, err := decodeHello(data); err == nil && h.version == Version {
			again, err := decodeHello(h.appendTo(nil))
			if err != nil || fmt.Sprint(again) != fmt.Sprint(h) {
				t.Fatalf("hello %v, again %v, %v", h, again, err)
			}
		}
		r := bufio.NewReader(bytes.NewReader(data))
		var buf []byte
		for {
			kind, body, grown, err := readFrame(r, buf, maxBody)
			if err != nil {
				return
			}
			buf = grown
			if x, err := decodeRecords(body); kind == frameRecords && err == nil {
				if y, err := decodeRecords(appendRecords(nil, x)); err != nil || fmt.Sprint(x) != fmt.Sprint(y) {
					t.Fatalf("records %v, again %v, %v", x, y, err)
				}
			}
			if x, err := decodeNote(body); kind == frameNote && err == nil {
				if y, err := decodeNote(appendNote(nil, x)); err != nil || !reflect.DeepEqual(x, y) {
					t.Fatalf("note %v, again %v, %v", x, y, err)
				}
			}
		}
	})
}

type lockedWriter struct {
	mu *sync.Mutex
	w  *bytes.Buffer
}

func (w *lockedWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.w.Write(b)
}

func waitFor(t *testing.T, ok func() bool) {
	t.Helper()
	testkit.Await(t, "a condition", ok)
}
