package qpid

import (
	"fmt"
	"os/exec"
	"strconv"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// BenchmarkFactoryMemory measures how much the live heap grows over calls that succeed, roll back, time out or are
// interrupted. Run it with -benchtime 1x.
func BenchmarkFactoryMemory(b *testing.B) {
	const calls, maxGrowthBytes = 100_000, 512 << 10
	broker := cluster.Start(b, 1)
	cluster.CLI(b, broker.Nodes[0].Admin, "", "policy", "set", "work", "max-failures=1")
	cluster.CLI(b, broker.Nodes[0].Admin, "", "policy", "set", "full", "max-messages=1", "when-full=hold")
	// Without MarkSweepDeadRatio=0, a full collection may leave some garbage in place.
	java := exec.CommandContext(b.Context(), "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-XX:MarkSweepDeadRatio=0", "-XX:-UseTLAB", "-cp", jms.Classpath(b),
		"oncemq.Memory", jms.FailoverURI(broker)+"?"+longIdleTimeout, strconv.Itoa(calls))
	java.Stderr = b.Output()
	out, err := java.Output()
	broker.Check(err)
	var before, after int
	_, err = fmt.Sscan(string(out), &before, &after)
	broker.Check(err)
	b.ReportMetric(float64(before), "heap-B")
	b.ReportMetric(float64(after-before), "growth-B")
	if after-before > maxGrowthBytes {
		b.Errorf("the heap has grown from %d to %d bytes", before, after)
	}
}
