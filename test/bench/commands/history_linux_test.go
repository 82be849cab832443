package commands

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/bench/interleave"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Each iteration of these benchmarks is one round. The results are medians, so run them with -benchtime 5x.

var (
	earlierBinary = flag.String("history.before", "", "an earlier binary with which BenchmarkHistoryRates compares")
	historyScale  = flag.Float64("history.scale", 1, "scales the numbers of messages in the benchmarks of history")
)

const keptQueue = "orders"

// historyRig is a cluster whose queues may keep a history.
type historyRig struct {
	*cluster.Cluster
	b *testing.B
}

func startHistoryRig(b *testing.B, nodes int, binary, history string) historyRig {
	r := historyRig{cluster.StartWith(b, localcluster.Config{Binary: binary, Dir: b.TempDir(), Nodes: nodes}), b}
	if history != "" {
		r.cli("policy", "set", "#", "history="+history)
	}
	return r
}

func (r historyRig) cli(args ...string) { cluster.CLI(r.b, r.Nodes[0].Admin, "", args...) }

// stop frees the rig's memory and disk space before the next round.
func (r historyRig) stop() {
	r.StopAll(syscall.SIGTERM)
	for _, n := range r.Nodes {
		r.Check(os.RemoveAll(n.Dir))
	}
}

func (r historyRig) depth(queue string) int {
	q, _, err := r.Nodes[0].Queue(r.b.Context(), queue)
	r.Check(err)
	return int(q.Depth)
}

// fill stores about count messages, scaled, with bodies of size bytes. It returns their exact number.
func (r historyRig) fill(count float64, size int) int {
	c := bench.Config{URLs: r.URLs(), Queue: keptQueue, Size: size, Outstanding: 4096}
	r.Check(bench.Fill(r.b.Context(), c, int(count**historyScale)))
	return r.depth(keptQueue)
}

// drain consumes messages in transactions of 500, and returns the rate per second.
func (r historyRig) drain(count int) float64 {
	ctx := r.b.Context()
	client := r.Dial(r.URLs(), nil)
	s, err := client.OpenSession(ctx, nil)
	r.Check(err)
	begin := time.Now()
	in, err := s.NewReceiver(ctx, keptQueue, &oncemq.ReceiverOptions{Prefetch: 2000})
	r.Check(err)
	for left := count; left > 0; left -= 500 {
		tx, err := s.Begin(ctx)
		r.Check(err)
		for range min(left, 500) {
			d, err := in.Receive(ctx)
			if err == nil {
				err = tx.Accept(d)
			}
			if err != nil {
				r.b.Fatal(err)
			}
		}
		r.Check(tx.Commit(ctx))
	}
	rate := float64(count) / time.Since(begin).Seconds()
	r.Check(client.Close(ctx))
	return rate
}

func (r historyRig) wantRecords(count int) {
	if got := r.depth("$history." + keptQueue); got != count {
		r.b.Fatalf("the history has %d records, want %d", got, count)
	}
}

// usage returns that of the first node after a garbage collection.
func (r historyRig) usage() (u bench.Usage) {
	api := adminapi.Client{Addr: r.Nodes[0].Admin}
	r.Check(api.Call(r.b.Context(), http.MethodGet, adminapi.Path("bench", "usage")+"?gc=1", nil, &u))
	return u
}

// written returns the bytes that the first node's disk has written, so the machine must be idle. The process's own
// counter is of dirtied memory, which can be a third more.
func (r historyRig) written() float64 {
	unix.Sync()
	var dir unix.Stat_t
	r.Check(unix.Stat(r.Nodes[0].Dir, &dir))
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(dir.Dev), unix.Minor(dir.Dev)))
	r.Check(err)
	var sectors float64
	_, err = fmt.Sscan(strings.Fields(string(text))[6], &sectors)
	r.Check(err)
	return 512 * sectors
}

// roundFigures collects a value of each figure in each round.
type roundFigures map[string][]float64

func (f roundFigures) add(unit string, value float64) { f[unit] = append(f[unit], value) }

func (f roundFigures) report(b *testing.B) {
	for unit, values := range f {
		b.Logf("%s: %.3f", unit, values)
		b.ReportMetric(interleave.Median(values), unit)
	}
}

// BenchmarkHistoryRates compares the drains and transfers of three nodes with history on and off, and the latter with
// those of an earlier binary. The targets are 0.8 and 1.
func BenchmarkHistoryRates(b *testing.B) {
	type candidate struct{ name, binary, history string }
	candidates := []candidate{{"on", "", "1h"}, {"off", "", ""}}
	if *earlierBinary != "" {
		candidates = append(candidates, candidate{"before", *earlierBinary, ""})
	}
	figures := roundFigures{}
	for round := 0; b.Loop(); round++ {
		rates := map[string]map[string]float64{}
		for _, c := range interleave.Order(round, candidates) {
			r := startHistoryRig(b, 3, c.binary, c.history)
			count := r.fill(300_000, 1024)
			unix.Sync() // or the drain would pay for earlier writes and deletions
			cpu := r.usage().CPU
			drain := r.drain(count)
			cpu = r.usage().CPU - cpu
			transfer, err := bench.Transfer(b.Context(), bench.Config{
				URLs: r.URLs(), Queue: keptQueue, Connections: 4, Sessions: 16, Size: 1024, Duration: 2 * time.Second,
			})
			r.Check(err)
			r.stop()
			rates[c.name] = map[string]float64{"drain": drain, "transfer": transfer.PerS, "drain-cpu": cpu}
		}
		for i, other := range candidates[1:] {
			for load, rate := range rates[candidates[i].name] {
				figures.add(fmt.Sprintf("%s-%s/%s", load, candidates[i].name, other.name), rate/rates[other.name][load])
			}
		}
	}
	figures.report(b)
}

// BenchmarkHistoryDiskBytes measures what a node writes for each byte of a 1 KiB body that is stored, consumed and
// kept. The target is 1.6.
func BenchmarkHistoryDiskBytes(b *testing.B) {
	figures := roundFigures{}
	for b.Loop() {
		r := startHistoryRig(b, 1, "", "1h")
		before := r.written()
		count := r.fill(500_000, 1024)
		r.drain(count)
		cluster.Hold(30 * time.Second) // for the flush and the compactions that follow
		r.wantRecords(count)
		figures.add("written/byte", (r.written()-before)/float64(count*1024))
		r.stop()
	}
	figures.report(b)
}

// BenchmarkHistoryHeap compares a node's live heap with ten million messages waiting, and with the same messages in
// history. The target is 1.2. A purge takes them there much sooner than a consumer would.
func BenchmarkHistoryHeap(b *testing.B) {
	figures := roundFigures{}
	for b.Loop() {
		r := startHistoryRig(b, 1, "", "1d")
		liveMiB := func() float64 {
			r.usage() // pools keep their contents for one collection
			return float64(r.usage().HeapLive) / (1 << 20)
		}
		count := r.fill(10_000_000, 16)
		waiting := liveMiB()
		r.cli("queue", "purge", "--yes", keptQueue)
		for r.usage().Jobs > 0 {
			cluster.Hold(5 * time.Second)
		}
		r.wantRecords(count)
		kept := liveMiB()
		figures.add("waiting-MiB", waiting)
		figures.add("history-MiB", kept)
		figures.add("history/waiting", kept/waiting)
		r.stop()
	}
	figures.report(b)
}
