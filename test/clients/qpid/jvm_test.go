package qpid

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/test/harness/jms"
)

// sharedJVM runs the JMS programs of all tests, because starting a JVM takes longer than a failover. It is nil
// until a test needs it.
var (
	jvmMu     sync.Mutex
	sharedJVM *jvm
)

// jvm is a process that runs Remote. Its methods are safe for concurrent use.
type jvm struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	read chan struct{} // closed when its output has ended

	mu       sync.Mutex
	calls    map[string]*call
	programs map[string]*remote
	number   int // the last number given to a call or a program
}

// TestMain stops the JVM after the last test.
func TestMain(m *testing.M) {
	code := m.Run()
	if sharedJVM != nil {
		sharedJVM.stop()
	}
	os.Exit(code)
}

// theJVM returns the shared JVM, and starts it if necessary.
func theJVM(t *testing.T) *jvm {
	t.Helper()
	jvmMu.Lock()
	defer jvmMu.Unlock()
	if sharedJVM == nil {
		sharedJVM = startJVM(t)
	}
	return sharedJVM
}

// startJVM starts a JVM with further environment variables. The caller stops it.
func startJVM(t *testing.T, env ...string) *jvm {
	t.Helper()
	m := &jvm{read: make(chan struct{}), calls: make(map[string]*call), programs: make(map[string]*remote)}
	m.cmd = exec.Command("java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", jms.Classpath(t),
		"oncemq.Remote")
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	m.cmd.Env = append(os.Environ(), env...)
	m.cmd.Stderr = os.Stderr
	out, err := m.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if m.in, err = m.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := m.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(m.read)
		m.readOutput(out)
	}()
	return m
}

// stop ends the JVM and all its programs.
func (m *jvm) stop() {
	_ = m.in.Close()
	<-m.read
	_ = m.cmd.Wait()
}

// readOutput dispatches answers and events until the process exits.
func (m *jvm) readOutput(out io.Reader) {
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		first, rest, _ := strings.Cut(lines.Text(), " ")
		m.mu.Lock()
		if c := m.calls[first]; c != nil {
			delete(m.calls, first)
			c.end(rest)
		} else if name, event, ok := strings.Cut(rest, " "); ok && m.programs[name] != nil {
			m.programs[name].event(event)
		} else {
			fmt.Fprintln(os.Stderr, lines.Text()) // a message of the JVM itself
		}
		m.mu.Unlock()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.calls {
		c.end("error JVM has ended")
	}
	m.calls = nil
}

// register gives a program its name, and routes its events to it.
func (m *jvm) register(r *remote) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.number++
	r.name = fmt.Sprint("p", m.number)
	m.programs[r.name] = r
}

// start sends a call to the JVM.
func (m *jvm) start(c *call) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.calls == nil {
		return errors.New("the JVM has ended")
	}
	m.number++
	id := strconv.Itoa(m.number)
	m.calls[id] = c
	_, err := fmt.Fprintf(m.in, "%s %s/%s\n", id, c.r.name, c.line)
	return err
}
