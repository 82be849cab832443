package adminapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// Endpoint is the admin API of one node. Its fields are as in [Client].
type Endpoint struct {
	Addr  string
	TLS   *tls.Config
	Token auth.Password
	User  string
}

// Failover lets a [Client] use any of several nodes of one cluster. It is safe for concurrent use, and must not be
// copied.
//
// Before the first request it probes the nodes in order and picks one that is ready, so that a change is not sent to a
// node that hangs or has lost its quorum. It stays with that node until a request fails. It then repeats the request on
// another node only if that is harmless: see [repeatable].
type Failover struct {
	// Nodes are in order of preference.
	Nodes []Endpoint
	// HeadStart is how long a node has to answer its probe before the next one is probed too; 0 means 500 ms.
	HeadStart time.Duration
	// Moved, if not nil, is told when a node is picked because others have failed.
	Moved func(to string, why error)

	mu      sync.Mutex
	current *Endpoint
}

// UnreachableError reports that no node of a [Failover] answered. It has the error of each, in order.
type UnreachableError []error

// Error lists the errors.
func (e UnreachableError) Error() string { return "no node answers: " + listed(e) }

// Unwrap returns the errors.
func (e UnreachableError) Unwrap() []error { return e }

func listed(errs []error) string {
	var texts []string
	for _, err := range errs {
		if err != nil {
			texts = append(texts, err.Error())
		}
	}
	return strings.Join(texts, "; ")
}

// Addrs returns the addresses of the nodes that c may use, in order.
func (c Client) Addrs() []string {
	if c.Failover == nil {
		return []string{c.Addr}
	}
	var addrs []string
	for _, node := range c.Failover.Nodes {
		addrs = append(addrs, node.Addr)
	}
	return addrs
}

// Current returns the address of the node that c is using, or "" if its Failover has yet to pick one.
func (c Client) Current() string {
	if c.Failover == nil {
		return c.Addr
	}
	if node := c.Failover.currentNode(); node != nil {
		return node.Addr
	}
	return ""
}

// at returns a client that uses only the given node.
func (c Client) at(node *Endpoint) Client {
	c.Addr = node.Addr
	c.TLS = node.TLS
	c.Token = node.Token
	c.User = node.User
	c.Failover = nil
	return c
}

// changesOneNode reports whether a request changes the node that receives it, rather than the cluster. Such a
// request must not fail over.
func changesOneNode(method, path string) bool {
	return method != http.MethodGet && (strings.HasPrefix(path, Path("node")+"/") || path == Path("reload"))
}

// repeatable reports whether a request may be sent again although it may have been applied. A repeated DELETE or
// conditional PUT would report failure for a change that succeeded, and a repeated POST would act twice.
func (c Client) repeatable(method string) bool {
	conditional := c.Header.Get("If-Match") != "" || c.Header.Get("If-None-Match") != ""
	reads := method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
	return reads || (method == http.MethodPut && !conditional)
}

// onAnyNode calls try with a client of one node, and again with others for as long as that is safe and useful.
func (c Client) onAnyNode(ctx context.Context, method, path string, try func(Client) error) error {
	f := c.Failover
	switch {
	case f == nil:
		return try(c)
	case changesOneNode(method, path):
		return try(c.at(&f.Nodes[0]))
	}
	failed := make([]error, len(f.Nodes))
	for last := error(nil); ; {
		// After a 503, only a ready node is worth trying: another unready one would be just as slow to fail.
		i, err := f.pick(ctx, c, failed, StatusOf(last) != 0)
		if err != nil && StatusOf(last) != 0 && ctx.Err() == nil {
			return last
		} else if err != nil {
			return err
		}
		last = try(c.at(&f.Nodes[i]))
		_, broken := errors.AsType[*url.Error](last)
		unavailable := StatusOf(last) == http.StatusServiceUnavailable
		answered := !broken && !unavailable
		if answered || ctx.Err() != nil {
			return last
		}
		f.setCurrent(nil)
		if errors.Is(last, ErrMayHaveApplied) || (unavailable && !c.repeatable(method)) {
			return last
		}
		failed[i] = last
		if unavailable {
			failed[i] = fmt.Errorf("%s: %w", f.Nodes[i].Addr, last)
		}
	}
}

func (f *Failover) setCurrent(node *Endpoint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current = node
}

func (f *Failover) currentNode() *Endpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// pick returns the index of the node to use, among those that have not failed.
func (f *Failover) pick(ctx context.Context, c Client, failed []error, onlyReady bool) (int, error) {
	current := f.currentNode()
	var candidates []int
	for i := range f.Nodes {
		if failed[i] != nil {
			continue
		}
		if current == &f.Nodes[i] {
			return i, nil
		}
		candidates = append(candidates, i)
	}
	reasons := slices.Clone(failed)
	end := c.waitFor("a node")
	best := f.probe(ctx, c, candidates, reasons)
	end()
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if best < 0 || (onlyReady && reasons[best] != nil) {
		return 0, UnreachableError(reasons)
	}
	f.setCurrent(&f.Nodes[best])
	if why := listed(reasons[:best]); why != "" && f.Moved != nil {
		f.Moved(f.Nodes[best].Addr, errors.New(why))
	}
	return best, nil
}

// probeTimeout is how long a node has to answer a probe.
const probeTimeout = 5 * time.Second

// probe returns the first candidate that answers that it is ready, else the first that answers at all, else -1. It
// records in reasons why each node that it probed is not ready.
func (f *Failover) probe(ctx context.Context, c Client, candidates []int, reasons []error) (best int) {
	type result struct {
		node int
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	var probing sync.WaitGroup
	defer probing.Wait()
	defer cancel()
	if c.Timeout == 0 || c.Timeout > probeTimeout {
		c.Timeout = probeTimeout
	}
	c.Header, c.Waiting = nil, nil
	results, headStart := make(chan result, len(candidates)), f.HeadStart
	if headStart == 0 {
		headStart = 500 * time.Millisecond
	}
	best = -1
	for pending := 0; pending > 0 || len(candidates) > 0; {
		if len(candidates) > 0 {
			i := candidates[0]
			candidates = candidates[1:]
			pending++
			reasons[i] = fmt.Errorf("%s is silent", f.Nodes[i].Addr)
			probing.Go(func() { results <- result{i, CheckReady().Run(ctx, c.at(&f.Nodes[i]))} })
		}
		select {
		case r := <-results:
			pending--
			reasons[r.node] = r.err
			switch {
			case r.err == nil:
				return r.node
			case StatusOf(r.err) == http.StatusServiceUnavailable:
				reasons[r.node] = fmt.Errorf("%s is not ready", f.Nodes[r.node].Addr)
				if best < 0 || r.node < best {
					best = r.node
				}
			case StatusOf(r.err) != 0:
				reasons[r.node] = fmt.Errorf("%s is not an admin API: %w", f.Nodes[r.node].Addr, r.err)
			}
		case <-time.After(headStart):
			if len(candidates) == 0 && best >= 0 {
				return best
			}
		}
	}
	return best
}
