// Package features runs one JMS feature suite with every stock client against the real binary. The cases are the Java
// classes named *Features in test/harness/clients/src.
package features

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
)

// stepTimeout limits one step of a case. It allows for compiling the suite on a busy machine.
const stepTimeout = 2 * testkit.Patience

// jvm is the program Features with one client. All tests share it, and it exits when the test process does.
type jvm struct {
	stdin io.Writer

	mu      sync.Mutex
	answers map[string]chan answer // by the ID of the request; nil once the program has exited
	output  string                 // the end of what else it has printed
}

type answer struct{ status, text string }

var jvms = struct {
	sync.Mutex
	of map[string]*jvm
}{of: map[string]*jvm{}}

// jvmOf returns the client's JVM, which it starts if necessary.
func jvmOf(t *testing.T, client string) *jvm {
	t.Helper()
	jvms.Lock()
	defer jvms.Unlock()
	if j := jvms.of[client]; j != nil {
		return j
	}
	args := []string{"Features"}
	if strings.HasPrefix(client, "hornetq") {
		// The old Netty of this client loses part of a TLS 1.3 handshake in compatibility mode.
		args = []string{"-Djdk.tls.client.useCompatibilityMode=false", "Features"}
	}
	cmd := clients.Command(t, client, args...)
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	j := &jvm{stdin: stdin, answers: map[string]chan answer{}}
	cmd.Stderr = j
	must(t, cmd.Start())
	go func() {
		j.read(stdout)
		j.exited(cmd.Wait())
	}()
	jvms.of[client] = j
	return j
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Write takes the program's standard error.
func (j *jvm) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.output += string(b)
	j.output = j.output[max(0, len(j.output)-4000):]
	return len(b), nil
}

func (j *jvm) read(stdout io.Reader) {
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		fields := strings.SplitN(lines.Text(), "\t", 3)
		j.mu.Lock()
		if to := j.answers[fields[0]]; to != nil && len(fields) == 3 {
			to <- answer{fields[1], strings.ReplaceAll(fields[2], "\t", "\n")}
		}
		j.mu.Unlock()
	}
}

func (j *jvm) exited(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, to := range j.answers {
		to <- answer{"fail", fmt.Sprintf("the JVM has exited (%v):\n%s", err, j.output)}
	}
	j.answers = nil
}

// javaCase is a case that has been started. Its methods belong to the test's goroutine.
type javaCase struct {
	t        *testing.T
	jvm      *jvm
	id, name string
	answers  chan answer
}

// startCase starts a case, Class.method, with parameters of the form name=value. A later parameter replaces an earlier.
func startCase(t *testing.T, client, name string, parameters ...string) *javaCase {
	t.Helper()
	j := jvmOf(t, client)
	c := &javaCase{t: t, jvm: j, name: client + " " + name, answers: make(chan answer, 2)} // an answer, and the exit
	j.mu.Lock()
	alive, output := j.answers != nil, j.output
	c.id = strconv.Itoa(len(j.answers))
	if alive {
		j.answers["@"+c.id] = c.answers
	}
	j.mu.Unlock()
	if !alive {
		t.Fatalf("the JVM of %s has exited:\n%s", client, output)
	}
	c.send(append([]string{name}, parameters...)...)
	return c
}

func (c *javaCase) send(fields ...string) {
	c.t.Helper()
	_, err := io.WriteString(c.jvm.stdin, c.id+"\t"+strings.Join(fields, "\t")+"\n")
	must(c.t, err)
}

func (c *javaCase) await(status string) string {
	c.t.Helper()
	select {
	case a := <-c.answers:
		if a.status == "skip" {
			c.t.Skip(a.text)
		}
		if a.status != status {
			c.t.Fatalf("%s: %s: %s", c.name, a.status, a.text)
		}
		return a.text
	case <-time.After(stepTimeout):
		c.t.Fatalf("%s hangs", c.name)
		return ""
	}
}

// paused waits until the case pauses.
func (c *javaCase) paused() *javaCase { c.t.Helper(); c.await("pause"); return c }

// resume lets a paused case continue.
func (c *javaCase) resume() *javaCase { c.t.Helper(); c.send("resume"); return c }

// passed waits until the case has passed, and returns its result.
func (c *javaCase) passed() string { c.t.Helper(); return c.await("ok") }
