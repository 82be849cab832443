package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/console"
)

// page serves the demo's live page.
type page struct {
	demo     *Demo
	listener net.Listener
	// asked is when a visitor last asked for the state, in nanoseconds since the start of the demo; 0 means never.
	asked   atomic.Int64
	verdict atomic.Pointer[pageVerdict]

	mu   sync.Mutex
	last map[int]adminapi.Status // the last status of each node, shown while it does not answer
}

// pageState is the answer of GET /state. Times are milliseconds.
type pageState struct {
	pageTimeline
	Now        int64        `json:"now"`
	Remaining  int64        `json:"remaining"`
	Running    bool         `json:"running"`
	Automatic  bool         `json:"automatic"`
	Waiting    faultRequest `json:"waiting"`
	SafetyOff  bool         `json:"safety_off"`
	Nodes      []pageNode   `json:"nodes"`
	Sent       int          `json:"sent"`
	Committed  int          `json:"committed"`
	Lost       int          `json:"lost"`
	Duplicated int          `json:"duplicated"`
	Faults     int64        `json:"faults"`
	Failover   int64        `json:"failover"`
	Verdict    *pageVerdict `json:"verdict"`
}

type pageNode struct {
	ID  int `json:"id"`
	PID int `json:"pid"`
	// Fault is what the demo is doing to the node, or empty.
	Fault   string `json:"fault"`
	Leader  bool   `json:"leader"`
	Term    uint64 `json:"term"`
	Applied uint64 `json:"applied"`
	Workers int    `json:"workers"`
	Admin   string `json:"admin"`
}

type pageVerdict struct {
	Passed bool   `json:"passed"`
	Result Result `json:"result"`
}

// listenPage binds the page's address. It must be on loopback, because every visitor can kill the nodes.
func listenPage(d *Demo) (*page, error) {
	l, err := net.Listen("tcp", d.cfg.Page)
	if err != nil {
		return nil, fmt.Errorf("%w: --page %q: %w", ErrConfig, d.cfg.Page, err)
	}
	if address, ok := l.Addr().(*net.TCPAddr); !ok || !address.IP.IsLoopback() {
		_ = l.Close() // it was never used
		return nil, fmt.Errorf("%w: --page %q: allowed: a loopback address such as 127.0.0.1:8160, or off",
			ErrConfig, d.cfg.Page)
	}
	return &page{demo: d, listener: l, last: map[int]adminapi.Status{}}, nil
}

func (p *page) url() string { return "http://" + p.listener.Addr().String() + "/" }

// serve answers requests and takes samples until stop is called.
func (p *page) serve(ctx context.Context) (stop func()) {
	mux := http.NewServeMux()
	mux.Handle("GET /", console.DemoHandler())
	mux.HandleFunc("GET /state", p.showState)
	mux.HandleFunc("GET /trace", p.traceOrder)
	mux.HandleFunc("POST /nodes/{node}/{fault}", p.control(p.askFault))
	mux.HandleFunc("POST /automatic/{on}", p.control(func(r *http.Request, s *settings) error {
		s.automatic = r.PathValue("on") == "true"
		return nil
	}))
	mux.HandleFunc("POST /extend", p.control(func(_ *http.Request, s *settings) error {
		s.deadline, s.extended = s.deadline.Add(time.Minute), s.extended+time.Minute
		return nil
	}))
	server := &http.Server{Handler: admin.Guard(mux), ReadHeaderTimeout: 10 * time.Second}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(p.listener) }) // the demo goes on without its page
	running.Go(func() {
		for wait(ctx, sampleEvery) == nil {
			p.demo.timeline.sample(time.Since(p.demo.begun), p.demo.checker.Counts().Committed)
		}
	})
	running.Go(func() {
		for wait(ctx, time.Second) == nil {
			if p.watched() {
				p.demo.findMissing(ctx)
			}
		}
	})
	return func() {
		cancel()
		_ = server.Close() // as above
		running.Wait()
	}
}

