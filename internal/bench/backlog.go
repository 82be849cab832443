package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// BacklogConfig describes the backlog that RunBacklog builds on a single node, which it starts itself.
type BacklogConfig struct {
	// Only Connections, Outstanding, Size and Duration are used. Duration is the length of one round of the
	// part "rates".
	Config
	// Messages is the total number of messages, which are spread over Queues queues.
	Messages, Queues int
	// Settle is the shortest time for which a purge, deletion, search or expiry is probed, so that the probe
	// also covers the node's deferred work.
	Settle time.Duration
	// Parts selects from AllParts. They always run in the order of AllParts.
	Parts []string
	// Rounds is how often the send rate to a deep queue is compared with the rate to an empty one.
	Rounds int
	// NodeFlags are added to the node's command line.
	NodeFlags []string
	// Binary is the oncemq executable, and Dir is an empty directory for the node.
	Binary, Dir string
	// Progress receives a line for each step.
	Progress io.Writer
}

// AllParts lists the parts of a backlog run in order. The first five share one backlog, and each of the last
// two builds its own.
var AllParts = []string{"restarts", "backup", "rates", "selector", "purge", "deletion", "expiry"}

// Validate returns an ErrConfig that names the first invalid value and its allowed range.
func (c BacklogConfig) Validate() error {
	for _, p := range c.Parts {
		if !slices.Contains(AllParts, p) {
			return fmt.Errorf("%w: --parts %q: allowed: %s", ErrConfig, p, strings.Join(AllParts, ", "))
		}
	}
	err := within(
		bounded{"messages", c.Messages, 1000, 100_000_000},
		bounded{"queues", c.Queues, 1, min(c.Messages, 100_000)},
		bounded{"rounds", c.Rounds, 0, 100},
	)
	if err != nil {
		return err
	}
	if c.Settle < 0 || c.Settle > 10*time.Minute {
		return fmt.Errorf("%w: --settle %v: allowed: 0s to 10m", ErrConfig, c.Settle)
	}
	return c.Config.Validate()
}

// backlog is the state of one RunBacklog call.
type backlog struct {
	BacklogConfig
	cluster *localcluster.Cluster
	node    *localcluster.Node
	queues  []string
	waiting int           // messages in the queues
	grown   time.Duration // duration of the last fill
	expires time.Time     // expiry time for new messages; zero for none
	res     Backlog
}

// RunBacklog fills a node's queues and measures what the backlog costs: memory, restart times, the send rate,
// and another queue's latency while the backlog grows and is removed.
func RunBacklog(ctx context.Context, c BacklogConfig) (res Backlog, err error) {
	b := &backlog{BacklogConfig: c}
	b.res.Messages = c.Messages
	b.res.Queues = c.Queues
	b.res.Size = c.Size
	for i := range c.Queues {
		b.queues = append(b.queues, fmt.Sprintf("backlog.%d", i))
	}
	d, err := fsys.MeasureSync(c.Dir)
	if err == nil {
		b.res.DiskBytesPerS, err = fsys.MeasureWrite(c.Dir)
	}
	if err != nil {
		return b.res, err
	}
	b.res.SyncUS = d.Microseconds()
	b.cluster, err = localcluster.Start(localcluster.Config{Binary: c.Binary, Dir: c.Dir, Nodes: 1, Flags: c.NodeFlags})
	if err != nil {
		return b.res, err
	}
	defer func() { err = errors.Join(err, b.cluster.Close()) }()
	b.node = b.cluster.Nodes()[0]
	if err := b.waitReady(ctx); err != nil {
		return b.res, err
	}
	return b.res, b.run(ctx)
}

func (b *backlog) run(ctx context.Context) error {
	idle, err := usage(ctx, b.node.Admin, true)
	if err != nil {
		return err
	}
	b.res.Idle = idle
	for _, part := range []func(context.Context) error{b.firstBacklog, b.deletion, b.expiry} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	b.res.After, err = usage(ctx, b.node.Admin, true)
	return err
}

func (b *backlog) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	return b.cluster.WaitReady(ctx)
}

