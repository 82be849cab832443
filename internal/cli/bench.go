package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/localcluster"
)

// benchFlags are the flags of all benchmarks.
type benchFlags struct {
	bench.Config
	cluster bool
	dir     string
	json    bool
	rounds  int
	short   bool
}

func benchCommand() *cobra.Command {
	f := &benchFlags{}
	c := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark a cluster",
		Long: `Benchmark a running cluster, or a temporary three-node cluster on this machine (--cluster; fsync
is on). Select a running cluster as for any other command, or with --urls. "raw" needs a cluster
started with --dev.

An operation counts once a majority of the nodes have it on disk. The first half second is a
warm-up and is not measured. Without --rate, the benchmark finds the highest rate. To measure
latency, set --rate below that. Latency counts from when an operation was due, so a stall shows
in every operation that it delayed.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("%w: unknown benchmark %q; choose raw, send, recv, tx, transfer, e2e, fanout, "+
					"backlog, all or compare", config.ErrUsage, args[0])
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	failsOver.mark(c)
	startsNodesOnRequest.mark(c)
	flags := c.PersistentFlags()
	addTargetFlags(flags)
	showLastResort(flags.Lookup("admin"), config.DefaultAdmin)
	flags.StringVar(&f.Queue, "queue", "bench", "queue to use; recv and transfer consume whatever is in it")
	flags.IntVar(&f.Connections, "connections", 4, "number of connections")
	flags.IntVar(&f.Sessions, "sessions", 16, "total number of sessions (recv, tx, transfer)")
	flags.IntVar(&f.Outstanding, "outstanding", 256, "total number of sends in flight (send), or of writers (raw)")
	flags.IntVar(&f.Size, "size", 1024, "message body size in bytes")
	flags.DurationVar(&f.Duration, "duration", 5*time.Second, "how long to measure")
	flags.BoolVar(&f.cluster, "cluster", false, "run against a temporary three-node cluster")
	flags.StringVar(&f.dir, "dir", "",
		"`DIR` under which --cluster keeps its data (default: the system's temporary directory)")
	flags.BoolVar(&f.json, "json", false, "print one JSON object")
	all := &cobra.Command{
		Use: "all", Short: "Run all benchmarks and compare them with their targets (implies --cluster)", Args: noArgs,
		Long: `Run the benchmarks in interleaved rounds and compare their medians with targets. The targets are
relative to the disk and to raw replication, measured in the same run. The machine must be idle.

Exit status: 0 all targets met, 2 a target was missed or an operation failed, 1 the benchmark
could not run.`,
		RunE: func(c *cobra.Command, _ []string) error { return f.runAll(c) },
	}
	startsNodes.mark(all)
	all.Flags().BoolVar(&f.short, "short", false,
		"run one round of one second each; targets are shown but not enforced")
	all.Flags().IntVar(&f.rounds, "rounds", 5, "number of rounds; medians are shown")
	c.AddCommand(append(f.runs(), all, backlogCommand(f))...)
	return withLogin(c, "urls")
}

// runs returns the subcommands that run one benchmark, and the one that compares two results.
func (f *benchFlags) runs() []*cobra.Command {
	verb := func(name, short string, run func(context.Context, bench.Config) (bench.Result, error)) *cobra.Command {
		return &cobra.Command{
			Use: name, Short: short, Args: noArgs,
			RunE: func(c *cobra.Command, _ []string) error { return f.runOne(c, run) },
		}
	}
	send, tx := verb("send", "Send without transactions", bench.Send), verb("tx", "Send in transactions", bench.Tx)
	fanOut := verb("fanout", "Publish to a topic with many subscribers", bench.FanOut)
	send.Flags().IntVar(&f.Spread, "queues", 1, "number of queues to send to in turn, named --queue plus .0, .1, …")
	tx.Flags().IntVar(&f.Batch, "batch", 1, "sends in each transaction")
	fanOut.Flags().IntVar(&f.Subscribers, "subscribers", 100,
		"number of non-durable subscriptions to the topic (--queue)")
	verbs := []*cobra.Command{
		send, tx, verb("recv", "Receive and accept", bench.Recv), verb("transfer",
			"Receive one message and send one in each transaction", bench.Transfer),
		verb("e2e", "Measure sender-to-consumer latency at 1,000 messages a second, or --rate", bench.EndToEnd),
	}
	for _, c := range verbs {
		if consumes(c) {
			withYes(c)
		}
		c.Flags().IntVar(&f.Rate, "rate", 0, "target operations per second across all connections")
	}
	verbs = append(verbs, fanOut, verb("raw", "Measure replication alone, inside the leader's process", bench.Raw),
		local("compare A B", "Compare two runs\nA and B are files from --json or --report. "+
			"Single runs vary by 10% or more, so repeat them,\nalternating between the two.", compareRuns))
	for _, c := range verbs {
		c.Flags().String("report", "", "write a report with plots to `FILE.html`")
	}
	return verbs
}

func compareRuns(c *call) error {
	runs := make([]bench.Result, len(c.args))
	for i, file := range c.args {
		text, err := input.ReadFile(c.Context(), file, input.MaxBenchResult)
		if err != nil {
			return err
		}
		if runs[i], err = bench.ParseResult(text); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		runs[i].Name = file
	}
	return errors.Join(show(c.Command, runs, func(out io.Writer) error { return bench.WriteResult(out, runs...) }), writeReport(c.Command, runs...))
}

func writeReport(c *cobra.Command, runs ...bench.Result) error {
	if file := flagOf(c, "report"); file != "" {
		return os.WriteFile(file, bench.Report(runs...), 0o644)
	}
	return nil
}

// live shows the results so far on a terminal, until end is called.
func (f *benchFlags) live(c *cobra.Command) (end func()) {
	var meter atomic.Pointer[bench.Meter]
	f.Watch = meter.Store
	return redraw(c, func(since time.Duration) string {
		m := meter.Load()
		if m == nil { // a queue is still being filled, or the benchmark runs inside the leader
			return since.Round(time.Second).String()
		}
		r := m.Result("")
		return fmt.Sprintf("%s %.0f/s, p50 %.1f ms, p99 %.1f ms, %d errors", bar(uint64(m.Elapsed()), uint64(f.Duration)), r.PerS, float64(r.P50)/1000, float64(r.P99)/1000, r.Errors)
	})
}

// validate checks the flags before anything runs.
func (f *benchFlags) validate() error {
	if err := f.Validate(); err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return nil
}

// selectCluster points the benchmark at the cluster that the flags, the context or the settings select, and
// checks that it responds.
func (f *benchFlags) selectCluster(c *call) error {
	if c.Name() == "raw" {
		return f.selectRawCluster(c)
	}
	b, err := brokerOf(c.Command, "urls")
	if err != nil {
		return err
	}
	client, err := b.connect(c.Command)
	if err != nil {
		return err
	}
	defer disconnect(client)
	f.URLs, f.Login = b.urls, &b.login
	if !consumes(c.Command) || !c.guardsLoss() || f.Queue == c.Flag("queue").DefValue {
		return nil
	}
	what := "every message"
	if b.sameAsAdmin {
		if c.api, err = clientOf(c.Command); err != nil {
			return err
		}
		q, err := c.queue(f.Queue)
		if (err == nil && q.Depth == 0) || adminapi.StatusOf(err) == http.StatusNotFound {
			return nil
		} else if err == nil {
			what = input.Counted(q.Depth, "message")
		}
	}
	return c.confirmLoss(true, "Consume and discard %s in %s?", what, quoteIfUnsafe(f.Queue))
}

// selectRawCluster collects the admin addresses among which the benchmark looks for the leader.
func (f *benchFlags) selectRawCluster(c *call) (err error) {
	if c.api, err = clientOf(c.Command); err != nil {
		return err
	}
	if c.api.TLS != nil {
		return fmt.Errorf("%w: bench raw needs nodes started with --dev, and their loopback admin addresses",
			config.ErrUsage)
	}
	cl, err := ask(c, adminapi.GetCluster())
	if err != nil {
		return err
	}
	f.Admin = c.api.Addrs()
	for _, m := range cl.Members {
		if m.Node == cl.Leader && m.Node != cl.Node && onLoopback(m.Peer) && onLoopback(m.Admin) {
			f.Admin = slices.Insert(f.Admin, 0, m.Admin)
		}
	}
	return nil
}

// consumes reports whether a benchmark takes the messages that are already in its queue.
func consumes(c *cobra.Command) bool {
	return slices.Contains([]string{"recv", "transfer", "e2e"}, c.Name())
}

// runOne runs one benchmark.
func (f *benchFlags) runOne(c *cobra.Command,
	run func(context.Context, bench.Config) (bench.Result, error),
) (err error) {
	if err := f.validate(); err != nil {
		return err
	}
	if !f.cluster {
		if err := f.selectCluster(&call{Command: c}); err != nil {
			return err
		}
	} else {
		cluster, _, remove, startErr := startCluster(c, f.dir)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, remove()) }()
		f.URLs, f.Admin = cluster.URLs(0), nil
		for _, n := range cluster.Nodes() {
			f.Admin = append(f.Admin, n.Admin)
		}
	}
	end := f.live(c)
	res, err := run(c.Context(), f.Config)
	end()
	if err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	res.Settings = c.Name()
	for name := range strings.FieldsSeq("size connections sessions outstanding subscribers queues batch rate duration") {
		if c.Flags().Changed(name) {
			res.Settings += " --" + name + " " + flagOf(c, name)
		}
	}
	if f.json {
		err = json.NewEncoder(c.OutOrStdout()).Encode(res)
	} else {
		err = bench.WriteResult(c.OutOrStdout(), res)
	}
	return errors.Join(err, writeReport(c, res))
}

// runAll runs all benchmarks and compares them with their targets.
func (f *benchFlags) runAll(c *cobra.Command) (err error) {
	if err := f.validate(); err != nil {
		return err
	}
	if f.rounds < 1 || f.rounds > 100 {
		return config.Fault("rounds", fmt.Sprint(f.rounds), "not a number of rounds", "1 to 100")
	}
	if f.short {
		f.rounds, f.Duration = 1, time.Second
	}
	cluster, dir, remove, err := startCluster(c, f.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	cmp, err := bench.Compare(c.Context(), cluster, dir, f.Config, f.rounds, c.ErrOrStderr())
	if err != nil {
		return fmt.Errorf("bench: %w", err)
	}
	if f.json {
		err = json.NewEncoder(c.OutOrStdout()).Encode(cmp)
	} else {
		err = cmp.Write(c.OutOrStdout())
	}
	switch {
	case err != nil:
		return err
	case cmp.Errors() > 0 || (cmp.Missed() > 0 && !f.short):
		fmt.Fprintf(c.ErrOrStderr(), "%d targets missed, %d operations failed\n", cmp.Missed(), cmp.Errors())
		return errCheck
	}
	return nil
}

// startCluster starts three nodes in a new directory under parent; remove stops them
// and deletes it.
func startCluster(
	c *cobra.Command, parent string,
) (cluster *localcluster.Cluster, dir string, remove func() error, err error) {
	binary, err := os.Executable()
	if err != nil {
		return nil, "", nil, fmt.Errorf("locating the oncemq executable: %w", err)
	}
	prepareTempDir(c)
	if dir, err = os.MkdirTemp(parent, "oncemq-bench-"); err != nil {
		return nil, "", nil, err
	}
	cluster, err = localcluster.Start(localcluster.Config{Binary: binary, Dir: dir, Nodes: 3})
	if err != nil {
		return nil, "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	remove = func() error { return errors.Join(cluster.Close(), os.RemoveAll(dir)) }
	bound, cancel := context.WithTimeout(c.Context(), 30*time.Second)
	defer cancel()
	if err := cluster.WaitReady(bound); err != nil {
		return nil, "", nil, errors.Join(err, remove())
	}
	return cluster, dir, remove, nil
}
