package history

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// site is a cluster in which every address has history, with one client.
type site struct {
	*cluster.Cluster
	t       *testing.T
	ctx     context.Context
	client  *oncemq.Client
	session *oncemq.Session
}

func newSite(t *testing.T, nodes int) *site {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.ByForm(3*testkit.Patience, 20*time.Minute))
	t.Cleanup(cancel)
	s := &site{Cluster: cluster.Start(t, nodes), t: t, ctx: ctx}
	s.client = s.Dial(s.URLs(), &oncemq.Config{ClientID: "shop"})
	s.session = must(s.client.OpenSession(ctx, nil))
	s.run("policy set # history=1d", "")
	return s
}

// scenario runs a subtest on the same cluster.
func (s *site) scenario(name string, play func(*site)) {
	s.t.Run(name, func(t *testing.T) {
		own := *s
		own.t = t
		play(&own)
	})
}

// args returns the arguments of a command that may use any node.
func (s *site) args(command string) []string {
	var addrs []string
	for _, n := range s.Nodes {
		addrs = append(addrs, n.Admin)
	}
	return append(strings.Fields(command), "--admin", strings.Join(addrs, ","))
}

// run runs a command, which must succeed with output that matches a regular expression. It returns the submatches.
func (s *site) run(command, pattern string) []string {
	s.t.Helper()
	return s.expect(true, command, pattern)
}

// fails is run for a command that must fail.
func (s *site) fails(command, pattern string) []string {
	s.t.Helper()
	return s.expect(false, command, pattern)
}

func (s *site) expect(success bool, command, pattern string) []string {
	s.t.Helper()
	stdout, stderr, err := cluster.Run(s.t, "a password", s.args(command)...)
	found := regexp.MustCompile("(?ms)" + pattern).FindStringSubmatch(stderr + stdout)
	if (err == nil) != success || found == nil {
		s.t.Fatalf("oncemq %s: %v\n%s%s\nwant success: %t, and %s", command, err, stderr, stdout, success, pattern)
	}
	return found
}

func (s *site) api() adminapi.Client { return adminapi.Client{Addr: s.Leader().Admin} }

func order(n int) *oncemq.Message {
	return &oncemq.Message{ID: fmt.Sprint("order-", n), Value: int64(n), Properties: map[string]any{"n": n}}
}

func numberOf(m *oncemq.Message) int { return int(m.Value.(int64)) }

// numbers returns first, last and those in between.
func numbers(first, last int) (all []int) {
	for n := first; n <= last; n++ {
		all = append(all, n)
	}
	return all
}

func (s *site) send(address string, first, last int, compose func(int) *oncemq.Message) {
	to := must(s.session.Sender(s.ctx, address))
	for batch := range slices.Chunk(numbers(first, last), 500) {
		check(s.session.InTx(s.ctx, func(tx *oncemq.Tx) (err error) {
			for _, n := range batch {
				err = errors.Join(err, tx.Send(s.ctx, to, compose(n)))
			}
			return err
		}))
	}
}

// consume accepts count messages, each hundred from last to first, so that the history is not in the queue's order.
func (s *site) consume(address string, count int) (all []*oncemq.Message) {
	from := must(s.session.NewReceiver(s.ctx, address, nil))
	for len(all) < count {
		var held []*oncemq.Delivery
		for range min(100, count-len(all)) {
			d := must(from.Receive(s.ctx))
			held = append(held, d)
			all = append(all, d.Message)
		}
		check(s.session.InTx(s.ctx, func(tx *oncemq.Tx) (err error) {
			for _, d := range slices.Backward(held) {
				err = errors.Join(err, tx.Accept(d))
			}
			return err
		}))
	}
	check(from.Close(s.ctx))
	return all
}

// pass sends orders through a queue, into its history.
func (s *site) pass(queue string, first, last int) {
	s.send(queue, first, last, order)
	s.consume(queue, last-first+1)
}

func (s *site) browse(queue string, each func(*oncemq.Message, *adminapi.Message)) {
	api := s.api()
	for slice := (adminapi.Slice{More: true}); slice.More; {
		slice = must(api.Browse(s.ctx, adminapi.Browse{Queue: queue, After: slice.Next}, func(m *adminapi.Message) error {
			each(must(oncemq.ParseMessage(m.Encoded)), m)
			return nil
		}))
	}
}

// records returns the history of a queue by the messages' numbers. Each of count messages must have one record.
func (s *site) records(queue string, count int) map[int]forward.Record {
	all := map[int]forward.Record{}
	s.browse("$history."+queue, func(m *oncemq.Message, stored *adminapi.Message) {
		if _, twice := all[numberOf(m)]; twice {
			s.t.Fatalf("%v has two records", m.ID)
		}
		all[numberOf(m)], _ = forward.RecordOf(stored.Overlay)
	})
	if len(all) != count {
		s.t.Fatalf("%s has %d records, want %d", queue, len(all), count)
	}
	return all
}

// wantWaiting checks the numbers of all messages in a queue, and their order.
func (s *site) wantWaiting(queue string, want ...int) {
	s.t.Helper()
	var got []int
	s.browse(queue, func(m *oncemq.Message, _ *adminapi.Message) { got = append(got, numberOf(m)) })
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s has %d messages: %.200s\nwant %d: %.200s",
			queue, len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

// victim returns the node for the nth kill: the leader every other time, and otherwise each node in turn.
func (s *site) victim(n int) *cluster.Node {
	if n%2 == 0 {
		return s.Leader()
	}
	return s.Nodes[n/2%len(s.Nodes)]
}
