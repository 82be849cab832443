package delivery

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// sequenceDuration is how long a sender and its receiver run.
func sequenceDuration() time.Duration {
	if testkit.Long() {
		return 5 * time.Minute
	}
	return 25 * time.Second
}

// report is the last line that a sender or receiver prints. A receiver that finds a gap or a repeat exits with
// status 1.
type report struct {
	Committed  int64 `json:"committed"`
	RolledBack int64 `json:"rolled_back"`
	Resolved   int64 `json:"resolved"`
}

// runPair runs a numbering sender and a checking receiver while nodes are killed and paused. Both must succeed,
// and the receiver must get all that the sender committed (S7).
func runPair(t *testing.T, c *cluster.Cluster, sender, receiver []string) {
	t.Helper()
	limit := sequenceDuration() + 2*time.Minute
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	disrupted, stop := context.WithTimeout(ctx, sequenceDuration())
	defer stop()
	var counts cluster.Disruptions
	var wg sync.WaitGroup
	wg.Go(func() { c.Disrupt(disrupted, 1, &counts) })
	reports := make([]report, 2)
	errs := make([]error, 2)
	for i, args := range [][]string{sender, receiver} {
		wg.Go(func() { reports[i], errs[i] = runProgram(ctx, args) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			t.Errorf("program %d: %v", i, err)
		}
	}
	if t.Failed() {
		return
	}
	t.Logf("%d kills, %d pauses: sender %+v, receiver %+v", counts.Kills.Load(), counts.Pauses.Load(), reports[0],
		reports[1])
	if reports[0].Committed == 0 || reports[0].Committed != reports[1].Committed {
		t.Errorf("sender committed %d, receiver %d", reports[0].Committed, reports[1].Committed)
	}
	if counts.Kills.Load() == 0 {
		t.Error("nothing was killed")
	}
}

func runProgram(ctx context.Context, args []string) (report, error) {
	var p report
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return p, fmt.Errorf("%s: %w\n%s%s", filepath.Base(args[0]), err, out, stderr.Bytes())
	}
	lines := bytes.Split(bytes.TrimSpace(out), []byte("\n"))
	if err := json.Unmarshal(lines[len(lines)-1], &p); err != nil {
		return p, fmt.Errorf("%s: last line %q: %w", filepath.Base(args[0]), lines[len(lines)-1], err)
	}
	return p, nil
}

func TestGoSequenceHasNoGapOrRepeatUnderKills(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"sender", "receiver"} {
		build := exec.Command("go", "build", "-o", filepath.Join(dir, name), "./examples/failover/"+name)
		build.Dir = "../../.."
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("building %s: %v\n%s", name, err, out)
		}
	}
	c := cluster.Start(t, 3)
	flags := []string{"--urls", c.URLs(), "--queue", "numbers.go", "--duration", sequenceDuration().String(), "--json"}
	runPair(t, c, append([]string{filepath.Join(dir, "sender")}, flags...),
		append([]string{filepath.Join(dir, "receiver")}, flags...))
}

// The sender is built for javax.jms, the receiver for jakarta.jms.
func TestJMSSequenceHasNoGapOrRepeatUnderKills(t *testing.T) {
	t.Parallel()
	jakarta := jms.Classpath(t)
	javax := jms.CompileForJavax(t, "Sender.java", "Flags.java")
	c := cluster.Start(t, 3)
	program := func(class, path string) []string {
		return []string{
			"java", "-Xmx256m", "-cp", path, "oncemq." + class, "--urls", jms.FailoverURI(c),
			"--queue", "numbers.jms", "--duration", fmt.Sprint(sequenceDuration().Seconds()), "--json",
		}
	}
	runPair(t, c, program("Sender", javax), program("Receiver", jakarta))
}
