package differential

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/test/harness/clients"
)

// programTimeout limits one program. It allows for compiling the generator and starting a broker on a busy machine.
const programTimeout = 5 * time.Minute

// realBroker is the address that selects the vendor's own broker.
const realBroker = "real"

// runner is the JVM that runs the programs and hosts the real brokers. It is safe for concurrent use.
type runner struct {
	exited chan struct{}

	mu      sync.Mutex
	stdin   io.Writer
	lastID  int
	waiting map[string]chan []string // by the ID of the request
}

func startRunner(t *testing.T) *runner {
	t.Helper()
	compiler := "-XX:TieredStopAtLevel=1"
	if *programs > 1000 { // long enough for the optimizing compiler to pay off
		compiler = "-XX:TieredStopAtLevel=4"
	}
	cmd := clients.Command(t, "differential-1", compiler, "-Xmx3g", "-Xms256m", "-Xmn64m",
		"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		fmt.Sprint("-Dwait=", wait.Milliseconds()), "Programs", scratchDir(t))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	r := &runner{exited: make(chan struct{}), stdin: stdin, waiting: map[string]chan []string{}}
	go r.read(stdout)
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails only if it has exited
		<-r.exited
		_ = cmd.Wait()
		if text := stderr.String(); t.Failed() {
			t.Logf("the JVM's errors end with:\n%s", text[max(0, len(text)-4000):])
		}
	})
	return r
}

func (r *runner) read(stdout io.Reader) {
	defer close(r.exited)
	var transcript []string
	lines := bufio.NewScanner(stdout)
	for lines.Buffer(nil, 1<<20); lines.Scan(); {
		id, line, more := strings.Cut(lines.Text(), "\t")
		if more {
			transcript = append(transcript, line)
			continue
		}
		r.mu.Lock()
		r.waiting[id] <- transcript
		delete(r.waiting, id)
		r.mu.Unlock()
		transcript = nil
	}
}

// run runs the program of a seed with a vendor's client against the broker at address.
func (r *runner) run(vendor, address string, seed int) ([]step, error) {
	answer := make(chan []string, 1)
	r.mu.Lock()
	r.lastID++
	id := strconv.Itoa(r.lastID)
	r.waiting[id] = answer
	r.mu.Unlock()
	if _, err := fmt.Fprintln(r.stdin, id, vendor, address, seed); err != nil {
		return nil, err
	}
	select {
	case lines := <-answer:
		return parseTranscript(lines), nil
	case <-r.exited:
		return nil, io.ErrUnexpectedEOF
	case <-time.After(programTimeout):
		return nil, fmt.Errorf("the program hangs on the broker %s", address)
	}
}

// scratchDir returns a temporary directory, in memory if possible.
func scratchDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "oncemq-differential")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	return dir
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
