package interop

import (
	"bufio"
	"bytes"
	"context"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// When its node is killed, rhea restores its connection, sender and receiver on another node. Its selector and
// its durable subscription continue there.
//
// Row 115.
func TestRheaReconnectsToAnotherNode(t *testing.T) {
	t.Parallel()
	modules, err := filepath.Abs("../../../.cache/rhea/node_modules")
	if err != nil {
		t.Fatal(err)
	}
	cluster.NeedSetup(t, modules)
	c := cluster.Start(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), programTimeout)
	defer cancel()
	args := []string{"../../harness/rhea/failover.js"}
	for _, n := range c.Nodes {
		args = append(args, n.AMQP)
	}
	cmd := exec.CommandContext(ctx, "node", args...)
	cmd.Env = append(cmd.Environ(), "NODE_PATH="+modules)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, _ := bufio.NewReader(out).ReadString('\n')
	if line == "kill\n" {
		c.Nodes[0].Kill()
	}
	if err := cmd.Wait(); err != nil || line != "kill\n" {
		t.Fatalf("rhea printed %q and ended with %v\n%s", line, err, &stderr)
	}
}
