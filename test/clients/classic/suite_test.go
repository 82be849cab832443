package classic

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/oncetest"
	"github.com/oncemq/oncemq/test/clients"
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
		"-Dorg.apache.activemq.SERIALIZABLE_PACKAGES=java.lang,java.util,org.apache.activemq", "Suite", broker,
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

func serveOneTest(t *testing.T, suite *clients.Program) string {
	node, err := oncetest.Start(1)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	}()
	return suite.Ask(strings.TrimPrefix(node.URLs(), "amqp://"), "suite")
}

func TestActiveMQsOwnTestsPassAsOnClassic(t *testing.T) {
	needLong(t)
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
				} else if failure != "" {
					t.Errorf("%s: %.300s", was.name, failure)
				}
			}
		})
	}
}
