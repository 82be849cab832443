package database

import (
	"os/exec"
	"testing"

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
			hasBatches: true,
			command:    func(t *testing.T, argument string) *exec.Cmd { return node(t, "matrix_service.js", argument) },
		})
	}
}
