package admin

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// maxAnswer bounds what is read of an answer.
const maxAnswer = 32 << 20

// StatusError is an answer of the admin API that isn't success.
type StatusError struct {
	// Code is the HTTP status.
	Code int
	// Text is what the node said, or the status in words.
	Text string
}

// Error is what the node said.
func (e *StatusError) Error() string { return e.Text }

// StatusOf is the HTTP status that err tells of; 0 where it isn't a node's answer.
func StatusOf(err error) int {
	if said, ok := errors.AsType[*StatusError](err); ok {
		return said.Code
	}
	return 0
}

// Client asks the admin API of one node, or of several with Failover. It is safe for concurrent use. Answers other
// than success are a *StatusError, and failures of the connection wrap a *url.Error.
type Client struct {
	// Addr is host:port; TLS is nil for plaintext.
	Addr  string
	TLS   *tls.Config
	Token auth.Password
	// Failover, if not nil, chooses the node for each request, in place of the three fields above.
	Failover *Failover
	// Timeout is how long a node may be silent, before its answer or in the middle of it; 0 means no limit.
	Timeout time.Duration
	// Waiting, if not nil, is called whenever the client begins to wait for a node. The function that it returns is
	// called when that wait is over.
	Waiting func(who string) (end func())
	// Header goes with each request.
	Header http.Header

	// transport, if not nil, replaces the network.
	transport http.RoundTripper
}

// Path is that of the API with these parts, which it escapes.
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

// Open makes a request, with body as JSON where it isn't nil. The caller closes the answer's body.
func (c Client) Open(ctx context.Context, method, path string, body any) (resp *http.Response, err error) {
	err = c.onAnyNode(ctx, method, path, func(node Client) (err error) {
		resp, err = node.open(ctx, method, path, body)
		return err
	})
	return resp, err
}

// Call is Open for an answer of JSON, which it decodes into answer where that isn't nil; numbers of no known type become json.Number.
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
	defer resp.Body.Close()
	bounded := http.MaxBytesReader(nil, resp.Body, maxAnswer)
	d := json.NewDecoder(bounded)
	if d.UseNumber(); answer != nil {
		err = d.Decode(answer)
	} else {
		_, err = io.Copy(io.Discard, bounded)
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		err = fmt.Errorf("admin API at %s: the response has more than %d bytes", c.Addr, maxAnswer)
	}
	return resp.Header.Get("ETag"), err
}

// Call is Client.Call for a node that asks for no token.
func Call(ctx context.Context, addr, method, path string, body, answer any) error {
	return Client{Addr: addr}.Call(ctx, method, path, body, answer)
}

// OnlyNew is c for PUTs that are to fail, with 412, where there is something.
func (c Client) OnlyNew() Client {
	c.Header = http.Header{"If-None-Match": {"*"}}
	return c
}

// Edit reads what is at a path into now, which stays as it is where there is nothing, and puts what edit makes of it in its place, unless somebody was faster (412).
func (c Client) Edit(ctx context.Context, path string, now any, edit func() (body any, err error)) error {
	tag, err := c.call(ctx, http.MethodGet, path, nil, now)
	if c.Header = (http.Header{"If-Match": {tag}}); StatusOf(err) == http.StatusNotFound {
		c = c.OnlyNew()
	} else if err != nil {
		return err
	}
	body, err := edit()
	if err != nil {
		return err
	}
	return c.Call(ctx, http.MethodPut, path, body, nil)
}

// List gets the items that stand under key at a path, page by page; where query has a limit, one page. total is how many there are.
func List[T any](
	ctx context.Context, c Source, path, key string, query url.Values,
) (all []T, total int, err error) {
	q := url.Values{"limit": {strconv.Itoa(MaxPage)}}
	maps.Copy(q, query)
	// A struct with the key in its tag has the answer decoded in one go.
	form := reflect.StructOf([]reflect.StructField{
		{Name: "Items", Type: reflect.TypeFor[[]T](), Tag: reflect.StructTag("json:" + strconv.Quote(key))},
		{Name: "Total", Type: reflect.TypeFor[int]()},
		{Name: "Next", Type: reflect.TypeFor[int]()},
	})
	for all = []T{}; ; {
		page := reflect.New(form).Elem()
		if err := c.Call(ctx, http.MethodGet, path+"?"+q.Encode(), nil, page.Addr().Interface()); err != nil {
			return nil, 0, err
		}
		all = append(all, page.Field(0).Interface().([]T)...)
		next := page.Field(2).Int()
		if next == 0 || query.Has("limit") {
			return all, int(page.Field(1).Int()), nil
		}
		q.Set("offset", strconv.FormatInt(next, 10))
	}
}
