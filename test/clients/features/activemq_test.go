package features

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
)

func TestActiveMQFeatures(t *testing.T) {
	t.Parallel()
	b := startBroker(t, 1)
	eachClient(t, b, clients.Pick(clients.ActiveMQ), func(t *testing.T, _ scope, client string) {
		runGroup(t, b, client, "ActiveMqFeatures")
		runGroup(t, b, client, "ActiveMqDifferences")
	})
}

func TestClassicPassesTheCasesOfItsFeatures(t *testing.T) {
	testkit.LongOnly(t)
	address := "address=" + clients.StartClassic(t, "").OpenWire
	for _, name := range casesOf(t, clients.NewestActiveMQ, "ActiveMqFeatures") {
		t.Run(name, func(t *testing.T) {
			startCase(t, clients.NewestActiveMQ, "ActiveMqFeatures."+name, address, "scope="+name, "user=", "password=").
				passed()
		})
	}
}
