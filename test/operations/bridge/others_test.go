package bridge

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// slowLine keeps a bridge busy for long enough to be killed at work.
var slowLine = faultproxy.Conditions{Delay: 10 * time.Millisecond, Rate: 512 << 10}

func TestArtemisInBothDirections(t *testing.T) {
	t.Parallel()
	bothDirections(t, startArtemis(t, "in,out,small"), true)
}

func TestRabbitMQInBothDirections(t *testing.T) {
	t.Parallel()
	bothDirections(t, startRabbit(t), false)
}

// bothDirections sends messages to another broker and takes others from it, while both brokers are killed. dedups is
// set if that broker drops duplicates.
func bothDirections(t *testing.T, other *broker, dedups bool) {
	const messages = 10_000
	here := startSite(t, 3, "out", "in", "small", "echo")
	line := cluster.NewProxy(t, other.addr)
	add := func(name, from, to string) {
		remote := strings.NewReplacer("other:", "amqp://"+line.Addr+"/")
		here.cli(remote.Replace(fmt.Sprintf("bridge add %s --from %s --to %s", name, from, to)), other.login()...)
	}

	add("push", "out", "other:in")
	add("back", "other:in", "echo")
	here.send("out", specimen(), &oncemq.Message{Subject: "no body"})
	got := here.take("echo", 2)[0]
	delete(got.Properties, "_AMQ_DUPL_ID")
	checkSpecimen(t, got)
	here.cli("bridge rm back")

	line.SetBoth(slowLine)
	must(other.fill("out", 0, messages))
	here.cli("queue pause out")
	here.fill("out", 0, messages, 200)
	here.cli("queue resume out")
	add("pull", "other:out", "in")
	restartNode := func() { n := here.Leader(); n.Kill(); n.StartAndWait() }
	for _, fault := range []func(){restartNode, line.Cut, func() { other.kill(); other.start() }, restartNode} {
		next := min(here.depth("in")+messages/8, messages) // beyond the messages that the last fault has returned
		here.awaitBridge("pull", "moves", func(b adminapi.Bridge) bool { return b.Moved >= uint64(next) })
		fault()
	}
	here.awaitDepth("in", messages)
	here.cli("bridge set pull --until-empty")
	here.await("pull", "done", "")
	here.wantMoved("pull", messages)
	here.takeInOrder("in", 0, messages)
	t.Logf("from the other broker: %d messages once and in order", messages)

	here.awaitDepth("out", 0)
	here.fill("out", messages, messages+1, 8)
	next, duplicates := 0, 0
	other.take("in", func(m *amqp.Message) bool {
		if n := numberOf(m.GetData()); n < next {
			duplicates++
		} else if next++; n >= next {
			t.Fatalf("message %d came in place of %d", n, next-1)
		}
		return next > messages
	})
	t.Logf("to the other broker: %d messages in order, %d duplicates", messages, duplicates)
	if dedups && duplicates > 0 {
		t.Error("it should have dropped the duplicates")
	}

	line.SetBoth(faultproxy.Conditions{})
	here.fill("small", 0, 3000, 8)
	add("small", "small", "other:small")
	here.await("small", "blocked", "target")
	t.Log("a full target:", here.bridge("small").Error)
	seen := map[int]bool{}
	other.take("small", func(m *amqp.Message) bool { seen[numberOf(m.GetData())] = true; return len(seen) == 3000 })
	if here.depth("DLQ.small")+here.depth("DLQ.out") > 0 {
		t.Error("messages became dead letters")
	}
}

// A node that freezes leaves its connection open, and Artemis keeps that connection's messages from other consumers.
func TestNoMessageOvertakesThoseThatArtemisHoldsForAFrozenNode(t *testing.T) {
	t.Parallel()
	const messages = 5000
	other, here := startArtemis(t, "out"), startSite(t, 3, "in")
	line := cluster.NewProxy(t, other.addr)
	line.SetBoth(slowLine)
	must(other.fill("out", 0, messages))
	here.cli("bridge add b --to in --from amqp://"+line.Addr+"/out", other.login()...)
	here.awaitBridge("b", "moves", func(b adminapi.Bridge) bool { return b.Moved > 500 })
	frozen := here.Leader()
	frozen.Signal(syscall.SIGSTOP)
	rest := *here
	rest.Cluster = &cluster.Cluster{Nodes: slices.DeleteFunc(slices.Clone(here.Nodes), func(n *cluster.Node) bool {
		return n == frozen
	})}
	rest.awaitBridge("b", "waits for Artemis", func(b adminapi.Bridge) bool {
		return strings.Contains(b.Error, "previous connection") || b.Moved > messages/2
	})
	frozen.Kill()
	here.takeInOrder("in", 0, messages)
}

