package bridge

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const classicXML = `<beans xmlns="http://www.springframework.org/schema/beans"
  xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="
  http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
<broker xmlns="http://activemq.apache.org/schema/core" start="false"><plugins>
<simpleAuthenticationPlugin anonymousAccessAllowed="true"><users>
<authenticationUser username="link" password="%s" groups="bridges"/>
</users></simpleAuthenticationPlugin></plugins></broker></beans>`

// The guide's commands run as they stand, while a JMS program sends to Classic and both brokers are killed.
func TestGuideMovesFromActiveMQWithoutStopping(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const batch, kills = 1000, 8
	dir := t.TempDir()
	check(os.Mkdir(dir+"/conf", 0o700))
	check(os.WriteFile(dir+"/conf/activemq.xml", fmt.Appendf(nil, classicXML, canary), 0o600))
	old, here := clients.StartClassic(t, dir+"/conf/activemq.xml"), startSiteWithSecret(t, "activemq.password", canary)
	line := cluster.NewProxy(t, old.AMQP)
	line.SetBoth(slowLine)
	java, sent := clients.Start(t, clients.ClassicJars, "ClassicCargo"), 0
	send := func(n int) {
		java.Ask(fmt.Sprintf("fill %s orders %d %d", old.OpenWire, sent, sent+n), "done")
		sent += n
	}
	send(4 * batch)
	steps := here.readGuide("activemq.md", dir, "activemq.example.org:5672", line.Addr)
	steps.next() // the definitions
	steps.next() // the bridge
	for i := range kills {
		send(batch)
		here.Await("the bridge moves", func() bool { return here.depth("orders") > (i+1)*batch })
		if n := here.Leader(); i%4 != 1 {
			n.Kill()
			n.StartAndWait()
		} else {
			old.Kill()
			old.Start()
		}
	}
	steps.next() // until it is empty
	here.wantMoved("orders", sent)
	old.Kill()
	steps.next() // the removal
	here.takeInOrder("orders", 0, sent)
	if len(steps.scripts) > 0 || here.bridge("orders").Name != "" {
		t.Error("the guide has further steps, or has left its bridge")
	}
	t.Logf("%d messages once and in order, through 6 kills of OncemQ's leader and 2 of Classic", sent)
}

// browseOpenWire returns ClassicCargo's description of each message in a queue.
func browseOpenWire(java *clients.Program, addr, queue string) []string {
	return strings.Split(java.Ask("browse "+addr+" "+queue, "done"), "\t")
}

func requireMessages(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestBridgesWithActiveMQ(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	old := clients.StartClassic(t, "")
	remote := "amqp://" + old.AMQP + "/"

	t.Run("a message arrives as it was sent, and the end warns of hidden ones", func(t *testing.T) {
		here, java := startSite(t, 1, "kinds"), clients.Start(t, clients.ClassicJars, "ClassicCargo")
		java.Ask("kinds "+old.OpenWire+" kinds", "done")
		java.Ask("hidden "+old.OpenWire+" kinds", "done")
		want := browseOpenWire(java, old.OpenWire, "kinds")
		here.cli("bridge add b --until-empty --to kinds --from " + remote + "kinds")
		here.await("b", "done", "check the queue")
		requireMessages(t, browseOpenWire(java, here.Nodes[0].AMQP, "kinds"), want[:len(want)-1])
		requireMessages(t, browseOpenWire(java, old.OpenWire, "kinds"), want[len(want)-1:])
	})

	t.Run("many hidden messages block the bridge after it has moved the others", func(t *testing.T) {
		here, java := startSite(t, 1, "hidden"), clients.Start(t, clients.ClassicJars, "ClassicCargo")
		for range 20 { // more than the bridge's first credit
			java.Ask("hidden "+old.OpenWire+" hidden", "done")
		}
		java.Ask("fill "+old.OpenWire+" hidden 0 5", "done")
		here.cli("bridge add b --until-empty --to hidden --from " + remote + "hidden")
		here.awaitDepth("hidden", 5)
		here.await("b", "blocked", "cannot convert")
	})

	for _, queue := range []string{"damaged", "ActiveMQ.DLQ"} {
		t.Run("blobs and damaged messages stay in "+queue, func(t *testing.T) {
			here, java := startSite(t, 1, "in"), clients.Start(t, clients.ClassicJars, "ClassicCargo")
			java.Ask("damaged "+old.OpenWire+" "+queue, "done")
			want := browseOpenWire(java, old.OpenWire, queue)
			java.Ask("fill "+old.OpenWire+" "+queue+" 0 3000", "done")
			here.cli("bridge add b --until-empty --require-body --to in --from " + remote + queue)
			here.await("b", "blocked", "6 of its messages cannot cross")
			here.takeInOrder("in", 0, 3000)
			here.cli("bridge rm b")
			got := browseOpenWire(java, old.OpenWire, queue)
			slices.Sort(got) // Classic keeps no order between persistent and other messages
			slices.Sort(want)
			requireMessages(t, got, want)
		})
	}

	t.Run("messages without a body wait until they are allowed", func(t *testing.T) {
		here, java := startSite(t, 1, "plain"), clients.Start(t, clients.ClassicJars, "ClassicCargo")
		java.Ask("plain "+old.OpenWire+" plain 1500", "done")
		here.cli("bridge add b --require-body --to plain --from " + remote + "plain")
		here.await("b", "blocked", "1000 of its messages")
		here.await("b", "blocked", "--require-body")
		here.cli("bridge set b --require-body=false")
		here.awaitDepth("plain", 1500)
		here.await("b", "running", "was let through")
	})

	t.Run("a queue that withholds its messages is not empty", func(t *testing.T) {
		here, java := startSite(t, 1, "held"), clients.Start(t, clients.ClassicJars, "ClassicCargo")
		java.Ask("hold "+old.OpenWire+" held", "done")
		java.Ask("fill "+old.OpenWire+" held 0 5", "done")
		here.cli("bridge add b --until-empty --to held --from " + remote + "held")
		here.await("b", "blocked", "delivers none")
		java.Kill()
		here.await("b", "done", "")
		here.takeInOrder("held", 0, 5)
	})

	t.Run("a topic is read and written as a topic", func(t *testing.T) {
		here, java := startSite(t, 1, "out", "in"), clients.Start(t, clients.ClassicJars, "ClassicCargo")
		here.cli("bridge add pull --to in --from "+remote+"topic://news", "--selector", "unwanted IS NULL")
		here.await("pull", "running", "")
		here.cli("bridge pause pull") // its subscription must last
		java.Ask("fill "+old.OpenWire+" topic://news 0 10", "done")
		here.cli("bridge add push --from out --to " + remote + "topic://news")
		here.send("out", &oncemq.Message{Value: "no", Properties: map[string]any{"unwanted": true}})
		here.fill("out", 10, 20, 8)
		here.awaitDepth("out", 0)
		here.cli("bridge resume pull")
		here.takeInOrder("in", 0, 20)
		here.cli("bridge rm pull")
	})
}
