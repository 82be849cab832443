package adminapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// mockNodes are admin APIs with set behaviours. They record every request but the probes.
type mockNodes struct {
	Client
	mu   sync.Mutex
	seen []string
}

// startMocks starts a node for each word: ok, dead (refuses connections), frozen (never answers), unready (has no
// quorum), crashes (is ready, but dies on a request) or fails (is ready, but answers a request with 503).
func startMocks(t *testing.T, behaviours string) *mockNodes {
	m := &mockNodes{Client: Client{Failover: &Failover{HeadStart: time.Hour}}}
	for i, behaviour := range strings.Fields(behaviours) {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			probe := r.URL.Path == "/readyz"
			if !probe {
				m.mu.Lock()
				m.seen = append(m.seen, fmt.Sprint(i+1))
				m.mu.Unlock()
			}
			switch {
			case behaviour == "frozen":
				<-r.Context().Done()
			case behaviour == "unready", behaviour == "fails" && !probe:
				refuse(w, http.StatusServiceUnavailable, "no quorum")
			case behaviour == "crashes" && !probe:
				panic(http.ErrAbortHandler)
			}
		}))
		t.Cleanup(s.Close)
		addr := s.Listener.Addr().String()
		switch behaviour {
		case "dead":
			addr = "127.0.0.1:0" // a closed port could be reused by another test
		case "frozen":
			m.Failover.HeadStart = time.Millisecond
		}
		m.Failover.Nodes = append(m.Failover.Nodes, Endpoint{Addr: addr})
	}
	return m
}

func (m *mockNodes) reached() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.seen, " ")
}

func TestFailoverRepeatsOnlyWhatIsHarmless(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ nodes, request, reached, err string }{
		{"ok ok", "POST /x", "1", ""},
		{"dead ok", "POST /x", "2", ""},
		{"dead dead ok", "DELETE /x", "3", ""},
		{"frozen ok", "POST /x", "2", ""},
		{"unready ok", "POST /x", "2", ""},
		{"crashes ok", "GET /x", "1 2", ""},
		{"crashes ok", "PUT /x", "1 2", ""},
		{"fails ok", "GET /x", "1 2", ""},
		{"crashes ok", "POST /x", "1", "may have taken effect"},
		{"crashes ok", "DELETE /x", "1", "may have taken effect"},
		{"crashes ok", "PUT /x only-new", "1", "may have taken effect"},
		{"fails ok", "POST /x", "1", "no quorum"},
		{"dead unready unready", "GET /x", "2", "no quorum"},
		{"dead dead", "POST /x", "", "no node answers"},
		{"crashes crashes", "GET /x", "1 2", "no node answers"},
		{"dead ok", "POST /api/v1/node/drain", "", "admin API"},
		{"dead ok", "POST /api/v1/reload", "", "admin API"},
		{"unready ok", "POST /api/v1/node/undrain", "1", "no quorum"},
	} {
		m, words := startMocks(t, tc.nodes), strings.Fields(tc.request)
		c := m.Client
		if slices.Contains(words, "only-new") {
			c = c.OnlyNew()
		}
		err := c.Call(t.Context(), words[0], words[1], nil, nil)
		if m.reached() != tc.reached || (err == nil) != (tc.err == "") || !strings.Contains(fmt.Sprint(err), tc.err) {
			t.Errorf("%s at %q: reached %q with error %v; want %q and %q",
				tc.request, tc.nodes, m.reached(), err, tc.reached, tc.err)
		}
		if errors.Is(err, ErrMayHaveApplied) != strings.Contains(tc.err, "may have") {
			t.Errorf("%s at %q: %v misstates whether it may have been applied", tc.request, tc.nodes, err)
		}
	}
}

func TestFailoverStaysWithTheNodeThatAnswers(t *testing.T) {
	t.Parallel()
	m, moves := startMocks(t, "crashes ok"), 0
	m.Failover.Moved = func(string, error) { moves++ }
	for range 3 {
		testkit.Must(t, m.Call(t.Context(), http.MethodGet, "/x", nil, nil))
	}
	if m.reached() != "1 2 2 2" || moves != 1 {
		t.Errorf("reached %q and reported %d moves", m.reached(), moves)
	}
}

func TestBrowseContinuesOnAnotherNodeWithoutRepeats(t *testing.T) {
	t.Parallel()
	f := &Failover{HeadStart: time.Hour}
	for _, rest := range []map[string]string{{"0": `{"position":1}`}, {"1": `{"position":2}{"incarnation":7}`}} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			text := rest[r.FormValue("after")]
			// the first response is cut short
			w.Header().Set("Content-Length", fmt.Sprint(len(text)+strings.Count(text, ":1}")))
			_, _ = io.WriteString(w, text)
		}))
		defer s.Close()
		f.Nodes = append(f.Nodes, Endpoint{Addr: s.Listener.Addr().String()})
	}
	var positions []uint64
	slice, err := Client{Failover: f}.Browse(t.Context(), Browse{Queue: "q"}, func(m *Message) error {
		positions = append(positions, m.Position)
		return nil
	})
	if err != nil || slice.Incarnation != 7 || !slices.Equal(positions, []uint64{1, 2}) {
		t.Errorf("got positions %v, %+v, %v", positions, slice, err)
	}
}

func TestStreamEndsWhenTheNodeFallsSilent(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer s.Close()
	open := 0
	c := Client{Addr: s.Listener.Addr().String(), Timeout: 50 * time.Millisecond}
	c.Waiting = func(string) func() { open++; return func() { open-- } }
	_, err := c.Browse(t.Context(), Browse{Queue: "q"}, nil)
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no answer for 50ms") || open != 0 {
		t.Errorf("got %v, with %d waits not ended", err, open)
	}
}
