package migrate

import (
	"maps"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestCoreBridgesAreTranslatedWithoutTheirPasswords(t *testing.T) {
	const static = `<static-connectors><connector-ref>eu1</connector-ref><connector-ref>eu2</connector-ref>
		</static-connectors>`
	r, err := translate(core(queues("orders") + `
		<connectors>
			<connector name="eu1">tcp://eu1:61617?sslEnabled=true;trustStorePassword=canary</connector>
			<connector name="eu2">tcp://eu2:61617?sslEnabled=true</connector>
		</connectors>
		<bridges>
			<bridge name="to eu"><queue-name>orders</queue-name><forwarding-address>in</forwarding-address>
				<filter string="AMQPriority > 3"/><retry-interval>5</retry-interval>
				<user>link</user><password>canary</password>` + static + `</bridge>
			<bridge name="java"><queue-name>orders</queue-name><password>canary</password>
				<transformer-class-name>x.Y</transformer-class-name>` + static + `</bridge>
			<bridge name="udp"><queue-name>orders</queue-name><discovery-group-ref discovery-group-name="g"/></bridge>
			<bridge name="big"><queue-name>orders</queue-name><filter string="AMQSize > 9"/>` + static + `</bridge>
			<bridge name="typo"><queue-name>ordres</queue-name>` + static + `</bridge>
		</bridges>`))
	testkit.Must(t, err)
	want := map[string]adminapi.BridgeSpec{
		"to-eu": {
			From: "orders", To: "amqps://eu1:61617,eu2:61617/in", Selector: "JMSPriority > 3", User: "link",
			AwaitTarget: true,
		},
	}
	if !maps.Equal(r.Definitions.Bridges, want) {
		t.Errorf("the bridges are %+v", r.Definitions.Bridges)
	}
	notes := notesOf(r)
	for _, text := range []string{
		"secret: to-eu", "retry-interval", "Java classes", "needs static connectors",
		"does not read a declared queue", "AMQSize is not supported", "trust stores are not read",
	} {
		if !strings.Contains(notes, text) {
			t.Errorf("the notes lack %q:\n%s", text, notes)
		}
	}
	if strings.Contains(notes+valid(t, r), "canary") {
		t.Error("a password is shown")
	}
}

func TestHornetQBridgeTakesItsHostFromParameters(t *testing.T) {
	t.Parallel()
	param := func(key, value string) string { return `<param key="` + key + `" value="` + value + `"/>` }
	for parameters, want := range map[string]string{
		"": "amqp://localhost:5445/",
		param("host", "${h:depot}") + param("port", "${p:7}"): "amqp://depot:7/",
		param("host", "::1") + param("ssl-enabled", "true"):   "amqps://[::1]:5445/",
		param("host", "${h}"):                                 "add --property h=VALUE",
		param("use-servlet", "true"):                          "over plain TCP",
	} {
		r, err := translate(`<configuration xmlns="urn:hornetq"><queue name="q"/><connectors><connector name="c">` +
			tags("factory-class", "NettyConnectorFactory") + parameters + `</connector></connectors><bridges>` +
			`<bridge name="b">` + tags("queue-name", "jms.queue.q", "static-connectors", tags("connector-ref", "c")) +
			`</bridge></bridges></configuration>`)
		testkit.Must(t, err)
		if got := valid(t, r) + notesOf(r); !strings.Contains(got, want) {
			t.Errorf("%s: want %s in %s", parameters, want, got)
		}
	}
}
