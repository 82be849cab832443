package stomp

import (
	"flag"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

var rewrite = flag.Bool("rewrite", false, "record what Artemis does in testdata")

const recording = "testdata/artemis.txt"

// difference is a scenario in which OncemQ differs from Artemis. topic is its row in the manual.
type difference struct{ topic, ours string }

var differences = map[string]difference{
	"stomp.py ack and ABORT":       {"ACK in a transaction", "['1', '2', '3']"},
	"stompjs transfer and ABORT":   {"ACK in a transaction", `[["order"],[]]`},
	"stomp.py nack":                {"NACK", "['1', '2', '3']"},
	"stomp.py name without prefix": {"A new name without a prefix", "['kept']"},
	"stomp.py default persistence": {"No `persistent` header", "['true']"},
	"stomp.py send without begin":  {"SEND in an unknown transaction", "ERROR"},
	"stomp.py bad ack mode":        {"An unknown `ack` mode", "ERROR"},
	"stompjs missing destination":  {"An empty `destination`, or an unknown prefix", `"ERROR"`},
	"stomp.py unknown prefix":      {"An empty `destination`, or an unknown prefix", "ERROR"},
	"stomp.py JMS headers": {
		"Headers of MESSAGE", "['7', 't', 'true', 'g', '4102444800000', 'c', '/queue/r', 'text/plain']",
	},
	"stomp.py names of headers": {
		"Headers of MESSAGE", "['JMSXDeliveryCount', 'amq-msg-type', 'amqp-message-id', 'content-length', 'destination', " +
			"'expires', 'message-id', 'persistent', 'priority', 'redelivered', 'subscription', 'timestamp']",
	},
	"stompjs kind of WebSocket message": {"WebSocket messages", `"text"`},
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// observe runs both scripts, and returns their lines with the client's name in front.
func observe(t *testing.T, tcp, web string) (lines string) {
	for i, cmd := range []*exec.Cmd{stomp.Python(t, "scenarios.py", tcp, web), stomp.Node(t, "scenarios.js", web)} {
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v, after:\n%s", err, out)
		}
		for line := range strings.Lines(string(out)) {
			lines += []string{"stomp.py ", "stompjs "}[i] + line
		}
	}
	return lines
}

func byName(lines string) map[string]string {
	results := map[string]string{}
	for line := range strings.Lines(lines) {
		name, result, _ := strings.Cut(strings.TrimSpace(line), ": ")
		results[name] = result
	}
	return results
}

// startNode starts a --dev node, and returns its addresses for TCP and WebSocket.
func startNode(t *testing.T) (c *cluster.Cluster, tcp, web string) {
	web = must(localcluster.FreeAddrs(1))[0]
	c = cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 1, Wrap: func(int) []string { return []string{"env", "ONCEMQ_LISTEN_WS=" + web} },
	})
	return c, c.Nodes[0].AMQP, web
}

func TestOnlyTheListedScenariosDifferFromArtemis(t *testing.T) {
	t.Parallel()
	_, tcp, web := startNode(t)
	ours, theirs := byName(observe(t, tcp, web)), byName(string(must(os.ReadFile(recording))))
	if !slices.Equal(slices.Sorted(maps.Keys(ours)), slices.Sorted(maps.Keys(theirs))) {
		t.Error("the scenarios have changed: record Artemis again, with ONCEMQ_ARTEMIS and -rewrite")
	}
	for name, got := range ours {
		want := theirs[name]
		if d, listed := differences[name]; listed && d.ours == want {
			t.Errorf("%s is listed, but does not differ", name)
		} else if listed {
			want = d.ours
		}
		if got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
	t.Logf("%d scenarios, %d of them differ", len(ours), len(differences))
}

func TestManualListsExactlyTheDifferences(t *testing.T) {
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../../docs/reference/artemis.md"))),
		"## Differences in STOMP")
	var rows, topics []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([^|]+) \|`).FindAllStringSubmatch(section, -1)[1:] {
		rows = append(rows, row[1])
	}
	for _, d := range differences {
		topics = append(topics, d.topic)
	}
	slices.Sort(rows)
	slices.Sort(topics)
	if !slices.Equal(rows, slices.Compact(topics)) {
		t.Errorf("the manual has %q, want %q", rows, slices.Compact(topics))
	}
}

// The broker is as "artemis create" makes it, with the usual prefixes.
func TestRecordingIsWhatArtemisDoes(t *testing.T) {
	home := os.Getenv("ONCEMQ_ARTEMIS")
	if home == "" {
		t.Skip("make test-stomp runs the real Artemis")
	}
	t.Parallel()
	c, _, _ := startNode(t)
	dir, addr := t.TempDir(), must(localcluster.FreeAddrs(1))[0]
	create := "--silent --nio --no-autotune --user guest --password guest --require-login --no-web --java-memory 512M"
	if out, err := stomp.Command(home+"/bin/artemis", append([]string{"create", dir}, strings.Fields(create)...)...).
		CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	acceptor := `<acceptors><acceptor name="stomp">tcp://` + addr +
		`?protocols=STOMP;anycastPrefix=/queue/;multicastPrefix=/topic/</acceptor></acceptors>`
	config := regexp.MustCompile(`(?s)<acceptors>.*</acceptors>`).
		ReplaceAllLiteralString(string(must(os.ReadFile(dir+"/etc/broker.xml"))), acceptor)
	config = strings.Replace(config, "<max-disk-usage>90", "<max-disk-usage>100", 1)
	c.Check(os.WriteFile(dir+"/etc/broker.xml", []byte(config), 0o600))
	broker := stomp.Command(dir+"/bin/artemis", "run")
	broker.Env = append(os.Environ(), "JAVA_ARGS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx512M")
	c.Check(broker.Start())
	t.Cleanup(func() {
		c.Check(broker.Process.Kill())
		_ = broker.Wait() // it reports the kill
	})
	c.Await("Artemis listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	got := observe(t, addr, addr)
	if *rewrite {
		c.Check(os.WriteFile(recording, []byte(got), 0o600))
	} else if want := string(must(os.ReadFile(recording))); got != want {
		t.Errorf("Artemis does:\n%s\nrecorded:\n%s", got, want)
	}
}

func TestArtemisCommandLineIsToldOfTheAdminAPI(t *testing.T) {
	home := os.Getenv("ONCEMQ_ARTEMIS")
	if home == "" {
		t.Skip("make test-stomp runs the real Artemis")
	}
	t.Parallel()
	_, tcp, _ := startNode(t)
	out, err := stomp.Command("timeout", "120", home+"/bin/artemis", "queue", "stat", "--url",
		"tcp://"+tcp).CombinedOutput()
	if !strings.Contains(string(out), "admin API") {
		t.Errorf("%v: %s", err, out)
	}
}
