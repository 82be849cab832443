package activemq

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/bench/interleave"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var (
	speedPairs = flag.Int("speed.pairs", 5, "pairs of measurements for each workload")
	speedTime  = flag.Duration("speed.time", 1500*time.Millisecond, "the length of a measurement; a warm-up takes four")
	speedNodes = flag.Int("speed.nodes", 1, "the nodes of OncemQ; Classic has no replica")
)

// startAtFullSpeed undoes the JVM options with which run.sh shortens the start.
func startAtFullSpeed(b *testing.B, args ...string) *clients.Program {
	options := []string{"-XX:TieredStopAtLevel=4", "-XX:-UseSerialGC", "-XX:+UseG1GC", "-Xms1g", "-Xmx1g"}
	return clients.Start(b, clients.ClassicJars, append(options, args...)...)
}

// BenchmarkCommitsBesideClassic runs one client against each broker in turn, and changes which goes first. It reports
// the median rates, and the median and range of the pairs' ratios.
func BenchmarkCommitsBesideClassic(b *testing.B) {
	c := cluster.Start(b, *speedNodes)
	addrs, err := localcluster.FreeAddrs(2)
	c.Check(err)
	startAtFullSpeed(b, "ClassicBroker", b.TempDir(), addrs[0], addrs[1]).Expect("ready")
	client := startAtFullSpeed(b, "CommitRate")
	urls := [2]string{failoverURL(c.Leader().AMQP), failoverURL(addrs[0])}
	for _, workload := range []string{"transaction 16", "transaction 1", "transfer 16", "transfer 1"} {
		measure := func(url string, length time.Duration) float64 {
			answer := client.Ask(fmt.Sprintf("%s %s %d", url, workload, length.Milliseconds()), "rate")
			rate, err := strconv.ParseFloat(answer, 64)
			c.Check(err)
			return rate
		}
		for _, url := range urls {
			measure(url, 4**speedTime)
		}
		var rates [2][]float64
		var ratios []float64
		for pair := range *speedPairs {
			for _, side := range []int{pair % 2, 1 - pair%2} {
				rates[side] = append(rates[side], measure(urls[side], *speedTime))
			}
			ratios = append(ratios, rates[0][pair]/rates[1][pair])
		}
		b.Logf("%-14s OncemQ %.0f commits/s, Classic %.0f; ratio %.2f (%.2f to %.2f)", workload,
			interleave.Median(rates[0]), interleave.Median(rates[1]), interleave.Median(ratios),
			slices.Min(ratios), slices.Max(ratios))
	}
}
