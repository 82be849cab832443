package cluster

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// probeEvery is how often the test's process checks that it runs. So it notices any stall that can cost a node its
// epoch, which takes 1.5 s.
const probeEvery = 500 * time.Millisecond

// WatchHost measures stalls of the test's own process until the test ends. If the test has failed, it logs the longest,
// the load, and the free space on the disk of dir. [StartWith] calls it; a test whose nodes start otherwise may too.
func WatchHost(tb testing.TB, dir string) {
	stop := make(chan struct{})
	result := make(chan stall, 1)
	begun := time.Now()
	go func() { result <- longestStall(begun, stop) }()
	tb.Cleanup(func() {
		close(stop)
		longest := <-result
		if tb.Failed() {
			tb.Logf("host: the test's longest stall: %s; load: %s; free disk space: %s",
				longest, loadAverages(), freeSpace(dir))
		}
	})
}

// stall is a time in which a process did not run.
type stall struct {
	length time.Duration
	end    time.Time
}

// String gives the end as a node's log does, so that the events around it can be found.
func (s stall) String() string {
	length := s.length.Round(10 * time.Millisecond)
	if length <= 0 {
		return "none"
	}
	return fmt.Sprintf("%v, until %s", length, s.end.Format("15:04:05.000"))
}

// longestStall returns, once stop is closed, the longest delay of a probe. The stall behind it may have begun up to
// probeEvery earlier.
func longestStall(last time.Time, stop <-chan struct{}) (longest stall) {
	for stopped := false; !stopped; {
		select {
		case <-time.After(probeEvery):
		case <-stop: // a stall that has failed the test may have ended only now
			stopped = true
		}
		now := time.Now()
		if late := now.Sub(last) - probeEvery; late > longest.length {
			longest = stall{late, now}
		}
		last = now
	}
	return longest
}

// stallEvent matches the event with which a node reports that it did not run.
var stallEvent = regexp.MustCompile(`(?m)^time=(\S+) .* event=node\.stalled .*?\bfor=(\S+)`)

// longestStallIn returns the longest stall in a node's log. A pause by the test counts too.
func longestStallIn(log []byte) (longest stall) {
	for _, match := range stallEvent.FindAllSubmatch(log, -1) {
		end, _ := time.Parse(time.RFC3339, string(match[1])) // the length is of use without it
		if length, err := time.ParseDuration(string(match[2])); err == nil && length > longest.length {
			longest = stall{length, end}
		}
	}
	return longest
}

// loadAverages returns the load of the last 1, 5 and 15 minutes.
func loadAverages() string {
	text, err := os.ReadFile("/proc/loadavg")
	fields := strings.Fields(string(text))
	if err != nil || len(fields) < 3 {
		return "unknown"
	}
	return strings.Join(fields[:3], " ")
}

// freeSpace returns the real free space on the disk of dir, which the nodes of tests do not see.
func freeSpace(dir string) string {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return "unknown"
	}
	return fmt.Sprintf("%d MiB", disk.Bavail*uint64(disk.Bsize)>>20)
}
