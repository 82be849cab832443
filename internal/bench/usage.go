package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
)

// UsagePattern is the route of UsageHandler on the admin port of a --dev node.
const UsagePattern = "GET /api/v1/bench/usage"

// Usage is the resource usage of a node's process. Memory is in bytes.
type Usage struct {
	// HeapLive is the heap that the last collection found in use. Heap also includes later allocations and
	// garbage.
	HeapLive int64 `json:"heap_live"`
	Heap     int64 `json:"heap"`
	// Runtime is the memory that the Go runtime holds, without what it has returned to the system.
	Runtime int64 `json:"runtime"`
	// Resident is the process's anonymous resident memory, including Pebble's memory outside the Go heap. It is
	// 0 if /proc does not report it.
	Resident int64 `json:"resident"`
	// CPU is the process's CPU time in seconds, or 0 without /proc. GCCPU is the runtime's estimate of the part
	// spent on garbage collection. That estimate also includes time in which another process had the CPU.
	CPU   float64 `json:"cpu_s"`
	GCCPU float64 `json:"gc_cpu_s"`
	// Jobs is the number of unfinished background jobs: purges, deletions, and returns of ended links'
	// deliveries.
	Jobs int `json:"jobs"`
	// State is the store's own report, for a human reader.
	State string `json:"state"`
}

// UsageHandler answers with the Usage of the process, and calls jobs and state for those two fields. With
// "?gc=1" it collects garbage first, because the runtime updates its figures only then.
func UsageHandler(jobs func(context.Context) (int, error), state func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		n, err := jobs(r.Context())
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
			return
		}
		if r.URL.Query().Get("gc") != "" {
			runtime.GC()
		}
		u := ownUsage()
		u.Jobs, u.State = n, state()
		json.NewEncoder(w).Encode(u)
	})
}

// ownUsage reads this process's usage from the Go runtime and the kernel.
func ownUsage() Usage {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/cpu/classes/gc/total:cpu-seconds"},
	}
	metrics.Read(samples)
	return Usage{
		HeapLive: int64(samples[0].Value.Uint64()),
		Heap:     int64(samples[1].Value.Uint64()),
		Runtime:  int64(samples[2].Value.Uint64() - samples[3].Value.Uint64()),
		GCCPU:    samples[4].Value.Float64(),
		Resident: residentAnonymous(),
		CPU:      processCPU(),
	}
}

// ticksPerSecond is the unit of /proc's times, the same on every Linux that Go runs on (USER_HZ).
const ticksPerSecond = 100

// processCPU returns this process's CPU time in seconds, or 0 without /proc.
func processCPU() float64 {
	text, _ := os.ReadFile("/proc/self/stat")
	// The name, in parentheses, may hold anything; the times are fields 14 and 15.
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	if len(fields) < 13 {
		return 0
	}
	return float64(number(fields[11])+number(fields[12])) / ticksPerSecond
}

// machineCPU returns the whole machine's CPU time in seconds, or 0 without /proc.
func machineCPU() float64 {
	text, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(text), "\n")
	var ticks int64
	for i, f := range strings.Fields(line) {
		if i == 0 || i == 4 || i == 5 || i > 8 { // skip the label, idle, iowait, and guest time, which user time includes
			continue
		}
		ticks += number(f)
	}
	return float64(ticks) / ticksPerSecond
}

// residentAnonymous returns this process's RssAnon in bytes, or 0 without /proc.
func residentAnonymous() int64 {
	text, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(text), "RssAnon:")
	line, _, _ := strings.Cut(rest, "\n")
	return number(strings.TrimSpace(strings.TrimSuffix(line, "kB"))) << 10
}

// number parses a decimal number from /proc, and returns 0 if text is not one.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// usage asks a node for its Usage. If gc is set, the node collects garbage first.
func usage(ctx context.Context, addr string, gc bool) (u Usage, err error) {
	query := url.Values{}
	if gc {
		query.Set("gc", "1")
	}
	if err = callOwnRoute(ctx, addr, UsagePattern, query, &u); err != nil {
		return u, fmt.Errorf("reading the resource usage of the node at %s: %w", addr, err)
	}
	return u, nil
}
