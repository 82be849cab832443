package forwarding

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestImportSkipsDuplicatesOnRequestAndWarnsOfExpiredMessages(t *testing.T) {
	q := place{startSite(t, "east"), "q"}
	cluster.CLI(t, q.api.Addr, "", "queue", "create", "q")
	cluster.CLI(t, q.api.Addr, "", "msg", "send", "q", "pears", "--duplicate-id", "1")
	lines := cluster.CLI(t, q.api.Addr, "", "msg", "export", "q") + "\n" +
		`{"properties":{"absolute-expiry-time":{"timestamp":1}},"value":{"is":"old"}}`
	_, said, err := cluster.Run(t, lines, "msg", "import", "q", "--skip-duplicates", "--admin", q.api.Addr,
		"--url", "amqp://"+q.addr)
	if err != nil || !strings.Contains(said, "1 of these messages had expired") {
		t.Errorf("%v: %s", err, said)
	}
	if stored, _ := q.browse(t.Context()); len(stored) != 1 {
		t.Errorf("the queue has %d messages", len(stored))
	}
}
