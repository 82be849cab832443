package trace_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// broker is a real state behind the real admin API, in the test's goroutine. The user "billing" has a connection, and
// the user "reader" traces.
type broker struct {
	admin.Node // nil
	state      *statetest.Node
	t          *testing.T
	conn       command.ConnID
	links      uint32
	token      string
	timeout    time.Duration
	// reads counts the views and the keys that were read. beforeRead, if not nil, is called before each.
	reads      int
	beforeRead func()
}

// newBroker keeps history for the patterns.
func newBroker(t *testing.T, patterns ...string) *broker {
	b := &broker{state: statetest.New(command.Level), t: t, token: admin.NewToken("reader"), timeout: time.Hour}
	b.state.CacheBytes = 1
	b.state.Reload()
	for _, name := range []string{"billing", "reader"} {
		b.must(&command.UserPut{Rule: command.UserNew, Name: name})
	}
	b.grant("billing", command.AllPerms, "#")
	b.grant("reader", command.AllPerms, "#")
	opened := b.must(&command.ConnOpen{Local: 1, Principal: "billing", ContainerID: "app"})
	b.conn = opened[0].Detail.(*command.ConnOpened).Conn
	for _, pattern := range patterns {
		minute := command.PolicyValue{Setting: command.History, Number: 60_000}
		b.must(&command.PolicyPut{Pattern: pattern, Values: []command.PolicyValue{minute}})
	}
	return b
}

func (b *broker) accessOf(grants ...command.Grant) command.Access {
	return command.Access{Tokens: []command.APIToken{{Name: "test", Hash: sha256.Sum256([]byte(b.token))}}, Grants: grants}
}

func (b *broker) grant(user string, perms command.Permission, patterns ...string) {
	access := b.accessOf()
	for _, pattern := range patterns {
		access.Grants = append(access.Grants, command.Grant{Pattern: pattern, Perms: perms})
	}
	b.must(&command.AccessPut{Subject: command.Subject{Name: user}, Revision: command.AnyRevision, Access: access})
}

func (b *broker) must(c command.Command) []command.Effect {
	b.t.Helper()
	b.state.Now++
	effects := b.state.Apply(c)
	for b.state.Due() {
		effects = append(effects, b.state.Tick()...)
	}
	for _, e := range effects {
		if e.Refusal != nil {
			b.t.Fatalf("%+v: %+v", c, *e.Refusal)
		}
	}
	return effects
}

func (b *broker) message(to string, m *oncemq.Message) command.TxSend {
	encoded, err := m.MarshalBinary()
	testkit.Must(b.t, err)
	return command.TxSend{Address: to, Create: true, Message: encoded}
}

func (b *broker) commitSends(settles []command.TxSettle, sends ...command.TxSend) {
	b.must(&command.Commit{
		Conn: b.conn, Request: 1, Operations: -1, Counted: uint32(len(sends) + len(settles)), Sends: sends, Settles: settles,
	})
}

// commit settles deliveries, and sends messages that are given as ID@QUEUE.
func (b *broker) commit(settles []command.TxSettle, messages ...string) {
	var sends []command.TxSend
	for _, text := range messages {
		id, to, _ := strings.Cut(text, "@")
		sends = append(sends, b.message(to, &oncemq.Message{ID: id, Value: "body of " + id}))
	}
	b.commitSends(settles, sends...)
}

func (b *broker) attach(open *command.LinkOpen) uint32 {
	b.links++
	open.Conn, open.Link, open.Name, open.Create = b.conn, b.links, fmt.Sprint(b.links), true
	b.must(open)
	return b.links
}

// take receives the first n messages of a queue, and returns their acceptance.
func (b *broker) take(n uint32, queue string) []command.TxSettle {
	return b.takeFrom(n, b.attach(&command.LinkOpen{Address: queue}))
}

func (b *broker) takeFrom(n, link uint32) (settles []command.TxSettle) {
	for _, e := range b.must(&command.Allow{Conn: b.conn, Link: link, Messages: n, Bytes: 1 << 24}) {
		if e.Kind == command.EffectDeliver {
			accepted := command.Disposition{Outcome: command.Accepted}
			settles = append(settles, command.TxSettle{Link: link, Ref: e.Ref, Disposition: accepted})
		}
	}
	return settles
}

func (b *broker) reject(queue string) {
	d := b.take(1, queue)[0]
	b.must(&command.Settle{
		Conn: b.conn, Link: d.Link, Refs: []command.DeliveryRef{d.Ref},
		Disposition: command.Disposition{Outcome: command.Rejected},
	})
}

// get makes a request as the reader.
func (b *broker) get(path string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, nil)
	r.Header.Set("Authorization", "Bearer "+b.token)
	w := httptest.NewRecorder()
	admin.Handler(admin.Config{Node: b, Codec: diagnose.Service{}, RequestTimeout: b.timeout}).ServeHTTP(w, r)
	return w
}

// request returns the last line of the response. query is an ID, and perhaps further parameters.
func (b *broker) request(query string) (last adminapi.ChainLine) {
	b.t.Helper()
	w := b.get("/api/v1/trace/chain?message-id=" + query)
	if w.Code != http.StatusOK {
		b.t.Fatalf("%s: %s", query, w.Body)
	}
	for line := range bytes.Lines(w.Body.Bytes()) {
		testkit.Must(b.t, json.Unmarshal(line, &last))
	}
	return last
}

// outline has a line for each step, with a dot for each level.
func outline(chain *trace.Chain) string {
	var lines []string
	for _, s := range chain.Steps {
		line := strings.Repeat(". ", s.Depth) + s.Message.Label() + " " + s.State
		if s.Missing > 0 {
			line += fmt.Sprint(", missing ", s.Missing)
		}
		if len(s.ConsumedWith) > 0 {
			line += fmt.Sprint(", with ", len(s.ConsumedWith))
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func (b *broker) want(query string, lines ...string) *trace.Chain {
	b.t.Helper()
	chain := b.request(query).Chain
	if got, want := outline(chain), strings.Join(lines, "\n"); got != want {
		b.t.Fatalf("the trace of %s is\n%s\nwant\n%s", query, got, want)
	}
	return chain
}

func (b *broker) countRead() {
	b.reads++
	if b.beforeRead != nil {
		b.beforeRead()
	}
}

func (b *broker) Read(ctx context.Context, fn func(*state.View)) error { return b.ReadStale(ctx, fn) }

func (b *broker) ReadStale(_ context.Context, fn func(*state.View)) error {
	b.countRead()
	fn(&b.state.Machine.View)
	return nil
}

func (b *broker) Heads() *state.HeadReader {
	get := b.state.Heads().Get
	return &state.HeadReader{Get: func(key, dst []byte) ([]byte, bool, error) {
		b.countRead()
		return get(key, dst)
	}}
}

func (b *broker) Message(dst []byte, inc command.Incarnation, position uint64) ([]byte, error) {
	b.countRead()
	return b.state.Message(dst, inc, position)
}

func (b *broker) ClusterTime(t time.Time) time.Time { return t }
