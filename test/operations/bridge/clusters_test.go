package bridge

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const canary = "canary-5e1f9b"

func file(tb testing.TB, text string) string {
	path := filepath.Join(tb.TempDir(), "file")
	check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// specimen has every field that a bridge must keep.
func specimen() *oncemq.Message {
	return &oncemq.Message{
		ID: "id-1", CorrelationID: "c-1", Data: []byte("body"), Subject: "s", ReplyTo: "replies", ContentType: "a/b",
		GroupID: "g", GroupSequence: 3, Priority: 7, HasPriority: true, TTL: time.Hour,
		Properties: map[string]any{"color": "red", "n": int64(4)}, Annotations: map[string]any{"x-opt-mine": "kept"},
	}
}

// checkSpecimen compares a message that has crossed with the specimen.
func checkSpecimen(tb testing.TB, got *oncemq.Message) {
	tb.Helper()
	view := func(m *oncemq.Message) []any {
		return []any{
			m.ID, m.CorrelationID, m.Data, m.Subject, m.ReplyTo, m.ContentType, m.GroupID, m.GroupSequence, m.Priority,
			m.Properties, m.Annotations["x-opt-mine"],
		}
	}
	if !reflect.DeepEqual(view(got), view(specimen())) || got.TTL > time.Hour || got.TTL < time.Hour-patience {
		tb.Errorf("the message has changed:\n%v, TTL %v\nwant\n%v", view(got), got.TTL, view(specimen()))
	}
}

func TestBridgeBetweenClusters(t *testing.T) {
	t.Parallel()
	here, there := startSite(t, 1), startSite(t, 1)
	for name, test := range map[string]func(t *testing.T, here, there *site){
		"messages arrive unchanged":            messagesArriveUnchanged,
		"an absent or full target holds":       absentOrFullTargetHolds,
		"a refused message is a dead letter":   refusedMessageIsDeadLetter,
		"loops come to rest":                   loopsComeToRest,
		"a moved queue can move back":          movedQueueMovesBack,
		"until-empty ends a migration":         untilEmptyEnds,
		"a remote topic is read, and released": remoteTopicIsRead,
		"mistakes are explained":               mistakesAreExplained,
		"large messages follow small ones":     largeMessagesFollowSmallOnes,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, here.usedBy(t), there.usedBy(t))
		})
	}
}

func messagesArriveUnchanged(t *testing.T, here, there *site) {
	here.cli("queue create same")
	here.cli("bridge add same --from same --to "+there.url("same"), "--selector", "color = 'red'")
	here.cli("bridge pause same")
	here.send("same", specimen(), &oncemq.Message{Properties: map[string]any{"color": "blue"}})
	if b := here.bridge("same"); b.State != "paused" || *b.Waiting != 2 {
		t.Errorf("the bridge is %s, with %d messages waiting", b.State, *b.Waiting)
	}
	here.cli("bridge resume same")
	checkSpecimen(t, there.take("same", 1)[0])
	here.awaitDepth("same", 1)
	if why := here.cli("bridge why same"); !strings.Contains(why, "moved: 1 message\nwaiting: 1 message") {
		t.Error(why)
	}
	answer := must(http.Get("http://" + here.Leader().Admin + "/metrics"))
	if text := must(io.ReadAll(answer.Body)); !strings.Contains(string(text), `bridge_messages_waiting{bridge="same"} 1`) {
		t.Error("the metrics lack the bridge")
	}
	check(answer.Body.Close())
}

func absentOrFullTargetHolds(t *testing.T, here, there *site) {
	for _, mode := range []string{"refuse", "hold"} {
		q := "full." + mode
		here.cli("queue create " + q)
		there.cli(fmt.Sprintf("policy set %s auto-create=false max-messages=10 when-full=%s", q, mode))
		here.fill(q, 0, 300, 8)
		here.cli(fmt.Sprintf("bridge add %s --from %s --to %s", q, q, there.url(q)))
		here.await(q, "blocked", "not-found")
		there.cli("queue create " + q)
		here.await(q, "blocked", "full")
		if got := there.depth(q); got > 30 || here.depth(q) < 270 {
			t.Errorf("the full target has %d messages, and the source %d", got, here.depth(q))
		}
		there.cli("policy rm --yes " + q)
		there.takeInOrder(q, 0, 300)
	}
}

func refusedMessageIsDeadLetter(t *testing.T, here, there *site) {
	here.cli("queue create picky")
	there.cli("policy set picky max-bytes=10000")
	here.fill("picky", 0, 5, 8)
	here.fill("picky", 99, 100, 20_000)
	here.fill("picky", 5, 10, 8)
	here.cli("bridge add picky --from picky --to " + there.url("picky"))
	there.takeInOrder("picky", 0, 10)
	dead := here.take("DLQ.picky", 1)[0]
	if why := fmt.Sprint(dead.Annotations); numberOf(dead.Data) != 99 ||
		!strings.Contains(why, "bridge picky: a message of") {
		t.Errorf("dead letter %d: %s", numberOf(dead.Data), why)
	}
}

