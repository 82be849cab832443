package behaviour

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testkit"
)

const (
	oldClient = `"github.com/oncemq/oncemq/internal/admin"`
	newClient = `admin "github.com/oncemq/oncemq/internal/admin/adminapi"`
)

// changedCalls has pairs of a text in the release's tests, and what does the same with today's client. Read only.
var changedCalls = []string{
	oldClient, newClient,
	"admin.CSRFHeader", `"X-Oncemq-Csrf"`,
	`_, err = admin.List[admin.Connection](t.Context(), api, admin.Path("connections"), "connections", nil)`,
	"err = admin.ListConnections().All(t.Context(), api)",
	`all, total, err := admin.List[admin.Queue](ctx, n.api, "/api/v1/queues", "queues", url.Values{"sort": {"-name"}})`,
	`list, err := admin.ListQueues().With(admin.SortedBy("-name")).Do(ctx, n.api)
	all, total := list.Items, list.Total
	var _ url.Values // the file has no other use of its import`,
	"n.api.Edit(ctx, path, nil,", `func(edit func() (any, error)) error {
		stale := n.api
		stale.Header = http.Header{"If-Match": cached.Header["If-None-Match"]}
		return stale.Call(ctx, "PUT", path, must(edit()), nil)
	}(`,
}

// followAdminClient makes the release's tests use today's client of the admin API, which is internal.
func followAdminClient(t *testing.T, tree string) {
	replacer := strings.NewReplacer(changedCalls...)
	for name := range strings.FieldsSeq(run(t, tree, "git", "grep", "-lF", oldClient, "--", "test/*.go")) {
		file := filepath.Join(tree, name)
		testkit.Must(t, os.WriteFile(file, []byte(replacer.Replace(string(must(os.ReadFile(file))))), 0o644))
	}
}
