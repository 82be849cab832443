package stock

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The programs use ServerLocator and ClientSession instead of JMS, and check the results themselves.
func TestCoreAPIOfHornetQAndArtemis(t *testing.T) {
	t.Parallel()
	node := cluster.Start(t, 1).Nodes[0]
	for _, client := range clients.Pick(clients.HornetQ, clients.Artemis) {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			prefix := strings.ReplaceAll(client, ".", "_")
			out := clients.Run(t, client, "CoreApi", node.AMQP, prefix)
			if !strings.Contains(out, "ok confirmed") {
				t.Errorf("the last case did not run:\n%s", out)
			}
			if node.CountInLog("audit.deleted user=ANONYMOUS address="+prefix) == 0 {
				t.Error("the deletion of a queue was not audited")
			}
		})
	}
}
