package admin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/protocol/amqp/frontend"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// broker connects a real state machine to the real admin API and AMQP frontend, all in the test's goroutine.
// The user "team" reaches it through those two; the test itself applies commands directly.
type broker struct {
	*statetest.Node
	t     testing.TB
	api   http.Handler
	token string
	// seen is every byte that the team has received, with the messages of the admin API decoded.
	seen []byte
	// header is added to requests. meanwhile is applied just before the next command of the admin API.
	header    http.Header
	meanwhile []command.Command

	server   *gateway.Endpoint
	client   *engine.Conn
	session  *engine.Session
	up, down []byte   // not yet read by the server, and by the client
	pending  []func() // the frontend's pending requests to its log
	received []*engine.Delivery
}

// teamLocal is the frontend's key for the team's connection.
const teamLocal = 1

func newBroker(t testing.TB, level uint32, grants ...command.Grant) *broker {
	b := &broker{Node: statetest.New(level), t: t, token: NewToken("team")}
	b.api = Handler(Config{Node: brokerNode{broker: b}, Codec: watchingCodec{broker: b}})
	b.must(&command.UserPut{Rule: command.UserNew, Name: "team"})
	b.must(&command.AccessPut{Subject: command.Subject{Name: "team"}, Access: command.Access{
		Grants: grants, Tokens: []command.APIToken{{Name: "test", Hash: sha256.Sum256([]byte(b.token))}},
	}})
	return b
}

// must applies commands that may not be refused, and returns their effects.
func (b *broker) must(commands ...command.Command) []command.Effect {
	b.t.Helper()
	effects := b.route(b.Apply(commands...))
	for _, e := range effects {
		if e.Refusal != nil {
			b.t.Fatalf("%+v: %+v", commands[0], *e.Refusal)
		}
	}
	return effects
}

// route gives the team's connection its effects, and returns the others.
func (b *broker) route(effects []command.Effect) (others []command.Effect) {
	var own []command.Effect
	for _, e := range effects {
		if e.Local == teamLocal {
			own = append(own, e)
		} else {
			others = append(others, e)
		}
	}
	if len(own) > 0 {
		b.server.Effects(own, b.now())
	}
	return others
}

func (b *broker) now() time.Time { return time.UnixMilli(b.Now) }

// pass lets milliseconds pass, and the broker finish its work.
func (b *broker) pass(millis int64) {
	b.Now += millis
	for ticks := 0; b.Due() && ticks < 100; ticks++ {
		b.route(b.Tick())
	}
	if b.server != nil {
		b.pump()
	}
}

// request calls the admin API as the team.
func (b *broker) request(method, path string, body any) (status int, answer string) {
	encoded, err := json.Marshal(body)
	testkit.Must(b.t, err)
	r := httptest.NewRequest(method, "http://127.0.0.1"+path, bytes.NewReader(encoded))
	maps.Copy(r.Header, b.header)
	r.Header.Set("Authorization", "Bearer "+b.token)
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	b.api.ServeHTTP(w, r)
	for line := range bytes.Lines(w.Body.Bytes()) {
		var m adminapi.Message
		if json.Unmarshal(line, &m) == nil {
			b.seen = append(b.seen, m.Encoded...)
		}
	}
	return w.Code, w.Body.String()
}

// connect opens the team's AMQP connection, with one session.
func (b *broker) connect(container string) {
	node := gateway.NewNode(gateway.Config{}, brokerLog{b})
	node.EpochBegun(b.Epoch)
	b.client = engine.New(engine.Config{})
	b.server = node.Accept(frontend.New(frontend.Config{}).Codec, gateway.Options{
		Peer:    gateway.Peer{Local: teamLocal, Principal: "team"},
		Barrier: func(id uint64, ok bool) { b.server.BarrierDone(id, ok, b.now()) },
		Browsed: func(s *command.BrowseSlice) { b.server.BrowseDone(s, b.now()) },
	}, b.now())
	err := b.client.Open(*amqp.NewOpen(container))
	b.pump()
	if err == nil {
		b.session, err = b.client.Begin(*amqp.NewBegin())
	}
	b.pump()
	if err != nil {
		b.t.Fatal(err)
	}
}