func TestPausedQueueOfArtemisIsNotEmpty(t *testing.T) {
	t.Parallel()
	other, here := startArtemis(t, "out"), startSite(t, 1, "in", "orders")
	here.cli("bridge add orders --from orders --to amqp://"+other.addr+"/activemq.management", other.login()...)
	manage := func(operation string) {
		here.send("orders", &oncemq.Message{
			Value: "[]", Properties: map[string]any{"_AMQ_ResourceName": "queue.out", "_AMQ_OperationName": operation},
		})
		here.awaitDepth("orders", 0)
	}
	must(other.fill("out", 0, 5))
	manage("pause")
	here.cli("bridge add b --until-empty --to in --from amqp://"+other.addr+"/out", other.login()...)
	here.await("b", "blocked", "paused")
	manage("resume")
	here.await("b", "done", "")
	here.takeInOrder("in", 0, 5)
}

func TestQueueOfArtemisIsNotEmptyWhileAConsumerHoldsMessages(t *testing.T) {
	t.Parallel()
	other, here := startArtemis(t, "out"), startSite(t, 1, "in")
	must(other.fill("out", 0, 5))
	holder := must(must(other.session(t.Context())).NewReceiver(here.ctx, "out", &amqp.ReceiverOptions{Credit: 10}))
	must(holder.Receive(here.ctx, nil))
	ends := " --until-empty --to in --from amqp://" + other.addr + "/out"
	here.cli("bridge add blind"+ends, append(other.login(), "--user", "reader")...)
	here.await("blind", "done", "has not confirmed that it is empty")
	here.cli("bridge add b"+ends, other.login()...)
	here.awaitHeldBack("b", "another consumer")
	check(holder.Close(here.ctx))
	here.await("b", "done", "")
	here.take("in", 5)
}

func TestBridgeReadsAndWritesArtemisTopicsWithASelector(t *testing.T) {
	t.Parallel()
	other, here := startArtemis(t, "unused"), startSite(t, 1, "out", "in")
	news := "amqp://" + other.addr + "/topic://news"
	here.cli("bridge add pull --to in --selector wanted --from "+news, other.login()...)
	here.await("pull", "running", "")
	here.cli("bridge pause pull") // its subscription must last
	here.cli("bridge add push --from out --to "+news, other.login()...)
	here.fill("out", 0, 20, 8, func(n int, m *oncemq.Message) { m.Properties = map[string]any{"wanted": n >= 10} })
	here.awaitDepth("out", 0)
	here.cli("bridge resume pull")
	here.takeInOrder("in", 10, 20)
	here.cli("bridge rm pull")
}

// The guide's commands run as they stand, while a program sends to Artemis and both brokers are killed.
func TestGuideMovesFromArtemisWithoutStopping(t *testing.T) {
	t.Parallel()
	const backlog, live = 5000, 10_000
	old := startArtemis(t, "orders,invoices")
	here := startSiteWithSecret(t, "artemis.password", old.password)
	line := cluster.NewProxy(t, old.addr)
	line.SetBoth(slowLine)
	steps := here.readGuide("artemis.md", old.dir+"/a", "artemis.example.org:61616", line.Addr)
	// The backlog comes from Artemis's own JMS client, so Artemis converts it.
	old.run(old.dir+"/a/bin/artemis", "producer", "--url", "tcp://"+old.addr, "--user", old.user, "--password",
		old.password, "--destination", "queue://orders", "--message-count", strconv.Itoa(backlog), "--commit-interval", "500")
	sent := make(chan struct{})
	go func() { // a program that sends through all failures, as Artemis's manual recommends
		defer close(sent)
		pace := time.NewTicker(200 * time.Millisecond)
		defer pace.Stop()
		for next := 0; next < live && t.Context().Err() == nil; <-pace.C {
			next, _ = old.fill("orders", next, min(next+100, live), func(n int, m *amqp.Message) {
				m.ApplicationProperties = map[string]any{"_AMQ_DUPL_ID": fmt.Sprint("order-", n)}
			})
		}
	}()
	steps.next() // the definitions
	steps.next() // the bridge
	const kills = 8
	for i := range kills {
		here.awaitBridge("orders", "moves", func(b adminapi.Bridge) bool { return b.Moved > uint64(i+1)*1200 })
		if n := here.Leader(); i%4 != 1 {
			n.Kill()
			n.StartAndWait()
		} else {
			old.kill()
			old.start()
		}
	}
	<-sent
	steps.next() // until it is empty
	here.wantMoved("orders", backlog+live)
	old.kill()
	steps.next() // the removal
	for i, m := range here.take("orders", backlog+live) {
		n, err := strconv.Atoi(fmt.Sprint(m.Properties["count"]))
		if err != nil {
			n = backlog + numberOf(m.Data)
		}
		if n != i {
			t.Fatalf("message %d came in place of %d", n, i)
		}
	}
	if len(steps.scripts) > 0 || here.bridge("orders").Name != "" {
		t.Error("the guide has further steps, or has left its bridge")
	}
	t.Logf("%d messages once and in order, through 6 kills of OncemQ's leader and 2 of Artemis", backlog+live)
}

