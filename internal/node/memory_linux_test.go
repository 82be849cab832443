package node

import (
	"testing"

	"github.com/oncemq/oncemq/internal/config"
)

// The result is the lowest of the machine's memory and the limits of the process's cgroups, in v1 and v2.
func TestMemoryOf(t *testing.T) {
	info := []byte("MemTotal:       16384 kB\nMemFree:         1000 kB\n")
	files := map[string]string{
		"/sys/fs/cgroup/memory/a/memory.limit_in_bytes":   "4194304",
		"/sys/fs/cgroup/memory/a/b/memory.limit_in_bytes": "9223372036854771712",
		"/sys/fs/cgroup/x/memory.max":                     "2097152",
		"/sys/fs/cgroup/y/memory.max":                     "max",
	}
	for groups, want := range map[string]int64{
		"":                                16 << 20,
		"4:cpu:/a\n":                      16 << 20,
		"5:memory:/a/b\n":                 4 << 20,
		"5:memory:/a/b\n0::/x/y\n":        2 << 20,
		"0::/y\n":                         16 << 20,
		"5:cpu,memory:/a\nnonsense\n::\n": 4 << 20,
	} {
		if got := memoryOf(info, []byte(groups), func(name string) string { return files[name] }); got != want {
			t.Errorf("%q: %d, want %d", groups, got, want)
		}
	}
	if machineMemory() < 64<<20 {
		t.Errorf("this machine has %d bytes", machineMemory())
	}
}

// --memory is a number of bytes or a percentage of the machine's memory, and defaults to 50%.
func TestPlanMemory(t *testing.T) {
	if m := PlanMemory(config.Sizes{Memory: 1 << 30}); m.Total != 1<<30 || m.State != 512<<20 || m.Heap >= m.Total || m.MemTable != 16<<20 || m.Cache != 8<<20 {
		t.Errorf("%+v", m)
	}
	half, tenth := PlanMemory(config.Sizes{}), PlanMemory(config.Sizes{MemoryPercent: 10})
	if half.Total < machineMemory()/100*49 || half.Total > machineMemory()/2 || tenth.Total > half.Total/4 {
		t.Errorf("%+v, %+v of %d", half, tenth, machineMemory())
	}
}

func TestMessagesAboveAnEighthOfMemoryAreAllowedWithAWarning(t *testing.T) {
	for size, warns := range map[int64]bool{8 << 20: false, 16 << 20: false, 18 << 20: true} {
		sizes := config.Sizes{Memory: 128 << 20, MaxMessage: size}
		if clients := PlanMemory(sizes).Clients; clients.Message != size || clients.Input <= size {
			t.Errorf("for %d bytes: %+v", size, clients)
		}
		if warnings := MemoryWarnings(sizes); len(warnings) > 0 != warns {
			t.Errorf("for %d bytes: %q", size, warnings)
		}
	}
}
