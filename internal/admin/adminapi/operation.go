package adminapi

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
)

// Request is a call of one operation, whose answer is an Out. reads.go and changes.go have a function for each
// operation, which returns its Request or [Listing]. A Request is a value: its methods do not change it.
type Request[Out any] struct {
	method, path string
	query        url.Values
	body         any
}

// Stream is the answer of an operation that does not send one JSON value. Read it with [Request.Open].
type Stream struct{}

func request[Out any](method, path string, body any) Request[Out] {
	return Request[Out]{method: method, path: path, body: body}
}

// With returns the request with more query parameters.
func (r Request[Out]) With(parameters ...Parameter) Request[Out] {
	query := url.Values{}
	maps.Copy(query, r.query)
	for _, p := range parameters {
		if p.name != "" {
			query[p.name] = append(slices.Clip(query[p.name]), p.value)
		}
	}
	r.query = query
	return r
}

// target returns the path with the query.
func (r Request[Out]) target() string {
	if len(r.query) == 0 {
		return r.path
	}
	return r.path + "?" + r.query.Encode()
}

// Do sends the request, and returns the answer. Errors are as for [Client].
func (r Request[Out]) Do(ctx context.Context, to Source) (answer Out, err error) {
	err = to.Call(ctx, r.method, r.target(), r.body, &answer)
	return answer, err
}

// Run sends the request, and discards the answer.
func (r Request[Out]) Run(ctx context.Context, to Source) error {
	return to.Call(ctx, r.method, r.target(), r.body, nil)
}

// Open sends the request, and returns the response, whose body the caller must close.
func (r Request[Out]) Open(ctx context.Context, to Client) (*http.Response, error) {
	return to.Open(ctx, r.method, r.target(), r.body)
}

// IfUnchanged reads an object into now. It returns a client whose changes fail with 412 unless the object is still the
// same.
func (r Request[Out]) IfUnchanged(ctx context.Context, c Client, now *Out) (Client, error) {
	tag, err := c.call(ctx, r.method, r.target(), nil, now)
	c.Header = http.Header{"If-Match": {tag}}
	return c, err
}

// IfUnchangedOrAbsent is IfUnchanged for an object that need not exist. If it does not, now stays as it is, and the
// client's changes fail with 412 if it exists by then.
func (r Request[Out]) IfUnchangedOrAbsent(ctx context.Context, c Client, now *Out) (Client, error) {
	guarded, err := r.IfUnchanged(ctx, c, now)
	if StatusOf(err) == http.StatusNotFound {
		return c.OnlyNew(), nil
	}
	return guarded, err
}