func movedQueueMovesBack(t *testing.T, here, there *site) {
	here.cli("queue create lent")
	there.cli("queue create lent")
	here.fill("lent", 0, 5, 8)
	there.cli("bridge add lent --skip-routes --to lent --from " + here.url("lent"))
	here.awaitDepth("lent", 0)
	there.cli("bridge pause lent")
	here.cli("bridge add lent --skip-routes --to lent --from " + there.url("lent"))
	there.awaitDepth("lent", 0)
	if back := here.depth("lent"); back != 5 {
		t.Fatalf("%d of 5 messages are back", back)
	}
	here.takeInOrder("lent", 0, 5)

	there.cli("bridge resume lent")
	here.fill("lent", 0, 1, 8)
	if why := fmt.Sprint(here.take("DLQ.lent", 1)[0].Annotations); !strings.Contains(why, "loop of bridges") {
		t.Error(why)
	}
}

func loopsComeToRest(t *testing.T, here, there *site) {
	for _, s := range []*site{here, there} {
		s.cli("queue create ring")
		s.cli("topic create mirror")
		s.cli("queue create mirrored")
		s.cli("bridge add local --from mirror --to mirrored")
	}
	here.cli("bridge add ring --from ring --to " + there.url("ring"))
	there.cli("bridge add ring --from ring --to " + here.url("ring"))
	there.cli("bridge add mirror --from mirror --to " + here.url("topic://mirror"))
	here.cli("bridge add mirror --from mirror --to " + there.url("topic://mirror"))
	here.fill("ring", 0, 1, 8)
	if why := fmt.Sprint(there.take("DLQ.ring", 1)[0].Annotations); !strings.Contains(why, "loop of bridges") {
		t.Error(why)
	}
	for n, s := range []*site{here, there, here} {
		s.fill("mirror", n, n+1, 8)
		here.takeInOrder("mirrored", n, n+1)
		there.takeInOrder("mirrored", n, n+1)
	}
}

func untilEmptyEnds(t *testing.T, here, there *site) {
	here.cli("queue create moved")
	there.fill("old", 0, 500, 8)
	there.cli("queue pause old")
	here.cli("bridge add migration --until-empty --to moved --from " + there.url("old"))
	here.await("migration", "blocked", "paused")
	there.cli("queue resume old")
	here.await("migration", "done", "")
	there.fill("old", 500, 501, 8)
	here.takeInOrder("moved", 0, 500)
	if got := there.depth("old"); got != 1 {
		t.Errorf("the source has %d messages, want the one that came late", got)
	}
}

func remoteTopicIsRead(t *testing.T, here, there *site) {
	here.cli("queue create news")
	there.cli("topic create news")
	for round := range 2 { // the second bridge has the name of the first
		here.cli("bridge add news --to news --from " + there.url("topic://news"))
		here.await("news", "running", "")
		here.cli("bridge pause news")
		there.fill("news", 10*round, 10*round+10, 8)
		here.cli("bridge resume news")
		here.takeInOrder("news", 10*round, 10*round+10)
		if ends := there.cli("bridge ends ^news@"); !strings.Contains(ends, "source") {
			t.Error(ends)
		}
		here.cli("bridge rm news --yes")
		if left := there.cli("bridge ends ^news@ -o name") + there.cli("sub ls ^news$ -o name"); left != "" {
			t.Errorf("the removed bridge has left %q", left)
		}
	}
}

func mistakesAreExplained(_ *testing.T, here, there *site) {
	here.cli("queue create q")
	for line, want := range map[string]string{
		"add b --from q":                                            "--to",
		"add b --from q --to q":                                     "the same address",
		"add b --from typo --to q":                                  `no queue or topic "typo"`,
		"add b --from q --to tcp://127.0.0.1/q":                     "amqp:// or amqps://",
		"add b --from q --to amqp://127.0.0.1":                      "HOST[:PORT]/ADDRESS",
		"add b --from q --to amqp://127.0.0.1:0/q":                  "HOST[:PORT]/ADDRESS",
		"add b/c --from q --to r":                                   "letters, digits",
		"add b --from q --to r -s a=":                               "selector",
		"add b --from q --to amqp://u:" + canary + "@localhost/q":   "must not contain credentials",
		"add b --from q --to amqp://u:a/" + canary + "@localhost/q": "HOST[:PORT]/ADDRESS",
		"add b --from amqp://localhost/q --to amqp://localhost/r":   "must be in this cluster",
		"pause typo": "there is no bridge",
	} {
		here.refuses("bridge "+line, want)
	}
	closed := cluster.NewProxy(here.tb, "")
	closed.StopListening()
	here.cli("bridge add lost --from q --to amqp://" + closed.Addr + "/q")
	here.await("lost", "connecting", "connection refused")
	here.refuses("bridge add lost --from q --to r", "exists")
	here.refuses("bridge reset lost", "is connecting")
	here.cli("bridge rm lost")

	there.cli("topic create t")
	there.cli("queue create u")
	for address, want := range map[string]string{"t": "topic://t", "topic://u": "is a queue, not a topic"} {
		here.cli("bridge add kind --to q --from " + there.url(address))
		here.await("kind", "blocked", want)
		here.cli("bridge rm kind --yes")
	}
}

