package adminapi

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// maxResponse is the size limit of a JSON response, in bytes.
const maxResponse = 32 << 20

// StatusError is an error response of the admin API.
type StatusError struct {
	// Code is the HTTP status.
	Code int
	// Text is the node's explanation, or the status text if it gave none.
	Text string
}

// Error returns Text.
func (e *StatusError) Error() string { return e.Text }

// StatusOf returns the HTTP status in err, or 0 if err is not a node's response.
func StatusOf(err error) int {
	if body, ok := errors.AsType[*StatusError](err); ok {
		return body.Code
	}
	return 0
}

// Client calls the admin API of one node, or of several with Failover. It is safe for concurrent use. An error
// response becomes a *StatusError, and a connection failure wraps a *url.Error.
type Client struct {
	// Addr is host:port; TLS is nil for plaintext.
	Addr  string
	TLS   *tls.Config
	Token auth.Password
	// User, if not empty, makes Token the password of that user.
	User string
	// Failover, if not nil, chooses the node for each request, in place of the four fields above.
	Failover *Failover
	// Timeout is how long a node may be silent, before its answer or in the middle of it; 0 means no limit.
	Timeout time.Duration
	// Waiting, if not nil, is called whenever the client begins to wait for a node. The function that it returns is
	// called when that wait is over.
	Waiting func(who string) (end func())
	// Header is added to each request.
	Header http.Header
	// Recent, if not nil, makes the client refuse a node that is older than v0.9.0. It collects the addresses of the
	// others, so that each is asked once.
	Recent *sync.Map

	// Transport, if not nil, replaces the network.
	Transport http.RoundTripper
}

// Path escapes the parts and joins them to a path of the API.
func Path(parts ...string) string {
	path := "/api/v1"
	for _, part := range parts {
		if part = url.PathEscape(part); part == "." || part == ".." {
			part = "%2E" + part[1:]
		}
		path += "/" + part
	}
	return path
}

// Open sends a request, with body as JSON unless it is nil. The caller must close the response's body.
func (c Client) Open(ctx context.Context, method, path string, body any) (resp *http.Response, err error) {
	err = c.onAnyNode(ctx, method, path, func(node Client) (err error) {
		resp, err = node.open(ctx, method, path, body)
		return err
	})
	return resp, err
}

// Call sends a request like Open, and decodes the JSON response into answer unless that is nil. Numbers in
// untyped values become json.Number.
func (c Client) Call(ctx context.Context, method, path string, body, answer any) error {
	_, err := c.call(ctx, method, path, body, answer)
	return err
}

func (c Client) call(ctx context.Context, method, path string, body, answer any) (tag string, err error) {
	err = c.onAnyNode(ctx, method, path, func(node Client) (err error) {
		tag, err = node.callOnce(ctx, method, path, body, answer)
		return err
	})
	return tag, err
}

func (c Client) callOnce(ctx context.Context, method, path string, body, answer any) (tag string, err error) {
	resp, err := c.open(ctx, method, path, body)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }() // it is only read
	bounded := http.MaxBytesReader(nil, resp.Body, maxResponse)
	d := json.NewDecoder(bounded)
	d.UseNumber()
	if answer != nil {
		err = d.Decode(answer)
	} else {
		_, err = io.Copy(io.Discard, bounded)
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		err = fmt.Errorf("admin API at %s: the response has more than %d bytes", c.Addr, maxResponse)
	}
	return resp.Header.Get("ETag"), err
}

// Call is Client.Call for a node that requires no token.
func Call(ctx context.Context, addr, method, path string, body, answer any) error {
	return Client{Addr: addr}.Call(ctx, method, path, body, answer)
}

// OnlyNew returns a client whose PUTs fail with 412 if the object exists.
func (c Client) OnlyNew() Client {
	c.Header = http.Header{"If-None-Match": {"*"}}
	return c
}
