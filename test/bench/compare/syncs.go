package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/localcluster"
)

var syncDelays []time.Duration

func init() {
	const usage = "only measure what OncemQ asks of a disk whose syncs take longer by each of these times, such as 1ms,5ms"
	flag.Func("syncs", usage, func(list string) error {
		for text := range strings.SplitSeq(list, ",") {
			delay, err := time.ParseDuration(text)
			if err != nil || delay < 0 {
				return fmt.Errorf("%q is not a delay such as 5ms", text)
			}
			syncDelays = append(syncDelays, delay)
		}
		return nil
	})
}

// measureSyncs prints the syncs, writes and latency of three nodes, for each delay and at three rates. Each message is
// sent and consumed. The nodes share a device, so a node's writes are taken to be a third of the device's.
func measureSyncs() {
	fmt.Print(heading("added to a sync", "ms per append and sync", "offered/s", "received/s", "syncs/s of each node",
		"writes/s per node", "KiB/s per node", "p50 ms", "p99 ms"))
	for _, delay := range syncDelays {
		c := startWithSlowSyncs(delay)
		for _, offered := range []int{100, 1000, 10_000} {
			fmt.Print(c.measure(offered))
		}
		c.stop()
	}
}

// slowCluster runs each node under strace, which delays its syncs and logs them.
type slowCluster struct {
	*cluster
	delay  time.Duration
	traces string // a directory
}

func startWithSlowSyncs(delay time.Duration) *slowCluster {
	c := &slowCluster{delay: delay, traces: must(os.MkdirTemp(scratch, "strace"))}
	c.cluster = startCluster(localcluster.Config{Binary: *measured, Wrap: func(node int) []string {
		return []string{
			"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", c.trace(node), "-e", "signal=none",
			"-e", "trace=fsync,fdatasync", "-e", fmt.Sprint("inject=fsync,fdatasync:delay_exit=", delay.Microseconds()),
		}
	}})
	return c
}

func (c *slowCluster) trace(node int) string { return fmt.Sprint(c.traces, "/", node) }

// measure returns the table's row for a rate.
func (c *slowCluster) measure(offered int) string {
	awaitIdle()
	readings := make(chan diskReading, 2)
	take := func() { readings <- c.read() }
	result := must(bench.EndToEnd(ctx, bench.Config{
		URLs: c.create("")[0], Queue: fmt.Sprint("q", offered), Size: size, Rate: offered, Duration: *duration,
		Watch: func(m *bench.Meter) {
			time.AfterFunc(time.Until(m.Begin()), take)
			time.AfterFunc(time.Until(m.Begin())+*duration, take)
		},
	}))
	from := <-readings
	to := <-readings
	seconds := to.at.Sub(from.at).Seconds()
	var syncs []string
	for i := range to.syncs {
		syncs = append(syncs, short(float64(to.syncs[i]-from.syncs[i])/seconds))
	}
	appendMillis := 1000 * (to.appendSeconds - from.appendSeconds) / (to.appends - from.appends)
	return row(c.delay.String(), short(appendMillis), short(float64(offered)), short(result.PerS),
		strings.Join(syncs, " / "), short((to.writes-from.writes)/seconds/3), short((to.kib-from.kib)/seconds/3),
		short(float64(result.P50)/1000), short(float64(result.P99)/1000))
}

// diskReading has the counters at one moment.
type diskReading struct {
	at                     time.Time
	syncs                  []int   // of each node, for all its files
	appends, appendSeconds float64 // to the logs of all nodes
	writes, kib            float64 // of the device
}

func (c *slowCluster) read() diskReading {
	var dir unix.Stat_t
	check(unix.Stat(scratch, &dir))
	device := strings.Fields(read(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(dir.Dev), unix.Minor(dir.Dev))))
	r := diskReading{at: time.Now(), writes: number(device[4]), kib: number(device[6]) / 2}
	for _, n := range c.Nodes() {
		r.syncs = append(r.syncs, strings.Count(read(c.trace(n.ID)), "sync("))
	}
	for _, n := range c.Nodes() {
		r.appends += metric(n.Admin, "oncemq_wal_fsync_seconds_count")
		r.appendSeconds += metric(n.Admin, "oncemq_wal_fsync_seconds_sum")
	}
	return r
}
