package bridge

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// distance sets the conditions of the line to each of the site's nodes.
func (s *site) distance(c faultproxy.Conditions) {
	for _, n := range s.Nodes {
		n.Proxy.SetBoth(c)
	}
}

// Each kill strikes while messages are in flight: the line is slow, and the round's messages have just been sent.
func TestMessagesCrossOnceAndInOrderThroughKills(t *testing.T) {
	testkit.LongOnly(t)
	for _, direction := range []string{"push", "pull"} {
		t.Run(direction, func(t *testing.T) {
			kills := testkit.ByNight(5, 50)
			messages := 2000 * kills
			others := testkit.ByNight(30_000, 1_000_000) // a queue remembers 20,000 duplicate IDs
			source, target := startSite(t, 3, "out"), startSite(t, 3, "in")
			home, away := source, target
			if direction == "pull" {
				home, away = target, source
			}
			away.WithClientProxies()
			line := faultproxy.Conditions{Delay: 20 * time.Millisecond, Rate: 1 << 20}
			away.distance(line)
			ends := map[*site]string{home: "%s", away: away.url("%s")}
			home.cli(fmt.Sprintf("bridge add b --from "+ends[source]+" --to "+ends[target], "out", "in"))
			var slowest time.Duration
			cuts, inFlight := 0, 0
			for round := range kills {
				from, to := round*messages/kills, (round+1)*messages/kills
				var sending sync.WaitGroup
				sending.Go(func() { source.fill("out", from, to, 200) })
				home.awaitBridge("b", "moves", func(b adminapi.Bridge) bool { return b.Moved > uint64(from) })
				if round == kills/2 {
					outage(away, target, others)
					away.distance(line)
				}
				if round%3 == 0 {
					for _, n := range away.Nodes {
						n.Proxy.Cut()
					}
					cuts++
				}
				side := []*site{source, target}[round%2]
				victim := side.Leader()
				if round%5 == 4 {
					victim = side.Nodes[rand.IntN(3)]
				}
				if target.depth("in") < to {
					inFlight++
				}
				began := time.Now()
				victim.Kill()
				sending.Wait()
				target.awaitDepth("in", to)
				slowest = max(slowest, time.Since(began))
				victim.StartAndWait()
			}
			source.awaitDepth("out", 0)
			target.takeInOrder("in", 0, messages)
			t.Logf("%d messages crossed once and in order; %d kills, %d of them with messages under way; %d cuts; "+
				"%d other messages in an outage; at most %v from a kill until its round had crossed",
				messages, kills, inFlight, cuts, others, slowest.Round(time.Millisecond))
		})
	}
}

// outage silences the line with messages in flight, while the target queue gets and loses other messages. They have
// duplicate IDs, which push any earlier ones out of the queue's memory.
func outage(away, target *site, others int) {
	away.distance(faultproxy.Conditions{Stall: true, StallClose: true})
	var consuming sync.WaitGroup
	consuming.Go(func() {
		r := must(target.session.NewReceiver(target.ctx, "in", &oncemq.ReceiverOptions{Selector: "other", Prefetch: 2000}))
		for n := 1; n <= others; n++ {
			if d := must(r.Receive(target.ctx)); n%1000 == 0 {
				check(r.AcceptThrough(target.ctx, d))
			}
		}
		check(r.Close(target.ctx))
	})
	target.fill("in", 0, others, 8, func(n int, m *oncemq.Message) {
		m.DuplicateID, m.Properties = fmt.Sprint(n), map[string]any{"other": true}
	})
	consuming.Wait()
}

// BenchmarkDistance moves a backlog of 1 KiB messages between two clusters of three nodes, with a round trip of 50 ms
// and without. It reports the median of five interleaved pairs.
func BenchmarkDistance(b *testing.B) {
	const messages = 150_000
	for _, direction := range []string{"push", "pull"} {
		b.Run(direction, func(b *testing.B) {
			source, target := startSite(b, 3, "out"), startSite(b, 3, "in")
			home, away := source, target
			if direction == "pull" {
				home, away = target, source
			}
			for _, n := range away.Nodes {
				n.Proxy = &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: n.AMQP, Window: 16 << 20}
				check(n.Proxy.Listen())
				b.Cleanup(n.Proxy.Close)
			}
			ends := map[*site]string{home: "%s", away: away.url("%s")}
			home.cli(fmt.Sprintf("bridge add b --from "+ends[source]+" --to "+ends[target], "out", "in"))
			rate := func(roundTrip time.Duration) float64 {
				away.distance(faultproxy.Conditions{Delay: roundTrip / 2})
				source.cli("queue pause out")
				source.fill("out", 0, messages, 1024)
				home.await("b", "running", "")
				source.cli("queue resume out")
				began := time.Now()
				target.awaitDepth("in", messages)
				defer target.cli("queue purge in --yes")
				return messages / time.Since(began).Seconds()
			}
			var near, ratios []float64
			for range 5 {
				without := rate(0)
				near, ratios = append(near, without), append(ratios, rate(50*time.Millisecond)/without)
			}
			b.Logf("messages/s without a delay: %.0f; ratios: %.2f", near, ratios)
			slices.Sort(ratios)
			b.ReportMetric(ratios[2], "far/near")
			if ratios[2] < 0.7 {
				b.Error("the ratio is below 0.7")
			}
		})
	}
}