func largeMessagesFollowSmallOnes(t *testing.T, here, there *site) {
	testkit.LongOnly(t)
	here.cli("queue create large")
	here.fill("large", 0, 500, 8)
	here.fill("large", 500, 520, 20<<20)
	here.cli("bridge add large --from large --to " + there.url("large"))
	there.takeInOrder("large", 0, 520)
}

// A bridge logs in over TLS, with a password that no output shows.
func TestBridgeLogsInAndHidesItsPassword(t *testing.T) {
	t.Parallel()
	ca, secure := certstest.New(t), must(localcluster.FreeAddrs(1))[0]
	cert, key := ca.Issue("server", "127.0.0.1")
	here := startSite(t, 1, "out")
	there := &site{tb: t, ctx: here.ctx, Cluster: cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 1, Flags: []string{"--listen-tls", secure, "--tls-cert", cert, "--tls-key", key},
	})}
	there.cli("queue create in")
	there.cli("user add link --password-file", file(t, canary))
	definitions := file(t, fmt.Sprintf("queues: [out]\nbridges:\n  b:\n    from: out\n    to: amqps://%s/in\n"+
		"    user: link\n", secure))
	here.fill("out", 0, 3, 8)
	here.cli("def apply", definitions)
	here.await("b", "connecting", "no password")
	here.cli("bridge set b --store-in-clear --password-file", file(t, "wrong-"+canary))
	here.await("b", "connecting", "failed to verify certificate")
	here.cli("bridge set b --remote-ca", ca.File)
	here.await("b", "connecting", "refused the user")
	here.cli("bridge set b --store-in-clear --password-file", file(t, canary))
	here.await("b", "blocked", "lacks the send permission")
	if diff := here.cli("def diff", definitions); !strings.Contains(diff, "nothing to change") {
		t.Errorf("a file without the CA would drop it: %s", diff)
	}
	there.cli("grant set link in=send")
	there.connect()
	there.takeInOrder("in", 0, 3)

	here.cli("bridge add denied --to out --user link --from amqps://"+secure+"/in --remote-ca "+ca.File,
		"--store-in-clear", "--password-file", file(t, canary))
	here.await("denied", "blocked", "lacks the consume permission")
	here.cli("bridge rm denied --yes") // nothing has crossed, so it need not wait for the source
	here.refuses("bridge add typo --from out --to amqps:/"+secure+"/in", "two slashes")

	exported := here.cli("def export")
	if diff := here.cli("def diff --prune", file(t, exported)); !strings.Contains(diff, "nothing to change") {
		t.Error(diff)
	}
	shown := exported + here.cli("bridge ls -o json") + here.cli("bridge info b") + here.cli("bridge why b") +
		here.cli("events -o json") + string(must(os.ReadFile(here.Nodes[0].LogPath)))
	if strings.Contains(shown, canary) || !strings.Contains(exported, "user: link") {
		t.Error(shown)
	}
	here.cli("def apply --prune --yes", file(t, "queues: [out]\n"))
	here.awaitBridge("b", "removed", func(b adminapi.Bridge) bool { return b.Name == "" })
}

func TestRestoreAtEitherEndHaltsTheBridgeUntilItIsReset(t *testing.T) {
	t.Parallel()
	here, there := startSite(t, 1, "out"), startSite(t, 1, "in")
	here.cli("bridge add b --from out --to " + there.url("in"))
	for round, s := range []*site{there, here} {
		here.await("b", "running", "")
		backup, node := filepath.Join(t.TempDir(), "backup"), s.Nodes[0]
		s.cli("backup create", backup)
		here.fill("out", 0, 5, 8)
		there.awaitDepth("in", 5)
		here.awaitDepth("out", 0) // messages that are still in flight would cross again
		node.Stop(syscall.SIGTERM)
		check(os.RemoveAll(node.Dir))
		if _, text, err := cluster.Run(t, "", "backup", "restore", backup, "--data", node.Dir); err != nil {
			t.Fatal(text)
		}
		node.StartAndWait()
		s.connect()
		here.fill("out", 5, 10, 8)
		here.await("b", "halted", "restored")
		here.refuses("bridge resume b", "is halted")
		here.cli("bridge reset b")
		there.takeInOrder("in", 5-5*round, 10) // the restored target has lost the first five
		here.awaitDepth("out", 0)
	}
}
