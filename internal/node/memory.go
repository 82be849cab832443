package node

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/oncemq/oncemq/internal/config"
)

// unknownMemory is what a machine is taken to have that doesn't say.
const unknownMemory = 4 << 30

// leastMemory is the least that a node is run with.
const leastMemory = 64 << 20

// Memory is what a node does with the memory that it may use, in bytes.
type Memory struct {
	// Total is all of it. Heap is what Go's collector is told: a part is left for what it doesn't count.
	Total, Heap int64
	// State is for the replicated state, as state counts it: half, so that the collector finds as much garbage as state.
	State int64
	// Cache is for blocks of the store, MemTable for a table of it in memory, of which there may be a few.
	Cache, MemTable int64
	// Transactions is for those that clients have open here.
	Transactions int64
}

// PlanMemory divides what --memory says: half of the machine's, or of what a control group leaves of it, where it says nothing.
func PlanMemory(s config.Sizes) Memory {
	total := s.Memory
	if total == 0 {
		machine := machineMemory()
		if machine <= 0 {
			machine = unknownMemory
		}
		percent := s.MemoryPercent
		if percent == 0 {
			percent = defaultMemoryPercent
		}
		total = max(machine/100*int64(percent), leastMemory)
	}
	return Memory{
		Total: total, Heap: total / 10 * 9, State: total / 2,
		Cache: min(max(total/128, 8<<20), 16<<20), MemTable: min(max(total/64, 4<<20), 16<<20),
		Transactions: total / 8,
	}
}

// residentMemory returns the bytes of memory that the process occupies. Without /proc, it counts only Go's own.
func residentMemory() uint64 {
	var size, resident uint64
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		if _, err := fmt.Sscan(string(text), &size, &resident); err == nil {
			return resident * uint64(os.Getpagesize())
		}
	}
	own := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(own)
	return own[0].Value.Uint64() - own[1].Value.Uint64()
}

// defaultMemoryPercent is the default of --memory.
const defaultMemoryPercent = 50

// PaceCollector has Go's collector, for the rest of the process's life, run by what is live: seldom while that is little, and with a deep
// backlog before the garbage is a multiple of it. Such a heap is pointer-free [5.1], and cheap to collect.
func PaceCollector() { pace(0) }

// pace is called behind each collection. Setting the percentage stops the world, so it does only where that changes.
func pace(before int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := garbagePercent(live[0].Value.Uint64())
	if percent != before {
		debug.SetGCPercent(percent)
	}
	// What nobody refers to is found by the next collection. It has a pointer, so that it shares its block with nothing that lives.
	runtime.AddCleanup(new(*byte), pace, percent)
}

// garbagePercent is how much garbage may gather, in percent of so many live bytes: three times as much up to 384 MiB, and half as much at least.
func garbagePercent(live uint64) int { return int(min(max(100*(384<<20)/max(live, 1), 50), 300)) }

// ReturnIdleMemory gives free memory back to the operating system whenever the process falls idle after work. The
// runtime alone takes minutes, because an idle process causes no collection. It never returns.
func ReturnIdleMemory() {
	var watch idleWatch
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	for range time.Tick(idlePeriod) {
		if metrics.Read(allocated); watch.fellIdle(allocated[0].Value.Uint64()) {
			runtime.GC() // a sync.Pool survives one collection
			debug.FreeOSMemory()
		}
	}
}

const (
	idlePeriod = 5 * time.Second
	idleBytes  = 4 << 20  // a process that allocates less in a period is idle
	workBytes  = 32 << 20 // allocations after which returning memory is worth two collections
)

// idleWatch follows how many bytes the process has allocated.
type idleWatch struct{ atLastPeriod, atLastReturn uint64 }

// fellIdle takes the total at the end of a period, and reports whether memory should be returned now.
func (w *idleWatch) fellIdle(allocated uint64) bool {
	idle := allocated-w.atLastPeriod < idleBytes && allocated-w.atLastReturn >= workBytes
	if w.atLastPeriod = allocated; idle {
		w.atLastReturn = allocated
	}
	return idle
}
