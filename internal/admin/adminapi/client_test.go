package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// Call decodes a success, turns an error response into a StatusError, limits the response's size, and stops
// waiting when ctx ends.
func TestCallDecodesResponsesAndHonoursItsContext(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("a body of type %q", r.Header.Get("Content-Type"))
		}
		w.WriteHeader(http.StatusCreated)
		_ = json.NewEncoder(w).Encode(Queue{Name: "q", Depth: 5})
	})
	mux.HandleFunc("/no", func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusConflict, "because")
	})
	mux.HandleFunc("/html", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", http.StatusBadGateway) })
	mux.HandleFunc("/long", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, maxResponse+1))
	})
	mux.HandleFunc("/hung", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	s := httptest.NewServer(mux)
	defer s.Close()
	addr := s.Listener.Addr().String()
	var q Queue
	if err := Call(t.Context(), addr, http.MethodPut, "/ok", map[string]int{"a": 1}, &q); err != nil || q.Depth != 5 {
		t.Errorf("%+v, %v", q, err)
	}
	for path, want := range map[string]StatusError{"/no": {409, "because"}, "/html": {502, "502 Bad Gateway"}} {
		body := (*StatusError)(nil)
		if err := Call(t.Context(), addr, http.MethodGet, path, nil, nil); !errors.As(err, &body) || *body != want {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}
	if err := Call(t.Context(), addr, http.MethodGet, "/long", nil, nil); err == nil || !strings.Contains(err.Error(), "more than") {
		t.Errorf("a long answer: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := Call(ctx, addr, http.MethodGet, "/hung", nil, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a hung node: %v", err)
	}
}

// refuse answers as a node does when a request fails.
func refuse(w http.ResponseWriter, code int, detail string) {
	w.Header().Set("Content-Type", ProblemType)
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(Problem{Title: http.StatusText(code), Status: code, Detail: detail})
}
