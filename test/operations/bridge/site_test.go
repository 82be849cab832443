package bridge

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// patience limits each wait. The slowest is for 100,000 messages on a busy machine.
const patience = 5 * time.Minute

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// site is a cluster with a client.
type site struct {
	*cluster.Cluster
	tb      testing.TB
	ctx     context.Context
	session *oncemq.Session
}

func startSite(tb testing.TB, nodes int, queues ...string) *site {
	s := (&site{Cluster: cluster.Start(tb, nodes)}).usedBy(tb)
	s.connect()
	for _, q := range queues {
		s.cli("queue create " + q)
	}
	return s
}

// startSiteWithSecret starts three nodes whose bridge-secrets has one file.
func startSiteWithSecret(tb testing.TB, name, password string) *site {
	secrets := tb.TempDir()
	check(os.WriteFile(filepath.Join(secrets, name), []byte(password), 0o600))
	cfg := localcluster.Config{Dir: tb.TempDir(), Nodes: 3, Flags: []string{"--bridge-secrets", secrets}}
	s := (&site{Cluster: cluster.StartWith(tb, cfg)}).usedBy(tb)
	s.connect()
	return s
}

// usedBy returns the site for one test. Its time limit begins now, because a parallel test may wait long for its turn.
func (s *site) usedBy(tb testing.TB) *site {
	ctx, cancel := context.WithTimeout(context.Background(), 6*patience)
	tb.Cleanup(cancel)
	return &site{Cluster: s.Cluster, tb: tb, ctx: ctx, session: s.session}
}

func (s *site) connect() { s.session = must(s.Dial(s.URLs(), nil).OpenSession(s.ctx, nil)) }

// cli runs a command line that must succeed. Its words are separated by spaces; more are taken as they are.
func (s *site) cli(line string, more ...string) string {
	s.tb.Helper()
	return cluster.CLI(s.tb, s.Leader().Admin, "", append(strings.Fields(line), more...)...)
}

// refuses runs a command line that must fail with an error that contains want.
func (s *site) refuses(line, want string) {
	s.tb.Helper()
	_, text, err := cluster.Run(s.tb, "", append(strings.Fields(line), "--admin", s.Leader().Admin)...)
	if err == nil || !strings.Contains(text, want) || strings.Contains(text, canary) {
		s.tb.Errorf("oncemq %s: %v: %s\nwant an error with %q", line, err, text, want)
	}
}

// url returns the end of a bridge for one of the site's addresses, through its proxies if it has them.
func (s *site) url(address string) string {
	var hosts []string
	for _, n := range s.Nodes {
		hosts = append(hosts, n.AMQP)
		if n.Proxy != nil {
			hosts[len(hosts)-1] = n.Proxy.Addr
		}
	}
	return "amqp://" + strings.Join(hosts, ",") + "/" + address
}

// bridge returns what the first node that answers knows of a bridge.
func (s *site) bridge(name string) (b adminapi.Bridge) {
	for _, n := range s.Nodes {
		if (adminapi.Client{Addr: n.Admin}).Call(s.ctx, "GET", adminapi.Path("bridges", name), nil, &b) == nil {
			break
		}
	}
	return b
}

func (s *site) wantMoved(name string, want int) {
	s.tb.Helper()
	if got := s.bridge(name).Moved; got != uint64(want) {
		s.tb.Errorf("bridge %s counts %d messages as moved, want %d", name, got, want)
	}
}

// await waits until a bridge is in a state, and its latest error contains text.
func (s *site) await(name, state, text string) {
	s.tb.Helper()
	s.awaitBridge(name, state+" with "+text, func(b adminapi.Bridge) bool {
		return b.State == state && strings.Contains(b.Error, text)
	})
}

func (s *site) awaitBridge(name, what string, cond func(adminapi.Bridge) bool) {
	s.tb.Helper()
	var b adminapi.Bridge
	defer func() {
		if s.tb.Failed() {
			s.tb.Logf("the bridge: %s", must(json.Marshal(b)))
		}
	}()
	testkit.Await(s.tb, "bridge "+name+": "+what, func() bool { b = s.bridge(name); return cond(b) })
}

// depth returns the depth of a queue, as soon as one of the nodes answers.
func (s *site) depth(queue string) (depth int) {
	s.tb.Helper()
	testkit.Await(s.tb, "a node reports the depth of "+queue, func() bool {
		return slices.ContainsFunc(s.Nodes, func(n *cluster.Node) bool {
			q, _, err := n.Queue(s.ctx, queue)
			depth = int(q.Depth)
			return err == nil
		})
	})
	return depth
}

func (s *site) awaitDepth(queue string, want int) {
	s.tb.Helper()
	testkit.Await(s.tb, queue+" has its messages", func() bool { return s.depth(queue) == want })
}

func (s *site) send(address string, messages ...*oncemq.Message) {
	sender := must(s.session.Sender(s.ctx, address))
	for _, m := range messages {
		check(sender.Send(s.ctx, m))
	}
}

// numbered returns a body of size bytes that begins with n.
func numbered(n, size int) []byte {
	body := make([]byte, size)
	binary.BigEndian.PutUint64(body, uint64(n))
	return body
}

func numberOf(body []byte) int { return int(binary.BigEndian.Uint64(body)) }

// fill sends the messages from <= n < to. edit, if given, changes each.
func (s *site) fill(address string, from, to, size int, edit ...func(int, *oncemq.Message)) {
	sender := must(s.session.Sender(s.ctx, address))
	var pending []*oncemq.Receipt
	for n := from; n < to; n++ {
		m := oncemq.NewMessage(numbered(n, size))
		for _, f := range edit {
			f(n, m)
		}
		if pending = append(pending, must(sender.SendAsync(s.ctx, m))); len(pending) > 2000 {
			check(pending[0].Wait(s.ctx))
			pending = pending[1:]
		}
	}
	for _, r := range pending {
		check(r.Wait(s.ctx))
	}
}

// take consumes n messages, and fails the test if the queue has more.
func (s *site) take(queue string, n int) (all []*oncemq.Message) {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	r := must(s.session.NewReceiver(ctx, queue, &oncemq.ReceiverOptions{Prefetch: 1000}))
	for len(all) < n {
		d, err := r.Receive(ctx)
		if err != nil {
			s.tb.Fatalf("%s has only %d of %d messages: %v", queue, len(all), n, err)
		}
		if all = append(all, d.Message); len(all)%500 == 0 || len(all) == n {
			check(r.AcceptThrough(ctx, d))
		}
	}
	if d, err := r.ReceiveNoWait(ctx); !errors.Is(err, oncemq.ErrNoMessage) {
		s.tb.Fatalf("%s has more than %d messages: %+v, %v", queue, n, d, err)
	}
	check(r.Close(ctx))
	return all
}

// takeInOrder consumes the messages from <= n < to, which must be all that the queue has.
func (s *site) takeInOrder(queue string, from, to int) {
	s.tb.Helper()
	for i, m := range s.take(queue, to-from) {
		if got := numberOf(m.Data); got != from+i {
			s.tb.Fatalf("%s has message %d in place of %d", queue, got, from+i)
		}
	}
}
