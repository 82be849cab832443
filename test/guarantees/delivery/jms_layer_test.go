package delivery

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// layer returns the command that runs Layer.java.
func layer(ctx context.Context, t *testing.T, urls string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", jms.Classpath(t),
		"oncemq.Layer", "failover:("+urls+")?failover.maxReconnectDelay=500&jms.prefetchPolicy.all=5"+
			fmt.Sprint("&failover.nested.amqp.idleTimeout=", testkit.Patience.Milliseconds()))
	cmd.Stderr = t.Output()
	return cmd
}

// The Java program covers JNDI, JMSContext, events, Spring on a pool, and an unknown outcome. It asks for each
// fault on its standard output (S5, S6).
func TestJMSLayerResolvesInterruptedCommits(t *testing.T) {
	t.Parallel()
	env := startInProcess(t, 3)
	for _, queue := range []string{"poison-true", "poison-false", "throwing-1", "throwing-3"} {
		cluster.CLI(t, env.Nodes[0].Admin, "", "policy", "set", queue, "max-failures=10")
	}
	cmd := layer(env.ctx, t, env.URLs())
	in, lines := must(cmd.StdinPipe()), bufio.NewScanner(must(cmd.StdoutPipe()))
	env.ok(cmd.Start())
	var dropped []<-chan struct{}
	for lines.Scan() {
		answer := 0
		switch what, queue, _ := strings.Cut(lines.Text(), " "); what {
		case "drop-reply":
			dropped = append(dropped, env.DropCommitReply())
		case "drop-commit":
			dropped = append(dropped, env.DropCommit())
		case "kill":
			env.killAll()
		case "start":
			env.startAll()
		case "depth":
			answer = must(env.Depth(env.ctx, queue))
		}
		fmt.Fprintln(in, answer)
	}
	env.ok(cmd.Wait())
	for _, d := range dropped {
		env.await(d)
	}
}
