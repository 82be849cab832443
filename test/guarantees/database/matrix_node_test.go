package database

import (
	"os/exec"
	"testing"

	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

func init() {
	for _, name := range []string{"url", "pg", "drizzle", "knex", "prisma"} {
		node := stomp.Node
		if name == "prisma" {
			node = stomp.NodeWithORMs
		}
		matrixWays = append(matrixWays, matrixWay{
			language: "node", name: name, database: "postgres", isURL: name == "url", isFast: name == "url",
			command: func(t *testing.T, argument string) *exec.Cmd { return node(t, "matrix_service.js", argument) },
		})
	}
}

// The server never learns that the service has given the connection up, and the redelivery needs the session's locks.
func outlivesASilentConnection(c *matrixCell) {
	c.failOnce()
	p := c.startProbe(probeConfig{Timeout: 10, NoRelay: true})
	c.send(script{steps(addsRow, locks, "say locked", "hang", addsRow), steps(addsRow, locks)})
	p.events("locked", 1)
	c.network.silence()
	p.do("release")
	c.awaitEnd(1, 0)
}

func TestNodeServiceFreesTheLocksOfASilentConnection(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, servers := newBrokerFor(t, 60*testkit.Patience), newOutageServers(t)
	for _, w := range matrixWays {
		if w.language == "node" {
			t.Run(w.name, func(t *testing.T) {
				t.Parallel()
				playCell(t, b, servers, w, matrixRow{play: outlivesASilentConnection})
			})
		}
	}
}
