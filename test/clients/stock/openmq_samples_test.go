package stock

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// samplesClient is the newest client for javax.jms, which the samples import.
const samplesClient = "imq-5.1.4"

// reconnectFloor is the time that Open MQ's client sleeps before it reconnects.
const reconnectFloor = 6 * time.Second

// awaitOutput waits for a condition on a program's output.
func awaitOutput(t *testing.T, p *clients.Program, what string, holds func(lines []string) bool) {
	t.Helper()
	testkit.AwaitWithin(t, p.Timeout, what, func() bool { return holds(p.Lines()) })
}

// sample follows the output of one of Open MQ's two failover samples.
type sample struct {
	t *testing.T
	*clients.Program
	read      int    // lines
	committed int    // the counter of the last commit
	port      string // of the node in use
	// reconnected is when the last reconnect event was seen.
	reconnected time.Time
}

var (
	sampleCommit = regexp.MustCompile(`(?:Transaction|Messages) committed, commit ?[cC]ounter: (\d+)`)
	sampleBroker = regexp.MustCompile(`current connected broker: .*?:(\d+)`)
)

func startSample(t *testing.T, classes, name, address string) *sample {
	cmd := clients.Command(t, samplesClient, "-DimqAddressList="+address, "test.jmsclient.ha."+name)
	cmd.Env = append(os.Environ(), "CLASSPATH="+classes)
	return &sample{t: t, Program: clients.StartCommand(t, cmd)}
}

// follow checks the new lines.
func (s *sample) follow() {
	for _, line := range s.Lines()[s.read:] {
		s.read++
		if match := sampleCommit.FindStringSubmatch(line); match != nil {
			if s.committed++; match[1] != strconv.Itoa(s.committed) {
				s.t.Fatalf("expected commit %d: %s", s.committed, line)
			}
		} else if match := sampleBroker.FindStringSubmatch(line); match != nil {
			s.port = match[1]
		} else if strings.HasSuffix(strings.ToLower(line), "event code: e301") {
			s.reconnected = time.Now()
		} else if strings.Contains(line, "data index") || strings.Contains(line, "Exception") {
			s.t.Fatalf("a validation has failed, or the sample has given up: %s", line)
		}
	}
}

func compileSamples(t *testing.T) (classes string) {
	sources, _ := filepath.Glob(filepath.Join(os.Getenv("THIRD_PARTY_TESTS"), "samples/FailoverQ*.java"))
	if len(sources) == 0 {
		t.Skip("skipped: Open MQ's samples are not part of this repository")
	}
	classes = t.TempDir()
	args := []string{"-J-XX:TieredStopAtLevel=1", "-cp", clients.Run(t, samplesClient, "--classpath"), "-d", classes}
	if out, err := exec.Command("javac", append(args, sources...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return classes
}

// Open MQ's failover samples run unchanged, with one address as their only setting, while their node is killed. The
// receiver checks by itself that it gets every number once and in order.
func TestOpenMQSamplesSurviveTheirNode(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	leastKills, duration := testkit.ByNight(3, 30), testkit.ByNight(0, 18*time.Minute)
	classes, c := compileSamples(t), cluster.Start(t, 3)
	receiver := startSample(t, classes, "FailoverQReceiver", c.Leader().AMQP)
	sender := startSample(t, classes, "FailoverQSender", c.Leader().AMQP)
	both := []*sample{sender, receiver}
	await := func(what string, holds func() bool) {
		awaitOutput(t, sender.Program, what, func([]string) bool {
			sender.follow()
			receiver.follow()
			return holds()
		})
	}
	await("the first message has arrived", func() bool { return receiver.committed > 0 && sender.port != "" })
	if !strings.HasSuffix(receiver.Lines()[0], "Is connected to HA broker cluster: true") {
		t.Errorf("the receiver says: %s", receiver.Lines()[0])
	}

	var failovers []time.Duration
	kills, began := 0, time.Now()
	for ; kills < leastKills || time.Since(began) < duration; kills++ {
		// The sender commits every 3 s. The kills move through that period.
		moment := time.Now().Add(time.Duration(kills) * 700 * time.Millisecond % (3 * time.Second))
		await("the moment has come", func() bool { return !time.Now().Before(moment) })
		port, killed := both[kills%2].port, time.Now()
		hit := slices.DeleteFunc(slices.Clone(both), func(s *sample) bool { return s.port != port })
		node := c.Nodes[c.ByAMQP("127.0.0.1:"+port).ID-1]
		node.Kill()
		await("the samples have reconnected", func() bool {
			return !slices.ContainsFunc(hit, func(s *sample) bool { return s.reconnected.Before(killed) })
		})
		for _, s := range hit {
			failovers = append(failovers, s.reconnected.Sub(killed).Round(time.Millisecond))
		}
		node.Start()
		node.WaitReady()
		// A break within 3 s of a reconnect can make the client's rollback fail, at which the samples give up.
		goal := sender.committed + 2
		await("both have committed again", func() bool { return min(receiver.committed, sender.committed) >= goal })
	}
	t.Logf("%d kills in %v, %d messages without a gap or repeat", kills, time.Since(began).Round(time.Second),
		receiver.committed)
	logFailovers(t, failovers)
}

func logFailovers(t *testing.T, times []time.Duration) {
	slices.Sort(times)
	within, _ := slices.BinarySearch(times, reconnectFloor+time.Second)
	t.Logf("from the kill to the reconnect: least %v, median %v, most %v; %d of %d within 1 s of the client's own %v",
		times[0], times[len(times)/2], times[len(times)-1], within, len(times), reconnectFloor)
	if within < len(times) {
		t.Logf("the others: %v", times[within:])
	}
}