func (p *page) watched() bool {
	asked := time.Duration(p.asked.Load())
	return asked != 0 && time.Since(p.demo.begun)-asked < 5*time.Second
}

// conclude publishes the verdict, and gives visitors time to fetch it before the process ends.
func (p *page) conclude(ctx context.Context, res Result, err error) {
	if err != nil && !errors.Is(err, ErrCheck) { // an interrupted run has no verdict
		return
	}
	p.verdict.Store(&pageVerdict{err == nil, res})
	if p.watched() {
		_ = wait(ctx, 2*time.Second) // an interrupt only ends the wait
	}
}

func (p *page) control(change func(*http.Request, *settings) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := p.demo.controls.request(func(s *settings) error { return change(r, s) }); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	}
}

// askFault queues a visitor's fault. It also ends the automatic faults, so that the visitor sees its effect
// alone.
func (p *page) askFault(r *http.Request, s *settings) error {
	node, _ := strconv.Atoi(r.PathValue("node")) // an error gives 0, which is refused below
	fault := r.PathValue("fault")
	switch {
	case node < 1 || node > len(p.demo.cluster.Nodes()):
		return fmt.Errorf("there is no node %.20q", r.PathValue("node"))
	case !slices.Contains([]string{faultKill, faultFreeze, faultIsolate}, fault):
		return fmt.Errorf("there is no fault %.20q", fault)
	case s.waiting != faultRequest{}:
		return errBusy
	}
	s.waiting, s.automatic = faultRequest{fault, node}, false
	return nil
}

func (p *page) showState(w http.ResponseWriter, r *http.Request) {
	d := p.demo
	p.asked.Store(int64(time.Since(d.begun)))
	timeline, faults := d.timeline.get()
	nodes := p.nodes(r.Context(), faults)
	c, s := d.checker.Counts(), d.controls.get()
	state := pageState{
		pageTimeline: timeline, Nodes: nodes, Now: time.Since(d.begun).Milliseconds(),
		Remaining: max(0, time.Until(s.deadline).Milliseconds()),
		Running:   s.running, Automatic: s.automatic, Waiting: s.waiting, SafetyOff: d.cfg.SafetyOff,
		Sent: c.Sent, Committed: c.Committed, Lost: c.Lost, Duplicated: c.Duplicated,
		Faults:   d.kills.Load() + d.pauses.Load() + d.isolations.Load(),
		Failover: d.watch.last().Milliseconds(), Verdict: p.verdict.Load(),
	}
	if v := state.Verdict; v != nil {
		state.Lost, state.Duplicated = v.Result.Lost, v.Result.Duplicated
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(state) // fails only if the visitor's connection is broken
}

// nodes polls the nodes that can answer. It shows a node as the leader only if it has the highest term and no
// fault.
func (p *page) nodes(ctx context.Context, faults map[int]string) (all []pageNode) {
	ctx, cancel := context.WithTimeout(ctx, sampleEvery)
	defer cancel()
	var polling sync.WaitGroup
	for _, n := range p.demo.cluster.Nodes() {
		if fault := faults[n.ID]; fault == faultKill || fault == faultFreeze {
			continue
		}
		polling.Go(func() {
			if status, err := n.Status(ctx); err == nil && status.AppliedIndex > 0 {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.last[n.ID] = status
			}
		})
	}
	polling.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	term := uint64(0)
	for _, status := range p.last {
		term = max(term, status.Term)
	}
	for _, n := range p.demo.cluster.Nodes() {
		s := p.last[n.ID]
		all = append(all, pageNode{
			ID: n.ID, PID: n.PID(), Fault: faults[n.ID], Leader: s.Role == "leader" && s.Term == term && faults[n.ID] == "",
			Term: s.Term, Applied: s.AppliedIndex, Workers: len(p.demo.workersOn(n)), Admin: n.Admin,
		})
	}
	return all
}
