package delivery

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// numbers is the queue between a sender and its receiver.
const numbers = "numbers"

// report is what a sender or receiver prints at its end. A receiver that finds a gap or a repeat exits with status 1.
type report struct {
	Committed  int64 `json:"committed"`
	RolledBack int64 `json:"rolled_back"`
	Resolved   int64 `json:"resolved"`
}

// checkPair disrupts the cluster of a numbering sender and a checking receiver. Both must succeed, and the receiver
// must get all that the sender committed (S7). Each function stops its program, and returns the program's output.
func checkPair(t *testing.T, c *cluster.Cluster, stopSender, stopReceiver func() string) {
	t.Helper()
	awaitProgress(t, c.Nodes[0])
	for _, n := range c.Nodes { // includes the programs' node, and the leader
		n.Kill()
		awaitProgress(t, c.Others(n)[0])
		n.StartAndWait()
	}
	if testkit.Long() {
		disrupted, stop := context.WithTimeout(t.Context(), testkit.ByNight(15*time.Second, 5*time.Minute))
		defer stop()
		var counts cluster.Disruptions
		c.Disrupt(disrupted, 1, &counts)
		t.Logf("%d more kills, %d pauses", counts.Kills.Load(), counts.Pauses.Load())
	}
	var sent, received report
	c.Check(json.Unmarshal([]byte(stopSender()), &sent))
	testkit.AwaitWithin(t, testkit.ByForm(testkit.Patience, 10*time.Minute), "the receiver has caught up",
		func() bool { return depth(t, c, numbers) == 0 })
	c.Check(json.Unmarshal([]byte(stopReceiver()), &received))
	t.Logf("sender %+v, receiver %+v", sent, received)
	if sent.Committed == 0 || sent.Committed != received.Committed {
		t.Errorf("sender committed %d, receiver %d", sent.Committed, received.Committed)
	}
}

// awaitProgress waits until the node has seen the receiver consume 20 more messages.
func awaitProgress(t *testing.T, n *cluster.Node) {
	t.Helper()
	var goal uint64
	testkit.Await(t, "the receiver makes progress", func() bool {
		q, _, err := n.Queue(t.Context(), numbers)
		if err == nil && goal == 0 {
			goal = q.Consumed + 20
		}
		return err == nil && q.Consumed >= goal
	})
}

func TestGoSequenceHasNoGapOrRepeatUnderKills(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	build := exec.Command("go", "build", "-C", "../../..", "-ldflags=-s", "-o", dir, "./examples/failover/...")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the examples: %v\n%s", err, out)
	}
	c := cluster.Start(t, 3)
	start := func(name string) (stop func() string) {
		cmd := exec.Command(filepath.Join(dir, name), "--urls", c.URLs(), "--queue", numbers, "--duration=1h", "--json")
		program := clients.StartCommand(t, cmd)
		return func() string {
			c.Check(cmd.Process.Signal(syscall.SIGTERM))
			return program.Wait()
		}
	}
	checkPair(t, c, start("sender"), start("receiver"))
}

// The sender is built for javax.jms, the receiver for jakarta.jms.
func TestJMSSequenceHasNoGapOrRepeatUnderKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	jakarta := jms.Classpath(t)
	ofSender := jms.CompileForJavax(t, "Sender.java", "Flags.java")
	c := cluster.Start(t, 3)
	start := func(class, path, pause string) (stop func() string) {
		return clients.StartCommand(t, exec.Command("java", "-Xmx256m", "-cp", path, "oncemq."+class,
			"--urls", jms.FailoverURI(c), "--queue", numbers, "--pause", pause, "--json")).Wait
	}
	checkPair(t, c, start("Sender", ofSender, "0"), start("Receiver", jakarta, "0"))
}