// phase calls run while a probe measures another queue's latency, and records the result as a Phase.
func (b *backlog) phase(ctx context.Context, name string, run func() error) error {
	before, err := usage(ctx, b.node.Admin, true)
	if err != nil {
		return err
	}
	probe, err := startProbe(ctx, b.cluster.URLs(0), "probe")
	if err != nil {
		return err
	}
	from := b.waiting
	begin := time.Now()
	machine := machineCPU()
	own := processCPU()
	err = run()
	p := Phase{Name: name, Seconds: time.Since(begin).Seconds(), Messages: max(b.waiting-from, from-b.waiting)}
	p.Others, p.Bench = machineCPU()-machine, processCPU()-own
	var probeErr error
	p.Probe, probeErr = probe.end()
	if err = errors.Join(err, probeErr); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	after, err := usage(ctx, b.node.Admin, false)
	if err != nil {
		return err
	}
	p.Peak = after.Resident
	if after, err = usage(ctx, b.node.Admin, true); err != nil {
		return err
	}
	p.CPU, p.GCCPU = after.CPU-before.CPU, after.GCCPU-before.GCCPU
	p.Others = max(0, p.Others-p.Bench-p.CPU) / p.Seconds / float64(runtime.NumCPU())
	if p.Disk, err = diskUsed(b.node.Dir); err != nil {
		return err
	}
	b.res.Phases = append(b.res.Phases, p)
	b.logf("%s: %s", name, p)
	return nil
}

func (b *backlog) logf(format string, args ...any) { fmt.Fprintf(b.Progress, format+"\n", args...) }

// memory records the node's memory usage before and after a garbage collection.
func (b *backlog) memory(ctx context.Context) (err error) {
	if b.res.Garbage, err = usage(ctx, b.node.Admin, false); err != nil {
		return err
	}
	b.res.Full, err = usage(ctx, b.node.Admin, true)
	b.logf("%s", b.res.Full.State)
	return err
}

// checkDepth returns an error if the queues do not hold exactly the messages that were sent.
func (b *backlog) checkDepth(ctx context.Context) error {
	n, err := b.depth(ctx)
	if err == nil && n != b.waiting {
		err = fmt.Errorf("the queues hold %d messages, and %d were sent", n, b.waiting)
	}
	return err
}

// depth returns the number of messages in all queues.
func (b *backlog) depth(ctx context.Context) (int, error) {
	var depth atomic.Int64
	err := b.eachName(func(name string) error {
		q, _, err := b.node.Queue(ctx, name)
		depth.Add(int64(q.Depth))
		return err
	})
	return int(depth.Load()), err
}

// queueChange returns an admin request about one queue.
type queueChange func(name string) adminapi.Request[adminapi.Done]

// eachQueue sends one admin request for each queue.
func (b *backlog) eachQueue(ctx context.Context, change queueChange) error {
	return b.eachName(func(name string) error { return change(name).Run(ctx, adminapi.Client{Addr: b.node.Admin}) })
}

// eachName calls fn for each queue's name, 32 at a time.
func (b *backlog) eachName(fn func(name string) error) error {
	var wg sync.WaitGroup
	names := make(chan string)
	errs := make([]error, 32)
	for i := range errs {
		wg.Go(func() {
			for name := range names {
				if err := fn(name); err != nil {
					errs[i] = fmt.Errorf("queue %s: %w", name, err)
				}
			}
		})
	}
	for _, name := range b.queues {
		names <- name
	}
	close(names)
	wg.Wait()
	return errors.Join(errs...)
}

func (b *backlog) create(ctx context.Context) error { return b.eachQueue(ctx, adminapi.CreateQueue) }

// remove purges or deletes all queues, and waits until the node's background jobs have finished.
func (b *backlog) remove(ctx context.Context, change queueChange) error {
	begin := time.Now()
	if err := b.eachQueue(ctx, change); err != nil {
		return err
	}
	b.logf("  asked for after %v", time.Since(begin).Round(time.Millisecond))
	for jobs := 1; jobs > 0; {
		u, err := usage(ctx, b.node.Admin, false)
		if err != nil {
			return err
		}
		if jobs = u.Jobs; jobs > 0 {
			time.Sleep(20 * time.Millisecond)
		}
	}
	b.logf("  done after %v", time.Since(begin).Round(time.Millisecond))
	b.waiting = 0
	time.Sleep(max(0, b.Settle-time.Since(begin)))
	return ctx.Err()
}