// textsOf returns the bodies of text messages.
func textsOf(messages []*oncemq.Message) (texts []string) {
	for _, m := range messages {
		texts = append(texts, fmt.Sprint(m.Value))
	}
	return texts
}

func countTo(n int) (texts []string) {
	for i := range n {
		texts = append(texts, strconv.Itoa(i))
	}
	return texts
}

func TestHornetQsJMSBridgeSendsToOncemQ(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, quality := range []string{"DUPLICATES_OK", "ONCE_AND_ONLY_ONCE"} {
		t.Run(quality, func(t *testing.T) {
			const messages = 2000
			here := startSite(t, 1, "orders")
			cmd := clients.Command(t, "hqbridge-2.4.9", "HornetQBridge", "127.0.0.1", portOf(here.Nodes[0].AMQP),
				strconv.Itoa(messages), quality)
			cmd.Dir = t.TempDir() // for the transaction manager's log
			clients.StartCommand(t, cmd).Expect("started")
			if !slices.Equal(textsOf(here.take("orders", messages)), countTo(messages)) {
				t.Error("the messages are not the ones that were sent")
			}
			t.Logf("%d messages once and in order", messages)
		})
	}
}

// Open MQ's bridge runs in its broker. It takes messages from OncemQ and brings them back, each way with XA.
func TestOpenMQsJMSBridgeWorksInBothDirections(t *testing.T) {
	t.Parallel()
	const messages = 500
	bin := installed(t, "openmq/mq/bin")
	here := startSite(t, 1, "out", "in")
	other, port := newBroker(t)
	for name, address := range map[string]string{"old": other.addr, "oncemq": here.Nodes[0].AMQP} {
		other.run(bin+"/imqobjmgr", "add", "-f", "-t", "xcf", "-l", name, "-o", "imqAddressList=mq://"+address,
			"-j", "java.naming.factory.initial=com.sun.jndi.fscontext.RefFSContextFactory",
			"-j", "java.naming.provider.url=file://"+other.dir)
	}
	link := func(name, from, source, to, target string) string {
		return fmt.Sprintf(`<link name=%q><source connection-factory-ref=%q destination-ref=%q/>
			<target connection-factory-ref=%q destination-ref=%q/></link>`, name, from, source, to, target)
	}
	text := `<?xml version="1.0"?><!DOCTYPE jmsbridge SYSTEM "sun_jmsbridge_1_0.dtd"><jmsbridge name="b">` +
		link("there", "oncemq", "out", "old", "middle") + link("back", "old", "middle", "oncemq", "in")
	for _, name := range []string{"old", "oncemq"} {
		text += fmt.Sprintf(`<connection-factory ref-name=%q lookup-name=%[1]q>
			<property name="java.naming.factory.initial" value="com.sun.jndi.fscontext.RefFSContextFactory"/>
			<property name="java.naming.provider.url" value="file://%s"/></connection-factory>`, name, other.dir)
	}
	for _, name := range []string{"out", "middle", "in"} {
		text += fmt.Sprintf(`<destination ref-name=%q name=%[1]q type="queue"/>`, name)
	}
	other.line = []string{
		bin + "/imqbrokerd", "-vmargs", quickJVM, "-varhome", other.dir, "-port", port, "-Dimq.hostname=127.0.0.1",
		"-Dimq.bridge.enabled=true", "-Dimq.bridge.activelist=b", "-Dimq.bridge.b.type=jms",
		"-Dimq.bridge.b.xmlurl=file://" + file(t, text+"</jmsbridge>"), "-Dimq.bridge.admin.user=admin",
		"-passfile", file(t, "imq.bridge.admin.password=admin\n"),
	}
	other.start()
	for _, text := range countTo(messages) {
		here.send("out", oncemq.NewText(text))
	}
	if got := textsOf(here.take("in", messages)); !reflect.DeepEqual(got, countTo(messages)) {
		t.Errorf("these messages came back: %v", got)
	}
	t.Logf("%d messages there and back, once and in order", messages)
}
