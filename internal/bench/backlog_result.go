package bench

import (
	"fmt"
	"io"
	"math"
	"text/tabwriter"
)

// Backlog is the result of RunBacklog. Sizes are in bytes.
type Backlog struct {
	Messages int `json:"messages"`
	Queues   int `json:"queues"`
	Size     int `json:"size"`
	// SyncUS is the disk's sync time (fsys.MeasureSync), and DiskBytesPerS its rate of plain writes
	// (fsys.MeasureWrite). Both are measured before the node starts.
	SyncUS        int64   `json:"sync_us"`
	DiskBytesPerS float64 `json:"disk_bytes_per_s"`

	Idle    Usage `json:"idle"`    // before the first message
	Garbage Usage `json:"garbage"` // with the full backlog, before a collection
	Full    Usage `json:"full"`    // with the full backlog, after a collection
	After   Usage `json:"after"`   // after the backlog was removed

	Phases   []Phase   `json:"phases"`
	Restarts []Restart `json:"restarts"`
	Deep     Result    `json:"deep"`
	Empty    Result    `json:"empty"`
	Ratio    float64   `json:"ratio"` // median over the rounds of the deep rate divided by the empty rate
	// BackupBytesPerS is the size of a backup divided by the time to write and verify it, with a tenth of the
	// messages waiting. It is 0 if no backup was made.
	BackupBytesPerS float64 `json:"backup_bytes_per_s"`
}

// Phase is the measurement of one step of a backlog run, such as the growth or the purge.
type Phase struct {
	Name     string  `json:"name"`
	Messages int     `json:"messages"` // added or removed
	Seconds  float64 `json:"seconds"`
	CPU      float64 `json:"cpu_s"`    // used by the node
	GCCPU    float64 `json:"gc_cpu_s"` // the part of CPU spent on garbage collection
	Bench    float64 `json:"bench_cpu_s"`
	Others   float64 `json:"others"` // share of the machine's CPU that other processes used
	Peak     int64   `json:"resident"`
	Disk     int64   `json:"disk"`
	Probe    Probe   `json:"probe"`
}

// String formats the phase as one line.
func (p Phase) String() string {
	return fmt.Sprintf("%d in %.1f s (%.0f/s), CPU %.1f s (%.2f us a message, GC %.1f %%), others %.0f %%, resident %d MB, disk %d MB; probe p50 %.1f ms p99.9 %.1f ms max %.1f ms (%d sends, %d errors)",
		p.Messages, p.Seconds, float64(p.Messages)/p.Seconds, p.CPU, p.CPU*1e6/float64(max(p.Messages, 1)), p.gcShare(), 100*p.Others, p.Peak>>20, p.Disk>>20,
		float64(p.Probe.P50)/1000, float64(p.Probe.P999)/1000, float64(p.Probe.Max)/1000, p.Probe.Sends, p.Probe.Errors)
}

// gcShare returns the percentage of the node's CPU time that went to garbage collection.
func (p Phase) gcShare() float64 {
	if p.CPU <= 0 {
		return 0
	}
	return 100 * p.GCCPU / p.CPU
}

// Restart is the measurement of one restart of the node.
type Restart struct {
	Messages int    `json:"messages"`
	After    string `json:"after"` // the signal that stopped the node
	// StopS is the time in seconds that the node took to exit. ReadyS and DeliveryS count from the start of the
	// new process: until it was ready, and until a new client had its first message.
	StopS     float64 `json:"stop_s"`
	ReadyS    float64 `json:"ready_s"`
	DeliveryS float64 `json:"delivery_s"`
	CPU       float64 `json:"cpu_s"` // used by the new process up to the first delivery
}

// BytesPerMessage returns the memory that one waiting message adds to an idle node: in the live heap, and in
// resident memory including garbage.
func (r Backlog) BytesPerMessage() (live, resident float64) {
	n := float64(r.Messages)
	return float64(r.Full.HeapLive-r.Idle.HeapLive) / n, float64(r.Garbage.Resident-r.Idle.Resident) / n
}

