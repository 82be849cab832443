package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

// Node is one member of a Cluster. It keeps its addresses across restarts, and has at most one running process.
type Node struct {
	ID                int
	AMQP, Peer, Admin string // host:port
	Dir               string // the data directory
	LogPath           string // the standard output and error of all its processes

	line    []string // program and arguments
	cluster *Cluster

	mu   sync.Mutex
	proc *process // nil before the first start
}

// process is one run of a node.
type process struct {
	cmd          *exec.Cmd
	log          *os.File
	logStart     int64         // the size of the log when it started
	done         chan struct{} // closed when the process has exited
	err          error         // the result of cmd.Wait, valid once done is closed
	exitExpected bool          // guarded by Node.mu
}

// Start starts the node's process. The previous one must have exited.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc != nil {
		select {
		case <-n.proc.done:
		default:
			return fmt.Errorf("node %d is already running (pid %d)", n.ID, n.proc.cmd.Process.Pid)
		}
	}
	log, err := os.OpenFile(n.LogPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	logStart, _ := log.Seek(0, io.SeekEnd) // after an error, 0 only makes endedBeforeMain stricter
	cmd := exec.Command(n.line[0], n.line[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = environment()
	cmd.SysProcAttr = childAttr()
	if err := n.cluster.spawner.start(cmd); err != nil {
		_ = log.Close()
		return fmt.Errorf("starting node %d: %w", n.ID, err)
	}
	p := &process{cmd: cmd, log: log, logStart: logStart, done: make(chan struct{})}
	n.proc = p
	go n.wait(p)
	return nil
}

// SetBinary changes the executable that later calls of Start run.
func (n *Node) SetBinary(path string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if at := slices.Index(n.line, "serve"); at > 0 {
		n.line[at-1] = path
	}
}

// wait reaps p, and reports an unexpected exit.
func (n *Node) wait(p *process) {
	p.err = p.cmd.Wait()
	_ = p.log.Close()
	close(p.done)
	n.mu.Lock()
	expected := p.exitExpected
	n.mu.Unlock()
	if expected {
		return
	}
	select {
	case n.cluster.unexpected <- Ended{
		n,
		fmt.Errorf("node %d exited unexpectedly (%v); its log is %s", n.ID, p.cmd.ProcessState, n.LogPath),
	}:
	default: // the channel is full of earlier reports
	}
}

// PID returns the ID of the current or last process, or 0 before the first.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc == nil {
		return 0
	}
	return n.proc.cmd.Process.Pid
}

// Signal sends sig to the node's process.
func (n *Node) Signal(sig syscall.Signal) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc == nil {
		return os.ErrProcessDone
	}
	if sig == syscall.SIGKILL || sig == syscall.SIGTERM {
		n.proc.exitExpected = true
	}
	return n.proc.cmd.Process.Signal(sig)
}

// ExpectEnd keeps the current process's exit from being reported as unexpected. Call it before causing an exit
// without Signal, such as by a disk fault or a cgroup's kill.
func (n *Node) ExpectEnd() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc != nil {
		n.proc.exitExpected = true
	}
}

// ExitCode returns the exit status of the last process. It is -1 if that was killed by a signal, still runs or
// never ran.
func (n *Node) ExitCode() int {
	n.mu.Lock()
	p := n.proc
	n.mu.Unlock()
	if p == nil {
		return -1
	}
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode()
	default:
		return -1
	}
}

// Wait waits until the process has exited.
func (n *Node) Wait() {
	n.mu.Lock()
	p := n.proc
	n.mu.Unlock()
	if p != nil {
		<-p.done
	}
}

// stop sends SIGTERM, and SIGKILL if the process still runs after grace.
func (n *Node) stop(grace time.Duration) error {
	n.mu.Lock()
	p := n.proc
	n.mu.Unlock()
	if p == nil {
		return nil
	}
	select {
	case <-p.done: // killed earlier, or already reported as unexpected
		return nil
	default:
	}
	if runtime.GOOS == "windows" { // it has no SIGTERM
		defer n.Wait()
		return n.Signal(syscall.SIGKILL)
	}
	// A paused process handles SIGTERM only after SIGCONT.
	if err := errors.Join(n.Signal(syscall.SIGTERM), n.Signal(Thaw)); err != nil &&
		!errors.Is(err, os.ErrProcessDone) {
		return err
	}
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-p.done:
	case <-timer.C:
		_ = n.Signal(syscall.SIGKILL)
		<-p.done
		return fmt.Errorf("node %d didn't stop within %v of SIGTERM and was killed; its log is %s", n.ID, grace, n.LogPath)
	}
	if p.err != nil && !p.endedBeforeMain() {
		return fmt.Errorf("node %d stopped with %w; its log is %s", n.ID, p.err, n.LogPath)
	}
	return nil
}

// endedBeforeMain reports whether SIGTERM has killed p before it wrote anything. No program can catch a signal that
// early, and such a node has nothing to close.
func (p *process) endedBeforeMain() bool {
	status, _ := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	log, err := os.Stat(p.log.Name())
	return status.Signal() == syscall.SIGTERM && err == nil && log.Size() == p.logStart
}

// WaitReady polls /readyz until it succeeds, the process exits, or ctx ends.
func (n *Node) WaitReady(ctx context.Context) error {
	n.mu.Lock()
	p := n.proc
	n.mu.Unlock()
	var last error
	for {
		if last = n.checkReady(ctx); last == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for node %d to be ready: %w (last answer: %w); its log is %s", n.ID, ctx.Err(), last,
				n.LogPath)
		case <-p.done:
			return fmt.Errorf("node %d exited before it was ready (%v); its log is %s, and ends with: %s",
				n.ID, p.cmd.ProcessState, n.LogPath, lastLine(n.LogPath))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// lastLine returns the last line of a file, or "" if it cannot be read.
func lastLine(path string) string {
	content, _ := os.ReadFile(path)
	text := strings.TrimSpace(string(content))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// Status returns the node's status.
func (n *Node) Status(ctx context.Context) (adminapi.Status, error) {
	return ask(ctx, n, adminapi.GetStatus())
}

// Queue returns a queue's counters. exists is false if there is no such queue.
func (n *Node) Queue(ctx context.Context, name string) (q adminapi.Queue, exists bool, err error) {
	q, err = ask(ctx, n, adminapi.GetQueue(name))
	if adminapi.StatusOf(err) == http.StatusNotFound {
		return q, false, nil
	}
	return q, err == nil, err
}

func (n *Node) checkReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return adminapi.CheckReady().Run(ctx, adminapi.Client{Addr: n.Admin}) // the status says everything
}

// callTimeout limits each admin request, because a paused node never answers.
const callTimeout = 2 * time.Second

func ask[T any](ctx context.Context, n *Node, r adminapi.Request[T]) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return r.Do(ctx, adminapi.Client{Addr: n.Admin})
}

// environment returns this process's environment without the settings that are meant for the user's own node.
// It keeps the log level, and selects the text log format. It turns the drain at SIGTERM off, because these nodes stop
// together, or on purpose in the middle of their clients' work. The flag --drain-time overrides that.
func environment() []string {
	env := append(os.Environ(), "ONCEMQ_CONFIG=")
	for _, s := range config.Settings() {
		if s.Name != "log-level" {
			env = slices.DeleteFunc(env, func(v string) bool { return strings.HasPrefix(v, config.EnvName(s.Name)+"=") })
		}
	}
	return append(env, "ONCEMQ_LOG_FORMAT=text", "ONCEMQ_DRAIN_TIME=0")
}
