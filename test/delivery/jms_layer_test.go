package delivery

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/oncetest"
	"github.com/oncemq/oncemq/test/cluster"
	"github.com/oncemq/oncemq/test/jms"
)

// layer returns the command that runs one of the programs in Layer.java.
func layer(ctx context.Context, t *testing.T, program, urls string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", jms.Classpath(t),
		"oncemq.Layer", program,
		"failover:("+urls+")?failover.maxReconnectDelay=500&jms.prefetchPolicy.all=5")
	cmd.Stderr = t.Output()
	return cmd
}

// The Java program covers JNDI, JMSContext, events, Spring on a pool, and an unknown outcome. It asks for each
// fault on its standard output (S5, S6).
func TestJMSLayerResolvesInterruptedCommits(t *testing.T) {
	t.Parallel()
	env := startInProcess(t, 3)
	cmd := layer(env.ctx, t, "stories", env.URLs())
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

// countFalseAnswers runs eight workers while faults runs, and compares the results of their commits with the
// queues. It returns how many commits got a false answer, and how many messages did not take effect exactly
// once.
func countFalseAnswers(t *testing.T, program, urls string, faults func()) (wrong, notOnce int) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	c := must(oncemq.Dial(ctx, urls, nil))
	defer func() { _ = c.Close(ctx) }()
	s := must(c.OpenSession(ctx, nil))
	in, out := must(s.NewSender(ctx, "in", nil)), must(s.NewReceiver(ctx, "out", nil))
	cmd, output := layer(ctx, t, program, urls), new(bytes.Buffer)
	cmd.Stdout = output
	stop := must(cmd.StdinPipe())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	faultsOver := make(chan bool, 1)
	begin := sync.OnceFunc(func() { go func() { faults(); faultsOver <- true }() })
	happened, effects, sent := map[string]bool{}, map[string]int{}, 0
	note := func(d *oncemq.Delivery) {
		attempt, number, _ := strings.Cut(d.Message.Value.(string), " ")
		happened[attempt] = true
		effects[number]++
		must(0, d.Accept(ctx))
	}
	for ; len(faultsOver) == 0 || len(effects) < sent; begin() {
		for ; len(faultsOver) == 0 && sent < len(effects)+100; sent++ {
			must(in.SendAsync(ctx, oncemq.NewText(fmt.Sprint(sent))))
		}
		soon, cancel := context.WithTimeout(ctx, 2*time.Minute)
		d, err := out.Receive(soon)
		if cancel(); err != nil {
			t.Fatalf("%d of %d messages have come: %v", len(effects), sent, err)
		}
		note(d)
	}
	_ = stop.Close()
	must(0, cmd.Wait())
	for d, err := out.ReceiveNoWait(ctx); err == nil; d, err = out.ReceiveNoWait(ctx) {
		note(d)
	}
	if _, err := must(s.NewReceiver(ctx, "in", nil)).ReceiveNoWait(ctx); err == nil {
		notOnce++ // the message was reported as consumed
	}
	notOnce += len(happened) - sent
	answers := map[string]int{}
	for line := range strings.Lines(output.String()) {
		attempt, told, _ := strings.Cut(strings.TrimSpace(line), " ")
		answers[told]++
		if told != map[bool]string{true: "returned", false: "TransactionRolledBackException"}[happened[attempt]] {
			wrong++
		}
	}
	t.Logf("%d messages, commits %v: %d false answers, %d not once", sent, answers, wrong, notOnce)
	return wrong, notOnce
}

func TestJMSLayerReportsTrueOutcomesUnderCuts(t *testing.T) {
	t.Parallel()
	// Plain Qpid JMS is the control: it shows that the test detects false answers (S4).
	for program, cuts := range map[string]int{"workers": 50, "plain": 5} {
		t.Run(program, func(t *testing.T) {
			c := oncetest.New(t, 3)
			// With nearly every commit cut, some message loses ten connections and would rightly be a dead letter (C13).
			must(0, admin.Call(t.Context(), c.Nodes[0].Admin, http.MethodPut, "/api/v1/policies/in",
				map[string]int{"max-failures": 0}, nil))
			wrong, notOnce := countFalseAnswers(t, program, c.URLs(), func() {
				for range cuts {
					<-c.DropCommitReply()
					<-c.DropCommit()
				}
			})
			if program == "plain" && wrong < cuts || program == "workers" && wrong+notOnce > 0 {
				t.Errorf("wrong counts after %d cut replies and as many cut requests", cuts)
			}
		})
	}
}

func TestJMSLayerReportsTrueOutcomesUnderKills(t *testing.T) {
	t.Parallel()
	kills := 4
	if os.Getenv("ONCEMQ_LONG") != "" {
		kills = 40
	}
	c := cluster.Start(t, 3)
	wrong, notOnce := countFalseAnswers(t, "workers", c.URLs(), func() {
		for i := range kills {
			n := c.Nodes[i%3]
			n.Kill()
			n.StartAndWait()
			for from, tick := must(n.Status(t.Context())).AppliedIndex,
				time.Tick(20*time.Millisecond); must(n.Status(t.Context())).AppliedIndex < from+300; {
				<-tick
			}
		}
	})
	if t.Logf("%d kills", kills); wrong+notOnce > 0 {
		t.Fail()
	}
}