// target is a measured figure and the bound that it should meet.
type target struct {
	what  string
	got   float64
	unit  string
	bound float64
	least bool // the bound is a minimum, not a maximum
}

func (t target) ok() bool {
	if t.least {
		return t.got >= t.bound
	}
	return t.got <= t.bound
}

// targets returns each figure of the run with its bound.
func (r Backlog) targets() (all []target) {
	add := func(what string, got float64, unit string, bound float64) {
		all = append(all, target{what: what, got: got, unit: unit, bound: bound})
	}
	live, resident := r.BytesPerMessage()
	add("live heap per message", live, "bytes", 400)
	add("resident memory per message, including garbage and caches", resident, "bytes", 400)
	for _, s := range sortedRestarts(r.Restarts) {
		bound := 3.0
		if s.Messages > 1_000_000 {
			bound = 15
		}
		add(fmt.Sprintf("restart with %d after %q, to the first delivery", s.Messages, s.After), s.DeliveryS, "s", bound)
	}
	if r.Ratio > 0 {
		all = append(all, target{
			what: "send rate into the deep queue, relative to an empty one", got: r.Ratio,
			bound: 0.8, least: true,
		})
	}
	if r.BackupBytesPerS > 0 { // 100 MB/s, or half the write rate of a slower disk
		all = append(all, target{what: "backup", got: r.BackupBytesPerS / 1e6, unit: "MB/s", bound: min(100, math.Ceil(r.DiskBytesPerS/2e6)), least: true})
	}
	for _, p := range r.Phases {
		if p.Messages > 0 && p.CPU > 10 {
			add(p.Name+": garbage collection, as a share of the node's CPU", p.gcShare(), "%", 10)
		}
		add(p.Name+": probe p99.9", float64(p.Probe.P999)/1000, "ms", 50)
		add(p.Name+": probe max", float64(p.Probe.Max)/1000, "ms", 1000)
		add(p.Name+": probe errors", float64(p.Probe.Errors), "", 0)
	}
	return all
}

// Missed returns the number of missed targets.
func (r Backlog) Missed() (n int) {
	for _, t := range r.targets() {
		if !t.ok() {
			n++
		}
	}
	return n
}

// Write writes the figures as tables.
func (r Backlog) Write(w io.Writer) error {
	fmt.Fprintf(w, "%d messages of %d bytes in %d queues on a single node; raw disk: fsync %d us, writes %.0f MB/s\n\n",
		r.Messages, r.Size, r.Queues, r.SyncUS, r.DiskBytesPerS/1e6)
	for _, p := range r.Phases {
		fmt.Fprintf(w, "%s: %s\n", p.Name, p)
	}
	for _, s := range sortedRestarts(r.Restarts) {
		fmt.Fprintf(w, "restart with %d after %q: stop %.2f s, ready %.2f s, first delivery %.2f s, CPU %.2f s\n", s.Messages, s.After, s.StopS, s.ReadyS, s.DeliveryS, s.CPU)
	}
	fmt.Fprintf(w, "sends: deep %.0f/s, empty %.0f/s\n", r.Deep.PerS, r.Empty.PerS)
	for _, m := range []struct {
		when string
		Usage
	}{{"idle", r.Idle}, {"full", r.Garbage}, {"full, collected", r.Full}, {"all deleted", r.After}} {
		fmt.Fprintf(w, "memory, %s: heap live %d MB, heap %d MB, runtime %d MB, resident %d MB\n", m.when, m.HeapLive>>20, m.Heap>>20, m.Runtime>>20, m.Resident>>20)
	}
	fmt.Fprintln(w)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "what\treached\ttarget\t")
	for _, l := range r.targets() {
		verdict, sign := "ok", "<="
		if l.least {
			sign = ">="
		}
		if !l.ok() {
			verdict = "MISSED"
		}
		fmt.Fprintf(t, "%s\t%.2f %s\t%s %g\t%s\n", l.what, l.got, l.unit, sign, l.bound, verdict)
	}
	return t.Flush()
}
