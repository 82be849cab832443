package workers

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// process is a running driver or example program.
type process struct {
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	lines  chan string // the standard output; closed when the process has exited
	stderr string      // a file name
}

// startProcess starts cmd. The process and its children end with t at the latest.
func startProcess(t *testing.T, cmd *exec.Cmd) *process {
	p := &process{cmd: cmd, lines: make(chan string, 10_000), stderr: filepath.Join(t.TempDir(), "stderr")}
	stderr := must(os.Create(p.stderr))
	cmd.Stderr = stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	p.stdin = must(cmd.StdinPipe())
	stdout := bufio.NewScanner(must(cmd.StdoutPipe()))
	must(0, cmd.Start())
	must(0, stderr.Close())
	go func() {
		for stdout.Scan() {
			p.lines <- stdout.Text()
		}
		close(p.lines)
	}()
	t.Cleanup(p.kill)
	return p
}

// say writes a line. If the process has exited, the reader of its lines notices.
func (p *process) say(words ...any) { _, _ = fmt.Fprintln(p.stdin, words...) }

// kill ends the process and its children. Only this method reaps the process, so its group's ID is still its own.
func (p *process) kill() {
	if p.cmd.ProcessState == nil {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // all may have exited
		_ = p.cmd.Wait()                                      // ProcessState has the result
	}
}

// drivers keeps a client's idle processes, because a JVM takes longer to start than most scenarios take to run.
type drivers struct {
	t      *testing.T
	client *client
	idle   chan *process
}

// newDrivers skips the test if the client is not installed.
func newDrivers(t *testing.T, c *client) *drivers {
	c.command(t)
	return &drivers{t: t, client: c, idle: make(chan *process, len(scenarios))}
}

func (d *drivers) take() *process {
	select {
	case p := <-d.idle:
		return p
	default:
		return startProcess(d.t, d.client.command(d.t))
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
