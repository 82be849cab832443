package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

// The class paths of the JMS clients.
const (
	qpidJars    = "test/harness/jms/target/lib/*"
	artemisJars = ".cache/clients/artemis-2.57.0/*"
)

// javaClient returns the class path of a row's JMS client, or "" for a Go client.
func javaClient(name string) string {
	_, client, _ := strings.Cut(name, ", ")
	return map[string]string{"Qpid JMS": qpidJars, "Artemis client": artemisJars}[client]
}

// jms runs a kind of workload in a JVM, with the JMS client whose class path is library.
func (t *trial) jms(library, kind string) bench.Result {
	millis, number := t.Duration.Milliseconds(), t.drained()
	format := "amqp://%s"
	switch {
	case library == artemisJars && kind == flood: // without a window, the client's asynchronous sends block
		format = "tcp://%s?confirmationWindowSize=1048576"
	case library == artemisJars:
		format = "tcp://%s"
	}
	url := t.javaURLs(format)
	switch kind {
	case drain:
		millis = 0
	case commitFailover:
		pid, restart := t.broker.(killable).prepareKill()
		defer restart()
		url, number = "failover:("+strings.Join(t.urls, ",")+")?failover.useReconnectBackOff=false", pid
	}
	return java(library, t.span, kind, url, t.Queue, t.Sessions, millis, number)
}

// javaURLs puts the address of each node that gets clients into format, and joins the results with "|".
func (t *trial) javaURLs(format string) string {
	var urls []string
	for i, url := range t.urls {
		if _, address, _ := strings.Cut(url, "://"); i == 0 || t.spread {
			urls = append(urls, fmt.Sprintf(format, address))
		}
	}
	return strings.Join(urls, "|")
}

// jvm is a running process of Compare.java.
type jvm struct {
	in  io.Writer
	out *json.Decoder
	pid int
}

func (j jvm) kill() { _ = syscall.Kill(j.pid, syscall.SIGKILL) } // it may have ended already

var (
	javaMu sync.Mutex         // held for a whole command, because an abandoned trial may still have one
	jvms   = map[string]jvm{} // by class path
	// javaPID is the process ID of the JVM that was used last, or 0 if there is none.
	javaPID atomic.Int64
)

// jvmOf returns the process that has a client's jars, and starts it if necessary.
func jvmOf(library string) jvm {
	if _, ok := jvms[library]; !ok {
		cmd := exec.Command("java", "-Xms1g", "-Xmx1g", "-cp", "test/harness/jms/target/classes:"+library, "oncemq.Compare")
		cmd.Stderr = must(os.Create(fmt.Sprint(scratch, "/jms", trials.Load(), "-", len(jvms), ".out")))
		in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
		check(cmd.Start())
		jvms[library] = jvm{in, json.NewDecoder(out), cmd.Process.Pid}
	}
	javaPID.Store(int64(jvms[library].pid))
	return jvms[library]
}

// java sends one command to Compare.java and returns its result. If the command has a measured part, java marks
// the beginning and end of that part in s. A JVM that fails or hangs is replaced for the next command.
func java(library string, s *span, words ...any) bench.Result {
	javaMu.Lock()
	defer javaMu.Unlock()
	j := jvmOf(library)
	defer time.AfterFunc(*duration+patience, j.kill).Stop()
	defer func() {
		if failure := recover(); failure != nil {
			j.kill()
			delete(jvms, library)
			panic(failure)
		}
	}()
	must(fmt.Fprintln(j.in, words...))
	for {
		var line struct {
			bench.Result
			At string
		}
		switch check(j.out.Decode(&line)); line.At {
		case "begin":
			s.begin()
		case "end":
			s.end()
		default:
			return line.Result
		}
	}
}
