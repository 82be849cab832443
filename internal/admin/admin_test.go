package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/testing/leaktest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestMain(m *testing.M) { leaktest.Main(m) }

// fakeNode is a Node whose responses the test sets.
type fakeNode struct {
	status  adminapi.Status
	live    error
	ready   error
	service error
	entries []command.Command // the commands that its state has applied
	err     error
	effect  command.Effect
	request command.Command // the last command proposed
	hang    bool
}

func (n *fakeNode) Status() adminapi.Status { return n.status }
func (n *fakeNode) Live() error             { return n.live }
func (n *fakeNode) Ready() map[string]error {
	checks := map[string]error{"replica": n.ready}
	if n.service != nil {
		checks["service"] = n.service
	}
	return checks
}

func (n *fakeNode) Request(ctx context.Context, cmd command.Command) (command.Effect, error) {
	n.request = cmd
	if n.hang {
		<-ctx.Done()
		return command.Effect{}, ctx.Err()
	}
	return n.effect, n.err
}

func (n *fakeNode) Read(ctx context.Context, fn func(*state.View)) error {
	return cmp.Or(n.err, n.ReadStale(ctx, fn))
}

func (*fakeNode) ClusterTime(t time.Time) time.Time { return t }

func (n *fakeNode) ReadStale(_ context.Context, fn func(*state.View)) error {
	var body []byte
	for _, c := range n.entries {
		body = command.Append(body, c)
	}
	found := command.Append(nil, &command.ClusterInit{Voters: []command.NodeID{1}, Level: command.Level})
	e := command.AppendEntry(nil, command.EntryHeader{Wall: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).UnixMilli()})
	e = command.AppendRecord(e, command.Record{Body: command.Append(found, &command.NodeUp{Node: 1, Nonce: [16]byte{1}, Announcement: command.Announcement{Level: command.Level}})})
	m := state.New(0)
	_, err := m.Apply(1, command.AppendRecord(e, command.Record{Node: 1, Epoch: 1, Number: 1, Body: body}),
		discardWriter{}, nil)
	fn(&m.View)
	return err
}

func (*fakeNode) Message([]byte, command.Incarnation, uint64) ([]byte, error) {
	return nil, command.ErrNoMessage
}

type discardWriter struct{}

func (discardWriter) Put(_, _ []byte)         {}
func (discardWriter) Insert(_, _ []byte)      {}
func (discardWriter) Delete([]byte)           {}
func (discardWriter) DeleteRange(_, _ []byte) {}

func do(t *testing.T, n *fakeNode, method, path string, set func(*http.Request)) (int, map[string]any) {
	t.Helper()
	r := httptest.NewRequest(method, "http://127.0.0.1:8161"+path, nil)
	r.Header.Set("Authorization", "Bearer t")
	if set != nil {
		set(r)
	}
	w := httptest.NewRecorder()
	timeout := testkit.Patience
	if n.hang {
		timeout = time.Millisecond
	}
	Handler(Config{Token: "t", Node: n, RequestTimeout: timeout}).ServeHTTP(w, r)
	body := map[string]any{}
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil && method != http.MethodHead {
		t.Fatalf("%s %s: %d: body %q isn't a JSON object: %v", method, path, w.Code, w.Body, err)
	}
	return w.Code, body
}

func TestStatusHasExactlyTheDocumentedFields(t *testing.T) {
	n := &fakeNode{status: adminapi.Status{
		Node: 1, Leader: 2, Role: "follower", Term: 3, AppliedIndex: 9, PID: 4, Version: "v1", Safety: "on", LagMillis: 7,
		Capacity: adminapi.Room{
			Cluster: "low", Disks: "ok", Memory: "low", MemoryUsed: 8, MemoryBudget: 10, Disk: "full",
			DiskFree: 1, DiskTotal: 2, DiskReserve: 3, DiskReserveHeld: true, Waiting: true,
		},
		Alarms: []string{"a"}, Scrub: adminapi.Scrub{Passes: 11, Bytes: 12, Corruption: "d"},
	}}
	code, body := do(t, n, "GET", "/api/v1/status", nil)
	got, _ := json.Marshal(body)
	const capacity = `{"cluster":"low","disk":"full","disk_free_bytes":1,"disk_reclaimable_bytes":0,` +
		`"disk_reserve_bytes":3,"disk_reserve_held":true,"disk_total_bytes":2,` +
		`"disk_waiting":true,"disks":"ok","memory":"low","memory_budget_bytes":10,"memory_used_bytes":8}`
	want := `{"alarms":["a"],"applied_index":9,"capacity":` + capacity +
		`,"lag_ms":7,"leader":2,"node":1,"pid":4,"role":"follower"` +
		`,"safety":"on","scrub":{"bytes":12,"corruption":"d","passes":11},"term":3,"version":"v1"}`
	if code != 200 || string(got) != want {
		t.Fatalf("%d %s\nwant 200 %s", code, got, want)
	}
}

