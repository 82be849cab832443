package bridge

import (
	"fmt"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// forwardingXML needs the other broker's address, and the bridge's routing type.
const forwardingXML = `<addresses><address name="out"><anycast><queue name="out"/></anycast></address></addresses>
<connectors><connector name="there">tcp://%s</connector></connectors>
<bridges><bridge name="b"><queue-name>out</queue-name><forwarding-address>prices</forwarding-address>
<routing-type>%s</routing-type><static-connectors><connector-ref>there</connector-ref></static-connectors>
</bridge></bridges>`

// receivingXML needs anycast or multicast.
const receivingXML = `<addresses><address name="prices"><%s><queue name="in"/></%[1]s></address></addresses>`

// migrate applies the translation of the content of a broker.xml.
func (s *site) migrate(content string) {
	s.tb.Helper()
	text, report, err := cluster.Run(s.tb, "", "migrate", "artemis", file(s.tb, "<core>"+content+"</core>"))
	if err != nil {
		s.tb.Fatalf("%v: %s", err, report)
	}
	s.cli("def apply", file(s.tb, text))
}

func TestMigratedBrokersWithABridgeWorkInEitherOrder(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for routing, kind := range map[string]string{"STRIP": "multicast", "MULTICAST": "multicast", "PASS": "anycast"} {
		for _, first := range []string{"source", "target"} {
			t.Run(routing+"/"+first, func(t *testing.T) {
				t.Parallel()
				here, there := startSite(t, 1), startSite(t, 1)
				if first == "target" {
					there.migrate(fmt.Sprintf(receivingXML, kind))
				}
				here.migrate(fmt.Sprintf(forwardingXML, there.Leader().AMQP, routing))
				here.fill("out", 0, 100, 8)
				here.awaitBridge("b", "has tried", func(b adminapi.Bridge) bool { return b.State != "connecting" })
				if b := here.bridge("b"); (b.State == "blocked") != (first == "source") {
					t.Fatalf("the bridge is %s: %s", b.State, b.Error)
				}
				if first == "source" {
					there.migrate(fmt.Sprintf(receivingXML, kind))
				}
				there.takeInOrder("in", 0, 100)
			})
		}
	}
}

func TestAwaitingBridgeLosesNothingIfTheTargetsDefinitionsAreInterrupted(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const text = `{queues: [in, audit], topics: [prices, relay],
  routes: {a: {from: prices, to: in}, b: {from: prices, to: relay}, c: {from: relay, to: audit}}}`
	here, there := startSite(t, 1), startSite(t, 1)
	here.migrate(fmt.Sprintf(forwardingXML, there.Leader().AMQP, "MULTICAST"))
	here.fill("out", 0, 100, 8)
	want, err := definitions.Parse([]byte(text))
	testkit.Must(t, err)
	changes, _, err := definitions.Diff(&definitions.File{}, want, false)
	testkit.Must(t, err)
	for _, c := range changes {
		testkit.Must(t, c.Apply(t.Context(), adminapi.Client{Addr: there.Leader().Admin}))
		if c.Name == "prices" {
			break
		}
	}
	here.awaitDepth("out", 0)
	there.cli("def apply", file(t, text))
	there.takeInOrder("in", 0, 100)
	there.takeInOrder("audit", 0, 100)
}

func TestMigratedBridgeGoesOnWhenAClusterReplacesArtemis(t *testing.T) {
	t.Parallel()
	old, here, there := startArtemis(t, "prices"), startSite(t, 1), startSite(t, 1)
	here.migrate(fmt.Sprintf(forwardingXML, old.addr, "PASS"))
	here.cli("bridge set b", old.login()...)
	here.fill("out", 0, 10, 8)
	old.take("prices", func(m *amqp.Message) bool { return numberOf(m.GetData()) == 9 })
	here.awaitDepth("out", 0)
	old.kill()
	here.fill("out", 10, 20, 8)
	there.migrate(fmt.Sprintf(receivingXML, "anycast"))
	here.cli("bridge set b --user= --to " + there.url("prices"))
	there.takeInOrder("in", 10, 20)
}
