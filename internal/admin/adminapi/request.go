package adminapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/transport/tlsconn"
)

// ErrMayHaveApplied is wrapped by the error of a change that was sent but not answered, and is not safe to repeat.
var ErrMayHaveApplied = errors.New("the request may have taken effect: check before you repeat it")

// EscapedColon stands for a colon in the name of HTTP Basic, which cannot have one.
const EscapedColon = "%3A"

// open makes one request to c.Addr. Errors of the connection, also while the body is read, are a *url.Error.
func (c Client) open(ctx context.Context, method, path string, body any) (*http.Response, error) {
	if err := c.refuseOldNode(ctx, path); err != nil {
		return nil, err
	}
	var connected atomic.Bool
	ctx, cancel := context.WithCancelCause(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}))
	req, err := c.newRequest(ctx, method, path, body)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	x := &exchange{client: c, req: req, cancel: cancel, connected: &connected}
	var resp *http.Response
	if err := x.await(func() (err error) {
		// No proxy and no redirect, because the request carries secrets. Without keep-alive, the transport never
		// repeats a request by itself, and no connection is kept to a process that is about to be killed.
		transport := c.Transport
		if transport == nil {
			transport = &http.Transport{DisableKeepAlives: true, TLSClientConfig: c.TLS}
		}
		resp, err = transport.RoundTrip(req)
		return tlsconn.Explain(err)
	}); err != nil {
		cancel(nil)
		return nil, err
	}
	x.body, resp.Body = resp.Body, x
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }() // it is only read
	return nil, &StatusError{Code: resp.StatusCode, Text: cmp.Or(reasonOf(resp), resp.Status)}
}

// refuseOldNode applies Client.Recent before a request for path, because an old node would ignore some parameters. It
// asks for a path that v0.9.0 has added. That needs no permission, and also works if the node's build names no version.
func (c Client) refuseOldNode(ctx context.Context, path string) error {
	recent := c.Recent
	if recent == nil || !strings.HasPrefix(path, Path()) {
		return nil
	}
	if _, asked := recent.Load(c.Addr); asked {
		return nil
	}
	c.Recent = nil
	_, err := c.callOnce(ctx, http.MethodOptions, ListDeadLetterTargets().request.path, nil, nil)
	switch StatusOf(err) {
	case http.StatusNotFound:
		return fmt.Errorf("%s is not a node of v0.9.0 or later: upgrade it first, or use its own oncemq", c.Addr)
	case 0:
		return err
	}
	recent.Store(c.Addr, true)
	return nil
}

// reasonOf reads why a request failed from its response, or returns "".
func reasonOf(resp *http.Response) string {
	plain := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain")
	if plain && resp.StatusCode == http.StatusBadRequest { // a node's other ports refuse HTTP in this form
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 200))
		line, _, _ := strings.Cut(string(text), "\n")
		return strings.TrimSuffix(resp.Status+": "+strings.TrimSpace(line), ": ")
	}
	var body Problem
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(&body)
	return body.Detail
}

func (c Client) newRequest(ctx context.Context, method, path string, body any) (*http.Request, error) {
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.url()+path, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, c.Header)
	if body != nil {
		req.Header.Set("Content-Type", JSONType)
	}
	if c.User != "" {
		req.SetBasicAuth(strings.ReplaceAll(c.User, ":", EscapedColon), string(c.Token))
	} else if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+string(c.Token))
	}
	return req, nil
}

func (c Client) url() string {
	if c.TLS != nil {
		return "https://" + c.Addr
	}
	return "http://" + c.Addr
}

func (c Client) waitFor(who string) (end func()) {
	if c.Waiting == nil {
		return func() {}
	}
	return c.Waiting(who)
}

// exchange is one request in flight. As the response's body, it applies Client.Timeout to each read.
type exchange struct {
	client Client
	req    *http.Request
	cancel context.CancelCauseFunc
	// connected is set before the first byte of the request is written.
	connected *atomic.Bool
	body      io.ReadCloser
}

// silenceError is the cause of a request that Client.Timeout ended.
type silenceError time.Duration

func (e silenceError) Error() string { return fmt.Sprintf("no answer for %v", time.Duration(e)) }
func (silenceError) Unwrap() error   { return context.DeadlineExceeded }

// await runs a step that waits for the node.
func (x *exchange) await(step func() error) error {
	c := &x.client
	defer c.waitFor(c.Addr)()
	if c.Timeout != 0 {
		defer time.AfterFunc(c.Timeout, func() { x.cancel(silenceError(c.Timeout)) }).Stop()
	}
	err := step()
	if err == nil || (x.body != nil && err == io.EOF) { //nolint:errorlint // a reader returns io.EOF itself
		return err
	}
	if ctx := x.req.Context(); ctx.Err() != nil {
		if err = context.Cause(ctx); !errors.As(err, new(silenceError)) {
			err = ctx.Err()
		}
	}
	err = &url.Error{Op: "admin API", URL: c.url(), Err: err}
	if x.connected.Load() && !c.repeatable(x.req.Method) {
		return fmt.Errorf("%w; %w", err, ErrMayHaveApplied)
	}
	return err
}

// Read implements io.Reader.
func (x *exchange) Read(p []byte) (n int, err error) {
	err = x.await(func() (err error) {
		n, err = x.body.Read(p)
		return err
	})
	return n, err
}

// Close implements io.Closer.
func (x *exchange) Close() error {
	defer x.cancel(nil)
	return x.body.Close()
}
