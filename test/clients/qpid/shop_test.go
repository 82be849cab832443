package qpid

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
)

// shop is a process that runs Shop from test/harness/jms.
type shop struct {
	t     *testing.T
	in    io.WriteCloser
	lines *bufio.Scanner
}

func openShop(t *testing.T, uri string) *shop {
	t.Helper()
	cmd := exec.Command("java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", jms.Classpath(t), "oncemq.Shop", "--urls",
		uri)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	s := &shop{t: t, lines: bufio.NewScanner(out)}
	s.lines.Buffer(nil, 1<<20)
	if s.in, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = s.in.Close()
		_, _ = io.Copy(io.Discard, out)
		if err := cmd.Wait(); err != nil && !t.Failed() {
			t.Errorf("the shop: %v", err)
		}
	})
	return s
}

// wantLine returns the next line of output, which must contain word.
func (s *shop) wantLine(word string) string {
	s.t.Helper()
	if !s.lines.Scan() || !strings.Contains(s.lines.Text(), word) {
		output := []string{s.lines.Text()}
		for s.lines.Scan() {
			output = append(output, s.lines.Text())
		}
		s.t.Fatalf("unexpected output of the shop:\n%s", strings.Join(output, "\n"))
	}
	return s.lines.Text()
}

// awaitProgress waits until each of the shop's workers has made that many more steps.
func (s *shop) awaitProgress(times int) {
	s.t.Helper()
	if _, err := fmt.Fprintln(s.in, times); err != nil {
		s.t.Fatal(err)
	}
	s.wantLine("went on")
}

// A program survives a rolling restart while it uses a shared durable subscription with a selector, delayed
// delivery, a browser, request-reply over a temporary queue, and transactions. Its only errors are rollbacks,
// every worker continues after each restart, and its totals add up.
//
// Row 111.
func TestJMSFeaturesSurviveRollingRestart(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 3)
	s := openShop(t, jms.FailoverURI(c))
	s.awaitProgress(5)
	for _, n := range c.Nodes {
		n.Stop(syscall.SIGTERM)
		s.awaitProgress(3)
		n.StartAndWait()
		s.awaitProgress(3)
	}
	if err := s.in.Close(); err != nil {
		t.Fatal(err)
	}
	t.Log(s.wantLine("orders"))
}
