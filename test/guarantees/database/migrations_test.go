package database

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

func TestGeneratedMigrationsKeepOurTables(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, "../../../.cache/proton/drivers")
	blocks := must(manual.Read("../../..", "docs/reference/databases.md")).In("python")
	at := slices.IndexFunc(blocks, func(b manual.Block) bool { return strings.Contains(b.Code, "def include_name") })
	cmd := cluster.Python(t, "migrations.py", t.TempDir()+"/shop.db", blocks[at].Code)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
