package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/leaktest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	keyIterations = 4096 // the fewest that are allowed, because the race detector makes hashing slow
	leaktest.Main(m)
}

// patient keeps a client from leaving a node that is merely slow.
var patient = oncemq.Failover{Silence: testkit.Patience, ConnectTimeout: testkit.Patience}

// running is a node that runs in this process.
type running struct {
	*Node
	stop  context.CancelFunc
	ended chan error
	lines *readyLine
}

// readyLine receives the ready line.
type readyLine struct {
	mu   sync.Mutex
	text string
	full chan struct{}
}

func (l *readyLine) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += string(b)
	if strings.HasSuffix(l.text, "\n") {
		close(l.full) // panics on a second line, because there must be only one
	}
	return len(b), nil
}

func open(t *testing.T, cfg config.Serve) *running {
	t.Helper()
	cfg.Dev = true
	return openAs(t, cfg)
}

// openAs is open without --dev.
func openAs(t *testing.T, cfg config.Serve) *running {
	t.Helper()
	cfg.Listen, cfg.Admin = "127.0.0.1:0", "127.0.0.1:0"
	r := &running{lines: &readyLine{full: make(chan struct{})}, ended: make(chan error, 1)}
	n, err := Open(Options{
		Config: cfg, Version: "test", Ready: r.lines, Logger: slog.New(slog.DiscardHandler),
		Fatal: func(err error) { t.Errorf("node %d: fatal: %v", cfg.Node, err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.Node, r.stop = n, cancel
	go func() { r.ended <- n.Run(ctx) }()
	t.Cleanup(r.end)
	return r
}

// end stops the node, if it still runs, and waits until it has ended.
func (r *running) end() {
	r.stop()
	if err, ok := <-r.ended; ok {
		r.ended <- err
	}
}

// stopAndCheck shuts the node down gracefully and expects no error.
func (r *running) stopAndCheck(t *testing.T) {
	t.Helper()
	r.stop()
	err := <-r.ended
	r.ended <- err
	if err != nil {
		t.Errorf("stopping: %v", err)
	}
}

func (r *running) waitReady(t *testing.T) {
	t.Helper()
	select {
	case <-r.lines.full:
	case err := <-r.ended:
		r.ended <- err
		t.Fatalf("ended before it was ready: %v", err)
	case <-time.After(testkit.Patience):
		t.Fatal("the node is not ready")
	}
}

func (r *running) status(t *testing.T) (st adminapi.Status) {
	t.Helper()
	if err := r.api().Call(t.Context(), http.MethodGet, "/api/v1/status", nil, &st); err != nil {
		t.Fatal(err)
	}
	return st
}

func TestNodeIsReadyOnlyOnceItsServerListens(t *testing.T) {
	peers := map[uint64]string{1: "127.0.0.1:0"}
	r := open(t, config.Serve{Node: 1, Data: t.TempDir(), PeerListen: "127.0.0.1:0", Peers: peers})
	r.waitReady(t)
	wantReady := func(want bool) {
		t.Helper()
		if got := r.ready(t.Context(), new(error)); got != want {
			t.Errorf("the ready line is due: %t, want %t", got, want)
		}
		if err := r.unready(); (err == nil) != want {
			t.Errorf("the check of /readyz gives %v, want ready: %t", err, want)
		}
	}

	// As during a start, the replica has an epoch that the server does not know.
	r.server.EpochEnded("test")
	wantReady(false)
	r.server.EpochBegun(r.replica.Status().Epoch)
	wantReady(true)
}

func TestSingleNodeServesTheAdminAPI(t *testing.T) {
	cfg := config.Serve{Node: 1, Data: t.TempDir(), PeerListen: "127.0.0.1:0", Peers: map[uint64]string{1: "127.0.0.1:0"}}
	r := open(t, cfg)
	r.waitReady(t)
	if want := "ready: node 1 of 1, leader 1, epoch "; !strings.HasPrefix(r.lines.text, want) || strings.Contains(r.lines.text, "epoch 0") {
		t.Errorf("ready line %q, want %q and an epoch", r.lines.text, want)
	}
	if st := r.status(t); st.Role != "leader" || st.Leader != 1 || st.Safety != "on" || st.Version != "test" {
		t.Errorf("status %+v", st)
	}
	base := r.admin.Addr().String()
	var q adminapi.Queue
	for _, step := range []struct {
		method, path string
		answer       any
	}{
		{http.MethodGet, "/readyz", nil},
		{http.MethodGet, "/livez", nil},
		{http.MethodPut, "/api/v1/queues/orders", nil},
		{http.MethodPost, "/api/v1/queues/orders/purge", nil},
		{http.MethodGet, "/api/v1/queues/orders", &q},
		{http.MethodDelete, "/api/v1/queues/orders", nil},
	} {
		if err := adminapi.Call(t.Context(), base, step.method, step.path, nil, step.answer); err != nil {
			t.Errorf("%s %s: %v", step.method, step.path, err)
		}
	}
	want := adminapi.Queue{Kind: adminapi.KindQueue, Name: "orders", Mark: q.Mark, Workable: new(uint64(0))}
	if !reflect.DeepEqual(q, want) || q.Mark == "" {
		t.Errorf("queue %+v", q)
	}
	var status *adminapi.StatusError
	if err := adminapi.Call(t.Context(), base, http.MethodGet, "/api/v1/queues/orders", nil, nil); !errors.As(err,
		&status) || status.Code != 404 {
		t.Errorf("a deleted queue: %v, want 404", err)
	}
	r.stopAndCheck(t)
}

func TestOpenNamesTheAddressThatIsInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for name, set := range map[string]func(*config.Serve){
		"listen": func(c *config.Serve) { c.Listen = l.Addr().String() },
		"admin":  func(c *config.Serve) { c.Admin = l.Addr().String() },
	} {
		cfg := config.Serve{
			Node: 1, Data: t.TempDir(), Dev: true, Listen: "127.0.0.1:0", Admin: "127.0.0.1:0",
			PeerListen: "127.0.0.1:0", Peers: map[uint64]string{1: "127.0.0.1:0"},
		}
		set(&cfg)
		_, err := Open(Options{Config: cfg, Ready: &bytes.Buffer{}, Logger: slog.New(slog.DiscardHandler)})
		if err == nil || !strings.Contains(err.Error(), l.Addr().String()) {
			t.Errorf("%s: %v, want an error that names %s", name, err, l.Addr())
		}
	}
}

// peerAddrs returns free peer addresses for three nodes.
func peerAddrs(t *testing.T) map[uint64]string {
	t.Helper()
	addrs, err := localcluster.FreeAddrs(3)
	if err != nil {
		t.Fatal(err)
	}
	return map[uint64]string{1: addrs[0], 2: addrs[1], 3: addrs[2]}
}

// A client commits continuously while the leader, to which it is connected, shuts down gracefully. It must see
// no error and no unknown outcome.
func TestGracefulStopOfTheLeader(t *testing.T) {
	peers := peerAddrs(t)
	var nodes []*running
	for id := uint64(1); id <= 3; id++ {
		nodes = append(nodes, open(t, config.Serve{Node: id, Data: t.TempDir(), PeerListen: peers[id], Peers: peers}))
	}
	for _, n := range nodes {
		n.waitReady(t)
	}
	var lead int
	testkit.Await(t, "a leader", func() bool {
		lead = int(nodes[0].status(t).Leader) - 1
		return lead >= 0
	})
	urls := ""
	for i := range nodes {
		urls += fmt.Sprintf(",amqp://%s", nodes[(lead+i)%3].server.Addr())
	}
	client, err := oncemq.Dial(t.Context(), urls[1:], &oncemq.Config{Failover: patient})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close(t.Context())
	session, err := client.OpenSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := session.NewSender(t.Context(), "orders", nil)
	if err != nil {
		t.Fatal(err)
	}
	total, stopAt := testkit.ByForm[uint64](100, 200), uint64(50)
	for i := range total {
		if i == stopAt {
			nodes[lead].stop()
		}
		err := session.InTx(t.Context(), func(tx *oncemq.Tx) error {
			return tx.Send(t.Context(), sender, oncemq.NewText(fmt.Sprint(i)))
		})
		if err != nil {
			t.Fatalf("transaction %d: %v", i, err)
		}
	}
	nodes[lead].stopAndCheck(t)
	other := nodes[(lead+1)%3]
	var q adminapi.Queue
	if err := other.api().Call(t.Context(), http.MethodGet, "/api/v1/queues/orders", nil, &q); err != nil || q.Depth != total {
		t.Errorf("queue after the stop: %+v, %v; want %d messages", q, err, total)
	}
}

// api returns a client for the node's admin API, with the node's own token.
func (n *Node) api() adminapi.Client {
	return adminapi.Client{Addr: n.admin.Addr().String(), Token: n.ownToken()}
}