// fill sends messages until the queues hold total of them.
func (b *backlog) fill(ctx context.Context, total int) error {
	n := total - b.waiting
	cs, err := dial(ctx, b.cluster.URLs(0), nil, b.Connections)
	if err != nil {
		return err
	}
	defer cs.close()
	c := b.Config
	c.Queue = b.queues[0]
	if len(b.queues) > 1 {
		c.Queue = "" // the anonymous relay
	}
	pipelines, err := openPipelines(ctx, cs, c)
	if err != nil {
		return err
	}
	begin := time.Now()
	var wg sync.WaitGroup
	for i, l := range pipelines {
		l.properties, l.expires = map[string]any{"price": int64(i % 10), "region": "EU"}, b.expires
		if len(b.queues) > 1 {
			for at := i; at < len(b.queues); at += len(pipelines) {
				l.addresses = append(l.addresses, b.queues[at])
			}
		}
		count := n / len(pipelines)
		if i < n%len(pipelines) {
			count++
		}
		wg.Go(func() { l.run(ctx, endless(), count) })
	}
	wg.Wait()
	for _, l := range pipelines {
		if l.failed != nil {
			return fmt.Errorf("filling: %w", l.failed)
		}
	}
	b.waiting, b.grown = total, time.Since(begin)
	return b.checkDepth(ctx)
}

// rates alternates between sends to the deep queue and sends to an empty one, and records the ratio of their
// rates.
func (b *backlog) rates(ctx context.Context) error {
	var deep, empty []Result
	var used []string
	for i := range b.Rounds {
		c := b.Config
		c.URLs = b.cluster.URLs(0)
		for _, one := range []struct {
			queue string
			to    *[]Result
		}{{b.queues[0], &deep}, {fmt.Sprintf("empty.%d", i), &empty}} {
			c.Queue = one.queue
			r, err := Send(ctx, c)
			if err != nil {
				return err
			}
			*one.to = append(*one.to, r)
			b.logf("round %d: %s: %.0f/s p99 %d us", i+1, c.Queue, r.PerS, r.P99)
		}
		used = append(used, c.Queue)
	}
	b.res.Deep, b.res.Empty = median("send, deep", deep), median("send, empty", empty)
	b.res.Ratio = medianRatio(deep, empty, func(r Result) float64 { return r.PerS })
	return deleteQueues(ctx, []string{b.node.Admin}, used...)
}

// restarts measures two restarts of the node: after a kill, and after an orderly stop.
func (b *backlog) restarts(ctx context.Context) error {
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		r := Restart{Messages: b.waiting, After: signal.String()}
		begin := time.Now()
		if err := b.node.Signal(signal); err != nil {
			return err
		}
		b.node.Wait()
		r.StopS = time.Since(begin).Seconds()
		begin = time.Now()
		if err := b.node.Start(); err != nil {
			return err
		}
		if err := b.waitReady(ctx); err != nil {
			return err
		}
		r.ReadyS = time.Since(begin).Seconds()
		if err := b.firstDelivery(ctx); err != nil {
			return err
		}
		r.DeliveryS = time.Since(begin).Seconds()
		u, err := usage(ctx, b.node.Admin, false)
		if err != nil {
			return err
		}
		r.CPU = u.CPU
		b.res.Restarts = append(b.res.Restarts, r)
		b.logf("restart with %d: %+v", b.waiting, r)
	}
	return nil
}

// firstDelivery receives one message and releases it.
func (b *backlog) firstDelivery(ctx context.Context) error {
	cs, err := dial(ctx, b.cluster.URLs(0), nil, 1)
	if err != nil {
		return err
	}
	defer cs.close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	s, err := cs[0].OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	r, err := s.NewReceiver(ctx, b.queues[0], &oncemq.ReceiverOptions{Prefetch: 1})
	if err != nil {
		return err
	}
	d, err := r.Receive(ctx)
	if err != nil {
		return fmt.Errorf("receiving from %s: %w", b.queues[0], err)
	}
	return d.Release(ctx)
}

// diskUsed returns the size of all files under dir in bytes. It tolerates files that disappear meanwhile.
func diskUsed(dir string) (total int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil || e.IsDir():
			return err
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		total += info.Size()
		return err
	})
	return total, err
}

// sortedRestarts returns the restarts in order of backlog depth.
func sortedRestarts(all []Restart) []Restart {
	return slices.SortedStableFunc(slices.Values(all), func(a, b Restart) int { return a.Messages - b.Messages })
}
