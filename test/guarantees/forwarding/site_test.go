package forwarding

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// must and check end a chain at an error. runChain reports it.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// site is a cluster of one node.
type site struct {
	name, addr string
	api        adminapi.Client
	client     *oncemq.Client
}

func startSite(t *testing.T, name string) *site {
	c := cluster.Start(t, 1)
	node := c.Nodes[0]
	client := c.Dial(c.URLs(), &oncemq.Config{Failover: oncemq.Failover{Silence: testkit.Patience}})
	return &site{name: name, addr: node.AMQP, api: adminapi.Client{Addr: node.Admin}, client: client}
}

// web keeps its connections, unlike an adminapi.Client, because a chain makes dozens of requests.
var web = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: workers}}

// request returns the status and the body of the admin API's answer. body may be nil.
func (s *site) request(ctx context.Context, method, path string, body any) (int, []byte) {
	var text []byte
	if body != nil {
		text = must(json.Marshal(body))
	}
	r := must(http.NewRequestWithContext(ctx, method, "http://"+s.api.Addr+path, bytes.NewReader(text)))
	r.Header.Set("Content-Type", "application/json")
	answer := must(web.Do(r))
	text = must(io.ReadAll(answer.Body))
	check(answer.Body.Close())
	return answer.StatusCode, text
}

// call makes a request that must succeed.
func (s *site) call(ctx context.Context, method string, body any, path ...string) []byte {
	status, text := s.request(ctx, method, adminapi.Path(path...), body)
	if status >= http.StatusMultipleChoices {
		panic(fmt.Sprintf("%s %s: %s", method, path, text))
	}
	return text
}

// place is a queue of a site.
type place struct {
	*site
	queue string
}

func (p place) String() string { return p.queue + "@" + p.name }

// seenFrom returns the place as an end of a bridge that runs on s.
func (p place) seenFrom(s *site) string {
	if p.site == s {
		return p.queue
	}
	return "amqp://" + p.addr + "/" + p.queue
}

func (p place) browse(ctx context.Context) (messages []adminapi.Message, incarnation uint64) {
	for text := range bytes.Lines(p.call(ctx, "GET", nil, "queues", p.queue, "messages")) {
		var line struct {
			adminapi.Message
			adminapi.Slice
		}
		check(json.Unmarshal(text, &line))
		incarnation = line.Incarnation // only the last line has it
		if incarnation == 0 {
			messages = append(messages, line.Message)
		}
	}
	return messages, incarnation
}

func (p place) purge(ctx context.Context) { p.call(ctx, "POST", nil, "queues", p.queue, "purge") }

// setPolicy gives the queue a policy until the result is called.
func (p place) setPolicy(ctx context.Context, settings adminapi.Settings) (remove func()) {
	p.call(ctx, "PUT", settings, "policies", p.queue)
	return func() {
		if settings["history"] != nil { // records are dropped only on request
			p.call(ctx, "PUT", adminapi.Settings{"history": 0}, "policies", p.queue)
		}
		p.call(ctx, "DELETE", nil, "policies", p.queue)
	}
}

// consume passes the next message to settle, with the Go client.
func (p place) consume(ctx context.Context, settle func(*oncemq.Delivery) error) *oncemq.Delivery {
	session := must(p.client.OpenSession(ctx, nil))
	d := must(must(session.NewReceiver(ctx, p.queue, &oncemq.ReceiverOptions{Prefetch: 1})).Receive(ctx))
	check(settle(d))
	check(session.Close(ctx))
	return d
}
