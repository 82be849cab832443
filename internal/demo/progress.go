package demo

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// logf writes one line of progress.
func (d *Demo) logf(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fmt.Fprintf(d.out, "%s%6.1fs  %s\n%s", d.dashboard.erase(), time.Since(d.begun).Seconds(),
		fmt.Sprintf(format, args...), d.dashboard.text)
}

// note logs an error that a client has handled.
func (d *Demo) note(format string, args ...any) { d.logf("note: "+format, args...) }

// introduce prints what the run will do.
func (d *Demo) introduce() {
	safety := "fsync on"
	if d.cfg.SafetyOff {
		safety = "SAFETY OFF: acknowledges before replication and fsync"
	}
	var pids []int
	for _, n := range d.cluster.Nodes() {
		pids = append(pids, n.PID())
	}
	d.logf("%d nodes on this machine (pids %v), %s, seed %d", len(pids), pids, safety, d.cfg.Seed)
	d.logf("workload: %d producers -> %s -> %d transactional workers "+
		"(take an order, debit one ledger, credit another, send a receipt: one transaction) -> %s",
		producers, ordersQueue, workers, receiptsQueue)
	if d.cfg.NoKill {
		d.logf("no nodes will be killed")
		return
	}
	d.logf("every %v to %v: kill -9 the leader, a follower or a worker's node, or kill -STOP one for %v; "+
		"killed nodes restart after %v",
		d.cfg.KillMin, d.cfg.KillMax, pauseTime, downTime)
	if len(pids) == 5 {
		d.logf("each failure hits a second node at the same moment")
	}
}

// progress prints the running totals.
func (d *Demo) progress() {
	c := d.checker.Counts()
	d.logf("sent %d  committed %d  in flight %d  DUPLICATED %d  out of order %d  unknown %d  "+
		"kills %d  pauses %d  last failover %.2f s  p99 %.1f ms",
		c.Sent, c.Committed, c.Sent-c.Committed, c.Duplicated, c.Violations, c.Unknown, d.kills.Load(), d.pauses.Load(),
		d.watch.last().Seconds(), float64(d.latency.take99().Microseconds())/1000)
}

// latencies collects commit latencies between two progress reports. It is safe for concurrent use.
type latencies struct {
	mu   sync.Mutex
	took []time.Duration
}

func (l *latencies) add(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.took = append(l.took, d)
}

// take99 returns the 99th percentile since the last call, or 0 if there was no commit.
func (l *latencies) take99() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.took) == 0 {
		return 0
	}
	slices.Sort(l.took)
	p99 := l.took[len(l.took)*99/100]
	l.took = l.took[:0]
	return p99
}
