package admin

import (
	"fmt"
	"io"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// onBehalfOf returns a client whose requests go to routes without a socket, and carry the credentials of r. Each is
// authenticated, authorized and audited as if r's sender had made it, so the client can read nothing that the sender
// could not.
func onBehalfOf(r *http.Request, routes http.Handler) adminapi.Client {
	return adminapi.Client{Addr: "localhost", Transport: inProcess{routes, r}}
}

// inProcess is the transport of onBehalfOf.
type inProcess struct {
	routes http.Handler
	origin *http.Request
}

// RoundTrip returns when the handler has chosen a status. The body is streamed, because a batch of messages can be
// large. The handler ends with the request's context, or when the body is closed.
func (t inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.TLS = t.origin.TLS
	r.RemoteAddr = t.origin.RemoteAddr
	r.Host = t.origin.Host
	for _, name := range []string{"Authorization", "Cookie", CSRFHeader} {
		r.Header[name] = t.origin.Header[name]
	}
	body, pipe := io.Pipe()
	w := &pipedResponse{PipeWriter: pipe, header: http.Header{}, status: make(chan int, 1)}
	go func() {
		defer func() {
			// As in net/http, a panic ends the request and not the process. Handlers abort a stream this way.
			if cause := recover(); cause != nil {
				w.WriteHeader(http.StatusInternalServerError)
				pipe.CloseWithError(fmt.Errorf("reading %s failed: %v", r.URL.Path, cause))
			}
		}()
		t.routes.ServeHTTP(w, r)
		w.WriteHeader(http.StatusOK)
		pipe.CloseWithError(nil)
	}()
	status := <-w.status
	return &http.Response{StatusCode: status, Status: http.StatusText(status), Body: body}, nil
}

// pipedResponse is an http.ResponseWriter that passes on the status and the body, and drops the headers.
type pipedResponse struct {
	*io.PipeWriter
	header  http.Header
	status  chan int
	started bool
}

func (w *pipedResponse) Header() http.Header { return w.header }

func (w *pipedResponse) WriteHeader(status int) {
	if !w.started {
		w.started = true
		w.status <- status
	}
}

func (w *pipedResponse) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.PipeWriter.Write(p)
}
