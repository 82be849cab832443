package distance

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var roundTrip = flag.Duration("round-trip", 0, "count with this delay, which must be far above an operation's own time")

const (
	// skipped operations may open links, or wait for the first messages.
	skipped = 2
	counted = 5
	// jitter is the part of a round trip by which an operation can seem too short, because the one before was late.
	jitter = 0.1
)

// setting is a cluster whose follower is far from either its clients or the other nodes.
type setting struct {
	*cluster.Cluster
	node *cluster.Node
}

func newSetting(t *testing.T) *setting {
	c := cluster.StartWithPeerProxies(t, localcluster.Config{Dir: t.TempDir(), Nodes: 3}).WithClientProxies()
	return &setting{Cluster: c, node: c.Follower(0)}
}

// delay sets the round trips from the client to its node, and between the nodes.
func (s *setting) delay(client, nodes time.Duration) {
	s.node.Proxy.SetBoth(faultproxy.Conditions{Delay: client / 2})
	for _, from := range s.Nodes {
		for _, to := range s.Others(from) {
			s.PeerProxy(from, to).SetBoth(faultproxy.Conditions{Delay: nodes / 2})
		}
	}
}

// count returns an operation's round trips as the table has them: to the node, a slash, and between the nodes.
func (s *setting) count(t *testing.T, start client, operation string) string {
	defer s.delay(0, 0)
	next := start(t, s.node.Proxy.Addr, operation, filledQueue(t, s.Cluster))
	s.delay(*roundTrip, 0)
	toNode := roundTripsOf(next)
	s.delay(0, *roundTrip)
	betweenNodes := roundTripsOf(next)
	t.Logf("%.2f / %.2f", toNode, betweenNodes)
	return fmt.Sprintf("%d / %d", int(toNode+jitter), int(betweenNodes+jitter)) // the rest is the operation's own time
}

// roundTripsOf returns the median time of an operation, in round trips.
func roundTripsOf(next func()) float64 {
	var times []time.Duration
	for range skipped + counted {
		began := time.Now()
		next()
		times = append(times, time.Since(began))
	}
	return float64(slices.Sorted(slices.Values(times[skipped:]))[counted/2]) / float64(*roundTrip)
}

// documented returns the cells of the manual's row that begins with name.
func documented(t *testing.T, name string) []string {
	page := string(must(os.ReadFile("../../../docs/reference/costs.md")))
	_, rest, found := strings.Cut(page, "\n| "+name+" | ")
	if !found {
		t.Fatalf("costs.md has no row %q", name)
	}
	row, _, _ := strings.Cut(rest, " |\n")
	return strings.Split(row, " | ")
}

func TestRoundTripsAreAsDocumented(t *testing.T) {
	if *roundTrip == 0 {
		t.Skip("it measures time: run make bench-round-trips")
	}
	s := newSetting(t)
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		for i, operation := range []string{send, transaction, worker} {
			want := documented(t, name)[i]
			if want == "–" {
				continue // the row's setting does not affect this operation
			}
			t.Run(name+"/"+operation, func(t *testing.T) {
				if got := s.count(t, rows[name], operation); got != want {
					t.Errorf("got %s round trips, but costs.md says %s", got, want)
				}
			})
		}
	}
}
