package main

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/bench"
)

// The JMS clients. The first two are class paths, and the third is a client of test/harness/clients.
const (
	qpidJars    = "test/harness/jms/target/lib/*"
	artemisJars = ".cache/clients/artemis-2.57.0/*"
	springBoot  = "boot-4.2.0"
)

// javaClient returns a row's JMS client, or "" for a Go client.
func javaClient(name string) string {
	_, client, _ := strings.Cut(name, ", ")
	return map[string]string{"Qpid JMS": qpidJars, "Artemis client": artemisJars, "Spring Boot": springBoot}[client]
}

// jms runs a workload in a JVM, with the JMS client library.
func (t *trial) jms(library string, w workload) bench.Result {
	kind, millis, number := w.kind(), t.Duration.Milliseconds(), t.drained()
	url := t.javaURLs(urlFormat(library, w))
	switch kind {
	case drain:
		millis = 0
	case commitFailover:
		pid, restart := t.broker.(killable).prepareKill()
		defer restart()
		url, number = "failover:("+strings.Join(t.urls, ",")+")?failover.useReconnectBackOff=false", pid
	}
	words := []any{kind, url, t.Queue, t.Sessions, millis, number}
	if f := w.flow; f != nil {
		words = append(words, f.consumers, f.ahead, f.size, f.rate)
	}
	return java(library, t.span, words...)
}

// urlFormat returns the format that turns an address into a client's URL.
func urlFormat(library string, w workload) string {
	switch {
	case library == qpidJars:
		return "amqp://%s"
	case library == springBoot: // the Artemis pair's topology has the ports between its nodes, which are delayed
		return "tcp://%s?useTopologyForLoadBalancing=false"
	case w.kind() == flood || w.flow != nil && w.kind() != nonPersistent: // without a window, asynchronous sends block
		return "tcp://%s?confirmationWindowSize=1048576"
	}
	return "tcp://%s"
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

var (
	jvmsMu sync.Mutex
	jvms   = map[[2]string]*child{} // by library and role
	// javaPID is the process ID of the JVM that got the last command, or 0 if there is none.
	javaPID atomic.Int64
)

// jvmOf returns the process that has a role with a JMS client. It starts one if there is none, or if it has failed.
func jvmOf(library, role string) *child {
	jvmsMu.Lock()
	defer jvmsMu.Unlock()
	key := [2]string{library, role}
	if j := jvms[key]; j == nil || j.killed.Load() {
		classPath, program := "test/harness/jms/target/classes:"+library, "oncemq.Compare"
		if library == springBoot {
			classPath, program = springClassPath(), "Forwarder"
		}
		jvms[key] = startChild("java", "-Xms1g", "-Xmx1g", "-cp", classPath, program)
	}
	return jvms[key]
}

// springClassPath compiles Forwarder.java if necessary. Any message of the compiler comes before the class path.
func springClassPath() string {
	text := output("test/harness/clients/run.sh", springBoot, "--classpath")
	return text[strings.LastIndex(text, "\n")+1:]
}

// java sends one command to the JVM of a JMS client, as child.ask does.
func java(library string, s *span, words ...any) bench.Result {
	j := jvmOf(library, "load")
	javaPID.Store(int64(j.process.Pid))
	return j.ask(s, words...)
}
