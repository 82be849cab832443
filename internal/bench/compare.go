package bench

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// row is one benchmark of the comparison.
type row struct {
	name string
	run  func(ctx context.Context, c Config) (Result, error)
	set  func(c *Config)
	// at selects the nodes that clients connect to: "leader", "follower", or "" for all.
	at string
}

// The names of the rows.
const (
	raw1               = "raw, 1 writer"
	raw16              = "raw, 16 writers"
	raw256             = "raw, 256 writers"
	send256            = "send, 256 outstanding, 4 connections"
	transferAtLeader   = "transfer, 16 sessions, 4 connections, at the leader"
	transferAtFollower = "transfer, 16 sessions, 4 connections, at a follower"
	sendAtLeader       = "send, waiting for each, at the leader"
	sendAtFollower     = "send, waiting for each, at a follower"
)

var rows = []row{
	{name: raw1, run: Raw, set: func(c *Config) { c.Outstanding = 1 }},
	{name: sendAtLeader, run: Send, set: func(c *Config) { c.Outstanding, c.Connections = 1, 1 }, at: "leader"},
	{name: sendAtFollower, run: Send, set: func(c *Config) { c.Outstanding, c.Connections = 1, 1 }, at: "follower"},
	{name: raw16, run: Raw, set: func(c *Config) { c.Outstanding = 16 }},
	{name: transferAtLeader, run: Transfer, set: func(c *Config) { c.Sessions, c.Connections = 16, 4 }, at: "leader"},
	{name: transferAtFollower, run: Transfer, set: func(c *Config) { c.Sessions, c.Connections = 16, 4 }, at: "follower"},
	{name: raw256, run: Raw, set: func(c *Config) { c.Outstanding = 256 }},
	{name: send256, run: Send, set: func(c *Config) { c.Outstanding, c.Connections = 256, 4 }},
}

// Line is the result of one row of a comparison, with the medians over the rounds.
type Line struct {
	Result
	// Target describes the row's goal, and is empty if it has none. Reached is the measured value in the same
	// unit.
	Target  string `json:"target"`
	Reached string `json:"reached"`
	OK      bool   `json:"ok"`
}

// Comparison is the result of Compare.
type Comparison struct {
	// SyncUS is the median time for one writer to overwrite 4 KB and call fdatasync. The targets call it d.
	SyncUS int64  `json:"sync_us"`
	Rounds int    `json:"rounds"`
	Lines  []Line `json:"lines"`
}

// Compare runs all rows against cluster, in the given number of rounds, and compares the medians with their
// targets. Before each round it measures the disk's sync time in dir, while the cluster is idle. It writes its
// progress to out.
func Compare(ctx context.Context, cluster *localcluster.Cluster, dir string, c Config, rounds int, out io.Writer) (Comparison, error) {
	results := map[string][]Result{}
	var syncs []int64
	for round := range rounds {
		d, err := fsys.MeasureSync(dir)
		if err != nil {
			return Comparison{}, fmt.Errorf("measuring the disk: %w", err)
		}
		syncs = append(syncs, d.Microseconds())
		fmt.Fprintf(out, "round %d of %d: d %v\n", round+1, rounds, d)
		for _, r := range rows {
			res, err := r.measure(ctx, cluster, c)
			if err != nil {
				return Comparison{}, fmt.Errorf("%s: %w", r.name, err)
			}
			results[r.name] = append(results[r.name], res)
			fmt.Fprintf(out, "  %-51s %9.0f/s  p50 %6d us  p99 %6d us  errors %d\n", r.name, res.PerS, res.P50, res.P99, res.Errors)
		}
	}
	return judge(syncs, results), nil
}

// measure runs the row once, and deletes its queues.
func (r row) measure(ctx context.Context, cluster *localcluster.Cluster, c Config) (Result, error) {
	leader, err := cluster.Leader(ctx)
	if err != nil {
		return Result{}, err
	}
	c.URLs = ""
	c.Admin = nil
	c.Queue = "bench"
	var urls []string
	for _, n := range cluster.Nodes() {
		c.Admin = append(c.Admin, n.Admin)
		if r.at == "" || (r.at == "leader") == (n == leader) {
			urls = append(urls, "amqp://"+n.AMQP)
		}
	}
	c.URLs = strings.Join(urls, ",")
	r.set(&c)
	res, err := r.run(ctx, c)
	if err != nil {
		return Result{}, err
	}
	err = deleteQueues(ctx, c.Admin, c.Queue, c.Queue+".to")
	time.Sleep(settle)
	return res, err
}

