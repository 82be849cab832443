package stock

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// coreClients returns all clients of the core protocol in the long form, and otherwise the given one.
func coreClients(fast string) []string {
	return testkit.ByForm([]string{fast}, slices.Concat(clients.HornetQ, clients.Artemis))
}

// The programs use ServerLocator and ClientSession instead of JMS, and check the results themselves.
func TestCoreAPIOfHornetQAndArtemis(t *testing.T) {
	t.Parallel()
	node := cluster.Start(t, 1).Nodes[0]
	for _, client := range coreClients(clients.NewestArtemis) {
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