func TestRoutesReturnTheRightStatusAndProposeTheRightCommand(t *testing.T) {
	notFound := command.Effect{Refusal: &command.Refusal{Condition: "amqp:not-found", Description: "no such queue"}}
	long := strings.Repeat("n", 256)
	for _, tc := range []struct {
		name, method, path string
		node               fakeNode
		code               int
		detail             string // a part of the error text
		proposes           command.Command
	}{
		{name: "live", method: "GET", path: "/livez", code: 200},
		{
			name: "not live", method: "GET", path: "/livez", node: fakeNode{live: errors.New("disk stuck")}, code: 503,
			detail: "disk stuck",
		},
		{name: "ready", method: "GET", path: "/readyz", code: 200},
		{name: "head", method: "HEAD", path: "/readyz", code: 200},
		{
			name: "not ready", method: "GET", path: "/readyz", node: fakeNode{ready: errors.New("no leader")}, code: 503,
			detail: "no leader",
		},
		{name: "standby", method: "GET", path: "/readyz?exclude=standby", node: fakeNode{service: ErrStandby}, code: 200},
		{
			name: "drained", method: "GET", path: "/readyz?exclude=standby",
			node: fakeNode{service: errors.New("drained")}, code: 503, detail: "drained",
		},
		{name: "excluded", method: "GET", path: "/readyz?exclude=replica", node: fakeNode{ready: errors.New("no leader")}, code: 200},
		{name: "no leader", method: "GET", path: "/readyz/leader", code: 503, detail: "isn't the leader"},
		{
			name: "starting", method: "GET", path: "/startupz", node: fakeNode{status: adminapi.Status{Role: "starting"}},
			code:   503,
			detail: "starting",
		},
		{
			name: "a name of dots", method: "PUT", path: adminapi.Path("queues", ".."), code: 201,
			proposes: &command.QueueCreate{Name: ".."},
		},
		{
			name: "create", method: "PUT", path: "/api/v1/queues/orders", code: 201,
			proposes: &command.QueueCreate{Name: "orders"},
		},
		{name: "create again", method: "PUT", path: "/api/v1/queues/orders", node: fakeNode{effect: command.Effect{Existed: true}}, code: 200},
		{
			name: "slash in the name", method: "PUT", path: "/api/v1/queues/a%2Fb", code: 201,
			proposes: &command.QueueCreate{Name: "a/b"},
		},
		{
			name: "delete", method: "DELETE", path: "/api/v1/queues/orders", code: 200,
			proposes: &command.QueueDelete{Name: "orders"},
		},
		{
			name: "delete unknown", method: "DELETE", path: "/api/v1/queues/x", node: fakeNode{effect: notFound}, code: 404,
			detail: "no such queue",
		},
		{
			name: "purge", method: "POST", path: "/api/v1/queues/orders/purge",
			node: fakeNode{effect: removedSeven}, code: 200, proposes: &command.QueuePurge{Name: "orders"},
		},
		{name: "purge by GET", method: "GET", path: "/api/v1/queues/orders/purge", code: 405, detail: "allowed: POST"},
		{name: "read unknown", method: "GET", path: "/api/v1/queues/x", code: 404, detail: "see oncemq queue ls"},
		{
			name: "read without quorum", method: "GET", path: "/api/v1/queues/x",
			node: fakeNode{err: errors.New("no quorum")}, code: 503, detail: "no quorum",
		},
		{
			name: "request that hangs", method: "PUT", path: "/api/v1/queues/x", node: fakeNode{hang: true}, code: 503,
			detail: "safe to retry",
		},
		{
			name: "reserved name", method: "PUT", path: "/api/v1/queues/$events.mine", code: 400,
			detail: "reserved for the broker",
		},
		{name: "long name", method: "PUT", path: "/api/v1/queues/" + long, code: 400, detail: "256 bytes"},
		{name: "control character", method: "PUT", path: "/api/v1/queues/a%0Ab", code: 400, detail: "control"},
		{name: "not UTF-8", method: "PUT", path: "/api/v1/queues/a%ff", code: 400, detail: "UTF-8"},
		{name: "unknown path", method: "GET", path: "/api/v2/status", code: 404, detail: "no such path"},
		{name: "wrong method", method: "POST", path: "/api/v1/queues/orders", code: 405, detail: "DELETE, GET, PUT"},
		{name: "no profiles without dev", method: "GET", path: "/debug/pprof/", code: 404, detail: "no such path"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			code, body := do(t, &tc.node, tc.method, tc.path, nil)
			if code != tc.code {
				t.Fatalf("status %d, want %d (%v)", code, tc.code, body)
			}
			detail, _ := body["detail"].(string)
			if (tc.detail != "") != (detail != "") || !strings.Contains(detail, tc.detail) {
				t.Errorf("error %q, want one that contains %q", detail, tc.detail)
			}
			if tc.code >= 400 && tc.code < 404 && tc.node.request != nil {
				t.Errorf("%T was proposed for a request that is refused", tc.node.request)
			}
			if tc.proposes != nil && string(command.Append(nil, tc.proposes)) != string(command.Append(nil, tc.node.request)) {
				t.Errorf("proposed %+v, want %+v", tc.node.request, tc.proposes)
			}
		})
	}
}

