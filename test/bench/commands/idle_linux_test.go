package commands

import (
	"flag"
	"fmt"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/bench/interleave"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var crowdSize = flag.Int("crowd", 30_000, "the connections of BenchmarkCrowd, if the open-file limit allows them")

const (
	// idlePeriod is the length of a measurement of CPU time. It is one cycle of the Go client's heartbeats.
	idlePeriod = 10 * time.Second
	// settleTime lets the work end that follows the opening of connections.
	settleTime = 3 * time.Second
)

// addIdleConsumers opens connections that each have a consumer of one of 100 empty queues.
func addIdleConsumers(b *testing.B, at *cluster.Node, count int) {
	const dialers = 50
	var dialing sync.WaitGroup
	for first := range dialers {
		dialing.Go(func() {
			for i := first; i < count && !b.Failed(); i += dialers {
				if err := addIdleConsumer(b, at, fmt.Sprint("idle.", i%100)); err != nil {
					b.Error(err)
				}
			}
		})
	}
	dialing.Wait()
	if b.Failed() {
		b.FailNow()
	}
}

func addIdleConsumer(b *testing.B, at *cluster.Node, queue string) error {
	client, err := oncemq.Dial(b.Context(), "amqp://"+at.AMQP, nil)
	if err != nil {
		return err
	}
	b.Cleanup(func() { _ = client.Close(b.Context()) }) // the context has ended, so it does not wait
	session, err := client.OpenSession(b.Context(), nil)
	if err == nil {
		_, err = session.NewReceiver(b.Context(), queue, nil)
	}
	return err
}

// cpuShares returns the percentage of a core that each node uses during idlePeriod, by its process's own CPU clock.
func cpuShares(b *testing.B, nodes ...*cluster.Node) []float64 {
	used := func(n *cluster.Node) time.Duration {
		var t unix.Timespec
		if err := unix.ClockGettime(int32(^n.PID()<<3|2), &t); err != nil { // as clock_getcpuclockid builds the ID
			b.Fatal(err)
		}
		return time.Duration(t.Nano())
	}
	var before []time.Duration
	for _, n := range nodes {
		before = append(before, used(n))
	}
	cluster.Hold(idlePeriod)
	var shares []float64
	for i, n := range nodes {
		shares = append(shares, 100*float64(used(n)-before[i])/float64(idlePeriod))
	}
	return shares
}

// BenchmarkIdleConsumers reports the CPU time that 500 idle consumers add to that of a node without clients.
func BenchmarkIdleConsumers(b *testing.B) {
	empty, used := cluster.Start(b, 1).Nodes[0], cluster.Start(b, 1).Nodes[0]
	addIdleConsumers(b, used, 500)
	cluster.Hold(settleTime)
	var alone, added []float64
	for range 5 {
		shares := cpuShares(b, empty, used)
		alone = append(alone, shares[0])
		added = append(added, shares[1]-shares[0])
	}
	b.Logf("added, in %% of a core: %.2f", added)
	b.ReportMetric(interleave.Median(alone), "%core-alone")
	b.ReportMetric(interleave.Median(added), "%core-added")
}

// BenchmarkCrowd reports a quiet client's latency, and the node's memory and CPU time, beside many idle consumers.
func BenchmarkCrowd(b *testing.B) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		b.Fatal(err)
	}
	connections := int(min(uint64(*crowdSize), files.Max/2))
	flags := []string{"--max-connections", strconv.Itoa(connections)}
	node := cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 1, Flags: flags}).Nodes[0]
	quiet := newCommitter(b, node)
	reportLatency := func(where string) {
		end := time.Now().Add(idlePeriod)
		all := quiet.latenciesUntil(func() bool { return time.Now().After(end) })
		b.ReportMetric(all[len(all)/2], "median-ms-"+where)
		b.ReportMetric(all[len(all)*99/100], "p99-ms-"+where)
	}
	reportLatency("alone")
	addIdleConsumers(b, node, connections-1)
	cluster.Hold(settleTime)
	var shares []float64
	for range 5 {
		shares = append(shares, cpuShares(b, node)...)
	}
	b.ReportMetric(interleave.Median(shares), "%core")
	reportLatency("in-crowd")
	b.ReportMetric(float64(connections), "connections")
	b.ReportMetric(peakMiB(b, node.PID()), "peak-MiB")
}
