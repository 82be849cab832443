package clients

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// defaultTimeout allows for compiling a program, and then for its first step.
const defaultTimeout = 2 * testkit.Patience

// Program is a running process that a test talks to in lines. Lines and Kill are safe for concurrent use. The other
// methods may fail the test, and so belong to the test's goroutine.
type Program struct {
	// Timeout is how long Expect and Wait allow the program to print nothing.
	Timeout time.Duration

	tb     testing.TB
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	output chan struct{} // signals a new line
	exited chan struct{} // closed after the last line, when err is set
	err    error
	next   int // index of the first line that Expect has not looked at

	mu    sync.Mutex
	lines []string
}

// Start starts a program with the named client; see [Command] and [StartCommand].
func Start(tb testing.TB, client string, args ...string) *Program {
	tb.Helper()
	return StartCommand(tb, Command(tb, client, args...))
}

// StartCommand starts cmd, and kills it at the end of the test. A failed test logs the end of the program's output.
func StartCommand(tb testing.TB, cmd *exec.Cmd) *Program {
	tb.Helper()
	must := func(err error) {
		tb.Helper()
		if err != nil {
			tb.Fatalf("starting %s: %v", cmd, err)
		}
	}
	p := &Program{
		Timeout: defaultTimeout, tb: tb, cmd: cmd, output: make(chan struct{}, 1), exited: make(chan struct{}),
	}
	stderr, err := os.Create(filepath.Join(tb.TempDir(), "stderr"))
	must(err)
	cmd.Stderr = stderr
	stdout, err := cmd.StdoutPipe()
	must(err)
	p.stdin, err = cmd.StdinPipe()
	must(err)
	must(cmd.Start())
	go p.read(stdout)
	tb.Cleanup(func() {
		p.Kill()
		must(stderr.Close())
		if tb.Failed() {
			text, err := os.ReadFile(stderr.Name())
			must(err)
			tb.Logf("output of %s:\n%s\nits errors:\n%s", cmd, tail(strings.Join(p.Lines(), "\n")), tail(string(text)))
		}
	})
	return p
}

func tail(text string) string { return text[max(0, len(text)-8000):] }

func (p *Program) read(stdout io.Reader) {
	scanner := bufio.NewScanner(stdout)
	scanner.Buffer(nil, 16<<20)
	for scanner.Scan() {
		p.mu.Lock()
		p.lines = append(p.lines, scanner.Text())
		p.mu.Unlock()
		select {
		case p.output <- struct{}{}:
		default:
		}
	}
	p.err = p.cmd.Wait()
	close(p.exited)
}

// Lines returns the standard output so far. The caller must not change the result.
func (p *Program) Lines() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clip(p.lines)
}

// Send writes a line to the standard input.
func (p *Program) Send(line string) {
	p.tb.Helper()
	if _, err := fmt.Fprintln(p.stdin, line); err != nil {
		p.tb.Fatalf("sending %q: %v", line, err)
	}
}

// Expect waits for the next line that starts with prefix, and returns the rest of it without surrounding spaces. It
// skips other lines.
func (p *Program) Expect(prefix string) string {
	p.tb.Helper()
	for running := true; ; running = p.await(fmt.Sprintf("a line that starts with %q", prefix)) {
		for _, line := range p.Lines()[p.next:] {
			p.next++
			if rest, ok := strings.CutPrefix(line, prefix); ok {
				return strings.TrimSpace(rest)
			}
		}
		if !running {
			p.tb.Fatalf("the program exited (%v) without a line that starts with %q", p.err, prefix)
		}
	}
}

// Skip makes Expect ignore the lines so far.
func (p *Program) Skip() { p.next = len(p.Lines()) }

// Ask is Send followed by Expect.
func (p *Program) Ask(line, prefix string) string {
	p.tb.Helper()
	p.Send(line)
	return p.Expect(prefix)
}

// await waits for output, and returns false if the program has exited instead.
func (p *Program) await(what string) bool {
	p.tb.Helper()
	select {
	case <-p.output:
	case <-p.exited:
		return false
	case <-time.After(p.Timeout):
		p.tb.Fatalf("waited %v for %s", p.Timeout, what)
	}
	return true
}

// Wait closes the standard input, waits for the program to exit with 0, and returns its standard output.
func (p *Program) Wait() string {
	p.tb.Helper()
	_ = p.stdin.Close() // closed already if the program has exited
	for running := true; running; {
		running = p.await("the program to exit")
	}
	if p.err != nil {
		p.tb.Fatalf("%s: %v", p.cmd, p.err)
	}
	return strings.Join(p.Lines(), "\n")
}

// Kill is kill -9, and returns when the process is gone.
func (p *Program) Kill() {
	_ = p.cmd.Process.Kill() // fails only if the program has exited
	<-p.exited
}