func TestReadQueue(t *testing.T) {
	_, body := do(t, &fakeNode{entries: []command.Command{&command.QueueCreate{Name: "q"}, &command.Publish{Address: "q", Message: []byte("abc")}}}, "GET", "/api/v1/queues/q", nil)
	if got, _ := json.Marshal(body); body["depth"] != 1.0 || body["bytes"] != 3.0 || body["kind"] != "queue" {
		t.Fatalf("got %s", got)
	}
}

// A web page must not reach the API through a browser, by DNS rebinding or a cross-site request.
func TestRebindingAndCrossSiteRequestsAreRefused(t *testing.T) {
	n := &fakeNode{}
	if code, _ := do(t, n, "GET", "/api/v1/status", func(r *http.Request) { r.Host = "evil.example:8161" }); code != 403 {
		t.Errorf("foreign host: %d, want 403", code)
	}
	cross := func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }
	if code, _ := do(t, n, "DELETE", "/api/v1/queues/orders", cross); code != 403 || n.request != nil {
		t.Errorf("cross-site delete: %d, proposed %v, want 403 and nothing", code, n.request)
	}
}

func TestListenRefusesOpenAddress(t *testing.T) {
	if s, err := Listen(Config{Addr: "0.0.0.0:0", Node: &fakeNode{}}); err == nil {
		s.listeners[0].Close()
		t.Fatal("listened on all addresses")
	}
}

func TestRunAnswersAndStops(t *testing.T) {
	routes := map[string]http.Handler{"POST /api/v1/bench/raw": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = writeJSON(w, http.StatusOK, map[string]int{"per_s": 1})
	})}
	s, err := Listen(Config{Addr: "127.0.0.1:0", Node: &fakeNode{}, Dev: true, Routes: routes})
	testkit.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	base := "http://" + s.Addr().String()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for path, method := range map[string]string{"/api/v1/status": "GET", "/debug/pprof/cmdline": "GET", "/api/v1/bench/raw": "POST"} {
		req, _ := http.NewRequestWithContext(ctx, method, base+path, nil)
		resp, err := client.Do(req)
		testkit.Must(t, err)
		io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if resp.StatusCode != 200 {
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
	cancel()
	testkit.Must(t, <-done)
}

func (*fakeNode) Heads() *state.HeadReader { return nil }

var removedSeven = command.Effect{Detail: command.Removed(7)}