// judge compares each row's medians with its target.
func judge(syncs []int64, results map[string][]Result) Comparison {
	slices.Sort(syncs)
	cmp := Comparison{SyncUS: syncs[len(syncs)/2], Rounds: len(syncs)}
	med := map[string]Result{}
	for name, rs := range results {
		med[name] = median(name, rs)
	}
	d := float64(cmp.SyncUS) // µs
	line := func(name, target string, reached, bound float64, atMost bool, unit string) {
		l := Line{Result: med[name], Target: target, Reached: fmt.Sprintf("%.2f%s", reached, unit), OK: reached >= bound}
		if atMost {
			l.OK = reached <= bound
		}
		cmp.Lines = append(cmp.Lines, l)
	}
	pairs := func(a, b string, of func(r Result) float64) float64 { return medianRatio(results[a], results[b], of) }
	rate := func(r Result) float64 { return r.PerS }
	wait := func(r Result) float64 { return float64(r.P50) }
	one := float64(med[raw1].P50)
	line(raw1, fmt.Sprintf("p50 <= 2.5 d + 0.4 ms = %.2f ms", (2.5*d+400)/1000), one/1000, (2.5*d+400)/1000, true, " ms")
	line(raw16, fmt.Sprintf(">= min(1.2/d, 6000) = %.0f/s", min(1.2e6/d, 6000)), med[raw16].PerS, min(1.2e6/d, 6000), false, "/s")
	line(raw256, ">= 32000/s where d <= 0.4 ms", med[raw256].PerS, 32000, false, "/s")
	line(send256, ">= 0.4 of raw with 256 writers", pairs(send256, raw256, rate), 0.4, false, "")
	line(transferAtLeader, ">= 0.6 of raw with 16 writers", pairs(transferAtLeader, raw16, rate), 0.6, false, "")
	line(transferAtFollower, "", pairs(transferAtFollower, raw16, rate), 0, false, " of raw with 16 writers")
	line(sendAtLeader, "p50 <= 1.8 of raw with 1 writer", pairs(sendAtLeader, raw1, wait), 1.8, true, "")
	line(sendAtFollower, "p50 <= 2.3 of raw with 1 writer", pairs(sendAtFollower, raw1, wait), 2.3, true, "")
	return cmp
}

// medianRatio returns the median over the rounds of a's figure divided by b's. Dividing within a round cancels
// out changes in the machine's speed.
func medianRatio(a, b []Result, of func(Result) float64) float64 {
	var all []float64
	for i := range min(len(a), len(b)) {
		if d := of(b[i]); d > 0 {
			all = append(all, of(a[i])/d)
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// median returns the median of each figure separately, and the sum of the errors.
func median(name string, rs []Result) Result {
	res := Result{Name: name}
	if len(rs) == 0 {
		return res
	}
	var rates []float64
	var p50s, p99s []int64
	for _, r := range rs {
		rates = append(rates, r.PerS)
		p50s = append(p50s, r.P50)
		p99s = append(p99s, r.P99)
		res.Errors += r.Errors
	}
	slices.Sort(rates)
	slices.Sort(p50s)
	slices.Sort(p99s)
	res.PerS = rates[len(rs)/2]
	res.P50 = p50s[len(rs)/2]
	res.P99 = p99s[len(rs)/2]
	return res
}

// Missed returns the number of missed targets.
func (c Comparison) Missed() (n int) {
	for _, l := range c.Lines {
		if !l.OK {
			n++
		}
	}
	return n
}

// Errors returns the total number of failed operations.
func (c Comparison) Errors() (n int) {
	for _, l := range c.Lines {
		n += l.Errors
	}
	return n
}

// Write writes the comparison as a table.
func (c Comparison) Write(w io.Writer) error {
	fmt.Fprintf(w, "\nd (4 KB overwrite + fdatasync, one writer, p50): %d us; medians of %d rounds\n\n", c.SyncUS, c.Rounds)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "what\tper s\tp50 us\tp99 us\terrors\ttarget\treached\t")
	for _, l := range c.Lines {
		verdict := "ok"
		switch {
		case l.Target == "":
			verdict = ""
		case !l.OK:
			verdict = "MISSED"
		}
		fmt.Fprintf(t, "%s\t%.0f\t%d\t%d\t%d\t%s\t%s\t%s\n", l.Name, l.PerS, l.P50, l.P99, l.Errors, l.Target, l.Reached, verdict)
	}
	return t.Flush()
}
