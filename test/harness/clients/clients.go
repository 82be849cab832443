// Package clients runs the Java programs of this directory with the stock JMS clients that clients.txt lists.
// "make setup-clients" downloads the clients, and run.sh compiles the programs when they have changed.
package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/checkout"
)

// The newest client of each family, and the AMQP client.
const (
	NewestOpenMQ   = "imq-6.5.0"
	NewestHornetQ  = "hornetq-2.4.9"
	NewestArtemis  = "artemis-2.57.0"
	NewestActiveMQ = "activemq-6.4.0"
	Qpid           = "qpid-2.10.0"
)

// All clients of each family. The newest comes last.
var (
	OpenMQ  = []string{"imq-4.5.2", "imq-5.1", "imq-5.1.4", NewestOpenMQ}
	HornetQ = []string{"hornetq-2.4.7", NewestHornetQ}
	Artemis = []string{
		"artemis-2.19.1", "artemis-2.40.0", "artemis-2.44.0", "artemis-2.55.0", "artemis-2.57.0-javax", NewestArtemis,
	}
	ActiveMQ = []string{"activemq-5.15.16", "activemq-6.1.8", NewestActiveMQ}
)

// WithoutGreeting returns the clients that speak the protocol of HornetQ 2.3 in the long form, and otherwise none.
// The second is Artemis's client with HornetQ's protocol manager.
func WithoutGreeting() []string {
	if !testkit.Long() {
		return nil
	}
	return []string{"hornetq-2.3.25", "artemis-2.57.0-hq"}
}

// Pick returns all clients of the given families in the long form, and otherwise the newest of each.
func Pick(families ...[]string) []string { return pick(testkit.Long(), families) }

// PickFew is Pick for slow tests: it returns all clients only in a nightly run.
func PickFew(families ...[]string) []string { return pick(testkit.Nightly(), families) }

func pick(all bool, families [][]string) []string {
	var names []string
	for _, family := range families {
		if !all {
			family = family[len(family)-1:]
		}
		names = append(names, family...)
	}
	return names
}

// Command returns an unstarted command that runs a program with the named client. The arguments are JVM options, the
// main class and its arguments. The process dies with the test process. If the client is not installed, the test is
// skipped, or fails if ONCEMQ_SETUP is set.
func Command(tb testing.TB, client string, args ...string) *exec.Cmd {
	tb.Helper()
	root, err := checkout.Root()
	if err != nil {
		tb.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(root, ".cache", "clients", client)); err != nil {
		if os.Getenv("ONCEMQ_SETUP") != "" {
			tb.Fatalf("%s is missing after make setup-clients or setup-long-clients: %v", client, err)
		}
		tb.Skipf("run make setup-clients or setup-long-clients first: %v", err)
	}
	cmd := exec.Command(filepath.Join(root, "test", "harness", "clients", "run.sh"), append([]string{client}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Run runs a program to its end and returns its standard output. The test fails unless the program exits with 0.
func Run(tb testing.TB, client string, args ...string) string {
	tb.Helper()
	return Start(tb, client, args...).Wait()
}
