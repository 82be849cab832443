package activemq

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var (
	suiteClasses = flag.String("suite.classes", "", "a regular expression for the classes to run")
	suiteParts   = flag.Int("suite.parts", 8, "JVMs for each broker; the tests mostly sleep")
)

// result is the outcome of one of ActiveMQ's tests. failure is empty if it passed.
type result struct{ name, failure string }

// readList returns the lines of a file in testdata, without comments.
func readList(t *testing.T, name string) []string {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(s string) bool { return s == "" || s[0] == '#' })
}

func startSuite(t *testing.T, broker string, classes []string) *clients.Program {
	cmd := clients.Command(t, "classicsuite-6.1.8", append([]string{
		"-Dorg.apache.activemq.SERIALIZABLE_PACKAGES=java.lang,java.util,org.apache.activemq",
		// Without these, the client looks up the host's name, and binds a port on all its addresses.
		"-Dactivemq.idgenerator.hostname=localhost", "-Dactivemq.idgenerator.localport=1",
		"Suite", broker,
	}, classes...)...)
	cmd.Dir = t.TempDir() // some tests write files
	return clients.StartCommand(t, cmd)
}

// collect returns the results of Suite.java, and gives it a new node whenever it asks for one.
func collect(t *testing.T, suite *clients.Program) (all []result) {
	for line := suite.Expect("suite"); line != "end"; line = suite.Expect("suite") {
		if line == "broker" {
			line = serveOneTest(t, suite)
		}
		name, failure, _ := strings.Cut(line, "\t")
		all = append(all, result{name, failure})
	}
	return all
}

func serveOneTest(t *testing.T, suite *clients.Program) (line string) {
	t.Run("node", func(t *testing.T) {
		node := cluster.Start(t, 1).Nodes[0]
		cluster.CLI(t, node.Admin, "", "policy", "set", "#", "dead-letter-address=ActiveMQ.DLQ") // as the manual advises
		line = suite.Ask(node.AMQP, "suite")
		t.Logf("%.300s", line)
	})
	return line
}

func TestActiveMQsOwnTestsPassAsOnClassic(t *testing.T) {
	testkit.LongOnly(t)
	cluster.Binary(t) // its build must not count towards the time of a test
	listed := regexp.MustCompile("^(?:" + strings.Join(readList(t, "differences.txt"), "|") + ")")
	wanted := regexp.MustCompile(*suiteClasses)
	classes := slices.DeleteFunc(readList(t, "classes.txt"), func(name string) bool { return !wanted.MatchString(name) })
	var tests, onClassic, onOncemQ, differences atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d classes, %d tests: Classic passes %d, OncemQ %d; %d listed differences", len(classes), tests.Load(),
			onClassic.Load(), onOncemQ.Load(), differences.Load())
		if onClassic.Load() <= tests.Load()/2 {
			t.Error("most tests do not work on Classic either")
		}
	})
	for part := range min(*suiteParts, len(classes)) {
		t.Run(fmt.Sprint(part), func(t *testing.T) {
			t.Parallel()
			var own []string
			for i := part; i < len(classes); i += *suiteParts {
				own = append(own, classes[i])
			}
			reference := startSuite(t, "classic", own)
			now := collect(t, startSuite(t, "oncemq", own))
			for _, was := range collect(t, reference) {
				at := slices.IndexFunc(now, func(r result) bool { return r.name == was.name })
				if at < 0 {
					t.Fatalf("%s has not run on OncemQ", was.name)
				}
				failure := now[at].failure
				now = slices.Delete(now, at, at+1) // names can repeat
				tests.Add(1)
				if failure == "" {
					onOncemQ.Add(1)
				}
				if was.failure != "" {
					t.Logf("%s fails on Classic: %.200s", was.name, was.failure)
					continue
				}
				onClassic.Add(1)
				if failure != "" && listed.MatchString(was.name+": "+failure) {
					differences.Add(1)
					t.Logf("%s differs, as listed", was.name)
				} else if failure != "" {
					t.Errorf("%s: %.300s", was.name, failure)
				}
			}
		})
	}
}