// pump moves bytes, commands and effects until nothing moves.
func (b *broker) pump() {
	for moved := true; moved; {
		b.up = b.client.TakeOutput(b.up, b.now())
		read := b.server.Input(b.up, b.now())
		b.up = bytes.Clone(b.up[read:])
		b.server.Flush(b.now())
		out := b.server.TakeOutput(nil, b.now())
		b.server.Flush(b.now())
		b.seen, b.down = append(b.seen, out...), append(b.down, out...)
		n, err := b.client.Input(b.down, b.now())
		testkit.Must(b.t, err)
		for ev, ok := b.client.Next(); ok; ev, ok = b.client.Next() {
			if ev.Kind == engine.Received {
				b.received = append(b.received, ev.Delivery)
			}
		}
		b.down = bytes.Clone(b.down[n:])
		pending := b.pending
		b.pending = nil
		for _, do := range pending {
			do()
		}
		moved = read+n+len(out)+len(pending) > 0
	}
}

// brokerNode is the broker as the admin API sees it.
type brokerNode struct {
	Node
	broker *broker
}

func (brokerNode) ClusterTime(t time.Time) time.Time { return t }

func (n brokerNode) Request(_ context.Context, c command.Command) (command.Effect, error) {
	if len(n.broker.meanwhile) > 0 {
		n.broker.must(n.broker.meanwhile...)
		n.broker.meanwhile = nil
	}
	for _, e := range n.broker.route(n.broker.Apply(c)) {
		if e.Local == 0 && e.Kind == c.Header().Answer {
			return e, nil
		}
	}
	panic("the command got no answer")
}

func (n brokerNode) ReadStale(ctx context.Context, fn func(*state.View)) error {
	return n.Read(ctx, fn)
}

func (n brokerNode) Read(_ context.Context, fn func(*state.View)) error {
	fn(&n.broker.Machine.View)
	return nil
}

func (n brokerNode) Message(dst []byte, inc command.Incarnation, position uint64) ([]byte, error) {
	return n.broker.Message(dst, inc, position)
}

// brokerLog is the broker as the frontend sees it.
type brokerLog struct{ *broker }

func (l brokerLog) Propose(body []byte) bool {
	l.pending = append(l.pending, func() { l.route(l.ApplyEncoded(body)) })
	return true
}

func (l brokerLog) Barrier(done func(bool)) { l.pending = append(l.pending, func() { done(true) }) }

// Browse answers at once, or never if the browser would have to wait.
func (l brokerLog) Browse(q command.Browse, done func(*command.BrowseSlice)) error {
	browser, err := state.NewBrowser(q)
	if err == nil && q.Limit > 0 {
		l.pending = append(l.pending, func() {
			if s, _ := l.Machine.Slice(browser); !q.Wait || len(s.Messages) > 0 {
				done(&s)
			}
		})
	}
	return err
}

func (l brokerLog) LeaseUntil() time.Time        { return l.now().Add(time.Second) }
func (brokerLog) LargeBacklog() int              { return 0 }
func (brokerLog) Backlog() int                   { return 0 }
func (brokerLog) Lag() time.Duration             { return 0 }
func (brokerLog) RoomAt(string) command.Capacity { return command.CapacityOK }
func (brokerLog) Writable(int) bool              { return true }
func (brokerLog) Room() command.Capacity         { return command.CapacityOK }
func (brokerLog) HoldsAt(string) bool            { return false }
func (brokerLog) Holds(command.Incarnation) bool { return false }

func (brokerLog) HoldsTooMuch(command.ConnID, uint32) bool { return false }
